//! [`PgMessage`]: all messages between the copies of one PG. It is one message type with a tag inside,
//! private to loligo.
//!
//! Every message names the sender's map epoch. A receiver with an older map holds the message until it has
//! that map. A receiver that has begun a newer interval drops it. Large payloads travel in the data part of
//! the message, and are shared, not copied.

use crate::info::{PastInterval, PgCounters, PgHistory, PgInfo, record};
use crate::jobs::scrub::messages as scrub;
use crate::lease::RemainingLeases;
use crate::log::{LogDup, LogEntry};
use crate::missing::Missing;
use bytes::{Bytes, BytesMut};
use denc::{Decode, Decoder, DencError, Encode, Encoder, Features};
use levels::{Level, StorageLevel};
use messages::{Message, Payload};
use objstore::Transaction;
use osd_ops::interval::IntervalSet;
use std::collections::BTreeSet;
use types::{EVersion, Epoch, HObject, ShardId, SnapId, SpgId};

/// Message type of [`PgMessage`].
pub const MSG_LOLIGO_PG: u16 = 0x4010;
/// In the place of a message's tag: its front lies at the start of the data part. From level 5 on.
const FRONT_IN_DATA: u8 = 255;
/// The most that a message's front has before its tag.
const ADDRESS_BYTES_MAX: usize = 64;

/// A message between two copies of a PG.
#[derive(Clone, PartialEq, Debug)]
pub struct PgMessage {
    /// The PG, with the receiver's shard.
    pub pgid: SpgId,
    /// The sender's shard. It travels only in an erasure coded pool.
    pub from: ShardId,
    /// Sender's map epoch.
    pub epoch: Epoch,
    pub body: PgMsg,
}

/// A message from one copy of a PG to another.
#[allow(clippy::large_enum_variant)] // lives for one hop; boxing would cost an allocation per replicated op
#[derive(Clone, PartialEq, Debug)]
pub enum PgMsg {
    /// Primary asks for the copy's info.
    QueryInfo(QueryInfo),
    /// Primary asks for info, log above `since` and missing set.
    QueryLog(QueryLog),
    /// A copy tells the primary of itself, asked or not.
    Notify(Notify),
    /// Answer to [`PgMsg::QueryLog`].
    Log(LogReply),
    /// Primary activates a member of acting or a backfill target.
    Activate(Activate),
    /// The member has activated durably.
    ActivateAck(ActivateAck),
    /// Primary shares what became known: history, purged snaps, log trim.
    Share(Share),
    /// Primary asks for a slot for a scrub.
    ScrubReserve(scrub::ScrubReserve),
    /// Answer to [`PgMsg::ScrubReserve`].
    ScrubGrant(scrub::ScrubGrant),
    /// Primary gives the slot back.
    ScrubRelease(scrub::ScrubRelease),
    /// Primary asks for the state of some objects.
    ScrubScan(scrub::ScrubScan),
    /// Answer to [`PgMsg::ScrubScan`].
    ScrubMap(scrub::ScrubMap),
    /// Primary says that the member's copy of an object is bad.
    ScrubDamaged(scrub::ScrubDamaged),
    /// The results of the PG's scrubs.
    ScrubShare(scrub::ScrubShare),
    /// Primary replicates one change.
    RepOp(RepOp),
    /// The change is durable at the replica.
    RepOpAck(RepOpAck),
    /// Primary asks for an object that it lacks.
    Pull(Pull),
    /// The asked copy does not have that version.
    PullMiss(PullMiss),
    /// A piece of an object.
    Push(Push),
    /// The piece arrived; the last one is durable.
    PushAck(PushAck),
    /// The receiver of a partial copy needs the whole object.
    PushDeclined(PushDeclined),
    /// The receiver of a piece is too full for it.
    NoSpace(NoSpace),
    /// Primary asks a backfill target for its objects in a range.
    Scan(Scan),
    /// Answer to [`PgMsg::Scan`].
    ScanReply(ScanReply),
    /// Primary moves a target's `last_backfill`, after removing stale objects.
    BackfillProgress(BackfillProgress),
    /// Primary, clean, tells a stray that its copy is not needed.
    Remove(Remove),
    /// Primary asks a receiver of objects for a slot, or changes the priority of its request.
    Reserve(Reserve),
    /// The slot was granted, or preempted.
    ReserveReply(ReserveReply),
    /// Primary does not need the slot any more.
    Release(Release),
    /// A copy whose OSD has clients asks its primary to wait with further pieces.
    Pause(Pause),
    /// Primary asks for parts of the copy's shard of an object.
    ShardRead(ShardRead),
    /// Answer to [`PgMsg::ShardRead`].
    ShardData(ShardData),
    /// Primary tells a shard to undo its last changes, and asks for its log again.
    Rewind(Rewind),
}

record! {
    /// See [`PgMsg::QueryInfo`].
    QueryInfo, "pg query info" {
        /// The history that the primary knows.
        history: PgHistory,
    }
}
record! {
    /// See [`PgMsg::QueryLog`].
    QueryLog, "pg query log" {
        /// Entries above this are wanted.
        since: EVersion,
        /// The history that the primary knows.
        history: PgHistory,
    }
}
record! {
    /// See [`PgMsg::Notify`].
    Notify, "pg notify" {
        /// The copy's info; `dne()` when there is none.
        info: PgInfo,
        past_intervals: Vec<PastInterval>,
        /// The remaining times of the leases that its OSD granted to primaries of those.
        rests: RemainingLeases,
    }
    since 2 {
        /// A shard cannot undo its changes up to here. From level 5 on.
        undo_limit: EVersion = EVersion::ZERO,
    }
}
record! {
    /// See [`PgMsg::Log`].
    LogReply, "pg log reply" {
        /// The copy's info.
        info: PgInfo,
        /// Entries begin above this version, which the copy's log knows.
        since: EVersion,
        /// Entries.
        entries: Vec<LogEntry>,
        /// Remembered requests of trimmed entries.
        dups: Vec<LogDup>,
        /// Objects that the copy lacks.
        missing: Missing,
    }
}
record! {
    /// See [`PgMsg::Activate`].
    Activate, "pg activate" {
        /// The primary's info: the authoritative one.
        info: PgInfo,
        /// The entries begin above this version; a receiver whose log does not know it starts over.
        since: EVersion,
        /// Authoritative entries above `since`.
        entries: Vec<LogEntry>,
        /// Remembered requests of trimmed entries.
        dups: Vec<LogDup>,
        /// Past intervals, so that a new copy knows its history.
        past_intervals: Vec<PastInterval>,
        /// The receiver must forget what it has and be filled from the start.
        reset: bool,
        /// Where the receiver's copy is complete up to, when `!reset`.
        last_backfill: HObject,
        /// Older primaries that the sender waits for.
        rests: RemainingLeases,
    }
}
record! {
    /// See [`PgMsg::ActivateAck`].
    ActivateAck, "pg activate ack" {
        /// Epoch of the `Activate` that is answered.
        activated: Epoch,
        /// The member's info after it.
        info: PgInfo,
        /// The duration of the lease that it grants: for so long it waits for the sender.
        lease_ms: u32,
    }
    since 2 {
        /// It has changed nothing, since the list of its missing objects would not fit. From level 4 on.
        lacks_space: bool = false,
    }
}
record! {
    /// See [`PgMsg::Share`].
    Share, "pg share" {
        /// Newer history.
        history: PgHistory,
        /// Past intervals are of no more use.
        clean: bool,
        /// Snapshots trimmed.
        purged_snaps: BTreeSet<SnapId>,
    }
    since 2 {
        /// All members have changes up to here, and clients may be told of them; zero when they may not.
        stable_to: EVersion = EVersion::ZERO,
    }
}

/// See [`PgMsg::RepOp`].
#[derive(Clone, PartialEq, Debug, Default)]
pub struct RepOp {
    /// Primary's number of the change in this interval.
    pub seq: u64,
    /// Log entries of the change; the last one's version is the PG's new `last_update`.
    pub entries: Vec<LogEntry>,
    /// Object changes; empty for a target whose backfill has not reached the object.
    pub txn: Transaction,
    /// The log may be trimmed up to here.
    pub trim_to: EVersion,
    /// Object counters after the change.
    pub counters: PgCounters,
    /// `last_user_version` after the change.
    pub last_user_version: u64,
    /// Bytes of space that the receiver has reserved for it ([`crate::SpaceReservations`]).
    pub reserved_bytes: u64,
    /// As in [`Share`].
    pub stable_to: EVersion,
}

record! {
    /// See [`PgMsg::RepOpAck`].
    RepOpAck, "pg replicated op ack" {
        /// The change's number.
        seq: u64,
        /// The copy's `last_complete`.
        last_complete: EVersion,
    }
}
record! {
    /// What is sent of an object to a copy that has an older version. The omap is the same in both.
    PartialCopy, "pg partial copy" {
        /// The version that the receiver has.
        base: EVersion,
        /// The data that may differ from it.
        ranges: IntervalSet,
    }
}
record! {
    /// See [`PgMsg::Pull`].
    Pull, "pg pull" {
        oid: HObject,
        /// The version wanted.
        version: EVersion,
        /// First data byte wanted.
        data_off: u64,
        /// Omap keys wanted are above this.
        omap_after: Option<Bytes>,
        /// True when omap is complete already.
        omap_done: bool,
        /// At most this many bytes.
        max_bytes: u64,
    }
    since 2 {
        /// Only the xattrs and these ranges are wanted. From level 5 on.
        partial: Option<PartialCopy> = None,
    }
}
record! {
    /// See [`PgMsg::PullMiss`].
    PullMiss, "pg pull miss" {
        oid: HObject,
        /// The version that was wanted.
        version: EVersion,
        /// The stored copy is damaged (and not merely absent).
        corrupt: bool,
    }
}

/// See [`PgMsg::Push`]. Pieces of an object arrive in order: data ranges ascend, then omap keys ascend.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Push {
    pub oid: HObject,
    pub version: EVersion,
    /// First piece: receivers start over.
    pub first: bool,
    /// Last piece: the object is whole with it.
    pub last: bool,
    /// Pushed by backfill, or into a new copy: it must stay below `backfillfull_ratio`.
    pub backfill: bool,
    /// Final size.
    pub size: u64,
    /// Data of this piece, at ascending offsets; what is between is a hole.
    pub data: Vec<(u64, Bytes)>,
    /// Snapshots that hold it, for a clone.
    pub snaps: Vec<SnapId>,
    /// All xattrs (first piece only).
    pub attrs: Vec<(Bytes, Bytes)>,
    /// Omap header (first piece only).
    pub omap_header: Bytes,
    /// Omap pairs of this piece.
    pub omap: Vec<(Bytes, Bytes)>,
    /// Data is complete up to here.
    pub data_done: u64,
    /// Omap is complete.
    pub omap_done: bool,
    /// For a partial copy: the ranges that this piece replaces, by its data or by holes. From level 5 on.
    pub partial: Option<PartialCopy>,
}

record! {
    /// See [`PgMsg::PushAck`].
    PushAck, "pg push ack" {
        oid: HObject,
        version: EVersion,
        /// The last piece is durable.
        done: bool,
    }
}
record! {
    /// See [`PgMsg::PushDeclined`].
    PushDeclined, "pg push declined" {
        oid: HObject,
        version: EVersion,
    }
}
record! {
    /// See [`PgMsg::NoSpace`].
    NoSpace, "pg push refused" {
        oid: HObject,
        version: EVersion,
    }
}
record! {
    /// See [`PgMsg::Scan`].
    Scan, "pg scan" {
        /// Objects behind this one...
        after: HObject,
        /// ... at most so many families of head and clones.
        max: u32,
    }
}
record! {
    /// See [`PgMsg::ScanReply`].
    ScanReply, "pg scan reply" {
        /// The request's `after`.
        after: HObject,
        /// The list is complete up to here (a head, or MAX).
        end: HObject,
        /// Objects with their versions; zero for an unreadable one.
        objects: Vec<(HObject, EVersion)>,
    }
}
record! {
    /// See [`PgMsg::BackfillProgress`].
    BackfillProgress, "pg backfill progress" {
        /// The copy is complete up to here; MAX when backfill is done.
        last_backfill: HObject,
        /// Objects to remove first.
        remove: Vec<HObject>,
        /// Primary's number, echoed in a [`RepOpAck`].
        seq: u64,
        /// Object counters of the PG.
        counters: PgCounters,
    }
    since 2 {
        /// Objects up to there that the target lacks all the same: some of their family are unfound.
        missing: Missing = Missing::default(),
    }
}
record! {
    /// See [`PgMsg::Remove`].
    Remove, "pg remove" {
        /// The primary's history: the copy goes only when it is not newer.
        history: PgHistory,
    }
}
record! {
    /// See [`PgMsg::Reserve`].
    Reserve, "pg reserve" {
        /// The request's number in this interval.
        id: u64,
        /// Higher goes first.
        priority: u8,
    }
}
record! {
    /// See [`PgMsg::ReserveReply`].
    ReserveReply, "pg reserve reply" {
        /// The request's number.
        id: u64,
        /// False when it was preempted: the request waits again.
        granted: bool,
    }
}
record! {
    /// See [`PgMsg::Release`].
    Release, "pg release" {
        /// The request's number.
        id: u64,
    }
}
record! {
    /// See [`PgMsg::Pause`].
    Pause, "pg pause" {
        /// For how long.
        micros: u32,
    }
}
record! {
    /// See [`PgMsg::ShardRead`].
    ShardRead, "pg shard read" {
        /// The request's number in this interval.
        id: u64,
        oid: HObject,
        /// The version wanted.
        version: EVersion,
        /// Offsets and lengths in the shard.
        ranges: Vec<(u64, u64)>,
        /// The xattrs are wanted, and a clone's snapshots.
        metadata: bool,
        /// A client waits for it. Otherwise it counts as background work.
        for_client: bool,
    }
}

/// See [`PgMsg::ShardData`].
#[derive(Clone, PartialEq, Debug, Default)]
pub struct ShardData {
    /// The request's number.
    pub id: u64,
    /// False when the copy does not have that version intact. All else is empty then.
    pub found: bool,
    /// The bytes of each range.
    pub data: Vec<Bytes>,
    /// All xattrs, if asked for.
    pub attrs: Vec<(Bytes, Bytes)>,
    /// Snapshots that hold a clone, if asked for.
    pub snaps: Vec<SnapId>,
}

record! {
    /// See [`PgMsg::Rewind`].
    Rewind, "pg rewind" {
        /// The newest version that stays.
        to: EVersion,
        /// Object counters at that version.
        counters: PgCounters,
    }
}

impl ShardData {
    fn encode_split(&self, e: &mut Encoder, data: &mut Vec<Bytes>) {
        e.versioned(1, 1, |e| {
            e.u64(self.id);
            e.bool(self.found);
            e.count(self.data.len());
            self.data.iter().for_each(|bytes| e.count(bytes.len()));
            e.put(&self.attrs);
            e.put(&self.snaps);
        });
        data.extend_from_slice(&self.data);
    }

    fn decode_split(d: &mut Decoder<'_>, data: &Bytes) -> Result<Self, DencError> {
        let (_, mut d) = d.open("pg shard data", 1)?;
        let id = d.u64()?;
        let found = d.bool()?;
        let lengths = d.get::<Vec<u32>>()?;
        let mut payload = Decoder::new(data);
        let data = lengths.into_iter().map(|len| payload.take(len as usize)).collect::<Result<_, _>>()?;
        payload.expect_end("shard data")?;
        Ok(ShardData { id, found, data, attrs: d.get()?, snaps: d.get()? })
    }
}

impl RepOp {
    fn encode_split(&self, e: &mut Encoder, data: &mut Vec<Bytes>) {
        e.versioned(2, 1, |e| {
            e.u64(self.seq);
            e.put(&self.entries);

            e.length_prefixed(|e| self.txn.append_split(e, data));
            e.put(&self.trim_to);
            e.put(&self.counters);
            e.u64(self.last_user_version);
            e.u64(self.reserved_bytes);
            e.put(&self.stable_to);
        });
    }

    fn decode_split(d: &mut Decoder<'_>, data: &Bytes) -> Result<Self, DencError> {
        let (version, mut d) = d.open("pg replicated op", 2)?;
        let seq = d.u64()?;
        let entries = d.get()?;
        let meta = d.blob()?;
        let txn = Transaction::decode_split(&meta, data)?;

        let trim_to = d.get()?;
        let counters = d.get()?;
        let last_user_version = d.u64()?;
        let (reserved_bytes, stable_to) =
            if version >= 2 { (d.u64()?, d.get()?) } else { (0, EVersion::ZERO) };
        Ok(RepOp { seq, entries, txn, trim_to, counters, last_user_version, reserved_bytes, stable_to })
    }
}

impl Push {
    /// Bytes in it, for throttles.
    pub fn cost_bytes(&self) -> u64 {
        let data: usize = self.data.iter().map(|(_, b)| b.len()).sum();
        let pairs: usize = self.omap.iter().chain(&self.attrs).map(|(k, v)| k.len() + v.len()).sum();
        (data + pairs + self.omap_header.len()) as u64
    }

    /// The version that it changes, if it is a piece of a partial copy.
    pub fn base(&self) -> Option<EVersion> {
        self.partial.as_ref().map(|partial| partial.base)
    }

    fn encode_split(&self, e: &mut Encoder, data: &mut Vec<Bytes>) {
        // An older program must refuse a partial copy, which it would take for a sparse object.
        let version = if self.partial.is_some() { 2 } else { 1 };
        e.versioned(version, version, |e| {
            e.put(&self.oid);
            e.put(&self.version);
            for flag in [self.first, self.last, self.backfill, self.omap_done] {
                e.bool(flag);
            }

            e.u64(self.size);
            e.count(self.data.len());
            for (off, bytes) in &self.data {
                e.u64(*off);
                e.count(bytes.len());
                data.push(bytes.clone());
            }

            e.put(&self.snaps);
            e.put(&self.attrs);
            e.put(&self.omap_header);
            e.put(&self.omap);
            e.u64(self.data_done);
            if let Some(partial) = &self.partial {
                e.put(partial);
            }
        });
    }

    fn decode_split(d: &mut Decoder<'_>, data: &Bytes) -> Result<Self, DencError> {
        let (version, mut d) = d.open("pg push", 2)?;
        let mut p = Push { oid: d.get()?, version: d.get()?, ..Push::default() };
        p.first = d.bool()?;
        p.last = d.bool()?;
        p.backfill = d.bool()?;
        p.omap_done = d.bool()?;
        p.size = d.u64()?;

        let mut payload = Decoder::new(data);
        for _ in 0..d.count("push extents", 12)? {
            let off = d.u64()?;
            let len = d.u32()? as usize;
            if off.checked_add(len as u64).is_none_or(|end| end > p.size) {
                return Err(DencError::Invalid { what: "push extent", value: off });
            }
            p.data.push((off, payload.take(len)?));
        }

        payload.expect_end("push data")?;
        p.snaps = d.get()?;
        p.attrs = d.get()?;
        p.omap_header = d.get()?;
        p.omap = d.get()?;
        p.data_done = d.u64()?;

        if version >= 2 {
            let partial: PartialCopy = d.get()?;
            if let Some((off, _)) = partial.ranges.iter().find(|(off, len)| off + len > p.size) {
                return Err(DencError::Invalid { what: "push range", value: off });
            }
            p.partial = Some(partial);
        }

        Ok(p)
    }
}

macro_rules! tags {
    (
        plain { $($tag:literal $name:ident($ty:ty) $level:ident),* $(,)? }
        split { $($stag:literal $sname:ident($sty:ty) $slevel:ident),* $(,)? }
    ) => {
        impl PgMsg {
            /// The format level that brings this kind of message.
            pub fn since(&self) -> StorageLevel {
                match self {
                    $(PgMsg::$name(_) => StorageLevel::$level,)*
                    $(PgMsg::$sname(_) => StorageLevel::$slevel,)*
                }
            }
            /// Its name, for logs.
            pub fn name(&self) -> &'static str {
                match self { $(PgMsg::$name(_) => stringify!($name),)* $(PgMsg::$sname(_) => stringify!($sname)),* }
            }
            fn encode_parts(&self, e: &mut Encoder, data: &mut Vec<Bytes>) {
                match self {
                    $(PgMsg::$name(m) => { e.u8($tag); e.put(m); })*
                    $(PgMsg::$sname(m) => { e.u8($stag); m.encode_split(e, data); })*
                }
            }
            fn decode_parts(d: &mut Decoder<'_>, data: &Bytes) -> Result<PgMsg, DencError> {
                let no_data = |m| if data.is_empty() { Ok(m) } else {
                    Err(DencError::Trailing { what: "pg message data", left: data.len() })
                };
                match d.u8()? {
                    $($tag => no_data(PgMsg::$name(d.get::<$ty>()?)),)*
                    $($stag => Ok(PgMsg::$sname(<$sty>::decode_split(d, data)?)),)*
                    other => Err(DencError::Invalid { what: "pg message tag", value: other.into() }),
                }
            }
        }
    };
}

tags! {
    plain {
        1 QueryInfo(QueryInfo) V1, 2 QueryLog(QueryLog) V1, 3 Notify(Notify) V1, 4 Log(LogReply) V1,
        5 Activate(Activate) V1, 6 ActivateAck(ActivateAck) V1, 7 Share(Share) V1, 9 RepOpAck(RepOpAck) V1,
        10 Pull(Pull) V1, 11 PullMiss(PullMiss) V1, 13 PushAck(PushAck) V1, 14 Scan(Scan) V1,
        15 ScanReply(ScanReply) V1, 16 BackfillProgress(BackfillProgress) V1, 17 Remove(Remove) V1,
        18 NoSpace(NoSpace) V1,
        40 Reserve(Reserve) V2, 41 ReserveReply(ReserveReply) V2, 42 Release(Release) V2, 43 Pause(Pause) V2,
        30 ScrubReserve(scrub::ScrubReserve) V2, 31 ScrubGrant(scrub::ScrubGrant) V2,
        32 ScrubRelease(scrub::ScrubRelease) V2, 33 ScrubScan(scrub::ScrubScan) V2,
        34 ScrubMap(scrub::ScrubMap) V2, 35 ScrubDamaged(scrub::ScrubDamaged) V2,
        36 ScrubShare(scrub::ScrubShare) V2,
        50 ShardRead(ShardRead) V3, 52 Rewind(Rewind) V3,
        19 PushDeclined(PushDeclined) V5,
    }
    split { 8 RepOp(RepOp) V1, 12 Push(Push) V1, 51 ShardData(ShardData) V3 }
}

impl PgMsg {
    /// The most that the front and the data part of its message take.
    pub(crate) fn encoded_bytes(&self) -> (usize, usize) {
        let mut e = Encoder::new(Features::ALL);
        let mut data = Vec::new();
        self.encode_parts(&mut e, &mut data);
        (ADDRESS_BYTES_MAX + e.finish().len(), data.iter().map(Bytes::len).sum())
    }
}

impl PgMessage {
    /// As [`PgMessage::at_level`]. From level 5 on, a front that is too large for the messenger moves into
    /// the data part, whose limit is higher.
    pub fn within(&self, level: StorageLevel, front_bytes_max: usize) -> Message {
        let msg = self.at_level(level);
        if msg.front.len() <= front_bytes_max || level < StorageLevel::V5 {
            return msg;
        }

        let mut e = Encoder::new(Features::ALL);
        self.encode_address(&mut e);
        e.u8(FRONT_IN_DATA);
        e.count(msg.front.len());

        let data = [&msg.front[..], &msg.data[..]].concat().into();
        Message { front: e.finish(), data, data_crc: None, ..msg }
    }

    fn encode_address(&self, e: &mut Encoder) {
        e.put(&self.pgid);
        if self.pgid.shard != ShardId::NO_SHARD {
            e.put(&self.from);
        }
        e.put(&self.epoch);
    }

    fn decode_address(d: &mut Decoder<'_>) -> Result<(SpgId, ShardId, Epoch), DencError> {
        let pgid: SpgId = d.get()?;
        let from = if pgid.shard == ShardId::NO_SHARD { pgid.shard } else { d.get()? };
        Ok((pgid, from, d.get()?))
    }

    fn decode_whole(front: &Bytes, data: &Bytes) -> Result<Self, DencError> {
        let mut d = Decoder::new(front);
        let (pgid, from, epoch) = Self::decode_address(&mut d)?;
        let body = PgMsg::decode_parts(&mut d, data)?;
        d.expect_end("pg message")?;
        Ok(PgMessage { pgid, from, epoch, body })
    }

    /// The message as an OSD sends it while `level` is in use. The header's version is that level: a peer may
    /// not have heard of it from the monitors yet, and must raise its store before it takes the message.
    ///
    /// # Panics
    /// When a later level brings this kind of message: a peer might drop it.
    pub fn at_level(&self, level: StorageLevel) -> Message {
        assert!(self.body.since() <= level, "{} is sent at format level {level}", self.body.name());
        let mut msg = Message::new(self, Features::ALL);
        msg.header.version = level.number();
        msg
    }
}

impl Payload for PgMessage {
    const KIND: u16 = MSG_LOLIGO_PG;
    const NAME: &'static str = "loligo_pg";
    const VERSION: u16 = 1;
    const COMPAT: u16 = 1;

    fn encode_parts(&self, _features: Features) -> (Bytes, Bytes, Bytes) {
        let mut e = Encoder::with_capacity(
            Features::ALL,
            if matches!(self.body, PgMsg::RepOp(_)) { 1536 } else { 256 },
        );

        let mut data = Vec::new();
        self.encode_address(&mut e);
        self.body.encode_parts(&mut e, &mut data);

        let data = match data.len() {
            0 => Bytes::new(),
            1 => data.swap_remove(0), // the usual case: one write, no copy
            _ => {
                let mut all = BytesMut::with_capacity(data.iter().map(Bytes::len).sum());
                data.iter().for_each(|b| all.extend_from_slice(b));
                all.freeze()
            }
        };
        (e.finish(), Bytes::new(), data)
    }

    fn decode_parts(msg: &Message) -> Result<Self, DencError> {
        let mut d = Decoder::new(&msg.front);
        Self::decode_address(&mut d)?;
        if d.u8()? != FRONT_IN_DATA {
            return Self::decode_whole(&msg.front, &msg.data);
        }

        let front_bytes = d.u32()? as usize;
        d.expect_end("pg message")?;
        let front = Decoder::new(&msg.data).take(front_bytes)?;
        Self::decode_whole(&front, &msg.data.slice(front_bytes..))
    }
}
