//! [`Ownership`]: this member's side of the [`OwnerRecord`]. It blocklists the members of a cloud that was
//! restored or recovered, and finds out when this member is one of them.
//!
//! The record lies in the pool of images, which no compute host may write. There is none below format level
//! 3, and none for a cloud that has no such pool.

use crate::ceph::{Ceph, Client};
use crate::disks::{At, Fail};
use crate::requests::Requests;
use bytes::Bytes;
use cloud_core::members::ownership::{OwnerRecord, Superseded};
use cloud_core::members::{Incarnation, JobClient, owner_object};
use cloud_core::storage::Account;
use host_state::incarnation::OWNER_XATTR;
use messages::OsdFlags;
use rados::Local;
use rados_core::op::Cmp;
use rados_core::{Op, Pool, Rados, fence};
use runtime::System;
use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::{Mutex, watch};
use tokio::time::{Instant, sleep, timeout};
use types::Errno;

/// A former member may be paused for any time, so its clients are blocklisted for ten years.
const FENCE_TERM: Duration = Duration::from_secs(10 * 365 * 86_400);
/// Between two checks of the record.
const INTERVAL: Duration = Duration::from_secs(2);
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

/// This member's claim to the storage.
pub struct Ownership {
    pub ceph: Rc<Ceph>,
    requests: Rc<Requests>,
    object: String,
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
        let (confirmed, registered, registration, superseded) = Default::default();
        let object = owner_object(secret);
        let checked_until = watch::Sender::new(Instant::now());
        Ownership { ceph, requests, object, confirmed, registered, registration, checked_until, superseded }
    }

    /// This cloud's incarnation, with all that it is known to have superseded.
    pub fn incarnation(&self) -> Option<Incarnation> {
        let committed = || self.requests.raft_group.machine().state().members.incarnation().cloned();
        self.confirmed.borrow().clone().or_else(committed)
    }

    /// Claims the record, and changes it. Nothing if this cloud has none. Fails if it is superseded.
    async fn update(&self, change: impl Fn(&mut OwnerRecord)) -> Result<Option<OwnerRecord>, Fail> {
        let Some(own) = self.incarnation().filter(|_| self.ceph.has_own_cluster()) else { return Ok(None) };
        let images = self.ceph.storage(|storage| storage.images.pool.clone());
        let what = format!("the cloud's owner record {}/{}, as {}", images.name, self.object, images.account);
        let client = self.ceph.client(&images.account).await?;
        let claimed_by = format!("on {}, at {}", runtime::short_host(), System::now());
        loop {
            let pool = images.name.clone();
            let object = self.object.clone();
            let text = client.connection.query(async move |local| Ok(read(local, &pool, object).await));
            let text = match text.await? {
                Err(Errno::ENOENT) => return Ok(None),
                text => text.at(&what)?,
            };

            let found: Option<OwnerRecord> = text
                .as_ref()
                .map(|text| serde_json::from_slice(text))
                .transpose()
                .map_err(|e| Fail::later(format!("{what}, is damaged: {e}")))?;

            let mut record = OwnerRecord::claim(found.as_ref(), &own, &claimed_by).map_err(|superseded| {
                self.superseded.send_replace(Some(superseded.clone()));
                Fail::later(superseded.to_string())
            })?;
            change(&mut record);

            let is_takeover = found.as_ref().is_some_and(|found| found.owner.id != own.id);
            if found.as_ref() != Some(&record) {
                let pool = images.name.clone();
                let object = self.object.clone();
                let new = serde_json::to_vec(&record).expect("a record is JSON");
                let swapped = async move |local| Ok(swap(local, &pool, object, text, &new).await);
                match client.connection.query(swapped).await?.at(&what)? {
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
        let addresses: Vec<String> = stale.iter().map(|client| client.address.clone()).collect();
        client.connection.run(async move |local| Ok(blocklist(local, addresses).await)).await?.map_err(
            |e| {
                let why = "it needs mon 'profile rbd' for that";
                Fail::later(format!("{account} cannot blocklist the cloud's former members ({e}); {why}"))
            },
        )?;

        if !stale.is_empty() {
            self.update(|record| record.forget(&stale)).await?;
        }

        if record.has_client(&entry) && !self.registered.borrow().contains(&entry) {
            self.registered.borrow_mut().push(entry);
        }

        Ok(client)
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
        loop {
            if let Some(superseded) = superseded.borrow_and_update().clone() {
                return superseded;
            }
            tokio::select! {
                biased;
                _ = superseded.changed() => {}
                never = &mut checks => match never {},
            }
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

async fn open(local: Local, pool: &str) -> Result<Pool<Local>, Errno> {
    Ok(Pool { flags: OsdFlags::FULL_TRY, ..Pool::open(local, pool).await? })
}

/// The record's text, if there is one. ENOENT without the pool.
async fn read(local: Local, pool: &str, object: String) -> Result<Option<Bytes>, Errno> {
    match open(local.clone(), pool).await?.get_xattr(object, OWNER_XATTR).await {
        Err(Errno::ENOENT) => Ok(None),
        Err(Errno::ESHUTDOWN) => {
            // The client is blocklisted. It is replaced once its map says so.
            local.await_map(None).await;
            Err(Errno::ESHUTDOWN)
        }
        text => text.map(Some),
    }
}

/// Stores `new` if the record is still `old`.
async fn swap(
    local: Local,
    pool: &str,
    object: String,
    old: Option<Bytes>,
    new: &[u8],
) -> Result<Swap, Errno> {
    let guard = match old {
        Some(old) => Op::write().assert_exists().cmp_xattr(OWNER_XATTR, Cmp::Eq, &old),
        None => Op::write().create(true),
    };
    match open(local, pool).await?.operate(object, guard.set_xattr(OWNER_XATTR, new)).await {
        Ok(_) => Ok(Swap::Stored),
        Err(Errno::ECANCELED | Errno::EEXIST | Errno::ENOENT) => Ok(Swap::Conflict),
        Err(Errno::ENOSPC | Errno::EDQUOT) => Ok(Swap::NoSpace),
        Err(e) => Err(e),
    }
}

async fn blocklist(local: Local, addresses: Vec<String>) -> Result<(), Errno> {
    for address in addresses {
        fence::raise_or_renew(&local, &address, FENCE_TERM).await?;
    }
    // Another client may have blocklisted them. An OSD serves this one only when it has the same map.
    local.await_map(None).await;
    Ok(())
}
