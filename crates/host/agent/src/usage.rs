//! Samples each guest's counters into a file of its server, for the web page's graphs, and tells the cloud
//! how busy the guests are, and how much memory is left.

use crate::answers::Waiter;
use crate::cloud::Cloud;
use crate::folder::Folder;
use host_state::diagnostics::Counters;
use host_state::usage::{self, CpuLoads, CpuMeter, HostLoad, INTERVAL_SECONDS, Point, Sample};
use libvirt::core::{Outcome, VirtCommand};
use std::cell::Cell;
use std::collections::BTreeMap;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep, timeout};
use uuid::Uuid;

/// A cloud that hangs must not cost a sample.
const REPORT_TIMEOUT: Duration = Duration::from_secs(10);

fn now() -> u64 {
    runtime::System::now().sec.into()
}

async fn count(hypervisor: &mpsc::Sender<(VirtCommand, Waiter)>, id: Uuid) -> Option<Counters> {
    let (waiter, result) = oneshot::channel();
    hypervisor.send((VirtCommand::Count(id), waiter)).await.ok()?;
    match result.await.ok()?.ok()? {
        Outcome::Counters(counters) => Some(counters),
        _ => None,
    }
}

/// A lost sample is a gap in a graph, so nothing is synced, and no failure is reported.
fn store(folder: &Folder, id: Uuid, counters: &Counters) -> Option<()> {
    let (at, bytes) = Sample::new(now(), counters)?.stored();
    let file = File::options().write(true).create(true).truncate(false).open(folder.usage(id));
    file.ok()?.write_all_at(&bytes, at).ok()
}

/// Never ends. It asks for one guest at a time, so a hypervisor that hangs gets no pile of questions.
pub async fn record(
    folder: Folder,
    hypervisor: mpsc::Sender<(VirtCommand, Waiter)>,
    cloud: Cloud,
    reports_load: Rc<Cell<bool>>,
) {
    let mut meters: BTreeMap<Uuid, CpuMeter> = BTreeMap::new();
    loop {
        sleep(Duration::from_secs(INTERVAL_SECONDS - now() % INTERVAL_SECONDS)).await;
        let servers = folder.all();
        meters.retain(|id, _| servers.contains(id));

        let mut loads = CpuLoads::new();
        for id in servers {
            let Some(counters) = count(&hypervisor, id).await else { continue };
            store(&folder, id, &counters);
            if let Some(millicores) = meters.entry(id).or_default().add(now(), &counters) {
                loads.insert(id.to_string(), millicores);
            }
        }

        // The next round brings newer loads, and the heartbeat tells of a cloud that does not answer.
        if reports_load.get() {
            let load = HostLoad { guests: loads, available_mib: crate::host::available_mib() };
            drop(timeout(REPORT_TIMEOUT, cloud.post("/load", &serde_json::json!(load))).await);
        }
    }
}

/// A server's last seconds.
pub fn read(folder: &Folder, id: Uuid, seconds: u32) -> Vec<Point> {
    usage::points(&std::fs::read(folder.usage(id)).unwrap_or_default(), now(), seconds.into())
}
