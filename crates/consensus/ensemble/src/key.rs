//! [`MemberKey`]: how members prove to each other that they are some, by a key that all of them hold.
//!
//! Both sides prove it, by a ticket that the dialing one seals with the key, and a challenge (cephx, as among
//! monitors). Their sessions are always encrypted. [`MembersOnly`] is a whole dispatcher for a program whose
//! clients do not come by the same messenger.

use crate::Ensemble;
use cephx::proto::SECRET_ID_MON_KEY;
use cephx::{AuthConfig, CryptoKey, Env, ServiceClientAuth, ServiceSecrets, ServiceServerAuth};
use messages::Message;
use msgr::auth::{ClientAuth, MODE_SECURE, ServerAuth};
use net::{AcceptInfo, Connection, Dispatcher, MsgHold};
use replica::Machine;
use std::rc::Rc;
use types::{AddrVec, EntityType};

struct Secret(CryptoKey);

impl ServiceSecrets for Secret {
    fn service_secret(&self, service: u32, secret_id: u64) -> Option<CryptoKey> {
        let own = secret_id == SECRET_ID_MON_KEY && service == u32::from(EntityType::MON.0);
        own.then(|| self.0.clone())
    }
}

/// See the module's documentation.
pub struct MemberKey {
    secret: Rc<Secret>,
    env: Rc<dyn Env>,
    config: Rc<AuthConfig>,
}

impl MemberKey {
    /// Round a key.
    pub fn new(key: CryptoKey, env: Rc<dyn Env>) -> MemberKey {
        let config = AuthConfig { modes: vec![MODE_SECURE], ..AuthConfig::default() };
        MemberKey { secret: Rc::new(Secret(key)), env, config: Rc::new(config) }
    }
    /// The side that dials.
    pub fn client_auth(&self) -> Option<Box<dyn ClientAuth>> {
        match ServiceClientAuth::mon_peer(&self.secret.0, self.env.clone(), &[MODE_SECURE]) {
            Ok(auth) => Some(Box::new(auth)),
            Err(e) => {
                tracing::warn!("no ticket for another member: {e}");
                None
            }
        }
    }
    /// The side that is dialed.
    pub fn server_auth(&self) -> Box<dyn ServerAuth> {
        let (secret, env, config) = (self.secret.clone(), self.env.clone(), self.config.clone());
        Box::new(ServiceServerAuth::new(EntityType::MON, secret, env, config))
    }
}

/// Callbacks of a messenger on which only members speak.
pub struct MembersOnly<M: Machine> {
    /// Gets it all.
    pub ensemble: Rc<Ensemble<M>>,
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
        self.ensemble.connected(conn);
    }
    fn on_accept(&self, conn: &Connection) {
        self.ensemble.accepted(conn);
    }
    fn on_message(&self, conn: &Connection, msg: Message, _: MsgHold) {
        self.ensemble.heard(conn, msg);
    }
    fn on_reset(&self, conn: &Connection) {
        self.ensemble.reset(conn);
    }
}
