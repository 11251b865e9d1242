//! The tables of sessions, free inode numbers and snapshots. Each has a version that journal events refer to.

use crate::client::ClientMetadata;
use crate::ids::{ClientInst, Ino};
use crate::macros::{open, record};
use crate::realm::SnapInfo;
use bytes::Bytes;
use denc::{Decode, Decoder, DencError, Encode, Encoder};
use std::collections::{BTreeMap, BTreeSet};
use types::logentry::AuthName;
use types::{IntervalSet, SnapId, Utime};

record! {
    /// The omap header of the table of sessions.
    #[derive(Copy)]
    SessionMapHeader = "SessionMap header", 1/1 {
        /// The table's version.
        version: u64,
    }

    /// The numbers that no inode and no session has.
    FreeInos = "InoTable", 2/2 {
        /// Those numbers.
        free: IntervalSet,
    }

    /// The object of the table of inode numbers.
    InoTable {
        /// The table's version.
        version: u64,
        state: FreeInos,
    }

    /// A change of the table of snapshots that is prepared, but not committed (`mds_table_pending_t`).
    #[derive(Copy)]
    PendingChange = "mds_table_pending_t", 2/2 {
        /// The number of the request for it.
        request: u64,
        /// The rank that asked.
        rank: i32,
        /// The table's version after the prepare, which names the change.
        tid: u64,
    }

    /// The object of the table of snapshots.
    SnapTable {
        /// The table's version.
        version: u64,
        state: SnapState,
        /// Who waits for each prepared change, by its tid.
        pending: BTreeMap<u64, PendingChange>,
    }
}

impl SessionMapHeader {
    /// The table's object.
    pub const OBJECT: &'static str = "mds0_sessionmap";
}

impl InoTable {
    /// The table's object.
    pub const OBJECT: &'static str = "mds0_inotable";
}

impl SnapTable {
    /// The table's object.
    pub const OBJECT: &'static str = "mds_snaptable";
}

/// A session (`session_info_t`). Its omap key is the client's name, such as `client.4123`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SessionRecord {
    pub inst: ClientInst,
    /// The changes that it may send again, each with the inode that it created, or none.
    pub completed_requests: BTreeMap<u64, Ino>,
    /// The inode numbers that are set aside for it.
    pub preallocated: IntervalSet,
    /// The flushes that it may send again.
    pub completed_flushes: BTreeSet<u64>,
    /// Its key's name.
    pub auth_name: AuthName,
    /// What it said of itself.
    pub metadata: ClientMetadata,
}

impl Encode for SessionRecord {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(7, 7, |e| {
            e.put(&self.inst);
            e.put(&self.completed_requests);
            e.put(&self.preallocated);
            e.count(0); // numbers in use, which count as preallocated again after a restart
            e.put(&self.completed_flushes);
            e.put(&self.auth_name);
            e.put(&self.metadata);
        });
    }
}

impl Decode for SessionRecord {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (version, mut d) = open(d, "session_info_t", 6, 7)?;
        let mut s = SessionRecord { inst: d.get()?, completed_requests: d.get()?, ..Self::default() };
        s.preallocated = d.get()?;
        s.preallocated.union_with(&d.get()?);
        if version < 7 {
            s.metadata.entries = d.get()?;
        }

        (s.completed_flushes, s.auth_name) = d.get()?;
        if version >= 7 {
            s.metadata = d.get()?;
        }

        Ok(s)
    }
}

/// All snapshots of a file system (`SnapServer`).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SnapState {
    /// The last id that was handed out. A removal takes one too.
    pub last_snap: SnapId,
    /// The snapshots that exist.
    pub snaps: BTreeMap<SnapId, SnapInfo>,
    /// By data pool, the ids that the OSD map does not list as removed yet.
    pub need_to_purge: BTreeMap<i32, BTreeSet<SnapId>>,
    /// Prepared creations and renames, by tid.
    pub pending_update: BTreeMap<u64, SnapInfo>,
    /// Prepared removals, by tid: the snapshot, and the id that the removal took.
    pub pending_destroy: BTreeMap<u64, (SnapId, SnapId)>,
    /// Prepared changes that only took a version.
    pub pending_noop: BTreeSet<u64>,
    /// The last snapshot that was taken.
    pub last_created: SnapId,
    /// The id of the last removal.
    pub last_destroyed: SnapId,
    /// Snapshots from this id on have realms in the form of 13.2; the head if none has.
    pub realms_v2_since: SnapId,
}

impl Encode for SnapState {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(5, 3, |e| {
            e.put(&self.last_snap);
            e.put(&self.snaps);
            e.put(&self.need_to_purge);
            e.put(&self.pending_update);
            e.put(&self.pending_destroy);
            e.put(&self.pending_noop);
            e.put(&self.last_created);
            e.put(&self.last_destroyed);
            e.put(&self.realms_v2_since);
        });
    }
}

impl Decode for SnapState {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (version, mut d) = open(d, "SnapServer", 3, 5)?;
        let last_snap = d.get()?;
        Ok(SnapState {
            last_snap,
            snaps: d.get()?,
            need_to_purge: d.get()?,
            pending_update: d.get()?,
            pending_destroy: d.get()?,
            pending_noop: d.get()?,
            last_created: if version >= 4 { d.get()? } else { last_snap },
            last_destroyed: if version >= 4 { d.get()? } else { last_snap },
            realms_v2_since: if version >= 5 { d.get()? } else { SnapId::HEAD },
        })
    }
}

/// What the prepare in a [`crate::event::TableServer`] asks of the table of snapshots.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SnapMutation {
    /// A new snapshot, which takes the next id.
    Create { ino: Ino, name: Bytes, stamp: Utime },
    /// A new realm: nothing changes but the table's version.
    CreateRealm { ino: Ino },
    /// A snapshot's new name.
    Update { ino: Ino, id: SnapId, name: Bytes, stamp: Utime },
    /// A removal, which takes the next id.
    Destroy { ino: Ino, id: SnapId },
}

impl Encode for SnapMutation {
    fn encode(&self, e: &mut Encoder) {
        match self {
            SnapMutation::Create { ino, name, stamp } => e.put(&((0u32, ino), (name, stamp))),
            SnapMutation::CreateRealm { ino } => e.put(&(0u32, ino)),
            SnapMutation::Update { ino, id, name, stamp } => e.put(&((1u32, ino), (id, (name, stamp)))),
            SnapMutation::Destroy { ino, id } => e.put(&((2u32, ino), id)),
        }
    }
}

impl Decode for SnapMutation {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        Ok(match d.get::<(u32, Ino)>()? {
            (0, ino) if d.is_empty() => SnapMutation::CreateRealm { ino },
            (0, ino) => SnapMutation::Create { ino, name: d.get()?, stamp: d.get()? },
            (1, ino) => SnapMutation::Update { ino, id: d.get()?, name: d.get()?, stamp: d.get()? },
            (2, ino) => SnapMutation::Destroy { ino, id: d.get()? },
            (op, _) => {
                return Err(DencError::Invalid { what: "snapshot table's mutation", value: op.into() });
            }
        })
    }
}
