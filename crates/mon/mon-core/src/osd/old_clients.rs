//! [`OldClients`]: the oldest client of each monitor, for `osd set-require-min-compat-client`.

use super::releases::client_release;
use crate::event::{OldClient, Role, SessionId};
use crate::session::Session;
use std::collections::BTreeMap;
use types::osdmap::release;

#[derive(Default)]
pub(crate) struct OldClients {
    /// Of this monitor. Clients of squid and later are never in the way.
    own: Option<(SessionId, OldClient)>,
    /// As the other members have told the leader.
    others: BTreeMap<String, OldClient>,
}

impl OldClient {
    /// What a member says that has no old client.
    fn none() -> OldClient {
        OldClient { release: release::SQUID, who: String::new() }
    }
}

impl OldClients {
    /// A session has logged in. True if the leader must be told.
    pub fn opened(&mut self, session: &Session) -> bool {
        let peer = &session.peer;
        let release = client_release(peer.features);
        let oldest = self.own.as_ref().map_or(release::SQUID, |(_, client)| client.release);
        let is_oldest = peer.authenticated && peer.role == Role::Mon && release < oldest;
        if is_oldest {
            self.own =
                Some((session.id, OldClient { release, who: format!("{} at {}", peer.entity, peer.addrs) }));
        }

        is_oldest
    }

    /// A session has ended, and `sessions` remain. True if the leader must be told.
    pub fn closed(&mut self, id: SessionId, sessions: &BTreeMap<SessionId, Session>) -> bool {
        if self.own.take_if(|(oldest, _)| *oldest == id).is_none() {
            return false;
        }

        for session in sessions.values() {
            self.opened(session);
        }
        true
    }

    pub fn own(&self) -> OldClient {
        self.own.as_ref().map_or_else(OldClient::none, |(_, client)| client.clone())
    }

    pub fn told(&mut self, member: &str, client: OldClient) {
        self.others.insert(member.to_owned(), client);
    }

    /// The oldest client of these members and of this one.
    pub fn oldest(&self, quorum: &[String]) -> OldClient {
        let others = quorum.iter().filter_map(|name| self.others.get(name)).cloned();
        others.fold(self.own(), |a, b| if b.release < a.release { b } else { a })
    }
}
