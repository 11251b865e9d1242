//! Whether a guest boots. A server is `ACTIVE` even if its firmware finds nothing to start.

use crate::cloud::{await_status, poll_period};
use anyhow::{bail, ensure};
use cloud_api::IdOf;
use cloud_api::compute::operator::UsagePoint;
use cloud_api::compute::servers::Server;
use cloud_client::{Api, ServerAction};
use std::time::Duration;
use steward_core::drills::has_login_prompt;
use tokio::time::{Instant, sleep};

/// Cloud-init and Windows wait for minutes on a network that leads nowhere.
const BOOT_TIME_MAX: Duration = Duration::from_secs(15 * 60);
const CONSOLE_LINES: u32 = 200;
const USAGE_SECONDS: u32 = 1800;

/// Firmware that tries the network writes nothing. A boot loader or a rescue shell sends nothing.
fn writes_and_sends(usage: &[UsagePoint]) -> bool {
    usage.iter().any(|point| point.written > 0) && usage.iter().any(|point| point.sent > 0)
}

/// A question that the cloud cannot answer yet is no sign.
async fn find_sign(api: &Api, id: &IdOf<Server>) -> Option<&'static str> {
    if api.console_output(id, CONSOLE_LINES).await.is_ok_and(|console| has_login_prompt(&console.output)) {
        return Some("its console has a login prompt");
    }
    // A thaw changes nothing in a guest that is not frozen.
    if api.thaw(id).await.is_ok() {
        return Some("its guest agent answers");
    }

    let usage = api.server_usage(id, USAGE_SECONDS).await.ok()?;
    writes_and_sends(&usage.usage).then_some("it writes to a disk, and sends packets")
}

/// Starts a stopped server, and gives the first sign that its system runs.
pub async fn start(api: &Api, id: &IdOf<Server>) -> anyhow::Result<&'static str> {
    api.act_on_server(id, ServerAction::Start).await?;
    let active = await_status(api, id, |server| server.status.as_str(), "active");
    let Ok(active) = tokio::time::timeout(BOOT_TIME_MAX, active).await else {
        bail!("the copy does not start")
    };
    active?;

    let began = Instant::now();
    loop {
        if let Some(sign) = find_sign(api, id).await {
            return Ok(sign);
        }

        let status = api.show(id).await?.status;
        ensure!(
            !matches!(status.as_str(), "SHUTOFF" | "ERROR"),
            "the copy is {} before it has booted",
            status.as_str()
        );
        ensure!(
            began.elapsed() < BOOT_TIME_MAX,
            "the copy shows no sign of a running system after {} minutes",
            BOOT_TIME_MAX.as_secs() / 60
        );
        sleep(poll_period(began)).await;
    }
}
