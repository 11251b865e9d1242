//! The steward as a client of the cloud's API.

use anyhow::{Context, anyhow};
use cloud_api::IdOf;
use cloud_api::compute::servers::Server;
use cloud_api::compute::snapshots::{ServerSnapshot, ServerSnapshotStatus};
use cloud_api::volume::volumes::Volume;
use cloud_client::{Api, Auth, Call, Error, Microversion, connect, refusal_message};
use levels::{CloudLevel, Level};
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

/// Logs in at `HOST:PORT`. `ca` is the fingerprint of the cloud's CA, if it has TLS.
pub async fn open(node: &str, ca: Option<&str>, auth: Auth) -> anyhow::Result<Api> {
    let client = connect(node, ca, Api::TIMEOUT)?;
    let client = client.detecting_dead_peers().with_body_max(RECORDS_BYTES_MAX);
    Ok(Api::open(Rc::new(client), auth).await?)
}

/// Logs in at the first node that serves.
pub async fn log_in(link: Option<&CloudLink>) -> anyhow::Result<Api> {
    let link = link.context("the steward has no login at a cloud: see `loligo steward join-cloud`")?;
    let mut failure = anyhow!("the cloud has no address");
    for node in &link.nodes {
        let auth = Auth::application_credential(&link.id, &link.secret);
        match timeout(LOGIN_TIMEOUT, open(node, link.ca.as_deref(), auth)).await {
            Ok(Ok(api)) => return Ok(api),
            Ok(Err(e)) => failure = e,
            Err(_) => failure = anyhow!("the cloud does not answer at {node}"),
        }
    }

    Err(failure)
}

/// An error with its causes. Of the cloud's refusal it has the sentence, and not the JSON around that.
pub fn describe(error: &anyhow::Error) -> String {
    let describe_cause = |cause: &(dyn std::error::Error + 'static)| match cause.downcast_ref() {
        Some(Error::Refused { response, .. }) => match refusal_message(response) {
            Some(message) => format!("the cloud answers {}: {message}", response.status),
            None => cause.to_string(),
        },
        _ if cause.downcast_ref() == Some(&rados::Errno::ETIMEDOUT) => {
            "the cluster has not answered in time".to_owned()
        }
        _ => cause.to_string(),
    };
    Vec::from_iter(error.chain().map(describe_cause)).join(": ")
}

pub async fn has_server_snapshots(api: &Api) -> anyhow::Result<bool> {
    Ok(api.format_level().await?.in_use >= CloudLevel::V4.number())
}

/// Waits for the end of the work on a server's snapshot, and fails if that has failed. Until then the server
/// refuses other work.
pub async fn await_snapshot(
    api: &Api,
    server: &IdOf<Server>,
    id: &IdOf<ServerSnapshot>,
) -> anyhow::Result<()> {
    let began = Instant::now();
    loop {
        let snapshot = match api.server_snapshot(server, id).await {
            Err(error) if error.status() == Some(404) => return Ok(()),
            shown => shown?,
        };
        if matches!(snapshot.status, ServerSnapshotStatus::Available | ServerSnapshotStatus::Error) {
            return snapshot.reason.map_or(Ok(()), |reason| Err(anyhow!(reason)));
        }

        anyhow::ensure!(
            began.elapsed() < SETTLE_TIMEOUT,
            "the snapshot is still {}",
            snapshot.status.as_str()
        );
        sleep(poll_period(began)).await;
    }
}

/// It grows with the time that was waited.
pub fn poll_period(began: Instant) -> Duration {
    (began.elapsed() / 4).clamp(Duration::from_millis(20), Duration::from_secs(5))
}

/// A volume, in the first microversion that names its encryption key.
pub fn volume<'a>(api: &'a Api, id: &IdOf<Volume>) -> Call<'a, Volume> {
    api.show(id).in_microversion(Microversion::Volume(64))
}

/// The id in the name of an image that the cloud has made. Others' images are not its business.
pub fn owner_id(image: &str) -> Option<&str> {
    let name = image.strip_prefix("volume-").unwrap_or(image);
    let (id, rest) = name.split_at_checked(36)?;
    let is_uuid = id.split('-').map(str::len).eq([8, 4, 4, 4, 12])
        && id.bytes().all(|b| b.is_ascii_hexdigit() || b == b'-');
    (is_uuid && (rest.is_empty() || rest.starts_with("_disk"))).then_some(id)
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
        sleep(poll_period(began)).await;
    }
}
