//! [`Gateway`]: one instance of a gateway, from its registration until it is stopped or fenced.

use crate::connection::{Admitted, Closed, Connection};
use crate::login::Refusal;
use crate::node::Node;
use crate::ownership::Units;
use crate::peers::{self, BUSY, DONE, Reply};
use crate::records::{Instance, Iqn};
use crate::store::{Change, Store, key};
use crate::transport::Transport;
use bytes::Bytes;
use core::net::{IpAddr, SocketAddr};
use messages::OsdFlags;
use rados_core::{AskId, Host, Op, Pool, WatchEvent, Watched};
use rbd_core::sync::{Slot, within};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;
use thiserror::Error;
use types::{EntityAddr, Errno};

const MAX_CONNECTIONS: usize = 4096;
/// Connections that have not logged in yet, or only for discovery: in all, and from one address.
const MAX_LOGINS: usize = 1024;
const MAX_LOGINS_OF_PEER: usize = 64;
/// How often the gateway checks whether it was fenced.
const HEARTBEAT: Duration = Duration::from_secs(2);
/// How long a notify waits for its work before the reply is "busy".
const REPLY_TIMEOUT: Duration = Duration::from_secs(1);
const STOP_TIMEOUT: Duration = Duration::from_secs(10);

/// Why a gateway cannot start.
#[derive(Clone, Copy, Debug, Error, PartialEq, Eq)]
pub enum StartError {
    /// Portals tell gateways apart.
    #[error("another running gateway has the portal {0}")]
    PortalInUse(SocketAddr),
    /// The cluster refused.
    #[error("cannot register in the pool of iSCSI exports: {0}")]
    Rados(#[from] Errno),
}

/// A running gateway. Its futures must be polled to their ends, on the thread of its host.
pub struct Gateway<R: Host> {
    node: Rc<Node<R>>,
    units: Rc<Units<R>>,
    watch: Cell<AskId>,
    connections: Cell<usize>,
    logins: RefCell<BTreeMap<IpAddr, usize>>,
    last_handle: Cell<u16>,
}

impl<R: Host> Gateway<R> {
    /// Registers a gateway for the exports of a pool. `addr` is the address of the pool's client, which must
    /// have no timeout for OSDs and a secure source of random numbers. A predecessor at the portal is fenced.
    pub async fn start(pool: Pool<R>, portal: SocketAddr, addr: EntityAddr) -> Result<Rc<Self>, StartError> {
        let me = Instance { portal, client: pool.rados.global_id(), addr };
        let node = Rc::new(Node::new(Store { pool }, me));
        let pool = &node.store.pool;
        let mailbox = peers::mailbox(&me);
        pool.operate(mailbox.clone(), Op::write().create(false).with_flags(OsdFlags::FULL_TRY)).await?;

        let watched = pool.watch(mailbox, Duration::ZERO).await?;
        let gateway = Rc::new(Gateway {
            units: Units::new(node.clone()),
            node,
            watch: Cell::new(watched.id),
            connections: Cell::new(0),
            logins: RefCell::default(),
            last_handle: Cell::new(0),
        });

        gateway.node.rados().spawn(gateway.clone().listen(watched));
        if let Err(e) = gateway.register().await {
            gateway.stop().await;
            return Err(e);
        }

        gateway.node.rados().spawn(heartbeat(gateway.node.clone()));
        Ok(gateway)
    }

    async fn register(&self) -> Result<(), StartError> {
        let Node { store, me, me_stored, .. } = &*self.node;
        let key = key::gateway(me.portal);
        while !store.commit(Change::new().expect(&key, b"").set(key.clone(), me_stored.clone())).await? {
            let Some(earlier) = store.get::<Instance>(key.clone()).await? else { continue };
            if peers::notify(store, &earlier.value, None).await? != Reply::Silent {
                return Err(StartError::PortalInUse(me.portal));
            }
            tracing::info!("the last gateway at {} did not stop in order, and is fenced", me.portal);
            peers::fence_predecessor(store, &earlier.value).await?;
        }

        Ok(())
    }

    /// Waits until another gateway has fenced this one. Its client is useless then: call [`Gateway::stop`],
    /// and start another instance with a new client.
    pub async fn until_fenced(&self) {
        self.node.until_over().await;
    }

    /// Closes all sessions, waits for their I/O, and gives up the exports and the portal. What the cluster
    /// does not confirm in ten seconds is left to a takeover.
    pub async fn stop(&self) {
        self.node.end();
        let leave = async {
            self.units.close_all().await;
            peers::unregister(&self.node.store, &self.node.me).await
        };
        match within(self.node.rados().sleep(STOP_TIMEOUT), leave).await {
            Some(Ok(()) | Err(Errno::ESHUTDOWN)) => {}
            Some(Err(e)) => tracing::warn!("the gateway stays registered: {e}"),
            None => tracing::warn!("the gateway stays registered: the cluster does not answer"),
        }

        self.node.rados().forget(self.watch.get());
    }

    /// Serves a connection until it ends. One beyond the limits is dropped at once.
    pub async fn serve(&self, transport: impl Transport, peer: SocketAddr) {
        if !self.begin_login(peer.ip()) {
            return tracing::debug!("{peer} is dropped: too many connections or logins");
        }

        self.connections.set(self.connections.get() + 1);
        self.last_handle.set(self.last_handle.get().checked_add(1).unwrap_or(1));
        let mut connection = Connection::new(self.node.clone(), self.units.clone(), transport, peer);
        let login = connection.login(self.last_handle.get()).await;

        // Nothing else limits the discovery sessions of one peer.
        let is_discovery = matches!(login, Ok(Admitted::Discovery(..)));
        if !is_discovery {
            self.end_login(peer.ip());
        }

        match login {
            Ok(admitted) => {
                tracing::info!("login of {}", connection.title());
                let closed = connection.run(admitted).await;
                tracing::info!("the session of {} ends: {closed}", connection.title());
            }
            Err(Closed::Refused(Refusal::Redirect(portal))) => {
                tracing::info!("login of {} is redirected to {portal}", connection.title());
            }
            Err(Closed::Refused(why)) => tracing::warn!("login of {} is refused: {why}", connection.title()),
            Err(why) => tracing::debug!("login of {} ends: {why}", connection.title()),
        }

        if is_discovery {
            self.end_login(peer.ip());
        }

        self.connections.set(self.connections.get() - 1);
    }

    fn begin_login(&self, peer: IpAddr) -> bool {
        let mut logins = self.logins.borrow_mut();
        let has_capacity = self.connections.get() < MAX_CONNECTIONS
            && logins.values().sum::<usize>() < MAX_LOGINS
            && logins.get(&peer).is_none_or(|count| *count < MAX_LOGINS_OF_PEER);
        if has_capacity {
            *logins.entry(peer).or_default() += 1;
        }

        has_capacity
    }

    fn end_login(&self, peer: IpAddr) {
        let mut logins = self.logins.borrow_mut();
        if let Some(count) = logins.remove(&peer).filter(|count| *count > 1) {
            logins.insert(peer, count - 1);
        }
    }

    /// Answers notifies until the gateway stops.
    async fn listen(self: Rc<Self>, mut watched: Watched) {
        loop {
            while let Some(WatchEvent::Notified { notify, payload, .. }) = watched.next().await {
                self.node.rados().spawn(self.clone().reply(notify, watched.id, payload));
            }

            watched = loop {
                if self.node.is_over() {
                    return;
                }
                let pool = &self.node.store.pool;
                match self.node.check(pool.watch(peers::mailbox(&self.node.me), Duration::ZERO).await) {
                    Ok(watched) => break watched,
                    Err(_) => pool.rados.sleep(REPLY_TIMEOUT).await,
                }
            };
            self.watch.set(watched.id);
        }
    }

    async fn reply(self: Rc<Self>, notify: u64, watch: AskId, payload: Bytes) {
        let rados = self.node.rados();
        let mut reply = DONE;
        if let Some(iqn) = std::str::from_utf8(&payload).ok().and_then(|name| name.parse::<Iqn>().ok()) {
            let unit = self.units.get(&iqn);
            let result = Slot::default();
            let giver = result.clone();
            rados.spawn(async move { giver.give(unit.refresh().await) });
            if within(rados.sleep(REPLY_TIMEOUT), result.take()).await != Some(Ok(())) {
                reply = BUSY;
            }
        }

        // If this fails, the notifier takes us for dead, and fences us.
        let _ = self.node.store.pool.notify_ack(peers::mailbox(&self.node.me), notify, watch, reply).await;
    }
}

/// Ends an idle gateway that was fenced: no I/O would tell it.
async fn heartbeat<R: Host>(node: Rc<Node<R>>) {
    while !node.is_over() {
        let listed = node.check(node.store.value(key::gateway(node.me.portal)).await);
        if listed.is_ok_and(|listed| listed.as_ref() != Some(&node.me_stored)) {
            return node.end();
        }
        node.rados().sleep(HEARTBEAT).await;
    }
}
