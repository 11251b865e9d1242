//! A request for an unfound object, or to a PG that is not active, waits for ever. A run says so, and gives
//! the request up in the end, so that one disk keeps neither the others nor the next runs from being saved.

use crate::cluster::{Cluster, TIMEOUT_OPTION};
use crate::full_pools::{announcing_pools, full_pools};
use fs_client::Mount;
use fs_mount::FsMount;
use rados::{Local, Rados};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;
use steward_core::STALLED;

/// Unless [`TIMEOUT_OPTION`] is set. It outlasts an OSD's restart.
const PATIENCE: Duration = Duration::from_secs(300);
/// A request is late after so long, as in `SLOW_OPS`.
const LATE: Duration = Duration::from_secs(30);
const LOOK_PERIOD: Duration = Duration::from_secs(2);

/// The pools of the requests that have waited for so long. Those that wait for room are left out.
fn silent_pools(rados: &Local, age: Duration) -> Vec<String> {
    let map = rados.map();
    let late = rados.pending().into_iter().filter(|request| request.age >= age);
    let ids = BTreeSet::from_iter(late.map(|request| request.target.object.locator.pool));

    let full = full_pools(rados);
    let names = ids.iter().filter_map(|id| map.pool_names.get(id)).map(ToString::to_string);
    names.filter(|name| !full.contains(name)).collect()
}

impl Cluster {
    /// Those of other clusters, too.
    fn pools_without_answer(&self, age: Duration) -> Vec<String> {
        let mut pools = silent_pools(&self.rados, age);
        for other in self.others.open() {
            let fsid = other.map().fsid;
            pools.extend(silent_pools(&other, age).iter().map(|pool| format!("{pool} of cluster {fsid}")));
        }
        pools
    }

    fn set_patience(&self, patience: Duration) -> anyhow::Result<()> {
        self.conf.set(TIMEOUT_OPTION, &patience.as_secs().to_string())?;
        self.rados.options_changed(&[TIMEOUT_OPTION.to_owned()]);
        Ok(())
    }

    /// Does some work, and meanwhile announces the pools that do not answer.
    pub(crate) async fn noting_stalls<T>(&self, work: impl Future<Output = T>) -> T {
        announcing_pools(STALLED, LOOK_PERIOD, async || self.pools_without_answer(LATE), work).await
    }

    /// Does a run's work in a file system. A mount has a session of its own, whose stalls count as well.
    pub(crate) async fn in_mount<T>(
        &self,
        mount: &FsMount,
        work: impl Future<Output = anyhow::Result<T>>,
    ) -> anyhow::Result<T> {
        let session =
            Cluster { conf: self.conf.clone(), rados: mount.rados().clone(), others: Rc::default() };
        session.noting_stalls(session.with_timeouts(Box::pin(work))).await
    }

    /// Does work whose requests to the OSDs fail with ETIMEDOUT. After the first such failure they do so as
    /// soon as they are late, since a silent pool may have hundreds of disks.
    pub(crate) async fn with_timeouts<T>(
        &self,
        work: impl Future<Output = anyhow::Result<T>>,
    ) -> anyhow::Result<T> {
        let patience = self.conf.config().timeout(TIMEOUT_OPTION).unwrap_or(PATIENCE);
        self.set_patience(patience)?;

        let shorten = async {
            while self.pools_without_answer(patience.saturating_sub(2 * LOOK_PERIOD)).is_empty() {
                tokio::time::sleep(LOOK_PERIOD).await;
            }
            self.set_patience(patience.min(LATE))?;
            std::future::pending().await
        };

        tokio::select! {
            result = work => result,
            failure = shorten => failure,
        }
    }
}
