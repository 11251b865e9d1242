//! Samples each guest's counters into a file of its server, for the web page's graphs.

use crate::answers::Waiter;
use crate::folder::Folder;
use host_state::usage::{self, INTERVAL_SECONDS, Point, Sample};
use libvirt::core::{Outcome, VirtCommand};
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::time::sleep;
use uuid::Uuid;

fn now() -> u64 {
    runtime::System::now().sec.into()
}

/// A lost sample is a gap in a graph, so nothing is synced, and no failure is reported.
async fn sample(folder: &Folder, hypervisor: &mpsc::Sender<(VirtCommand, Waiter)>, id: Uuid) -> Option<()> {
    let (waiter, result) = oneshot::channel();
    hypervisor.send((VirtCommand::Count(id), waiter)).await.ok()?;
    let Outcome::Counters(counters) = result.await.ok()?.ok()? else { return None };
    let (at, bytes) = Sample::new(now(), &counters)?.stored();
    let file = File::options().write(true).create(true).truncate(false).open(folder.usage(id));
    file.ok()?.write_all_at(&bytes, at).ok()
}

/// Never ends. It asks for one guest at a time, so a hypervisor that hangs gets no pile of questions.
pub async fn record(folder: Folder, hypervisor: mpsc::Sender<(VirtCommand, Waiter)>) {
    loop {
        sleep(Duration::from_secs(INTERVAL_SECONDS - now() % INTERVAL_SECONDS)).await;
        for id in folder.all() {
            sample(&folder, &hypervisor, id).await;
        }
    }
}

/// A server's last seconds.
pub fn read(folder: &Folder, id: Uuid, seconds: u32) -> Vec<Point> {
    usage::points(&std::fs::read(folder.usage(id)).unwrap_or_default(), now(), seconds.into())
}
