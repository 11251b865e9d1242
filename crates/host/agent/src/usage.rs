//! Samples the counters of each guest and of the host into files, for the web page's graphs, and tells the
//! cloud how busy they are.

use crate::answers::Waiter;
use crate::cloud::Cloud;
use crate::folder::Folder;
use crate::host_usage;
use crate::updates::{self, UpdateWatch};
use host_state::diagnostics::Counters;
use host_state::usage::{
    self, CpuMeter, HostLoad, HostStatus, INTERVAL_SECONDS, Point, SPAN_SECONDS, Sample,
};
use libvirt::core::{Outcome, VirtCommand};
use std::cell::Cell;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep, timeout};
use uuid::Uuid;

/// A cloud that hangs must not cost a sample.
const REPORT_TIMEOUT: Duration = Duration::from_secs(10);
/// So many fit into a request's body.
const GUESTS_PER_REPORT: usize = 400;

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
fn store(ring: &Path, sample: Sample) {
    let (at, bytes) = sample.stored();
    let file = File::options().write(true).create(true).truncate(false).open(ring);
    let _ = file.and_then(|file| file.write_all_at(&bytes, at));
}

/// Deletes the rings of former servers whose last sample is too old for any graph.
fn expire_former_rings(folder: &Folder) {
    for entry in fs::read_dir(folder.former_rings()).into_iter().flatten().flatten() {
        let age = entry.metadata().and_then(|file| file.modified()).ok().and_then(|time| time.elapsed().ok());
        if age.is_some_and(|age| age.as_secs() > SPAN_SECONDS) {
            let _ = fs::remove_file(entry.path());
        }
    }
}

#[derive(Default)]
struct GuestMeter {
    cpu: CpuMeter,
    last: Option<Sample>,
}

#[derive(Default)]
struct HostMeter {
    updates: UpdateWatch,
    last: Option<Sample>,
}

impl HostMeter {
    /// Stores a sample of the host.
    async fn measure(&mut self, folder: &Folder) -> Option<HostStatus> {
        let sample = host_usage::sample(Path::new("/"), now())?;
        store(&folder.host_usage(), sample);
        let point = self.last.replace(sample).and_then(|before| sample.point_since(before));

        let Sample([_, _, memory_used, ..]) = sample;
        let updates = self.updates.poll().await;
        Some(HostStatus {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            kernel: rustix::system::uname().release().to_string_lossy().into_owned(),
            cpu_percent: point.map(|[_, cpu_percent, ..]| cpu_percent),
            memory_used,
            updates: updates.map(|updates| updates.all),
            security_updates: updates.unwrap_or_default().security,
            needs_reboot: updates::needs_reboot(),
        })
    }
}

/// The next round brings newer loads, and the heartbeat tells of a cloud that does not answer.
async fn report(cloud: &Cloud, reports: Vec<HostLoad>) {
    let send_all = async {
        for report in reports {
            drop(cloud.post("/load", &serde_json::json!(report)).await);
        }
    };
    drop(timeout(REPORT_TIMEOUT, send_all).await);
}

/// Never ends. It asks for one guest at a time, so a hypervisor that hangs gets no pile of questions.
pub async fn record(
    folder: Folder,
    hypervisor: mpsc::Sender<(VirtCommand, Waiter)>,
    cloud: Cloud,
    reports_load: Rc<Cell<bool>>,
) {
    let mut meters: BTreeMap<Uuid, GuestMeter> = BTreeMap::new();
    let mut host = HostMeter::default();
    host.measure(&folder).await;

    loop {
        sleep(Duration::from_secs(INTERVAL_SECONDS - now() % INTERVAL_SECONDS)).await;
        let status = host.measure(&folder).await;
        let servers = folder.all();
        meters.retain(|id, _| servers.contains(id));
        expire_former_rings(&folder);

        let mut reports = Vec::new();
        for some in servers.chunks(GUESTS_PER_REPORT) {
            let mut load = HostLoad::default();
            for id in some {
                let Some(counters) = count(&hypervisor, *id).await else { continue };
                let meter = meters.entry(*id).or_default();
                if let Some(millicores) = meter.cpu.add(now(), &counters) {
                    load.guests.insert(id.to_string(), millicores);
                }

                let Some(sample) = Sample::new(now(), &counters) else { continue };
                store(&folder.usage(*id), sample);
                if let Some(point) = meter.last.replace(sample).and_then(|before| sample.point_since(before))
                {
                    load.usage.insert(id.to_string(), point);
                }
            }
            reports.push(load);
        }

        if reports_load.get() {
            let first = if reports.is_empty() { HostLoad::default() } else { reports.remove(0) };
            reports.insert(0, HostLoad { available_mib: host_usage::available_mib(), status, ..first });
            report(&cloud, reports).await;
        }
    }
}

/// The last seconds of a ring. One that is missing has no points.
pub fn read_ring(ring: &Path, seconds: u32) -> Vec<Point> {
    usage::points(&fs::read(ring).unwrap_or_default(), now(), seconds.into())
}

/// A server's last seconds on this host, also if it has left.
pub fn read(folder: &Folder, id: Uuid, seconds: u32) -> Vec<Point> {
    let ring = folder.usage(id);
    read_ring(&if ring.exists() { ring } else { folder.former_usage(id) }, seconds)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::SystemTime;

    #[test]
    fn a_ring_outlasts_its_server_by_a_week() {
        let dir = tempfile::tempdir().unwrap();
        let folder = Folder(dir.path().into());
        let id = Uuid::from_u128(1);
        folder.add(id).unwrap();
        for age in [60, 30] {
            store(&folder.usage(id), Sample([now() - age, 0, 4096, 0, 0, 0, 0]));
        }

        folder.remove(id).unwrap();
        expire_former_rings(&folder);
        assert!(folder.all().is_empty());
        assert_eq!(read(&folder, id, 3600).len(), 1);

        folder.add(id).unwrap();
        assert_eq!(read_ring(&folder.usage(id), 3600).len(), 1);

        folder.remove(id).unwrap();
        let long_ago = SystemTime::now() - Duration::from_secs(SPAN_SECONDS + 60);
        File::open(folder.former_usage(id)).unwrap().set_modified(long_ago).unwrap();
        expire_former_rings(&folder);
        assert!(read(&folder, id, 3600).is_empty());
    }
}
