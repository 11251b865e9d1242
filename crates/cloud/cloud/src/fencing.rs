//! [`Fencing`]: the leader's access to Ceph for jobs. It keeps the jobs of former leaders from doing harm.
//!
//! A former leader may stand still, or be cut off, in the middle of a job. So a leader commits the address of
//! a RADOS client before it runs a job by it, and blocklists the clients of all before it. A former leader
//! cannot go on with a new client either: only the leader can commit one.
//!
//! That orders the leaders of one log. `ownership` does the same between a cloud and its restored copy.

use crate::ceph::{Ceph, Client};
use crate::disks::Fail;
use crate::ownership::Ownership;
use crate::requests::Requests;
use cloud_core::members::Command;
use cloud_core::storage::{Account, CephPool};
use rados::Local;
use rados_core::{Pool, Rados, fence};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::net::IpAddr;
use std::rc::Rc;
use tokio::sync::Mutex;

/// The election epoch and the address of a user's client that is recorded.
type Recorded = Mutex<Option<(u64, String)>>;

/// The clients that may run jobs.
pub struct Fencing {
    pub ceph: Rc<Ceph>,
    ownership: Rc<Ownership>,
    requests: Rc<Requests>,
    recorded: RefCell<BTreeMap<Account, Rc<Recorded>>>,
}

/// The right to run jobs, for one time in which this member leads.
pub struct Leadership {
    fencing: Rc<Fencing>,
    epoch: u64,
}

impl Fencing {
    pub fn new(ownership: Rc<Ownership>, requests: Rc<Requests>) -> Rc<Fencing> {
        Rc::new(Fencing { ceph: ownership.ceph.clone(), ownership, requests, recorded: RefCell::default() })
    }

    fn epoch(&self) -> Option<u64> {
        let info = self.requests.raft_group.info();
        info.leads.then_some(info.election_epoch)
    }

    /// Nothing unless this member leads.
    pub fn leadership(self: &Rc<Fencing>) -> Option<Leadership> {
        Some(Leadership { fencing: self.clone(), epoch: self.epoch()? })
    }

    async fn fence(&self, account: &Account, client: &Client) -> Result<(), Fail> {
        let request =
            async |command| self.requests.command(&command).await.map_err(|f| Fail::later(f.message));
        let response = request(Command::RecordJobClient(self.ownership.entry(account, client))).await?;
        for stale in response.stale_clients.iter().filter(|stale| client.predecessor.as_ref() != Some(stale))
        {
            let stale = stale.clone();
            let blocklist =
                async move |local| Ok(fence::raise_or_renew(&local, &stale, fence::DAEMON_TERM).await);
            let Err(e) = client.connection.run(blocklist).await? else { continue };
            let why = format!(
                "{account} cannot blocklist a former leader ({e}); it needs mon 'profile rbd' for that"
            );
            if response.members.len() > 1 {
                return Err(Fail::later(why));
            }

            tracing::warn!("{why}");
        }

        // An OSD serves this client only when it has the same map, also if another client has changed that.
        let catch_up = async |local: Local| {
            local.await_map(None).await;
            Ok(())
        };
        client.connection.run(catch_up).await?;
        if !response.stale_clients.is_empty() {
            request(Command::ForgetJobClients(response.stale_clients)).await?;
        }

        Ok(())
    }
}

impl Leadership {
    fn check(&self) -> Result<(), Fail> {
        let is_current = self.fencing.epoch() == Some(self.epoch);
        if is_current { Ok(()) } else { Err(Fail::later("the cloud's members have held an election")) }
    }

    pub fn ceph(&self) -> &Ceph {
        &self.fencing.ceph
    }

    /// The addresses of the hosts that may run guests which have lost their disks. `None` if one of these
    /// hosts has reported none.
    pub fn silent_addresses(&self) -> Option<BTreeSet<IpAddr>> {
        let machine = self.fencing.requests.raft_group.machine();
        let compute = &machine.state().compute;
        let fenced = compute.fences.iter().map(|fence| &fence.host);
        let with_leftovers = compute.leftovers.iter().map(|leftover| &leftover.host);

        let mut addresses = BTreeSet::new();
        for host in fenced.chain(with_leftovers) {
            let reported = compute.ceph_addresses.get(host).filter(|row| !row.addresses.is_empty())?;
            addresses.extend(&reported.addresses);
        }
        Some(addresses)
    }

    /// A user's client, once it is recorded and those of former leaders are blocklisted.
    async fn client(&self, account: &Account) -> Result<Rc<Client>, Fail> {
        self.ceph().check_silent(account)?;
        let client = self.fencing.ownership.client(account).await?;
        let recorded = self.fencing.recorded.borrow_mut().entry(account.clone()).or_default().clone();
        let mut recorded = recorded.lock().await;
        self.check()?;

        let wanted = Some((self.epoch, client.address.clone()));
        if *recorded != wanted {
            self.fencing.fence(account, &client).await?;
            self.check()?;
            *recorded = wanted;
        }

        Ok(client)
    }

    /// The same for work in a pool.
    pub async fn client_for(&self, pool: &CephPool) -> Result<Rc<Client>, Fail> {
        let client = self.client(&pool.account).await?;
        self.fencing.ownership.enter(pool, &client).await?;
        Ok(client)
    }

    /// Does a job's work as a user, such as changing the blocklist. Ceph's monitors take that from a
    /// blocklisted client, too. So the storage must first confirm that this cloud is not superseded.
    pub async fn run_as<T, F>(
        &self,
        account: &Account,
        work: impl FnOnce(Local) -> F + Send + 'static,
    ) -> Result<T, Fail>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, Fail>> + 'static,
    {
        self.fencing.ownership.confirm_in(&account.cluster).await?;
        self.client(account).await?.connection.run(work).await
    }

    /// Does a job's work in some pools, which may be of several clusters.
    pub async fn run<const N: usize, T, F>(
        &self,
        pools: [&CephPool; N],
        work: impl FnOnce([Pool<Local>; N]) -> F + Send + 'static,
    ) -> Result<T, Fail>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, Fail>> + 'static,
    {
        self.run_in_all(&pools, |opened| work(std::array::from_fn(|n| opened[n].clone()))).await
    }

    /// The same for any number of pools but none.
    pub async fn run_in_all<T, F>(
        &self,
        pools: &[&CephPool],
        work: impl FnOnce(Vec<Pool<Local>>) -> F + Send + 'static,
    ) -> Result<T, Fail>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, Fail>> + 'static,
    {
        let mut clients = Vec::new();
        for pool in pools {
            clients.push(self.client_for(pool).await?);
        }

        let clients: Vec<&Client> = clients.iter().map(Rc::as_ref).collect();
        self.ceph().run_in_all(&clients, pools, work).await
    }
}
