//! Fetches the OSDs' reports of their disks, and leaves them in the monitors' store.

use crate::Cluster;
use crate::cloud::items;
use crate::cluster::{Changes, read, to_json};
use bytes::Bytes;
use futures_util::{StreamExt, stream};
use monc::{Login, TellClient};
use rados::Rados;
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;
use steward_core::Check;
use steward_core::devices::{self, Device, History, MONITORING};
use tokio::time::timeout;
use types::OsdId;

/// Stock's OSDs run `smartctl` when they are asked.
const TIMEOUT: Duration = Duration::from_secs(30);
const AT_ONCE: usize = 16;

async fn store(cluster: &Cluster, id: &str, report: &Value) -> anyhow::Result<()> {
    let digest = Device::key(id);
    let reports = History::key(id);
    let now = backup::now();
    let mut device: Device = read(&cluster.keys(&digest).await?, &digest).unwrap_or_default();
    let mut history: History = read(&cluster.keys(&reports).await?, &reports).unwrap_or_default();
    device.update(report, now);
    history.add(report, now);
    cluster.change(&[(digest, Some(to_json(&device))), (reports, Some(to_json(&history)))].into()).await
}

/// Reads all disks of the OSDs that are up, and forgets those that no OSD has. Returns a check for each
/// disk whose report has no fresh verdict.
pub async fn scrape(cluster: Cluster, is_requested: bool) -> anyhow::Result<Vec<Check>> {
    let options = cluster.json(json!({"prefix": "config dump"})).await?;
    if !is_requested
        && items(&options).iter().any(|option| option["name"] == MONITORING && option["value"] == "false")
    {
        return Ok(Vec::new());
    }
    let devices = cluster.json(json!({"prefix": "device ls"})).await?;
    let osd = |daemon: &Value| Some(OsdId(daemon.as_str()?.strip_prefix("osd.")?.parse().ok()?));
    let user = |device: &Value| {
        items(&device["daemons"]).iter().filter_map(osd).find(|osd| cluster.rados.map().is_up(*osd))
    };
    let users: BTreeMap<&str, Option<OsdId>> =
        items(&devices).iter().filter_map(|device| Some((device["devid"].as_str()?, user(device)))).collect();

    let login =
        Login::configured(&cluster.conf.config(), cluster.conf.name.clone(), cluster.conf.login_key()?.0)?;
    let client = TellClient::login(login, Rc::new(runtime::System)).await?;
    let request = async |(id, osd): (&&str, &Option<OsdId>)| {
        let command = json!({"prefix": "smart", "devid": id, "format": "json"}).to_string();
        let answer = timeout(TIMEOUT, client.osd((*osd)?, command, Bytes::new())).await.ok()?;
        let report = serde_json::from_slice::<Map<String, Value>>(&answer.outbl).ok()?.remove(*id)?;
        Some((id.to_string(), (*osd)?, report))
    };
    let mut unwatched = Vec::new();
    let mut reports = stream::iter(&users).map(request).buffer_unordered(AT_ONCE);
    while let Some(report) = reports.next().await {
        let Some((id, osd, report)) = report else { continue };
        let reasons = match devices::why_no_verdict(&report, backup::now()) {
            None => {
                store(&cluster, &id, &report).await?;
                devices::unwatched_disks(&report, backup::now())
            }
            // The disk keeps its last verdict.
            Some(why) => vec![why],
        };

        if !reasons.is_empty() {
            let line = format!("{id} (osd.{osd}) is not watched: {}", reasons.join("; "));
            unwatched.push(Check::warning(devices::UNWATCHED, line));
        }
    }

    let known = cluster.keys(&Device::key("")).await?;
    let gone = known
        .keys()
        .filter_map(|key| key.strip_prefix(&Device::key("")))
        .filter(|id| !users.contains_key(id));
    let gone: Changes = gone.flat_map(|id| [(Device::key(id), None), (History::key(id), None)]).collect();
    if !gone.is_empty() {
        cluster.change(&gone).await?;
    }
    Ok(unwatched)
}
