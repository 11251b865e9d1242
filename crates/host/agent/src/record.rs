//! [`RecordKeeper`]: the agent's own client of the storage. It renews the host's [`record`], and learns there
//! what the cloud cannot say: that the host is fenced, that the cloud is superseded, and whether the
//! monitors know identities of hosts.

use crate::cloud::Cloud;
use crate::isolation::Isolation;
use crate::key;
use agent_core::{RenewalOutcome, Renewals};
use host_state::Storage;
use host_state::identity::{HostIdentity, IdentityStage};
use host_state::incarnation::{Incarnation, OWNER_XATTR};
use host_state::record::{self, AgentState, HostRecord, RadosObject};
use rados::{ConnectError, Errno, Local, OsdFlags, Pool, Rados, fence};
use runtime::System;
use serde::Deserialize;
use std::cell::{Cell, RefCell};
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use types::EntityName;

/// The storage has so long for one request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(4);
/// A login may have to try dead monitors first.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(30);
/// The pause after a login that was refused.
const LOGIN_PAUSE: Duration = Duration::from_secs(30);
/// The longest wait of the first guests for the first login.
const FIRST_LOGIN: Duration = Duration::from_secs(3);
/// The longest wait of a stopping agent for its last renewal.
const LAST_RENEWAL: Duration = Duration::from_secs(1);
/// Between two reads of the owner record. All hosts read the same object.
const OWNER_INTERVAL: Duration = Duration::from_secs(10);
/// The pause after the monitors have not known the host's identity. It doubles, since Ceph's never will.
const IDENTITY_PAUSE: Duration = Duration::from_secs(30);
const IDENTITY_PAUSE_MAX: Duration = Duration::from_secs(3600);

/// What a host needs of the cloud's owner record.
#[derive(Deserialize)]
struct OwnerRecord {
    owner: Incarnation,
}

/// The tasks of one agent share it.
pub struct RecordKeeper {
    /// Without one the host has no real guests, and keeps no record.
    ceph_conf: Option<PathBuf>,
    cloud: Cloud,
    isolation: Isolation,
    storage: watch::Sender<Option<Storage>>,
    client: watch::Sender<Option<Local>>,
    renewals: RefCell<Renewals>,
    is_stopping: Cell<bool>,
    /// As [`agent_core::Agent::may_report_fence`].
    reports_fence: Cell<bool>,
}

fn address_of(client: &Local) -> Option<IpAddr> {
    client.addrs().0.iter().find_map(|addr| Some(addr.sock?.ip())).filter(|ip| !ip.is_unspecified())
}

fn identity_of(client: &Local) -> Option<HostIdentity> {
    HostIdentity::of_client(EntityName::client(client.global_id()))
}

async fn open(client: &Local, object: &RadosObject) -> Result<Pool<Local>, Errno> {
    let pool = Pool::open(client.clone(), &object.pool).await?;
    Ok(Pool { flags: OsdFlags::FULL_TRY, timeout: Some(REQUEST_TIMEOUT), ..pool })
}

/// Logs in at monitors as QEMU gets them.
pub async fn connect(
    conf: rados::Conf,
    monitors: &[(String, u16)],
) -> anyhow::Result<Result<Local, ConnectError>> {
    let address = |(host, port): &(String, u16)| match host.parse() {
        Ok(ip) => SocketAddr::new(ip, *port).to_string(),
        Err(_) => format!("{host}:{port}"),
    };
    let monitors: Vec<String> = monitors.iter().map(address).collect();

    conf.set("mon_host", &monitors.join(","))?;
    conf.set("client_mount_timeout", &LOGIN_TIMEOUT.as_secs().to_string())?;
    Ok(Local::connect(&conf).await)
}

/// Logs in at the monitors that the guests use.
async fn log_in(
    ceph_conf: &Path,
    storage: &Storage,
    identity: Option<HostIdentity>,
) -> anyhow::Result<Result<Local, ConnectError>> {
    let conf = match identity {
        Some(identity) => key::conf_as(ceph_conf, identity)?,
        None => key::conf(ceph_conf)?,
    };
    connect(conf, &storage.monitors).await
}

impl RecordKeeper {
    pub fn new(ceph_conf: Option<PathBuf>, cloud: Cloud, isolation: Isolation) -> Rc<RecordKeeper> {
        Rc::new(RecordKeeper {
            ceph_conf,
            cloud,
            isolation,
            storage: watch::Sender::new(None),
            client: watch::Sender::new(None),
            renewals: RefCell::default(),
            is_stopping: Cell::new(false),
            reports_fence: Cell::new(false),
        })
    }

    /// Takes what a desired state says about the storage. The first time, it waits briefly for the login.
    pub async fn follow(&self, storage: &Storage) {
        if self.ceph_conf.is_none() || storage.owner_record.is_none() || storage.monitors.is_empty() {
            return;
        }

        let is_first = self.storage.send_replace(Some(storage.clone())).is_none();
        if is_first {
            drop(timeout(FIRST_LOGIN, self.client.subscribe().wait_for(Option::is_some)).await);
        }
    }

    /// The address by which its client names itself: that of its connection to the first monitor.
    pub fn address(&self) -> Option<IpAddr> {
        address_of(self.client.borrow().as_ref()?)
    }

    /// As [`host_state::AgentReport::has_lost_storage`].
    pub fn has_lost_storage(&self) -> bool {
        self.renewals.borrow().reports_loss(self.reports_fence.get())
    }

    pub fn set_reports_fence(&self, reports_fence: bool) {
        self.reports_fence.set(reports_fence);
    }

    /// Never ends. It begins when a cloud of format level 5 has named the storage.
    pub async fn run(self: Rc<Self>, accept_identity: impl FnOnce()) {
        let Some(ceph_conf) = &self.ceph_conf else { return std::future::pending().await };
        drop(self.storage.subscribe().wait_for(Option::is_some).await);
        tokio::join!(
            self.renew_for_ever(ceph_conf),
            self.watch_owner(),
            self.try_identity(ceph_conf, accept_identity)
        );
    }

    /// Notes in the record that the agent was told to stop. The cloud then takes its host for no frozen one.
    pub async fn stop(&self) {
        self.is_stopping.set(true);

        let is_logged_in = self.client.borrow().is_some();
        if let Some(ceph_conf) = self.ceph_conf.as_ref().filter(|_| is_logged_in) {
            drop(timeout(LAST_RENEWAL, self.renew(ceph_conf)).await);
        }
    }

    fn agent_state(&self) -> AgentState {
        if self.isolation.is_cut_off() {
            AgentState::CutOff
        } else if self.is_stopping.get() {
            AgentState::Stopped
        } else {
            AgentState::Running
        }
    }

    fn storage(&self) -> Storage {
        self.storage.borrow().clone().expect("the loops begin when it is known")
    }

    async fn renew_for_ever(&self, ceph_conf: &Path) {
        let mut logged = String::new();
        loop {
            let result = self.renew(ceph_conf).await;
            let outcome = *result.as_ref().unwrap_or(&RenewalOutcome::Answered);
            self.renewals.borrow_mut().ended(outcome);
            self.isolation.renewed(&self.renewals.borrow());

            let trouble = match &result {
                Err(e) => format!("{e:#}"),
                Ok(RenewalOutcome::Fenced) => "the host is fenced".to_owned(),
                Ok(_) if self.has_lost_storage() => "the storage does not answer".to_owned(),
                Ok(_) => String::new(),
            };
            if trouble != logged && !trouble.is_empty() {
                tracing::warn!("the host's record is not renewed: {trouble}");
            }
            logged = trouble;

            let is_turned_away = result.is_err() && self.client.borrow().is_none();
            sleep(if is_turned_away { LOGIN_PAUSE } else { record::RENEWAL_INTERVAL }).await;
        }
    }

    /// An error is a refusal, or a fault of the configuration.
    async fn renew(&self, ceph_conf: &Path) -> anyhow::Result<RenewalOutcome> {
        let storage = self.storage();

        // Under the guests' identity, so that their fence is its own.
        let identity = storage.identity.and_then(|identity| identity.at(IdentityStage::Accepted));
        let known = self.client.borrow().clone().filter(|client| identity_of(client) == identity);
        let client = match known {
            Some(client) => client,
            None => match log_in(ceph_conf, &storage, identity).await? {
                Err(ConnectError::TimedOut(_)) if storage.host_record.is_some() => {
                    return Ok(RenewalOutcome::NoAnswer);
                }
                client => client?,
            },
        };
        self.client.send_replace(Some(client.clone()));

        let Some(object) = &storage.host_record else { return Ok(RenewalOutcome::Answered) };
        let renewal = HostRecord { renewal: System::random_u64(), state: self.agent_state() };
        let text = serde_json::to_vec(&renewal)?;
        let write = async {
            let pool = open(&client, object).await?.in_namespace(record::NAMESPACE);
            pool.set_xattr(object.name.clone(), record::XATTR, &text).await
        };

        match timeout(REQUEST_TIMEOUT, write).await {
            Ok(Ok(())) => Ok(RenewalOutcome::Written),
            Err(_) | Ok(Err(Errno::ETIMEDOUT)) => Ok(RenewalOutcome::NoAnswer),
            Ok(Err(Errno::ESHUTDOWN)) => Ok(self.blocklisted(&client).await),
            Ok(Err(errno)) => anyhow::bail!("pool {}: {errno}", object.pool),
        }
    }

    /// Tells the host's fence from an entry for this client alone, which a new client gets around.
    async fn blocklisted(&self, client: &Local) -> RenewalOutcome {
        drop(timeout(REQUEST_TIMEOUT, client.await_map(None)).await);

        let addresses = address_of(client).into_iter().chain(identity_of(client).map(HostIdentity::address));
        let mut entries = addresses.map(|address| format!("{}/0", SocketAddr::new(address, 0)));
        if entries.any(|entry| fence::end(&client.map(), &entry).is_some()) {
            return RenewalOutcome::Fenced;
        }

        self.client.send_replace(None);
        RenewalOutcome::Answered
    }

    /// Accepts the identity that the cloud offers, as soon as the monitors put it into a global id.
    async fn try_identity(&self, ceph_conf: &Path, accept_identity: impl FnOnce()) {
        let mut pause = IDENTITY_PAUSE;
        loop {
            let has_offer =
                |storage: &Option<Storage>| storage.as_ref().is_some_and(|s| s.identity.is_some());
            drop(self.storage.subscribe().wait_for(has_offer).await);

            let storage = self.storage();
            let Some(offer) = storage.identity else { continue };
            if offer.stage > IdentityStage::Offered {
                return;
            }

            let identity = offer.at(IdentityStage::Offered);
            if let Ok(Ok(client)) = log_in(ceph_conf, &storage, identity).await
                && identity_of(&client) == identity
            {
                return accept_identity();
            }

            sleep(pause).await;
            pause = IDENTITY_PAUSE_MAX.min(2 * pause);
        }
    }

    /// A former member that cannot reach the storage never learns of its successor. Its hosts do, here.
    async fn watch_owner(&self) {
        loop {
            let client = self.client.subscribe().wait_for(Option::is_some).await.ok().and_then(|c| c.clone());
            if let Some((client, object)) = client.zip(self.storage().owner_record) {
                let read =
                    async { open(&client, &object).await?.get_xattr(object.name.clone(), OWNER_XATTR).await };
                if let Ok(Ok(text)) = timeout(REQUEST_TIMEOUT, read).await
                    && let Ok(OwnerRecord { owner }) = serde_json::from_slice(&text)
                {
                    self.cloud.learn_owner(&owner);
                }
            }

            sleep(OWNER_INTERVAL).await;
        }
    }
}
