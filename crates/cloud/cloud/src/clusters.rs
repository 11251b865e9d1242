//! [`Clusters`]: the cloud's clusters and its servers' disks, as the operator's web pages see them.
//!
//! They read by the clients that the cloud has anyway, so they need no user or right of their own.

use crate::ceph::Ceph;
use crate::disks::Fail;
use crate::requests::Requests;
use bytes::Bytes;
use cloud_core::State;
use cloud_core::compute::{self, ServerRecord};
use cloud_core::storage::{Account, ClusterId, Storage};
use observer::{Disk, Error, Footprint, Impact, Observer, Pending, Server, Servers};
use rados::Local;
use serde_json::Value;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use web_ops::storage::Cluster;

/// Listing all servers lets other work run after so many.
const SERVERS_AT_ONCE: usize = 128;

/// Asks by a user's client. The work ends with the future.
fn query<T, F>(
    ceph: &Rc<Ceph>,
    account: Account,
    work: impl FnOnce(Local) -> F + Send + 'static,
) -> Pending<T>
where
    T: Send + 'static,
    F: Future<Output = Result<T, Error>> + 'static,
{
    let ceph = ceph.clone();
    Box::pin(async move {
        let request = async {
            ceph.check_silent(&account)?;
            ceph.client(&account).await?.connection.query(async move |local| Ok(work(local).await)).await
        };
        request.await.map_err(|fail: Fail| Error::Failed(fail.why))?
    })
}

/// A user for each cluster.
fn accounts(storage: &Storage) -> BTreeMap<ClusterId, Account> {
    let mut all = BTreeMap::new();
    for account in storage.pools().map(|pool| &pool.account) {
        all.entry(account.cluster.clone()).or_insert_with(|| account.clone());
    }
    all
}

struct Monitors {
    ceph: Rc<Ceph>,
    cluster: ClusterId,
}

impl observer::Ceph for Monitors {
    fn command(&self, command: Value) -> Pending<Bytes> {
        match self.ceph.storage(accounts).remove(&self.cluster) {
            Some(account) => {
                query(&self.ceph, account, async move |local| observer::command(&local, &command).await)
            }
            None => Box::pin(async { Err(Error::Failed("The cloud no longer uses this cluster.".into())) }),
        }
    }
}

struct Records {
    ceph: Rc<Ceph>,
    requests: Rc<Requests>,
}

fn server(state: &State, s: &ServerRecord) -> Server {
    let volume = |id: &str| {
        (id.to_owned(), state.volume.volumes.get(id).and_then(|v| v.name.clone()).unwrap_or_default())
    };
    let disks = compute::images(state, s).map(|(device, id, at)| Disk {
        device: device.to_owned(),
        volume: id.map(volume),
        cluster: at.pool.account.cluster,
        user: at.pool.account.user,
        pool: at.pool.name,
        image: at.image,
    });

    let project = state.identity.projects.get(&s.project).map_or(&s.project, |project| &project.name).clone();
    Server { id: s.id.clone(), name: s.name.clone(), project, host: s.host.clone(), disks: disks.collect() }
}

impl Servers for Records {
    fn all(&self) -> Pending<Vec<Server>> {
        let state = self.requests.raft_group.machine().state().clone();
        Box::pin(async move {
            let mut all = Vec::new();
            for s in state.compute.servers.iter().filter(|s| s.ended.is_none()) {
                all.push(server(&state, s));
                if all.len() % SERVERS_AT_ONCE == 0 {
                    tokio::task::yield_now().await;
                }
            }
            Ok(all)
        })
    }

    fn get(&self, id: &str) -> Option<Server> {
        let machine = self.requests.raft_group.machine();
        let state = machine.state();
        state.compute.servers.get(id).filter(|s| s.ended.is_none()).map(|s| server(state, s))
    }

    fn footprint(&self, disk: &Disk) -> Pending<Footprint> {
        let Disk { cluster, user, pool, image, .. } = disk.clone();
        query(&self.ceph, Account { cluster, user }, async move |local| {
            Footprint::read(&local, &pool, &image).await
        })
    }
}

/// One [`Observer`] and one [`Impact`] for each cluster of the settings.
pub struct Clusters {
    ceph: Rc<Ceph>,
    pub servers: Rc<dyn Servers>,
    known: RefCell<BTreeMap<ClusterId, Cluster>>,
}

impl Clusters {
    pub fn new(ceph: Rc<Ceph>, requests: Rc<Requests>) -> Clusters {
        Clusters {
            servers: Rc::new(Records { ceph: ceph.clone(), requests }),
            ceph,
            known: RefCell::default(),
        }
    }

    /// All of them, the cloud's own first. The history of a new one begins now.
    pub fn all(&self) -> Vec<Cluster> {
        let wanted = self.ceph.storage(accounts);
        let mut known = self.known.borrow_mut();
        known.retain(|cluster, _| wanted.contains_key(cluster));

        for cluster in wanted.into_keys() {
            known.entry(cluster.clone()).or_insert_with(|| {
                let monitors = Monitors { ceph: self.ceph.clone(), cluster: cluster.clone() };
                let impact = Some(Impact::new(self.servers.clone(), cluster.clone()));
                Cluster { fsid: cluster, observer: Observer::start(Rc::new(monitors)), impact }
            });
        }

        known.values().cloned().collect()
    }
}
