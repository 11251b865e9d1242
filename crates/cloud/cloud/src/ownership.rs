//! [`Ownership`]: this member's side of the [`OwnerRecord`]. It blocklists the members of a cloud that was
//! restored or recovered, and finds out when this member is one of them.
//!
//! The record lies in the pool of images, which no compute host may write. There is none below format level
//! 3, and none for a cloud that has no such pool. From level 5 on, each other pool has a [`PoolRecord`].

use crate::ceph::{Ceph, Client};
use crate::disks::{At, Fail};
use crate::requests::Requests;
use bytes::Bytes;
use cloud_core::members::ownership::{OwnerRecord, Superseded};
use cloud_core::members::pool_record::PoolRecord;
use cloud_core::members::{Incarnation, JobClient, owner_object};
use cloud_core::storage::{Account, CephPool, ClusterId};
use futures_util::future::join_all;
use host_state::incarnation::OWNER_XATTR;
use host_state::record::NAMESPACE;
use levels::CloudLevel;
use messages::OsdFlags;
use rados::Local;
use rados_core::op::Cmp;
use rados_core::{Op, Pool, Rados, fence};
use runtime::System;
use std::cell::{OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::{Mutex, watch};
use tokio::time::{Instant, sleep, timeout};
use types::Errno;

/// A former member may be paused for any time, so its clients are blocklisted for ten years.
const FENCE_TERM: Duration = Duration::from_secs(10 * 365 * 86_400);
/// Between two checks of the record.
const INTERVAL: Duration = Duration::from_secs(2);
/// Between two checks of the other pools' records.
const POOLS_INTERVAL: Duration = Duration::from_secs(5);
/// A successful check holds for so long.
const VALIDITY: Duration = Duration::from_secs(5);
/// After so long without a successful check, the storage counts as down.
const TIMEOUT: Duration = Duration::from_secs(10);
/// A timer that is later than this shows that the process was paused.
const PAUSED: Duration = Duration::from_secs(2);

/// The result of one attempt to change the record.
enum Swap {
    Stored,
    /// Another member was faster.
    Conflict,
    NoSpace,
}

/// Where a record lies.
#[derive(Clone)]
struct Place {
    pool: String,
    namespace: &'static str,
    object: String,
}

/// Why a member looks at a pool's record.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Purpose {
    Check,
    /// Its client is about to change the pool.
    Enter,
}

/// This member's claim to the storage.
pub struct Ownership {
    pub ceph: Rc<Ceph>,
    requests: Rc<Requests>,
    object: String,
    /// The cloud's first secret.
    secret: [u8; 32],
    /// The FSID of the cloud's own cluster.
    home: OnceCell<String>,
    /// The address of the client that may change each pool, as far as the pool's record goes.
    entered: RefCell<BTreeMap<CephPool, String>>,
    /// The owner, as last read. It may know more former incarnations than the cloud's own state.
    confirmed: RefCell<Option<Incarnation>>,
    /// The clients that the record has, and whose stale ones are blocklisted.
    registered: RefCell<Vec<JobClient>>,
    /// Its queue keeps an earlier client of a user from replacing a later one in the record.
    registration: Mutex<()>,
    checked_until: watch::Sender<Instant>,
    superseded: watch::Sender<Option<Superseded>>,
}

impl Ownership {
    pub fn new(ceph: Rc<Ceph>, requests: Rc<Requests>, secret: &[u8; 32]) -> Ownership {
        Ownership {
            ceph,
            requests,
            object: owner_object(secret),
            secret: *secret,
            home: OnceCell::new(),
            entered: RefCell::default(),
            confirmed: RefCell::default(),
            registered: RefCell::default(),
            registration: Mutex::default(),
            checked_until: watch::Sender::new(Instant::now()),
            superseded: watch::Sender::default(),
        }
    }

    /// This cloud's incarnation, with all that it is known to have superseded.
    pub fn incarnation(&self) -> Option<Incarnation> {
        let committed = || self.requests.raft_group.machine().state().members.incarnation().cloned();
        self.confirmed.borrow().clone().or_else(committed)
    }

    fn give_up(&self, superseded: Superseded) -> Fail {
        let fail = Fail::later(superseded.to_string());
        self.superseded.send_replace(Some(superseded));
        fail
    }

    /// Claims the record, and changes it. Nothing if this cloud has none. Fails if it is superseded.
    async fn update(&self, change: impl Fn(&mut OwnerRecord)) -> Result<Option<OwnerRecord>, Fail> {
        let Some(own) = self.incarnation().filter(|_| self.ceph.has_own_cluster()) else { return Ok(None) };
        let images = self.ceph.storage(|storage| storage.images.pool.clone());
        let what = format!("the cloud's owner record {}/{}, as {}", images.name, self.object, images.account);
        let client = self.ceph.client(&images.account).await?;
        let place = Place { pool: images.name.clone(), namespace: "", object: self.object.clone() };
        loop {
            let text = match place.read(&client).await? {
                Err(Errno::ENOENT) => return Ok(None),
                text => text.at(&what)?,
            };

            let found: Option<OwnerRecord> = text
                .as_ref()
                .map(|text| serde_json::from_slice(text))
                .transpose()
                .map_err(|e| Fail::later(format!("{what}, is damaged: {e}")))?;

            let mut record =
                OwnerRecord::claim(found.as_ref(), &own, &claimed_by()).map_err(|e| self.give_up(e))?;
            change(&mut record);

            let is_takeover = found.as_ref().is_some_and(|found| found.owner.id != own.id);
            if found.as_ref() != Some(&record) {
                let new = serde_json::to_vec(&record).expect("a record is JSON");
                match place.swap(&client, text, new).await?.at(&what)? {
                    Swap::Stored => {}
                    Swap::Conflict => continue,
                    Swap::NoSpace if is_takeover => return Err(Errno::ENOSPC).at(&what),
                    // Only deletions bring space back. The client's next job tries again.
                    Swap::NoSpace => return Ok(found),
                }
            }

            if is_takeover {
                tracing::warn!("this cloud has taken the storage over; the former members are blocklisted");
            }

            self.registered.borrow_mut().retain(|client| record.has_client(client));
            self.confirmed.replace(Some(record.owner.clone()));
            return Ok(Some(record));
        }
    }

    /// Fails unless the storage says now that this cloud is not superseded. It comes before commands to the
    /// monitors, which the blocklist does not stop.
    pub async fn confirm(&self) -> Result<(), Fail> {
        self.update(|_| {}).await.map(drop)
    }

    /// A user's client that may change the storage: a successor will blocklist it, and those of former
    /// incarnations are blocklisted.
    pub async fn client(&self, account: &Account) -> Result<Rc<Client>, Fail> {
        let client = self.ceph.client(account).await?;
        let entry = self.entry(account, &client);
        if self.registered.borrow().contains(&entry) {
            return Ok(client);
        }

        let turn = self.registration.lock().await;
        let Some(record) = self.update(|record| record.add_client(&entry)).await? else { return Ok(client) };
        drop(turn);

        let stale = record.stale_clients(&entry);
        blocklist(account, &client, &stale).await?;
        if !stale.is_empty() {
            self.update(|record| record.forget(&stale)).await?;
        }

        if record.has_client(&entry) && !self.registered.borrow().contains(&entry) {
            self.registered.borrow_mut().push(entry);
        }

        Ok(client)
    }

    /// The same for a change of one pool, whose own record must have the client too.
    pub async fn enter(&self, pool: &CephPool, client: &Client) -> Result<(), Fail> {
        if self.entered.borrow().get(pool) == Some(&client.address) {
            return Ok(());
        }

        self.claim_pool(pool, client, Purpose::Enter).await
    }

    async fn home(&self) -> Result<Option<&str>, Fail> {
        if self.ceph.has_own_cluster() && self.home.get().is_none() {
            let client = self.ceph.client(&self.ceph.storage(|s| s.images.pool.account.clone())).await?;
            let fsid = client.connection.run(async |local: Local| Ok(local.map().fsid.to_string())).await?;
            self.home.get_or_init(|| fsid);
        }

        Ok(self.home.get().map(String::as_str))
    }

    /// Claims a pool's record, and blocklists the stale clients in it. Fails if this cloud is superseded. A
    /// pool that is missing, or that the client may not change, needs no record.
    async fn claim_pool(&self, pool: &CephPool, client: &Client, purpose: Purpose) -> Result<(), Fail> {
        let has_record = self.requests.raft_group.machine().state().level() >= CloudLevel::V5
            && !self.ceph.storage(|storage| storage.images.pool.is_same(pool));
        let Some(own) = self.incarnation().filter(|_| has_record) else { return Ok(()) };

        let home = self.home().await?;
        let entry = self.entry(&pool.account, client);
        let what = format!("the cloud's owner record in pool {}, as {}", pool.name, pool.account);
        let place = Place { pool: pool.name.clone(), namespace: NAMESPACE, object: self.object.clone() };

        let mut blocklisted = Vec::new();
        loop {
            let text = match place.read(client).await? {
                Err(Errno::ENOENT | Errno::EPERM | Errno::EACCES) => return Ok(()),
                text => text.at(&what)?,
            };
            let found = text.as_ref().and_then(|text| PoolRecord::verify(text, &self.secret));
            if found.is_none() && own.former.is_empty() && purpose == Purpose::Check {
                self.entered.borrow_mut().remove(pool);
                return Ok(());
            }

            let claimed = PoolRecord::claim(found.as_ref(), &own, home, &claimed_by());
            let Some(mut new) = claimed.map_err(|e| self.give_up(e))? else { return Ok(()) };
            new.record.forget(&blocklisted);
            if purpose == Purpose::Enter {
                new.record.add_client(&entry);
            }

            // Of two restores of one backup, the first record says which has come last.
            let is_takeover = found.as_ref().is_some_and(|found| found.record.owner.id != own.id);
            if is_takeover {
                self.confirm().await?;
            }

            if found.as_ref() != Some(&new) {
                match place.swap(client, text, new.sign(&self.secret)).await? {
                    Ok(Swap::Stored) => {}
                    Ok(Swap::Conflict) => continue,
                    Ok(Swap::NoSpace) if is_takeover => return Err(Errno::ENOSPC).at(&what),
                    Ok(Swap::NoSpace) | Err(Errno::EPERM | Errno::EACCES) => return Ok(()),
                    Err(e) => return Err(e).at(&what),
                }
            }

            blocklisted = new.record.all_stale_clients().to_vec();
            if !blocklisted.is_empty() {
                blocklist(&pool.account, client, &blocklisted).await?;
                continue;
            }

            if new.record.has_client(&entry) {
                self.entered.borrow_mut().insert(pool.clone(), entry.address);
            } else {
                self.entered.borrow_mut().remove(pool);
            }
            return Ok(());
        }
    }

    /// Looks at the records of some pools. One that does not answer in time says nothing.
    async fn check_pools(&self, is_wanted: impl Fn(&CephPool) -> bool, limit: Duration) {
        if self.requests.raft_group.machine().state().level() < CloudLevel::V5 {
            return;
        }

        let pools: BTreeSet<CephPool> =
            self.ceph.storage(|storage| storage.pools().filter(|pool| is_wanted(pool)).cloned().collect());
        let check = async |pool: &CephPool| {
            self.ceph.check_silent(&pool.account)?;
            let client = self.ceph.client(&pool.account).await?;
            self.claim_pool(pool, &client, Purpose::Check).await
        };
        join_all(pools.iter().map(|pool| timeout(limit, check(pool)))).await;
    }

    /// As [`Ownership::confirm`], and no pool of a cluster may say that this cloud is superseded.
    pub async fn confirm_in(&self, cluster: &ClusterId) -> Result<(), Fail> {
        self.confirm().await?;
        self.check_pools(|pool| pool.account.cluster == *cluster, INTERVAL).await;
        self.superseded
            .borrow()
            .as_ref()
            .map_or(Ok(()), |superseded| Err(Fail::later(superseded.to_string())))
    }

    /// How records name a client of this member.
    pub fn entry(&self, account: &Account, client: &Client) -> JobClient {
        let member = self.requests.raft_group.machine().view().own.name.clone();
        let cluster = account.cluster.clone();
        JobClient { member, cluster, user: account.entity(), address: client.address.clone() }
    }

    /// Does work in the pool of images that any member may do. Jobs go through `fencing`.
    pub async fn run_in_images<T, F>(
        &self,
        work: impl FnOnce(Pool<Local>) -> F + Send + 'static,
    ) -> Result<T, Fail>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, Fail>> + 'static,
    {
        let images = self.ceph.storage(|storage| storage.images.pool.clone());
        let client = self.client(&images.account).await?;
        self.ceph.run_in([&client], [&images], |[images]| work(images)).await
    }

    /// Waits until the record was checked lately. So a member that starts late, or wakes from a pause, learns
    /// of its successor before it commands an agent that has not.
    ///
    /// While the storage is down this does not wait: hosts must be managed then, too.
    pub async fn checked(&self) {
        drop(self.checked_until.subscribe().wait_for(|until| Instant::now() < *until).await);
    }

    /// Checks the record again and again. Ends when this member is superseded.
    pub async fn watch(&self) -> Superseded {
        let mut superseded = self.superseded.subscribe();
        let mut checks = std::pin::pin!(self.check_for_ever());
        let mut pool_checks = std::pin::pin!(self.check_pools_for_ever());
        loop {
            if let Some(superseded) = superseded.borrow_and_update().clone() {
                return superseded;
            }
            tokio::select! {
                biased;
                _ = superseded.changed() => {}
                never = &mut checks => match never {},
                never = &mut pool_checks => match never {},
            }
        }
    }

    async fn check_pools_for_ever(&self) -> std::convert::Infallible {
        loop {
            self.check_pools(|_| true, TIMEOUT).await;
            sleep(POOLS_INTERVAL).await;
        }
    }

    async fn check_for_ever(&self) -> std::convert::Infallible {
        let mut was_down = false;
        loop {
            let began = Instant::now();
            let mut why = "the Ceph cluster does not answer".to_owned();

            // A first failure proves no outage: a successor may just have blocklisted the client.
            let attempts = async {
                let mut pause = Duration::from_millis(50);
                while let Err(fail) = self.confirm().await {
                    why = fail.why;
                    sleep(pause).await;
                    pause = INTERVAL.min(2 * pause);
                }
            };
            let is_down = timeout(TIMEOUT, attempts).await.is_err();
            if began.elapsed() > TIMEOUT + PAUSED {
                continue;
            }

            if is_down && !was_down {
                tracing::warn!("cannot check whether this cloud still owns its storage: {why}");
            }

            was_down = is_down;
            let validity = if is_down { TIMEOUT + VALIDITY } else { VALIDITY };
            self.checked_until.send_replace(Instant::now() + validity);
            sleep(INTERVAL).await;
        }
    }
}

fn claimed_by() -> String {
    format!("on {}, at {}", runtime::short_host(), System::now())
}

impl Place {
    async fn open(&self, local: Local) -> Result<Pool<Local>, Errno> {
        let pool = Pool::open(local, &self.pool).await?;
        Ok(Pool { flags: OsdFlags::FULL_TRY, ..pool.in_namespace(self.namespace) })
    }

    /// The record's text, if there is one. ENOENT without the pool.
    async fn read(&self, client: &Client) -> Result<Result<Option<Bytes>, Errno>, Fail> {
        let place = self.clone();
        let read = async move |local: Local| {
            match place.open(local.clone()).await?.get_xattr(place.object.clone(), OWNER_XATTR).await {
                Err(Errno::ENOENT) => Ok(None),
                // A swap compares a missing xattr as an empty one.
                Err(Errno::ENODATA) => Ok(Some(Bytes::new())),
                Err(Errno::ESHUTDOWN) => {
                    // The client is blocklisted. It is replaced once its map says so.
                    local.await_map(None).await;
                    Err(Errno::ESHUTDOWN)
                }
                text => text.map(Some),
            }
        };
        client.connection.query(async move |local| Ok(read(local).await)).await
    }

    /// Stores `new` if the record is still `old`.
    async fn swap(
        &self,
        client: &Client,
        old: Option<Bytes>,
        new: Vec<u8>,
    ) -> Result<Result<Swap, Errno>, Fail> {
        let place = self.clone();
        let swap = async move |local: Local| {
            let guard = match &old {
                Some(old) => Op::write().assert_exists().cmp_xattr(OWNER_XATTR, Cmp::Eq, old),
                None => Op::write().create(true),
            };
            let write = guard.set_xattr(OWNER_XATTR, &new);
            match place.open(local).await?.operate(place.object.clone(), write).await {
                Ok(_) => Ok(Swap::Stored),
                Err(Errno::ECANCELED | Errno::EEXIST | Errno::ENOENT) => Ok(Swap::Conflict),
                Err(Errno::ENOSPC | Errno::EDQUOT) => Ok(Swap::NoSpace),
                Err(e) => Err(e),
            }
        };
        client.connection.query(async move |local| Ok(swap(local).await)).await
    }
}

async fn blocklist(account: &Account, client: &Client, stale: &[JobClient]) -> Result<(), Fail> {
    let addresses: Vec<String> = stale.iter().map(|client| client.address.clone()).collect();
    let raise = async move |local: Local| {
        for address in &addresses {
            fence::raise_or_renew(&local, address, FENCE_TERM).await?;
        }
        // Another client may have blocklisted them. An OSD serves this one only when it has the same map.
        local.await_map(None).await;
        Ok::<(), Errno>(())
    };

    client.connection.run(async move |local| Ok(raise(local).await)).await?.map_err(|e| {
        let why = "it needs mon 'profile rbd' for that";
        Fail::later(format!("{account} cannot blocklist the cloud's former members ({e}); {why}"))
    })
}
