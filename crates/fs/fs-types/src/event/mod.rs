//! The events of an MDS's journal (`mds/events/`). Each is one entry; see [`crate::stored::write_entry`].

mod blob;

pub use blob::{DirLump, FullBit, FullBitState, LumpState, MetaBlob, NullBit, RemoteBit};

use crate::client::ClientMetadata;
use crate::frag::{DirFrag, Frag};
use crate::ids::{ClientId, ClientInst, Ino, RequestId};
use crate::macros::{codes, record};
use bytes::Bytes;
use denc::{Decode, Decoder, DencError, Encode, Encoder};
use std::collections::{BTreeMap, BTreeSet};
use types::{IntervalSet, SnapId, Utime};

/// The number of the table of snapshots, the only one with a server and clients.
pub const SNAP_TABLE: u8 = 1;

codes! {
    /// A step of the two-phase change of a table.
    TableOp(i16) {
        /// The table has noted a change.
        Prepare = 3,
        /// It has made the change.
        Commit = 5,
        /// The rank that asked knows that.
        Ack = -6,
        /// It has dropped the change.
        Rollback = 7,
        /// It has changed by itself: the mutation is a map from pools to the ids that they have purged.
        ServerUpdate = 8,
    }
}

codes! {
    /// A step of a split or merge.
    FragmentOp(u8) {
        /// The new fragments exist, but may not be stored yet.
        Prepare = 1,
        /// They are stored. The old objects may still exist.
        Commit = 2,
        /// The old fragments are back.
        Rollback = 3,
        /// The objects that are no longer needed are removed.
        Finish = 4,
    }
}

record! {
    /// The first event of each segment: the subtrees that the rank has.
    SubtreeMap = "ESubtreeMap", 6/5 {
        stamp: Utime,
        /// The subtrees' roots, with the paths to them.
        blob: MetaBlob,
        /// Each root with the fragments at which other ranks' subtrees begin.
        subtrees: BTreeMap<DirFrag, Vec<DirFrag>>,
        /// The roots that are on their way between ranks.
        ambiguous: BTreeSet<DirFrag>,
        /// The journal's `expire_pos` then.
        expire_pos: u64,
        /// This event's number, which is also the segment's.
        event_seq: u64 = since 6,
    }

    /// A change of the namespace.
    Update = "EUpdate", 4/4 {
        stamp: Utime,
        /// What it was, for people: `mkdir`.
        kind: Bytes,
        blob: MetaBlob,
        /// Sessions that a rename brought from another rank, encoded.
        client_map: Bytes,
        /// The version of the table of sessions with those.
        sessionmap_version: u64,
        /// The request, if other ranks took part.
        request: RequestId,
        /// Other ranks took part.
        had_peers: bool,
    }

    /// Files that are open for writing, so that a replay has them in its cache.
    Open = "EOpen", 4/3 {
        stamp: Utime,
        /// The files, with the paths to them.
        blob: MetaBlob,
        /// Their numbers.
        inos: Vec<Ino>,
        /// Old versions that wait for a client's flush, each with its last snapshot.
        snap_inos: Vec<(Ino, SnapId)> = since 4,
    }

    /// A session opens or closes.
    Session = "ESession", 6/5 {
        stamp: Utime,
        inst: ClientInst,
        /// It opens.
        open: bool,
        /// The version of the table of sessions afterwards.
        sessionmap_version: u64,
        /// Its preallocated numbers, which go back to the table.
        inos_to_free: IntervalSet,
        /// The version of that table afterwards.
        inotable_version: u64,
        /// What the client said of itself.
        metadata: ClientMetadata,
        /// Its delegated numbers, which may have objects. A [`Purged`] frees them.
        inos_to_purge: IntervalSet = since 6,
    }

    /// Several sessions open, without their clients' asking.
    Sessions = "ESessions", 2/1 {
        clients: BTreeMap<ClientId, ClientInst>,
        /// The version of the table of sessions afterwards.
        sessionmap_version: u64,
        stamp: Utime,
        /// What they said of themselves.
        metadata: BTreeMap<ClientId, ClientMetadata> = since 2,
    }

    /// A step of a split or merge.
    Fragment = "EFragment", 5/4 {
        stamp: Utime,
        /// Which step.
        op: FragmentOp,
        ino: Ino,
        /// The fragment that is split, or that a merge makes.
        base: Frag,
        /// The bits of the split; negative for a merge.
        bits: i32,
        /// The new fragments.
        blob: MetaBlob,
        /// The old fragments.
        old_frags: Vec<Frag> = since 5,
        /// For a prepare: an encoded [`FragmentRollback`] for each old fragment, one after the other.
        rollback: Bytes = since 5,
    }

    /// What a rollback restores of an old fragment (`dirfrag_rollback`).
    FragmentRollback = "dirfrag_rollback", 1/1 {
        fnode: crate::stats::Fnode,
    }

    /// A table takes a step.
    TableServer = "ETableServer", 3/3 {
        stamp: Utime,
        /// [`SNAP_TABLE`].
        table: u16,
        /// Which step.
        op: TableOp,
        /// For a prepare: the number of the request.
        request: u64,
        /// For a prepare: the rank that asked. Else -1.
        rank: i32,
        /// For a prepare: an encoded [`crate::stored::SnapMutation`].
        mutation: Bytes,
        /// The change: the table's version after its prepare.
        tid: u64,
        /// The table's version afterwards.
        version: u64,
    }

    /// The rank knows that a table has committed its change.
    TableClient = "ETableClient", 3/3 {
        stamp: Utime,
        /// [`SNAP_TABLE`].
        table: u16,
        /// [`TableOp::Ack`].
        op: TableOp,
        /// The change.
        tid: u64,
    }

    /// The objects of a dead client's delegated numbers are removed, and the numbers free.
    Purged = "EPurged", 1/1 {
        /// The numbers.
        inos: IntervalSet,
        /// The version of their table afterwards.
        inotable_version: u64,
        /// The segment in which the session closed.
        segment: u64,
    }

    /// A repair tool has emptied the journal: all sessions are void.
    ResetJournal = "EResetJournal", 2/2 {
        stamp: Utime,
    }

    /// From Ceph 19 on, a minor segment begins. Its events rely on those since the last [`SubtreeMap`].
    Segment = "ESegment", 1/1 {
        /// This event's number.
        event_seq: u64,
    }

    /// From Ceph 19 on, the first event of a new journal, and the last one of a rank that stops.
    Lid = "ELid", 1/1 {
        /// This event's number, which is also that of the segment that it begins.
        event_seq: u64,
    }

    /// A repair tool has blanked events.
    NoOp = "ENoOp", 2/2 {
        /// Bytes of 0xff that fill their place.
        padding: Bytes,
    }
}

macro_rules! events {
    ($( $variant:ident = $code:literal, )*) => {
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum Event {
            $( #[doc = concat!("See [`", stringify!($variant), "`].")] $variant($variant), )*
            /// A [`SubtreeMap`] that begins no segment, written while debugging.
            SubtreeMapTest(SubtreeMap),
            /// An event about other ranks, or of a newer release.
            Other {
                /// Its type's number.
                code: u32,
                body: Bytes,
            },
        }

        impl Encode for Event {
            fn encode(&self, e: &mut Encoder) {
                e.u32(0); // a type here would mean the encoding from before 0.58
                e.versioned(1, 1, |e| match self {
                    $( Event::$variant(event) => e.put(&($code, event)), )*
                    Event::SubtreeMapTest(event) => e.put(&(SUBTREE_MAP_TEST, event)),
                    Event::Other { code, body } => {
                        e.u32(*code);
                        e.raw(body);
                    }
                });
            }
        }

        impl Decode for Event {
            fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
                if let old @ 1.. = d.u32()? {
                    return Err(DencError::Invalid { what: "journal event's old type", value: old.into() });
                }
                let (_, mut d) = d.open("LogEvent", 1)?;
                Ok(match d.u32()? {
                    $( $code => Event::$variant(d.get()?), )*
                    SUBTREE_MAP_TEST => Event::SubtreeMapTest(d.get()?),
                    code => Event::Other { code, body: d.take_rest() },
                })
            }
        }
    };
}

const SUBTREE_MAP_TEST: u32 = 50;

events! {
    SubtreeMap = 2u32,
    Fragment = 6u32,
    ResetJournal = 9u32,
    Session = 10u32,
    Sessions = 12u32,
    Update = 20u32,
    Open = 22u32,
    Purged = 24u32,
    TableClient = 42u32,
    TableServer = 43u32,
    NoOp = 51u32,
    Segment = 100u32,
    Lid = 101u32,
}
