//! [`MemberKey`]: how members prove to each other that they are some, by a key that all of them hold.
//!
//! Both sides prove it, by a ticket that the dialing one encrypts with the key, and a challenge (cephx, as
//! among monitors). Their sessions are always encrypted. [`MembersOnly`] is a whole dispatcher for a program
//! whose clients do not come by the same messenger.

use crate::RaftGroup;
use bytes::Bytes;
use cephx::proto::SECRET_ID_MON_KEY;
use cephx::{AuthConfig, CryptoKey, Env, ServiceClientAuth, ServiceSecrets, ServiceServerAuth};
use messages::Message;
use msgr::auth::{ClientAuth, MODE_SECURE, ServerAuth, ServerStep};
use net::{AcceptInfo, Connection, Dispatcher, MsgHold};
use replica::Machine;
use std::cell::RefCell;
use std::rc::Rc;
use types::{AddrVec, EntityType};

struct Secret(CryptoKey);

impl ServiceSecrets for Secret {
    fn service_secret(&self, service: u32, secret_id: u64) -> Option<CryptoKey> {
        let own = secret_id == SECRET_ID_MON_KEY && service == u32::from(EntityType::MON.0);
        own.then(|| self.0.clone())
    }
}

/// One attempt for each key. The first that the peer's ticket fits goes on.
struct AnyOf(Vec<ServiceServerAuth>, usize);

impl ServerAuth for AnyOf {
    fn handle_request(&mut self, peer: EntityType, method: u32, modes: &[u32], payload: Bytes) -> ServerStep {
        self.1 = 0;
        loop {
            let step = self.0[self.1].handle_request(peer, method, modes, payload.clone());
            if !matches!(step, ServerStep::Bad { .. }) || self.1 + 1 == self.0.len() {
                return step;
            }
            self.1 += 1;
        }
    }

    fn handle_more(&mut self, payload: Bytes) -> ServerStep {
        self.0[self.1].handle_more(payload)
    }
}

/// The key by which members authenticate each other. Its clones share their keys.
#[derive(Clone)]
pub struct MemberKey {
    /// It dials with the first.
    secrets: Rc<RefCell<Vec<Rc<Secret>>>>,
    env: Rc<dyn Env>,
    config: Rc<AuthConfig>,
}

impl MemberKey {
    /// Round a key.
    pub fn new(key: CryptoKey, env: Rc<dyn Env>) -> MemberKey {
        let config = AuthConfig { modes: vec![MODE_SECURE], ..AuthConfig::default() };
        MemberKey { secrets: Rc::new(vec![Rc::new(Secret(key))].into()), env, config: Rc::new(config) }
    }

    /// New sessions are dialed with `key`. Those of others may have one of `accepted`, too.
    pub fn replace(&self, key: CryptoKey, accepted: Vec<CryptoKey>) {
        self.secrets.replace([key].into_iter().chain(accepted).map(Secret).map(Rc::new).collect());
    }

    /// The side that dials.
    pub fn client_auth(&self) -> Option<Box<dyn ClientAuth>> {
        match ServiceClientAuth::mon_peer(&self.secrets.borrow()[0].0, self.env.clone(), &[MODE_SECURE]) {
            Ok(auth) => Some(Box::new(auth)),
            Err(e) => {
                tracing::warn!("no ticket for another member: {e}");
                None
            }
        }
    }

    /// The side that is dialed.
    pub fn server_auth(&self) -> Box<dyn ServerAuth> {
        let attempt = |secret: &Rc<Secret>| {
            ServiceServerAuth::new(EntityType::MON, secret.clone(), self.env.clone(), self.config.clone())
        };
        Box::new(AnyOf(self.secrets.borrow().iter().map(attempt).collect(), 0))
    }
}

/// Callbacks of a messenger on which only members speak.
pub struct MembersOnly<M: Machine> {
    /// Gets it all.
    pub raft_group: Rc<RaftGroup<M>>,
    /// Proves that somebody is a member.
    pub key: MemberKey,
}

impl<M: Machine> Dispatcher for MembersOnly<M> {
    fn server_auth(&self, _: &AcceptInfo) -> Option<Box<dyn ServerAuth>> {
        Some(self.key.server_auth())
    }

    fn client_auth(&self, _: EntityType, _: &AddrVec) -> Option<Box<dyn ClientAuth>> {
        self.key.client_auth()
    }

    fn on_connect(&self, conn: &Connection) {
        self.raft_group.connected(conn);
    }

    fn on_accept(&self, conn: &Connection) {
        self.raft_group.accepted(conn);
    }

    fn on_message(&self, conn: &Connection, msg: Message, _: MsgHold) {
        self.raft_group.heard(conn, msg);
    }

    fn on_reset(&self, conn: &Connection) {
        self.raft_group.reset(conn);
    }
}
