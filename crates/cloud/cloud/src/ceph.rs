//! [`Ceph`]: the clusters below the cloud, loligo's or stock's, with a client for each user. A client is made
//! at the first need, and again when that failed.
//!
//! A cloud that was killed leaves watches and locks on images, and writes may still be on their way. So each
//! client notes its address in the cloud's folder, and the next one blocklists it before it does anything.

use crate::disks::{self, Fail, rights};
use crate::rados_thread::{self, Connection, RadosThread};
use crate::requests::Requests;
use anyhow::Context;
use cloud_core::Work;
use cloud_core::storage::{Account, CephPool, HOST_USER, Storage};
use cloud_core::volume::FoundImage;
use host_state::source::Credential;
use rados::{Conf, Local};
use rados_core::{Pool, Rados, fence};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::future::Future;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::Mutex;

/// A user's connection to a cluster.
pub struct Client {
    pub connection: Connection,
    /// Its address, as the blocklist takes it.
    pub address: String,
    /// The address of the folder's last client of the same user, which is blocklisted.
    pub predecessor: Option<String>,
    generation: u64,
    login: Login,
    /// Its user has gained rights since its login. See [`Ceph::check_rights`].
    is_outdated: Cell<bool>,
}

/// What the settings say about a user's login.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Login {
    /// For another cluster than the cloud's own: its options of `ceph.conf`.
    pub options: Option<BTreeMap<String, String>>,
    /// Without one, the keyring of the cloud's own cluster has it.
    pub key: Option<Credential>,
    /// `rados_connect_timeout`.
    pub timeout: Option<Duration>,
}

impl Login {
    fn of(storage: &Storage, account: &Account) -> Result<Login, Fail> {
        let options = account.cluster.as_ref().map(|fsid| {
            let gone = || Fail::later(format!("cluster {fsid} is not configured any more"));
            storage.clusters.get(fsid).map(|cluster| cluster.options.clone()).ok_or_else(gone)
        });
        let backends = storage.backends.values().filter(|backend| backend.pool.account == *account);
        let seconds = backends.filter_map(|backend| backend.connect_timeout).min();
        let timeout = seconds.map(|seconds| Duration::from_secs(seconds.into()));
        Ok(Login { options: options.transpose()?, key: storage.key_of(account).cloned(), timeout })
    }
}

/// The user's key in a configuration's keyrings.
pub fn key_of(conf: &Conf) -> anyhow::Result<Credential> {
    Ok(Credential(conf.key()?.context("the cluster does not use cephx")?.to_base64()))
}

/// A user's client. It is locked during a login.
type Slot = Mutex<Option<Rc<Client>>>;

/// The clients of this member.
pub struct Ceph {
    /// The cloud's folder. No other process runs in it.
    dir: PathBuf,
    /// The `ceph.conf` of the cloud's own cluster.
    conf: Option<PathBuf>,
    requests: Rc<Requests>,
    thread: RadosThread,
    clients: RefCell<BTreeMap<Account, Rc<Slot>>>,
    /// Users whose work fails at once, with the reason: their cluster did not answer at the last probe.
    silent: RefCell<BTreeMap<Account, Fail>>,
    /// Clients of an earlier one get no new work.
    generation: Cell<u64>,
}

impl Ceph {
    /// Without a `ceph.conf` the cloud has no cluster of its own, and each job that needs that fails with
    /// the reason.
    pub fn new(dir: PathBuf, conf: Option<PathBuf>, requests: Rc<Requests>) -> std::io::Result<Ceph> {
        let (clients, silent, generation) = Default::default();
        Ok(Ceph { dir, conf, requests, thread: RadosThread::start()?, clients, silent, generation })
    }

    /// Reads the committed settings.
    pub fn storage<T>(&self, read: impl FnOnce(&Storage) -> T) -> T {
        read(self.requests.raft_group.machine().state().storage())
    }

    /// A user's login, by the committed settings.
    pub fn login(&self, account: &Account) -> Result<Login, Fail> {
        self.storage(|storage| Login::of(storage, account))
    }

    /// New work gets new clients.
    pub fn replace_clients(&self) {
        self.generation.set(self.generation.get() + 1);
    }

    /// Ends the clients of all other users.
    pub fn retain(&self, is_needed: impl Fn(&Account) -> bool) {
        self.clients.borrow_mut().retain(|account, _| is_needed(account));
        self.silent.borrow_mut().retain(|account, _| is_needed(account));
    }

    /// With a reason, a user's work fails at once from now on. Without one it is done again.
    pub fn set_silent(&self, account: &Account, why: Option<Fail>) {
        match why {
            Some(why) => self.silent.borrow_mut().insert(account.clone(), why),
            None => self.silent.borrow_mut().remove(account),
        };
    }

    /// Refuses work for a user whose cluster is silent.
    pub fn check_silent(&self, account: &Account) -> Result<(), Fail> {
        self.silent.borrow().get(account).cloned().map_or(Ok(()), Err)
    }

    /// False for a cloud without a `ceph.conf`.
    pub fn has_own_cluster(&self) -> bool {
        self.conf.is_some()
    }

    /// A user's configuration for the cloud's own cluster.
    pub fn own_conf(&self, user: &str) -> Result<Conf, Fail> {
        let Some(path) = &self.conf else {
            return Err(Fail::later("no Ceph cluster is configured (--ceph-conf)"));
        };

        let describe = |e: &dyn std::fmt::Display| {
            Fail::later(format!("the Ceph cluster of {} as client.{user}: {e}", path.display()))
        };
        let conf = Conf::new(&format!("client.{user}"), "ceph").map_err(|e| describe(&e))?;
        conf.read_file(Some(&path.display().to_string())).map_err(|e| describe(&e))?;
        Ok(conf)
    }

    /// A user's key in this member's keyrings for the cloud's own cluster.
    pub fn own_key(&self, user: &str) -> Option<Credential> {
        key_of(&self.own_conf(user).ok()?).ok()
    }

    /// Logs in, without a part in the cloud's work. The inner error is the cluster's answer.
    pub async fn connect(
        &self,
        user: &str,
        login: &Login,
    ) -> Result<Result<Connection, rados::ConnectError>, Fail> {
        let describe = |e: &dyn std::fmt::Display| Fail::later(format!("the settings of client.{user}: {e}"));
        let conf = match login.options {
            None => self.own_conf(user)?,
            Some(_) => Conf::new(&format!("client.{user}"), "ceph").map_err(|e| describe(&e))?,
        };

        let key = login.key.iter().map(|key| ("key", key.0.clone()));
        let timeout = login.timeout.map(|timeout| ("client_mount_timeout", timeout.as_secs().to_string()));
        let options = login.options.iter().flatten().map(|(name, value)| (name.as_str(), value.clone()));
        for (name, value) in options.chain(key).chain(timeout) {
            conf.set(name, &value).map_err(|e| describe(&e))?;
        }

        // A snapshot breaks the lock of a frozen guest. Once that entry has ended, no fence finds the guest.
        let term = fence::GUEST_TERM.as_secs().to_string();
        conf.set_default("rbd_blocklist_expire_seconds", &term).map_err(|e| describe(&e))?;

        Ok(self.thread.connect(conf).await)
    }

    async fn connect_as(&self, account: &Account, login: &Login) -> Result<Connection, Fail> {
        use rados::ConnectError::{Conf, Denied};
        let is_own = account.cluster.is_none();
        let connected = match self.connect(&account.user, login).await? {
            // The keyring may have a newer key.
            Err(Denied(_)) if is_own && login.key.is_some() => {
                self.connect(&account.user, &Login { key: None, ..login.clone() }).await?
            }
            // Where there is no user for images, the other one may have its rights.
            Err(e @ Conf(_)) if *account == Storage::default().images.pool.account => {
                self.connect(HOST_USER, login).await?.map_err(|_| e)
            }
            connected => connected,
        };
        connected.map_err(|e| Fail::later(format!("the Ceph cluster, as {}: {e}", account.entity())))
    }

    /// The client of a user.
    pub async fn client(&self, account: &Account) -> Result<Rc<Client>, Fail> {
        let slot = self.clients.borrow_mut().entry(account.clone()).or_default().clone();
        let mut slot = slot.lock().await;
        let login = self.login(account)?;
        let generation = self.generation.get();

        // A client that works follows its monitors by itself.
        let has_moved = |c: &Client| c.login.options != login.options && self.check_silent(account).is_err();
        let has_key = |c: &Client| login.key.is_none() || c.login.key == login.key;
        let is_current = |c: &&Rc<Client>| {
            c.generation == generation && has_key(c) && !has_moved(c) && !c.is_outdated.get()
        };

        // A host that took us for dead has blocklisted us. A new client has a new address.
        let is_let_in =
            async |local: Local| Ok(!local.addrs().0.iter().any(|a| local.map().is_blocklisted(a)));
        if let Some(client) = slot.as_ref().filter(is_current)
            && client.connection.run(is_let_in).await?
        {
            return Ok(client.clone());
        }

        let connection = self.connect_as(account, &login).await?;
        let identify = async |local: Local| {
            let address = local.addrs().0.first().map(fence::entry_name).unwrap_or_default();
            Ok((local.map().fsid.to_string(), address))
        };
        let (fsid, address) = connection.run(identify).await?;
        if let Some(wanted) = account.cluster.as_ref().filter(|wanted| **wanted != fsid) {
            return Err(Fail::later(format!(
                "the monitors of cluster {wanted} belong to cluster {fsid} now"
            )));
        }

        // A key that only moves from the keyring into the settings must not end the client's transfers.
        let login = Login { key: login.key.clone().or_else(|| self.own_key(&account.user)), ..login };
        let predecessor = self.succeed(account, &connection, &address).await?;
        let client =
            Client { connection, address, predecessor, generation, login, is_outdated: Cell::new(false) };
        Ok(slot.insert(Rc::new(client)).clone())
    }

    /// After a refusal: has a client replaced if a new login may use a pool that this one may not.
    ///
    /// A session keeps the capabilities of its login, so `ceph auth caps` does not reach it. The new login is
    /// tried first, because a client's successor blocklists it, which ends its transfers.
    async fn check_rights(&self, client: &Client, pool: &CephPool, writes: bool) {
        let may_use = async |connection: &Connection| {
            let pool = pool.clone();
            let probe = async move |local: Local| {
                let open = disks::pool(&local, &pool.name).await?;
                Ok(rights::missing(&open, &pool, writes).await.is_none())
            };
            connection.query(probe).await.ok()
        };

        if may_use(&client.connection).await == Some(false)
            && let Ok(fresh) = self.connect_as(&pool.account, &client.login).await
            && may_use(&fresh).await == Some(true)
        {
            tracing::info!("{} has gained rights to pool {}, and logs in again", pool.account, pool.name);
            client.is_outdated.set(true);
        }
    }

    /// Blocklists the last client of a user, and notes the new one. Gives the one that was blocklisted.
    async fn succeed(
        &self,
        account: &Account,
        connection: &Connection,
        own: &str,
    ) -> Result<Option<String>, Fail> {
        let cluster = account.cluster.as_ref().map(|fsid| format!("@{fsid}")).unwrap_or_default();
        let path = self.dir.join(format!("{}{cluster}.address", account.entity()));
        let mut last = std::fs::read_to_string(&path).ok().filter(|last| !last.is_empty());
        if let Some(address) = last.clone()
            && let Err(e) =
                connection.run(async move |local| Ok(fence::blocklist(&local, &address, None).await)).await?
        {
            tracing::warn!(
                "{account} cannot blocklist its last client ({e}); it needs mon 'profile rbd' for that"
            );
            last = None;
        }

        std::fs::write(&path, own).map_err(|e| Fail::later(format!("{}: {e}", path.display())))?;
        Ok(last)
    }

    /// The images that some work asks for. A request waits for that, so it has a time limit.
    pub async fn inventory(&self, work: Work) -> Result<Vec<FoundImage>, Fail> {
        const TIMEOUT: Duration = Duration::from_secs(50);
        let (pool, only) = match &work {
            Work::Inventory { pool, only } => (pool, Some(only.clone())),
            Work::Directory(pool) => (pool, None),
            _ => unreachable!("other work needs no cluster"),
        };
        self.check_silent(&pool.account)?;

        let read = async {
            let client = self.client(&pool.account).await?;
            match only {
                Some(only) => {
                    self.run_in([&client], [pool], |[pool]| disks::manage::inventory(pool, only)).await
                }
                None => self.run_in([&client], [pool], |[pool]| disks::manage::names(pool)).await,
            }
        };

        let late = |_| Fail::later("the Ceph cluster has not answered in time");
        tokio::time::timeout(TIMEOUT, read).await.map_err(late)?
    }

    /// Opens pools, each by its client, and does work in them. A refusal names the right that is missing.
    pub async fn run_in<const N: usize, T, F>(
        &self,
        clients: [&Client; N],
        pools: [&CephPool; N],
        work: impl FnOnce([Pool<Local>; N]) -> F + Send + 'static,
    ) -> Result<T, Fail>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, Fail>> + 'static,
    {
        self.run_in_all(&clients, &pools, |opened| work(std::array::from_fn(|n| opened[n].clone()))).await
    }

    /// The same for any number of pools but none.
    pub async fn run_in_all<T, F>(
        &self,
        clients: &[&Client],
        pools: &[&CephPool],
        work: impl FnOnce(Vec<Pool<Local>>) -> F + Send + 'static,
    ) -> Result<T, Fail>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, Fail>> + 'static,
    {
        let images = self.storage(|storage| storage.images.pool.clone());
        let is_written = |pool: &CephPool| *pool == images || !pool.is_same(&images);
        let pools: Vec<(CephPool, bool)> =
            pools.iter().map(|&pool| (pool.clone(), is_written(pool))).collect();
        let uses = pools.clone();
        let connections: Vec<_> = clients.iter().map(|client| &client.connection).collect();

        let result = rados_thread::run(&connections, async move |locals| {
            let mut opened = Vec::new();
            for (local, (pool, _)) in locals.iter().zip(&pools) {
                opened.push(disks::pool(local, &pool.name).await?);
            }

            match work(opened.clone()).await {
                Err(fail) if fail.is_denied => {
                    let uses = opened.iter().zip(&pools).map(|(open, (pool, writes))| (open, pool, *writes));
                    Err(Fail { why: format!("{}: {}", fail.why, rights::explain(uses).await), ..fail })
                }
                result => result,
            }
        })
        .await;

        if result.as_ref().is_err_and(|fail| fail.is_denied) {
            for (client, (pool, writes)) in clients.iter().zip(&uses) {
                self.check_rights(client, pool, *writes).await;
            }
        }
        result
    }
}
