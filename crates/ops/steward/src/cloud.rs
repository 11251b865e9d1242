//! The steward as a client of the cloud's API.

use anyhow::{Context, anyhow};
use cloud_api::IdOf;
use cloud_api::volume::volumes::Volume;
use cloud_client::{Api, Auth, Call, Microversion, connect};
use serde_json::Value;
use std::rc::Rc;
use std::time::Duration;
use steward_core::CloudLink;
use tokio::time::{Instant, sleep, timeout};

pub use cloud_api::compute::operator::{Inventory, InventoryDisk as Disk, InventoryItem as Resource};

/// A node that needs longer for a login has no majority.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(10);
/// The longest wait for a server, volume or image. The cloud gives its own work six hours.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(7 * 3600);
/// The largest response: a backup of the cloud's records.
const RECORDS_BYTES_MAX: usize = 4 << 30;

async fn log_in_at(node: &str, link: &CloudLink) -> anyhow::Result<Api> {
    let client = connect(node, link.ca.as_deref(), Api::TIMEOUT)?;
    let client = client.detecting_dead_peers().with_body_max(RECORDS_BYTES_MAX);
    Ok(Api::open(Rc::new(client), Auth::application_credential(&link.id, &link.secret)).await?)
}

/// Logs in at the first node that serves.
pub async fn log_in(link: Option<&CloudLink>) -> anyhow::Result<Api> {
    let link = link.context("the steward has no login at a cloud: see `loligo steward join-cloud`")?;
    let mut failure = anyhow!("the cloud has no address");
    for node in &link.nodes {
        match timeout(LOGIN_TIMEOUT, log_in_at(node, link)).await {
            Ok(Ok(api)) => return Ok(api),
            Ok(Err(e)) => failure = e,
            Err(_) => failure = anyhow!("the cloud does not answer at {node}"),
        }
    }

    Err(failure)
}

/// A volume, in the first microversion that names its encryption key.
pub fn volume<'a>(api: &'a Api, id: &IdOf<Volume>) -> Call<'a, Volume> {
    api.show(id).in_microversion(Microversion::Volume(64))
}

/// A text field, or nothing.
pub fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// The items of a list, or none.
pub fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// Waits until a resource has the status `expected`, in lower case. An error status ends the wait.
pub async fn await_status<R: cloud_client::Resource>(
    api: &Api,
    id: &IdOf<R>,
    status_of: fn(&R) -> &str,
    expected: &str,
) -> anyhow::Result<R> {
    let began = Instant::now();
    let show = api.show(id);
    loop {
        let shown = show.read(show.send().await?)?;
        let status = status_of(&shown).to_lowercase();
        if status == expected {
            return Ok(shown);
        }

        let has_failed =
            status.starts_with("error") || status == "killed" || began.elapsed() > SETTLE_TIMEOUT;
        anyhow::ensure!(!has_failed, "{} is {status}", show.request().path);
        sleep((began.elapsed() / 4).clamp(Duration::from_millis(20), Duration::from_secs(5))).await;
    }
}
