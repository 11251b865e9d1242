//! [`Sweeper`]: the leader empties the trash of all pools behind each job. Each cluster has a task of its
//! own, so none waits for another.

use crate::disks::trash;
use crate::fencing::Fencing;
use cloud_core::storage::{CephPool, ClusterId};
use runtime::spawn_local;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout_at};

/// Between two sweeps of the trash while something there is open, or has failed.
const RETRY: Duration = Duration::from_secs(3);

/// A deleted parent can also lose its last clone unseen, as by a flattening. So after a job all are looked at
/// again, but only after this pause for each of them.
const PAUSE_PER_PARENT: Duration = Duration::from_secs(1);

/// The tasks that empty the trash.
pub struct Sweeper {
    fencing: Rc<Fencing>,
    tasks: RefCell<BTreeMap<ClusterId, Rc<Notify>>>,
}

impl Sweeper {
    pub fn new(fencing: Rc<Fencing>) -> Rc<Sweeper> {
        Rc::new(Sweeper { fencing, tasks: RefCell::default() })
    }

    /// Something may have come into the trash.
    pub fn wake(self: &Rc<Sweeper>) {
        let this = self.clone();

        // The machine may be at work now, and cannot be read.
        spawn_local(async move {
            let clusters: BTreeSet<ClusterId> =
                this.fencing.ceph.storage(|s| s.pools().map(|pool| pool.account.cluster.clone()).collect());
            for cluster in clusters {
                let start = || {
                    let litter = Rc::new(Notify::new());
                    spawn_local(this.clone().sweep(cluster.clone(), litter.clone()));
                    litter
                };
                this.tasks.borrow_mut().entry(cluster.clone()).or_insert_with(start).notify_one();
            }
        });
    }

    /// Ends when the cluster has no pool of the cloud any more.
    async fn sweep(self: Rc<Sweeper>, cluster: ClusterId, litter: Rc<Notify>) {
        let parents = trash::Parents::default();
        let mut before = Ok(());
        let mut review_at: Option<Instant> = None;
        loop {
            let retry_at = before.is_err().then(|| Instant::now() + RETRY);
            match review_at.into_iter().chain(retry_at).min() {
                None => litter.notified().await,
                Some(deadline) => drop(timeout_at(deadline, litter.notified()).await),
            }

            if review_at.take_if(|at| *at <= Instant::now()).is_some() {
                parents.forget();
            } else if parents.count() > 0 {
                review_at.get_or_insert(Instant::now() + PAUSE_PER_PARENT * parents.count() as u32);
            }

            let is_in_cluster = |pool: &&CephPool| pool.account.cluster == cluster;
            let pools: Vec<CephPool> =
                self.fencing.ceph.storage(|s| s.pools().filter(is_in_cluster).cloned().collect());
            if pools.is_empty() {
                return drop(self.tasks.borrow_mut().remove(&cluster));
            }
            let Some(leadership) = self.fencing.leadership() else {
                before = Ok(());
                continue;
            };

            let began = Instant::now();
            let mut swept = Ok(());
            for pool in pools {
                let name = pool.name.clone();
                let parents = parents.clone();
                let sweep = async move |local| trash::sweep(local, &name, &parents).await;
                swept = swept
                    .and(async { leadership.client_for(&pool).await?.connection.run(sweep).await }.await);
            }

            if let Err(fail) = &swept
                && swept != before
            {
                tracing::warn!("the trash was not emptied: {}", fail.why);
            }
            before = swept;

            // A trash full of parents must not keep the cluster busy.
            sleep(began.elapsed().min(RETRY)).await;
        }
    }
}
