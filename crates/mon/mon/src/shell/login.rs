//! What logins see of a monitor: its users, and whether it may refuse one.

use super::Shell;
use bytes::Bytes;
use cephx::crypto::CryptoKey;
use cephx::keyserver::{EntityAuth, MonAuthDb, RotatingSecrets};
use cephx::proto::{AuthName, request};
use levels::StorageLevel;
use messages::{MAuthReply, Message};
use mon_core::MonEvent;
use msgr::auth::{AuthedPeer, METHOD_CEPHX, ServerAuth, ServerStep};
use net::Connection;
use std::rc::Weak;
use types::host_identity::HostIdentity;
use types::{EntityName, EntityType, Errno};

/// The core's auth database, for logins. They happen outside of the core's handling of an event.
pub(super) struct Db(pub(super) Weak<Shell>);

impl MonAuthDb for Db {
    fn entity(&self, name: &AuthName) -> Option<EntityAuth> {
        let shell = self.0.upgrade()?;
        let (user, _) = shell.resolve_login(name);
        shell.core().auth().entity(&user)
    }

    fn rotating(&self, service: u32) -> Option<RotatingSecrets> {
        self.0.upgrade()?.core().auth().rotating(service)
    }

    fn new_global_id(&self) -> Option<u64> {
        let shell = self.0.upgrade()?;
        let id = shell.raft_group.machine_mut().new_global_id();
        if id.is_none() && !shell.needs_global_ids.replace(true) {
            // The messenger is in the middle of the login that wants one: what asking sends has to wait until
            // it is not.
            let shell = self.0.clone();
            tokio::task::spawn_local(async move {
                if let Some(shell) = shell.upgrade() {
                    shell.needs_global_ids.set(false);
                    shell.event(MonEvent::NeedGlobalIds);
                }
            });
        }

        id
    }

    fn new_global_id_for(&self, name: &AuthName) -> Option<u64> {
        let id = self.new_global_id()?;
        let (_, host) = self.0.upgrade()?.resolve_login(name);
        Some(host.map_or(id, |host| host.global_id(id)))
    }

    fn pending_key_used(&self, name: &AuthName, key: &CryptoKey) {
        let Some(shell) = self.0.upgrade() else { return };
        let (user, _) = shell.resolve_login(name);
        let used = (user.to_string(), EntityAuth::proof_of_use(key));

        // (As above.)
        let shell = self.0.clone();
        tokio::task::spawn_local(async move {
            if let Some(shell) = shell.upgrade() {
                shell.event(MonEvent::PendingKeyUsed(used));
            }
        });
    }
}

impl Shell {
    /// The user whose key a login needs, and the compute host that its name adds.
    pub(super) fn resolve_login(&self, name: &AuthName) -> (AuthName, Option<HostIdentity>) {
        let core = self.core();
        let may_name_host = name.kind == EntityType::CLIENT && core.view().mon.level >= StorageLevel::V5;

        match HostIdentity::of_login(&name.id) {
            Some((user, host)) if may_name_host && core.auth().entity(name).is_none() => {
                (AuthName::new(name.kind, user), Some(host))
            }
            _ => (name.clone(), None),
        }
    }

    /// Ceph's daemons ask for rotating secrets only when theirs end, so they would not notice a wipe. They
    /// take an answer that they have not asked for.
    pub(super) fn push_rotating_secrets(&self, conn: &Connection) {
        let Some(authenticator) = self.authenticator.get() else { return };
        let is_due = |peer: &AuthedPeer| {
            let core = self.core();
            core.auth().may_be_stock_daemon(&peer.entity) && core.view().has_secrets_for_stock(&peer.entity)
        };
        let Some(peer) = conn.peer().filter(is_due) else { return };

        let request = Bytes::copy_from_slice(&request::ROTATING_KEY.to_le_bytes());
        let answer = authenticator.handle_message(&peer, &request);
        if answer.result == 0 {
            let reply = MAuthReply {
                protocol: METHOD_CEPHX,
                global_id: peer.global_id,
                payload: answer.payload,
                ..MAuthReply::default()
            };
            conn.send(Message::new(&reply, conn.features()));
        }
    }

    /// The result that a login gets. A monitor that is behind may lack a key that the leader has just given
    /// out, and clients give up at a refusal. So it says `EAGAIN`, which ends the connection unanswered.
    pub(super) fn login_result(&self, result: i32) -> i32 {
        if result == 0 || self.core().can_serve() { result } else { Errno::EAGAIN.negated() }
    }
}

/// The user whose rights and settings a session has.
pub(super) fn user_of(peer: &AuthedPeer) -> &str {
    let has_host = HostIdentity::of_client(EntityName::client(peer.global_id)).is_some();
    HostIdentity::of_login(&peer.entity).filter(|_| has_host).map_or(&peer.entity, |(user, _)| user)
}

/// A client's v2 login, whose refusals go through [`Shell::login_result`].
pub(super) struct Login<A> {
    pub(super) shell: Weak<Shell>,
    pub(super) auth: A,
}

impl<A: ServerAuth> ServerAuth for Login<A> {
    fn handle_request(&mut self, peer: EntityType, method: u32, modes: &[u32], payload: Bytes) -> ServerStep {
        // A refusal here is about methods and modes, which no commit changes.
        self.auth.handle_request(peer, method, modes, payload)
    }

    fn handle_more(&mut self, payload: Bytes) -> ServerStep {
        let mut step = self.auth.handle_more(payload);
        if let (ServerStep::Bad { result, .. }, Some(shell)) = (&mut step, self.shell.upgrade()) {
            *result = shell.login_result(*result);
        }
        step
    }
}
