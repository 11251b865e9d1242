//! Snapshots and their realms as they are stored (`mds/snap.h`). Clients get [`crate::client::RealmInfo`].

use crate::Metadata;
use crate::ids::Ino;
use crate::macros::{flags, record};
use crate::sparse::NewerFields;
use bytes::Bytes;
use denc::{Decode, Decoder, DencError, Encode, Encoder};
use std::collections::{BTreeMap, BTreeSet};
use types::{SnapId, Utime};

record! {
    SnapInfo = "SnapInfo", 3/2 {
        id: SnapId,
        /// The directory of which it was taken.
        ino: Ino,
        stamp: Utime,
        /// Its name in that directory's `.snap`.
        name: Bytes,
        /// What its creator noted.
        metadata: Metadata = since 3,
    }

    /// A realm's former parent, as releases before 13.2 recorded it (`snaplink_t`).
    #[derive(Copy)]
    PastParent = "snaplink_t", 2/2 {
        /// That realm.
        ino: Ino,
        /// The first snapshot for which it was the parent.
        first: SnapId,
    }

    /// What `stat` shows of the `.snap` directories in a realm.
    #[derive(Copy)]
    SnapdirStat {
        /// When a snapshot was last taken, renamed or removed.
        last_modified: Utime,
        /// Rises with each of those changes.
        change_attr: u64,
    }
}

impl SnapInfo {
    /// Its name in the `.snap` of directories further down: `_NAME_INO`.
    pub fn long_name(&self) -> Vec<u8> {
        [b"_", &self.name[..], format!("_{}", self.ino.0).as_bytes()].concat()
    }
}

flags! {
    /// Properties of a realm.
    #[derive(Debug)]
    RealmFlags(u32) {
        /// Its inode has several links, so every snapshot of the file system applies to it.
        PARENT_GLOBAL = 1,
        /// `ceph.dir.subvolume`: no snapshots further down, and no links or renames across its boundary.
        SUBVOLUME = 2,
    }
}

/// The subtree at an inode in which the same snapshots apply (`sr_t`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Realm {
    /// The id of its last change.
    pub seq: SnapId,
    /// The id at which it was made.
    pub created: SnapId,
    /// The last snapshot that was taken here.
    pub last_created: SnapId,
    /// The id of the last removal of a snapshot here.
    pub last_destroyed: SnapId,
    /// The parent realm's snapshots apply from this id on.
    pub current_parent_since: SnapId,
    /// Its own snapshots.
    pub snaps: BTreeMap<SnapId, SnapInfo>,
    /// Former parents by their last snapshot. Only file systems from before 13.2 have any.
    pub past_parents: BTreeMap<SnapId, PastParent>,
    /// The snapshots that it has from former parents.
    pub past_parent_snaps: BTreeSet<SnapId>,
    pub flags: RealmFlags,
    /// From version 7 on. Readers of version 6 skip it.
    pub snapdir: Option<SnapdirStat>,
    /// What a newer release added.
    pub newer: NewerFields,
}

impl Default for Realm {
    fn default() -> Self {
        Realm {
            seq: SnapId(0),
            created: SnapId(0),
            last_created: SnapId(0),
            last_destroyed: SnapId(0),
            current_parent_since: SnapId(1),
            snaps: BTreeMap::new(),
            past_parents: BTreeMap::new(),
            past_parent_snaps: BTreeSet::new(),
            flags: RealmFlags::NONE,
            snapdir: None,
            newer: NewerFields::NONE,
        }
    }
}

impl Encode for Realm {
    fn encode(&self, e: &mut Encoder) {
        let version = if self.snapdir.is_some() { 7 } else { 6 };
        self.newer.encode(e, version, 4, |e| {
            for id in
                [self.seq, self.created, self.last_created, self.last_destroyed, self.current_parent_since]
            {
                e.put(&id);
            }
            e.put(&self.snaps);
            e.put(&self.past_parents);
            e.put(&self.past_parent_snaps);
            e.put(&self.flags);
            self.snapdir.iter().for_each(|snapdir| e.put(snapdir));
        });
    }
}

impl Decode for Realm {
    const MIN_SIZE: usize = 54;

    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        // Snapshots' names share their buffer, which should not be that of a whole directory.
        let own = Bytes::copy_from_slice(d.get::<types::raw::RawStruct>()?.bytes());
        let (realm, newer) = NewerFields::decode(&mut Decoder::new(&own), "sr_t", (4, 7), |version, d| {
            Ok(Realm {
                seq: d.get()?,
                created: d.get()?,
                last_created: d.get()?,
                last_destroyed: d.get()?,
                current_parent_since: d.get()?,
                snaps: d.get()?,
                past_parents: d.get()?,
                past_parent_snaps: if version >= 5 { d.get()? } else { BTreeSet::new() },
                flags: if version >= 6 { d.get()? } else { RealmFlags::NONE },
                snapdir: if version >= 7 { Some(d.get()?) } else { None },
                newer: NewerFields::NONE,
            })
        })?;
        Ok(Realm { newer, ..realm })
    }
}
