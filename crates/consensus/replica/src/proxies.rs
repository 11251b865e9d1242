//! [`Proxies`]: the leader's sessions that stand for clients of other members.
//!
//! A member names its client's session by a number; behind a pair of member and number there is one client,
//! who was proven to the member. (Stock's monitors have the same: sessions made of `MForward`, with the caps
//! of the session that sent the message.)

use crate::machine::{Identity, SessionId};
use quorum::NodeId;
use std::collections::BTreeMap;

/// Session numbers from here on are those of sessions of other members' clients.
const FIRST: SessionId = 1 << 62;

#[derive(Debug)]
pub(crate) struct Proxies<C> {
    by_key: BTreeMap<(NodeId, u64), SessionId>,
    of: BTreeMap<SessionId, ((NodeId, u64), C)>,
    next: SessionId,
}

/// Which session a forwarded message belongs to.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Found {
    pub id: SessionId,
    /// It is a new one.
    pub opened: bool,
    /// One that ended by it: the number stands for another client now.
    pub ended: Option<SessionId>,
}

/// True for the number of a session that stands for another member's client.
pub(crate) fn is_proxy(id: SessionId) -> bool {
    id >= FIRST
}

impl<C: Identity> Proxies<C> {
    /// None yet.
    pub fn new() -> Proxies<C> {
        Proxies { by_key: BTreeMap::new(), of: BTreeMap::new(), next: FIRST }
    }

    /// The session of `from`'s client `token`. Another client under the same number never gets the former
    /// one's rights.
    pub fn find(&mut self, from: NodeId, token: u64, client: &C) -> Found {
        let key = (from, token);
        let mut ended = None;
        if let Some(&id) = self.by_key.get(&key) {
            if self.of.get(&id).is_some_and(|(_, c)| c.is_same(client)) {
                return Found { id, opened: false, ended };
            }
            self.of.remove(&id);
            ended = Some(id);
        }

        let id = self.next;
        self.next += 1;
        self.by_key.insert(key, id);
        self.of.insert(id, (key, client.clone()));
        Found { id, opened: true, ended }
    }

    /// Where the answers of a session go: the member, and its number for the client.
    pub fn whose(&self, id: SessionId) -> Option<(NodeId, u64)> {
        self.of.get(&id).map(|(key, _)| *key)
    }

    /// Ends a session; its member and number.
    pub fn end(&mut self, id: SessionId) -> Option<(NodeId, u64)> {
        let (key, _) = self.of.remove(&id)?;
        self.by_key.remove(&key);
        Some(key)
    }

    /// A member's client has gone: its session.
    pub fn client_gone(&mut self, from: NodeId, token: u64) -> Option<SessionId> {
        let id = self.by_key.remove(&(from, token))?;
        self.of.remove(&id);
        Some(id)
    }

    /// A member has gone, or begins to number anew: all that it sent.
    pub fn member_gone(&mut self, from: NodeId) -> Vec<SessionId> {
        let keys: Vec<_> = self.by_key.range((from, 0)..=(from, u64::MAX)).map(|(k, _)| *k).collect();
        keys.into_iter().filter_map(|(node, token)| self.client_gone(node, token)).collect()
    }

    /// This member leads no more: all of them.
    pub fn clear(&mut self) -> Vec<SessionId> {
        self.by_key.clear();
        std::mem::take(&mut self.of).into_keys().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use denc::{Decode, Decoder, DencError, Encode, Encoder};

    const A: NodeId = NodeId(1);
    const B: NodeId = NodeId(2);

    /// A name and its rights.
    #[derive(Clone, Debug, PartialEq)]
    struct Somebody(String, String);

    impl Encode for Somebody {
        fn encode(&self, e: &mut Encoder) {
            e.put(&self.0);
            e.put(&self.1);
        }
    }

    impl Decode for Somebody {
        fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
            Ok(Somebody(d.get()?, d.get()?))
        }
    }

    impl Identity for Somebody {
        fn is_same(&self, other: &Self) -> bool {
            self == other
        }
    }

    fn client(name: &str, rights: &str) -> Somebody {
        Somebody(name.to_owned(), rights.to_owned())
    }

    #[test]
    fn a_client_keeps_its_session_and_members_numbers_do_not_meet() {
        let mut p = Proxies::new();
        let admin = client("admin", "all");
        let first = p.find(A, 5, &admin);
        assert_eq!((first.opened, &first.ended), (true, &None));
        assert_eq!(p.find(A, 5, &admin), Found { id: first.id, opened: false, ended: None });

        let other = p.find(B, 5, &client("x", "read"));
        assert!(other.opened && other.id != first.id);
        assert_eq!((p.whose(first.id), p.whose(other.id)), (Some((A, 5)), Some((B, 5))));
    }

    #[test]
    fn another_client_under_the_same_number_gets_a_session_of_its_own() {
        for stranger in [client("x", "all"), client("admin", "read")] {
            let mut p = Proxies::new();
            let admin = p.find(A, 5, &client("admin", "all"));
            let found = p.find(A, 5, &stranger);
            assert!(found.opened && found.id != admin.id);
            assert_eq!(found.ended, Some(admin.id));
            assert_eq!(p.whose(admin.id), None, "nothing is routed to it any more");
            assert_eq!(p.whose(found.id), Some((A, 5)));
        }
    }

    #[test]
    fn a_member_that_begins_anew_takes_its_sessions_with_it_and_only_those() {
        let mut p = Proxies::new();
        let admin = client("admin", "all");
        let one = p.find(A, 0, &admin).id;
        let two = p.find(A, u64::MAX, &admin).id;
        let other = p.find(B, 0, &admin).id;
        assert_eq!(p.member_gone(A), [one, two]);
        assert_eq!((p.whose(one), p.whose(other)), (None, Some((B, 0))));

        let again = p.find(A, 0, &admin);
        assert!(again.opened && again.id != one, "a number of ours is never used twice");
        assert_eq!(p.end(again.id), Some((A, 0)));
        assert_eq!(p.client_gone(B, 0), Some(other));
        assert!(p.clear().is_empty());
    }
}
