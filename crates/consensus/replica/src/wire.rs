//! Messages between members. They are private, and travel on ordinary messenger sessions between holders of
//! the members' key.
//!
//! Each member dials every other one and speaks only on the session that it opened, [`Hello`] first; what it
//! hears comes on the sessions that the others opened. Messages may be lost with a session. Invariants:
//! decoding is bounded and never panics; nothing of it is believed on a session that did not prove the key
//! (the shell sees to that).
//!
//! Kinds `0x4100` to `0x410f` are these. A machine's own messages to the other members
//! ([`member_messages!`](crate::member_messages)) have kinds from `0x4110` to `0x41ff`; three of the
//! monitors' are older and lie between these.

use crate::scrub::ScrubMessage;
use crate::transfer::{Part, PartRequest};
use bytes::Bytes;
use denc::{Decode, Decoder, DencError, Encode, Encoder, Features};
use messages::{Message, MsgHeader, Payload};
use types::{AddrVec, EntityName, Fsid};

/// Message type of [`Forward`], whoever its clients are.
pub(crate) const FORWARD: u16 = 0x4102;
/// Longest name or text taken from another member.
const TEXT_MAX: usize = 64 << 10;

/// The first message on a session: who dials.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hello {
    pub name: String,
    /// Identity in the log.
    pub node: u64,
    /// The cluster.
    pub fsid: Fsid,
    /// It has (or had) a part in a quorum: a bootstrap member must not found another one.
    pub belongs: bool,
    /// Where it listens.
    pub addrs: AddrVec,
    /// The newest format level that it reads.
    pub reads: u16,
}

impl Default for Hello {
    fn default() -> Hello {
        let (name, node, fsid, belongs, addrs) = Default::default();
        Hello { name, node, fsid, belongs, addrs, reads: levels::FIRST }
    }
}

/// An envelope of the quorum's machine, opaque here.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QuorumBytes(pub Bytes);

/// A session's message on its way to the leader, as the `MForward` of stock's monitors.
#[derive(Clone, Debug)]
pub struct Forward<C> {
    /// The session's number at the member that holds it.
    pub token: u64,
    /// The client at its other end, as that member saw it proven.
    pub client: C,
    pub msg: Message,
}

/// The leader's answer for a session, as the `MRoute` of stock's monitors; without a message the session
/// shall end.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Route {
    /// From [`Forward`].
    pub token: u64,
    /// The message for the session's client.
    pub msg: Option<Message>,
}

/// A session that was forwarded for has ended.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Gone {
    /// From [`Forward`].
    pub token: u64,
}

/// The sender leaves the quorum for a while, or comes back, because an operator wants it so. The machines do
/// not need it: they would find out.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Standing {
    /// It takes no part.
    pub out: bool,
}

/// The answer to the [`Hello`] of a member that is gone for good ([`crate::Machine::is_retired`]). It is the
/// only message that travels back on a session. Releases that do not know it drop it, so it needs no format
/// level.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Retired {
    /// The identity that was removed.
    pub node: u64,
}

/// A piece of an envelope that is too large for one message.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Piece {
    /// Which envelope; grows.
    pub id: u64,
    /// Where the piece belongs.
    pub offset: u64,
    /// Bytes of the whole envelope.
    pub total: u64,
    /// The piece.
    pub data: Bytes,
}

/// A member outside of the quorum asks the leader to let it in; asked again until it is.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Join {
    pub name: String,
    /// Its identity in the log.
    pub node: u64,
    /// Where it listens.
    pub addrs: AddrVec,
}

/// Text of a bounded length.
pub fn text(d: &mut Decoder<'_>, what: &'static str) -> Result<String, DencError> {
    let s = d.string()?;
    if s.len() > TEXT_MAX {
        return Err(DencError::Invalid { what, value: s.len() as u64 });
    }
    Ok(s)
}

fn node(d: &mut Decoder<'_>) -> Result<u64, DencError> {
    match d.u64()? {
        0 => Err(DencError::Invalid { what: "member identity", value: 0 }),
        n => Ok(n),
    }
}

impl Encode for Hello {
    fn encode(&self, e: &mut Encoder) {
        let announces = self.reads > levels::FIRST;
        e.versioned(if announces { 2 } else { 1 }, 1, |e| {
            e.put(&self.name);
            e.u64(self.node);
            e.put(&self.fsid);
            e.bool(self.belongs);
            e.put(&self.addrs);
            if announces {
                e.u16(self.reads);
            }
        });
    }
}

impl Decode for Hello {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (version, mut d) = d.open("member hello", 2)?;
        Ok(Hello {
            name: text(&mut d, "member name")?,
            node: node(&mut d)?,
            fsid: d.get()?,
            belongs: d.bool()?,
            addrs: d.get()?,
            reads: if version >= 2 { d.u16()? } else { levels::FIRST },
        })
    }
}

fn put_message(e: &mut Encoder, m: &Message) {
    let h = &m.header;
    e.u64(h.tid);
    e.u16(h.kind);
    e.u16(h.priority);

    e.u16(h.version);
    e.u16(h.compat);
    e.u16(h.data_off);
    e.put(&m.src);
    e.put(&m.front);
    e.put(&m.middle);
    e.put(&m.data);
}

fn get_message(d: &mut Decoder<'_>) -> Result<Message, DencError> {
    let header = MsgHeader {
        tid: d.u64()?,
        kind: d.u16()?,
        priority: d.u16()?,
        version: d.u16()?,
        compat: d.u16()?,
        data_off: d.u16()?,
        seq: 0,
    };

    let src: EntityName = d.get()?;
    Ok(Message { header, src, front: d.get()?, middle: d.get()?, data: d.get()?, data_crc: None })
}

impl<C: Encode> Encode for Forward<C> {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(1, 1, |e| {
            e.u64(self.token);
            e.put(&self.client);
            put_message(e, &self.msg);
        });
    }
}

impl<C: Decode> Decode for Forward<C> {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = d.open("forwarded message", 1)?;
        Ok(Forward { token: d.u64()?, client: d.get()?, msg: get_message(&mut d)? })
    }
}

impl Encode for Route {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(1, 1, |e| {
            e.u64(self.token);
            e.bool(self.msg.is_some());
            if let Some(m) = &self.msg {
                put_message(e, m);
            }
        });
    }
}

impl Decode for Route {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = d.open("routed message", 1)?;
        let token = d.u64()?;
        let msg = if d.bool()? { Some(get_message(&mut d)?) } else { None };
        Ok(Route { token, msg })
    }
}

impl Encode for Gone {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(1, 1, |e| e.u64(self.token));
    }
}

impl Decode for Gone {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = d.open("session gone", 1)?;
        Ok(Gone { token: d.u64()? })
    }
}

impl Encode for Standing {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(1, 1, |e| e.bool(self.out));
    }
}

impl Decode for Standing {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = d.open("standing", 1)?;
        Ok(Standing { out: d.bool()? })
    }
}

impl Encode for Retired {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(1, 1, |e| e.u64(self.node));
    }
}

impl Decode for Retired {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = d.open("member retired", 1)?;
        Ok(Retired { node: node(&mut d)? })
    }
}

impl Encode for Piece {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(1, 1, |e| {
            e.u64(self.id);
            e.u64(self.offset);
            e.u64(self.total);
        });
    }
}

impl Encode for Join {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(1, 1, |e| {
            e.put(&self.name);
            e.u64(self.node);
            e.put(&self.addrs);
        });
    }
}

impl Decode for Join {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = d.open("member join", 1)?;
        Ok(Join { name: text(&mut d, "member name")?, node: node(&mut d)?, addrs: d.get()? })
    }
}

/// Makes messages to other members of types whose encoding is one versioned structure: `Type = kind, "name";`
/// for each.
#[macro_export]
macro_rules! member_messages {
    ($($type:ty = $kind:literal, $name:literal;)*) => {$(
        impl ::messages::Payload for $type {
            const KIND: u16 = $kind;
            const NAME: &'static str = $name;
            const VERSION: u16 = 1;
            const COMPAT: u16 = 1;
            fn encode_parts(&self, f: ::denc::Features) -> (::bytes::Bytes, ::bytes::Bytes, ::bytes::Bytes) {
                (::denc::to_bytes(self, f), ::bytes::Bytes::new(), ::bytes::Bytes::new())
            }
            fn decode_parts(msg: &::messages::Message) -> Result<Self, ::denc::DencError> {
                ::denc::from_bytes_exact(&msg.front)
            }
        }
    )*};
}

member_messages! {
    Hello = 0x4100, "member_hello";
    Route = 0x4103, "member_route";
    Join = 0x4105, "member_join";
    Gone = 0x4107, "member_gone";
    Standing = 0x410a, "member_standing";
    PartRequest = 0x410b, "member_want";
    Part = 0x410c, "member_part";
    ScrubMessage = 0x410d, "member_scrub";
    Retired = 0x410f, "member_retired";
}

impl<C: Encode + Decode> Payload for Forward<C> {
    const KIND: u16 = FORWARD;
    const NAME: &'static str = "member_forward";
    const VERSION: u16 = 1;
    const COMPAT: u16 = 1;

    fn encode_parts(&self, f: Features) -> (Bytes, Bytes, Bytes) {
        (denc::to_bytes(self, f), Bytes::new(), Bytes::new())
    }

    fn decode_parts(msg: &Message) -> Result<Self, DencError> {
        denc::from_bytes_exact(&msg.front)
    }
}

impl Payload for QuorumBytes {
    const KIND: u16 = 0x4101;
    const NAME: &'static str = "member_quorum";
    const VERSION: u16 = 1;
    const COMPAT: u16 = 1;

    fn encode_parts(&self, _: Features) -> (Bytes, Bytes, Bytes) {
        (Bytes::new(), Bytes::new(), self.0.clone())
    }

    fn decode_parts(msg: &Message) -> Result<Self, DencError> {
        Ok(QuorumBytes(msg.data.clone()))
    }
}

impl Payload for Piece {
    const KIND: u16 = 0x4104;
    const NAME: &'static str = "member_piece";
    const VERSION: u16 = 1;
    const COMPAT: u16 = 1;

    fn encode_parts(&self, f: Features) -> (Bytes, Bytes, Bytes) {
        (denc::to_bytes(self, f), Bytes::new(), self.data.clone())
    }

    fn decode_parts(msg: &Message) -> Result<Self, DencError> {
        let mut d = Decoder::new(&msg.front);
        let (_, mut d) = d.open("piece", 1)?;
        Ok(Piece { id: d.u64()?, offset: d.u64()?, total: d.u64()?, data: msg.data.clone() })
    }
}

/// Decodes any message between members, for the fuzzer: what it says of the bytes does not matter, only that
/// it says it.
pub fn fuzz<C: Encode + Decode + core::fmt::Debug>(m: &Message) {
    let _ = m.decode::<Hello>();
    let _ = m.decode::<Join>();
    let _ = m.decode::<Gone>();
    let _ = m.decode::<Standing>();
    let _ = m.decode::<Piece>();
    let _ = m.decode::<PartRequest>();
    let _ = m.decode::<Part>();
    let _ = m.decode::<ScrubMessage>();
    let _ = m.decode::<Retired>();

    if let Ok(f) = m.decode::<Forward<C>>() {
        let again = Message::new(&f, Features::ALL).decode::<Forward<C>>().expect("what was encoded decodes");
        assert_eq!((again.token, &again.msg), (f.token, &f.msg));
    }

    if let Ok(r) = m.decode::<Route>() {
        let again = Message::new(&r, Features::ALL).decode::<Route>().expect("what was encoded decodes");
        assert_eq!(again, r);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::transfer::StateCursor;

    fn whole_or_nothing<P: Payload + core::fmt::Debug>(p: &P) {
        let m = Message::new(p, Features::ALL);
        assert!(m.decode::<P>().is_ok(), "{p:?}");
        for n in 0..m.front.len() {
            let cut = Message { front: m.front.slice(..n), ..m.clone() };
            assert!(cut.decode::<P>().is_err(), "{n} bytes of {p:?}");
        }
    }

    #[test]
    fn each_message_survives_and_no_cut_of_it_does() {
        let msg = Message {
            header: MsgHeader { tid: 7, kind: 50, version: 1, compat: 1, ..MsgHeader::default() },
            front: Bytes::from_static(b"front"),
            data: Bytes::from_static(b"data"),
            ..Message::default()
        };

        whole_or_nothing(&Forward { token: 3, client: "somebody".to_owned(), msg: msg.clone() });
        whole_or_nothing(&Route { token: 3, msg: Some(msg) });
        whole_or_nothing(&Gone { token: 3 });
        whole_or_nothing(&ScrubMessage::Request { round: 1, index: 2 });
        whole_or_nothing(&ScrubMessage::Reply { round: 1, checked: Ok(crate::Sum::default()) });
        whole_or_nothing(&ScrubMessage::Reply { round: 1, checked: Err("rot".into()) });
        whole_or_nothing(&ScrubMessage::Repair { node: 9, why: "rot".into() });
        whole_or_nothing(&Standing { out: true });
        whole_or_nothing(&Hello { name: "a".into(), node: 9, ..Hello::default() });
        whole_or_nothing(&Join { name: "a".into(), node: 9, addrs: AddrVec::default() });

        let want = PartRequest { transfer: 4, from: StateCursor { key: "a/b".into(), at: 5 } };
        whole_or_nothing(&want);
        let next = Some(StateCursor { key: "c".into(), at: 6 });
        let records = vec![("a/b".into(), Bytes::from_static(b"value")), ("c".into(), Bytes::new())];
        whole_or_nothing(&Part { of: want, records, next });
        whole_or_nothing(&Piece { id: 1, offset: 2, total: 3, data: Bytes::from_static(b"x") });
    }
}
