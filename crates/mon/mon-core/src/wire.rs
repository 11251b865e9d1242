//! Messages that only monitors send to each other, beside those of all members ([`replica::wire`]), and the
//! encoding of a client for them.

use crate::event::{MemberReport, OldClient, Peer, Role, StoreState};
use bytes::Bytes;
use denc::{Decode, Decoder, DencError, Encode, Encoder, Features};
use messages::Message;
use replica::wire::{Forward, Hello, Join, Route, text};
use replica::{ScrubMessage, Sum};
use std::collections::BTreeMap;
use types::{AddrVec, EntityName, Utime};

/// Log lines in one message.
const LOG_MAX: usize = 1000;
/// The messages between members have so many kinds, from 0x4100 on.
const KINDS: u8 = 16;

/// The leader looks at a member, which answers with [`ProbeReply`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Probe {
    /// Grows with each probe.
    pub number: u64,
    /// The newest change that the leader has.
    pub version: u64,
}

/// What a member shows to a leader's probe.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProbeReply {
    /// From [`Probe`].
    pub number: u64,
    pub clock: Utime,
    /// The newest change that it has.
    pub version: u64,
    pub store: StoreState,
}

/// A client as it travels inside a [`Forward`], whose version counts for it.
impl Encode for Peer {
    fn encode(&self, e: &mut Encoder) {
        e.bool(self.role == Role::Mgr);
        e.put(&self.entity);
        e.u64(self.global_id);
        e.put(&self.name);
        e.put(&self.addrs);
        e.u64(self.features);
        e.put(&self.caps);
        e.bool(self.allow_all);
    }
}

impl Decode for Peer {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        Ok(Peer {
            role: if d.bool()? { Role::Mgr } else { Role::Mon },
            entity: text(d, "entity")?,
            global_id: d.u64()?,
            name: d.get()?,
            addrs: d.get()?,
            features: d.u64()?,
            caps: text(d, "caps")?,
            allow_all: d.bool()?,
            authenticated: true,
        })
    }
}

impl Encode for MemberReport {
    fn encode(&self, e: &mut Encoder) {
        let version = if self.oldest_client.is_some() || self.stock_daemon.is_some() { 4 } else { 3 };
        e.versioned(version, 1, |e| {
            e.put(&self.name);
            e.put(&self.metadata);
            e.put(&self.mgr_addrs);
            e.put(&self.log);
            e.bool(self.wants_global_ids.is_some());
            e.bool(self.used_pending.is_some());

            if let Some((name, proof)) = &self.used_pending {
                e.put(name);
                e.raw(proof);
            }
            e.u64(self.wants_global_ids.unwrap_or(0));

            if version < 4 {
                return;
            }

            e.bool(self.oldest_client.is_some());
            if let Some(client) = &self.oldest_client {
                e.u8(client.release);
                e.put(&client.who);
            }
            e.put(&self.stock_daemon.clone().unwrap_or_default());
        });
    }
}

impl Decode for MemberReport {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (v, mut d) = d.open("monitor news", 4)?;
        let name = text(&mut d, "monitor name")?;
        let metadata: BTreeMap<String, String> = d.get()?;
        let mgr_addrs = d.get()?;
        let log: Vec<types::logentry::LogEntry> = d.get()?;
        if log.len() > LOG_MAX {
            return Err(DencError::Invalid { what: "monitor news: log", value: log.len() as u64 });
        }

        let wants = d.bool()?;
        let used_pending = match v >= 2 && d.bool()? {
            true => {
                let name = text(&mut d, "principal")?;
                let mut proof = [0; 32];
                proof.copy_from_slice(d.raw(32)?);
                Some((name, proof))
            }
            false => None,
        };

        let incarnation = if v >= 3 { d.u64()? } else { 0 };
        let wants_global_ids = wants.then_some(incarnation);
        let oldest_client = match v >= 4 && d.bool()? {
            true => Some(OldClient { release: d.u8()?, who: text(&mut d, "client")? }),
            false => None,
        };
        let stock_daemon = if v >= 4 { text(&mut d, "daemon")? } else { String::new() };
        let stock_daemon = Some(stock_daemon).filter(|entity| !entity.is_empty());

        Ok(MemberReport {
            name,
            metadata,
            mgr_addrs,
            log,
            wants_global_ids,
            used_pending,
            oldest_client,
            stock_daemon,
        })
    }
}

impl Encode for Probe {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(1, 1, |e| {
            e.u64(self.number);
            e.u64(self.version);
        });
    }
}

impl Decode for Probe {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = d.open("monitor look", 1)?;
        Ok(Probe { number: d.u64()?, version: d.u64()? })
    }
}

impl Encode for ProbeReply {
    fn encode(&self, e: &mut Encoder) {
        let s = &self.store;
        e.versioned(1, 1, |e| {
            e.u64(self.number);
            e.put(&self.clock);
            e.u64(self.version);
            e.u64(s.total_bytes);
            e.u64(s.avail_bytes);
            e.u64(s.store_bytes);
            e.u64(s.slowest_write_us);
        });
    }
}

impl Decode for ProbeReply {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = d.open("monitor seen", 1)?;
        let number = d.u64()?;
        let clock = d.get()?;
        let version = d.u64()?;

        let store = StoreState {
            total_bytes: d.u64()?,
            avail_bytes: d.u64()?,
            store_bytes: d.u64()?,
            slowest_write_us: d.u64()?,
        };
        Ok(ProbeReply { number, clock, version, store })
    }
}

replica::member_messages! {
    MemberReport = 0x4106, "loligo_mon_news";
    Probe = 0x4108, "loligo_mon_look";
    ProbeReply = 0x4109, "loligo_mon_seen";
}

/// Decodes a monitor's message of any kind, for the fuzzer: what it says of the bytes does not matter, only
/// that it says it.
pub fn fuzz(data: &[u8]) {
    let Some((kind, rest)) = data.split_first() else { return };
    let bytes = Bytes::copy_from_slice(rest);
    let mut m = Message { front: bytes.clone(), data: bytes, ..Message::default() };
    m.header.kind = 0x4100 + u16::from(kind % KINDS);
    m.header.version = 1;
    m.header.compat = 1;
    replica::wire::fuzz::<Peer>(&m);

    let _ = m.decode::<MemberReport>();
    let _ = m.decode::<Probe>();
    let _ = m.decode::<ProbeReply>();
}

/// A report with something in every field that has no codec of its own.
fn member_report() -> MemberReport {
    MemberReport {
        name: "a".into(),
        wants_global_ids: Some(77),
        used_pending: Some(("osd.3".into(), [7; 32])),
        ..MemberReport::default()
    }
}

/// Inputs for the fuzzer to start from.
pub fn samples() -> Vec<Vec<u8>> {
    let msg = Message { front: Bytes::from_static(b"front"), ..Message::default() };
    let peer = Peer {
        role: Role::Mon,
        entity: "client.a".into(),
        global_id: 4100,
        name: EntityName::client(4100),
        addrs: AddrVec::default(),
        features: 1,
        caps: "allow r".into(),
        allow_all: false,
        authenticated: true,
    };

    let mut batch = replica::Batch::default();
    batch.put("service/key", Bytes::from_static(b"value"));
    batch.delete("service/gone");

    let fronts = [
        denc::to_bytes(&Hello { name: "a".into(), node: 9, ..Hello::default() }, Features::ALL),
        denc::to_bytes(&Forward { token: 3, client: peer, msg: msg.clone() }, Features::ALL),
        denc::to_bytes(&Route { token: 3, msg: Some(msg) }, Features::ALL),
        denc::to_bytes(&Join { name: "a".into(), node: 9, addrs: AddrVec::default() }, Features::ALL),
        denc::to_bytes(&member_report(), Features::ALL),
        denc::to_bytes(&Probe { number: 4, version: 9 }, Features::ALL),
        denc::to_bytes(
            &ProbeReply { number: 4, clock: Utime::from_secs(9), ..ProbeReply::default() },
            Features::ALL,
        ),
        replica::Proposal { version: 7, batch }.to_bytes(),
        denc::to_bytes(&ScrubMessage::Request { round: 1, index: 2 }, Features::ALL),
        denc::to_bytes(&ScrubMessage::Reply { round: 1, checked: Ok(Sum::default()) }, Features::ALL),
        denc::to_bytes(&ScrubMessage::Reply { round: 1, checked: Err("rot".into()) }, Features::ALL),
        denc::to_bytes(&ScrubMessage::Repair { node: 9, why: "rot".into() }, Features::ALL),
    ];
    let with_kind = (0..KINDS).flat_map(|kind| fronts.iter().map(move |f| [&[kind][..], f].concat()));
    fronts.iter().map(|f| f.to_vec()).chain(with_kind).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use messages::{MsgHeader, Payload};
    use replica::wire::{Gone, Piece, QuorumBytes, Standing};
    use types::EntityType;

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

        let peer = Peer {
            role: Role::Mon,
            entity: "client.a".into(),
            global_id: 4100,
            name: EntityName::new(EntityType::CLIENT, 4100),
            addrs: AddrVec::default(),
            features: 1,
            caps: "allow r".into(),
            allow_all: false,
            authenticated: true,
        };

        whole_or_nothing(&Forward { token: 3, client: peer, msg });
        whole_or_nothing(&Probe { number: 1, version: 2 });
        whole_or_nothing(&ProbeReply { number: 1, ..ProbeReply::default() });
        whole_or_nothing(&member_report());
        whole_or_nothing(&MemberReport { stock_daemon: Some("mds.a".into()), ..member_report() });
    }

    /// Monitors of two versions speak to each other while a cluster is upgraded.
    #[test]
    fn messages_have_the_bytes_that_they_always_had() {
        let summary = |m: &Message| {
            let hex = |b: &Bytes| b.iter().map(|b| format!("{b:02x}")).collect::<String>();
            format!("{:x} v{} {} {}", m.header.kind, m.header.version, hex(&m.front), hex(&m.data))
        };

        let msg = Message {
            header: MsgHeader { tid: 7, kind: 50, version: 2, compat: 1, data_off: 3, priority: 127, seq: 9 },
            src: EntityName::client(4100),
            front: Bytes::from_static(b"front"),
            middle: Bytes::from_static(b"mid"),
            data: Bytes::from_static(b"data"),
            data_crc: None,
        };

        let peer = Peer {
            role: Role::Mgr,
            entity: "client.a".into(),
            global_id: 4100,
            name: EntityName::client(4100),
            addrs: AddrVec::default(),
            features: 0x1234,
            caps: "allow r".into(),
            allow_all: true,
            authenticated: true,
        };

        let hello = Hello { name: "a".into(), node: 9, belongs: true, ..Hello::default() };
        let join = Join { name: "a".into(), node: 9, addrs: AddrVec::default() };
        let piece = Piece { id: 1, offset: 2, total: 3, data: Bytes::from_static(b"x") };
        let sum = Sum { keys: 2, bytes: 3, crc: 4 };
        let all = [
            Message::new(&hello, Features::ALL),
            Message::new(&QuorumBytes(Bytes::from_static(b"raft")), Features::ALL),
            Message::new(&Forward { token: 3, client: peer, msg: msg.clone() }, Features::ALL),
            Message::new(&Route { token: 3, msg: Some(msg) }, Features::ALL),
            Message::new(&Route { token: 3, msg: None }, Features::ALL),
            Message::new(&piece, Features::ALL),
            Message::new(&join, Features::ALL),
            Message::new(&member_report(), Features::ALL),
            Message::new(&Gone { token: 3 }, Features::ALL),
            Message::new(&Probe { number: 4, version: 9 }, Features::ALL),
            Message::new(
                &ProbeReply { number: 4, clock: Utime::from_secs(9), ..ProbeReply::default() },
                Features::ALL,
            ),
            Message::new(&Standing { out: true }, Features::ALL),
            // From format level 2 on.
            Message::new(&Hello { reads: 2, ..hello.clone() }, Features::ALL),
            Message::new(&messages::MFormatLevel { level: 2 }, Features::ALL),
            // From format level 6 on.
            Message::new(&ScrubMessage::Request { round: 1, index: 2 }, Features::ALL),
            Message::new(&ScrubMessage::Reply { round: 1, checked: Ok(sum) }, Features::ALL),
            Message::new(&ScrubMessage::Reply { round: 1, checked: Err("x".into()) }, Features::ALL),
            Message::new(&ScrubMessage::Repair { node: 9, why: "x".into() }, Features::ALL),
        ];

        let summary: Vec<String> = all.iter().map(summary).collect();
        let golden: Vec<&str> = include_str!("../tests/golden/members.txt").lines().collect();
        assert_eq!(summary, golden);
    }
}
