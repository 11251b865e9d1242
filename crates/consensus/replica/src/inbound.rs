//! [`InboundSessions`]: the sessions that other members dialed to this one, and who is at their other ends.
//!
//! Large envelopes come in pieces, so that heartbeats find their way between them; they are put together
//! here.

use crate::wire::{Hello, Piece};
use bytes::Bytes;
use quorum::NodeId;
use std::collections::BTreeMap;

/// An envelope of which pieces are missing.
#[derive(Debug)]
struct Partial {
    id: u64,
    total: u64,
    bytes: Vec<u8>,
}

#[derive(Debug)]
struct Session {
    hello: Hello,
    partial: Option<Partial>,
}

/// Sessions by number, which grows: the newest of a member counts.
#[derive(Debug, Default)]
pub(crate) struct InboundSessions(BTreeMap<u64, Session>);

impl InboundSessions {
    /// A member said who it is.
    pub fn hello(&mut self, session: u64, hello: Hello) {
        self.0.insert(session, Session { hello, partial: None });
    }

    /// A session ended. Answers who was there, when it had said so.
    pub fn left(&mut self, session: u64) -> Option<Hello> {
        self.0.remove(&session).map(|s| s.hello)
    }

    /// The member at the other end of a session.
    pub fn get(&self, session: u64) -> Option<&Hello> {
        self.0.get(&session).map(|s| &s.hello)
    }

    /// All who are there, the newest first.
    pub fn all(&self) -> impl Iterator<Item = &Hello> {
        self.0.values().rev().map(|s| &s.hello)
    }

    /// The sessions of some members.
    pub fn matching(&self, is: impl Fn(&Hello) -> bool) -> Vec<(u64, Hello)> {
        self.0.iter().filter(|(_, s)| is(&s.hello)).map(|(n, s)| (*n, s.hello.clone())).collect()
    }

    /// The name of an identity. (Names outlive identities.)
    pub fn name_of(&self, node: NodeId) -> Option<String> {
        self.all().find(|h| h.node == node.0).map(|h| h.name.clone())
    }

    /// The identity under which a member said hello.
    pub fn node_of(&self, name: &str) -> Option<NodeId> {
        self.all().find(|h| h.name == name).map(|h| NodeId(h.node))
    }

    /// A piece came. Answers the envelope when it is whole. Pieces come in order; others are of an envelope
    /// that was given up.
    pub fn piece(&mut self, session: u64, p: Piece) -> Option<Bytes> {
        let slot = &mut self.0.get_mut(&session)?.partial;

        // (A large envelope is an entry of the log and a little more.)
        if p.total > quorum::ENTRY_BYTES_MAX as u64 + (1 << 20) {
            return None;
        }

        if p.offset == 0 {
            *slot = Some(Partial { id: p.id, total: p.total, bytes: Vec::new() });
        }

        let part = slot.as_mut().filter(|s| {
            let end = p.offset.saturating_add(p.data.len() as u64);
            s.id == p.id && s.total == p.total && s.bytes.len() as u64 == p.offset && end <= s.total
        });
        let Some(part) = part else {
            *slot = None;
            return None;
        };

        part.bytes.extend_from_slice(&p.data);
        if part.bytes.len() as u64 != part.total {
            return None;
        }

        slot.take().map(|s| s.bytes.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hello(name: &str, node: u64) -> Hello {
        Hello { name: name.to_owned(), node, ..Hello::default() }
    }

    fn piece(id: u64, offset: u64, total: u64, data: &'static [u8]) -> Piece {
        Piece { id, offset, total, data: Bytes::from_static(data) }
    }

    #[test]
    fn the_newest_session_of_a_member_counts() {
        let mut h = InboundSessions::default();
        h.hello(3, hello("a", 30));
        h.hello(5, hello("a", 50));
        assert_eq!((h.node_of("a"), h.name_of(NodeId(30))), (Some(NodeId(50)), Some("a".into())));
        assert_eq!(h.left(5).map(|h| h.node), Some(50));
        assert_eq!((h.node_of("a"), h.left(5)), (Some(NodeId(30)), None));
    }

    #[test]
    fn an_envelope_is_whole_only_when_all_pieces_came_in_order() {
        let mut h = InboundSessions::default();
        assert_eq!(h.piece(1, piece(1, 0, 1, b"x")), None, "nobody said hello there");
        h.hello(1, hello("a", 1));
        assert_eq!(h.piece(1, piece(1, 0, 4, b"ab")), None);
        assert_eq!(h.piece(1, piece(1, 2, 4, b"cd")), Some(Bytes::from_static(b"abcd")));

        // A newer one takes the place of one that is given up.
        assert_eq!(h.piece(1, piece(2, 0, 4, b"ab")), None);
        assert_eq!(h.piece(1, piece(3, 0, 2, b"ef")), Some(Bytes::from_static(b"ef")));

        for wrong in
            [piece(4, 3, 4, b"d"), piece(5, 2, 4, b"cd"), piece(4, 2, 5, b"cd"), piece(4, 2, 4, b"cde")]
        {
            assert_eq!(h.piece(1, piece(4, 0, 4, b"ab")), None);
            assert_eq!(h.piece(1, wrong), None);
            assert_eq!(h.piece(1, piece(4, 2, 4, b"cd")), None, "it was given up");
        }

        assert_eq!(h.piece(1, piece(6, u64::MAX, u64::MAX, b"x")), None);
    }
}
