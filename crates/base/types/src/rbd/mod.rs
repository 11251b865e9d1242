//! Images of RBD as class `rbd` keeps and sends them: features, parent, snapshots, clones, trash
//! (`cls/rbd/cls_rbd_types.h`), and the object map ([`bitvector`]).

pub mod bitvector;
pub mod mirror;

use crate::{SnapId, Utime};
use bytes::Bytes;
use denc::{Decode, Decoder, DencError, Encode, Encoder};
use std::collections::{BTreeMap, BTreeSet};

/// Feature bits of an image (`rbd/features.h`).
pub mod feature {
    pub const LAYERING: u64 = 1 << 0;
    pub const STRIPINGV2: u64 = 1 << 1;
    pub const EXCLUSIVE_LOCK: u64 = 1 << 2;
    pub const OBJECT_MAP: u64 = 1 << 3;
    pub const FAST_DIFF: u64 = 1 << 4;
    pub const DEEP_FLATTEN: u64 = 1 << 5;
    pub const JOURNALING: u64 = 1 << 6;
    pub const DATA_POOL: u64 = 1 << 7;
    pub const OPERATIONS: u64 = 1 << 8;
    pub const MIGRATING: u64 = 1 << 9;
    pub const NON_PRIMARY: u64 = 1 << 10;
    pub const DIRTY_CACHE: u64 = 1 << 11;
    pub const ALL: u64 = 0xfff;
    /// Bits that only the class itself sets.
    pub const INTERNAL: u64 = OPERATIONS | MIGRATING;
    /// Bits that may be turned on and off.
    pub const MUTABLE: u64 = EXCLUSIVE_LOCK | OBJECT_MAP | FAST_DIFF | JOURNALING | NON_PRIMARY | DIRTY_CACHE;
    /// Bits that may only be turned off.
    pub const DISABLE_ONLY: u64 = DEEP_FLATTEN;
    /// Bits that whoever opens an image must know.
    pub const INCOMPATIBLE: u64 = LAYERING | STRIPINGV2 | DATA_POOL | DIRTY_CACHE;
    /// The same for opening it to write.
    pub const RW_INCOMPATIBLE: u64 = INCOMPATIBLE
        | EXCLUSIVE_LOCK
        | OBJECT_MAP
        | FAST_DIFF
        | DEEP_FLATTEN
        | JOURNALING
        | OPERATIONS
        | MIGRATING
        | NON_PRIMARY;

    /// Each feature's name, in the order in which stock shows them.
    pub const NAMES: &[(u64, &str)] = &[
        (LAYERING, "layering"),
        (STRIPINGV2, "striping"),
        (EXCLUSIVE_LOCK, "exclusive-lock"),
        (OBJECT_MAP, "object-map"),
        (FAST_DIFF, "fast-diff"),
        (DEEP_FLATTEN, "deep-flatten"),
        (JOURNALING, "journaling"),
        (DATA_POOL, "data-pool"),
        (OPERATIONS, "operations"),
        (MIGRATING, "migrating"),
        (NON_PRIMARY, "non-primary"),
        (DIRTY_CACHE, "dirty-cache"),
    ];

    /// The bits of features, with commas between their names. `None` for an unknown name.
    pub fn named(names: &str) -> Option<u64> {
        let bit = |name: &str| NAMES.iter().find(|(_, n)| *n == name).map(|(bit, _)| *bit);
        names
            .split(',')
            .map(str::trim)
            .filter(|n| !n.is_empty())
            .try_fold(0, |all, name| Some(all | bit(name)?))
    }
}

/// Bits of `op_features`.
pub mod op_feature {
    pub const CLONE_PARENT: u64 = 1 << 0;
    pub const CLONE_CHILD: u64 = 1 << 1;
    pub const GROUP: u64 = 1 << 2;
    pub const SNAP_TRASH: u64 = 1 << 3;
    pub const ALL: u64 = 0xf;
}

/// Where an image's parent is (`cls_rbd_parent`, version 2).
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Parent {
    pub pool: i64,
    /// Its namespace; empty for the default one.
    pub namespace: String,
    pub image_id: String,
    pub snap: SnapId,
    /// Bytes from the start that the image still shares with it.
    pub head_overlap: Option<u64>,
}

impl Default for Parent {
    fn default() -> Self {
        Parent {
            pool: -1,
            namespace: String::new(),
            image_id: String::new(),
            snap: SnapId::HEAD,
            head_overlap: None,
        }
    }
}

impl Parent {
    /// True when it names an image.
    pub fn exists(&self) -> bool {
        self.pool >= 0 && !self.image_id.is_empty() && self.snap != SnapId::HEAD
    }

    /// The same image and snapshot, whatever the overlap.
    pub fn same_spec(&self, o: &Parent) -> bool {
        self.pool == o.pool
            && self.namespace == o.namespace
            && self.image_id == o.image_id
            && self.snap == o.snap
    }

    /// `cls::rbd::ParentImageSpec`.
    pub fn encode_spec(&self, e: &mut Encoder) {
        e.versioned(1, 1, |e| {
            e.i64(self.pool);
            e.put(&self.namespace);
            e.put(&self.image_id);
            e.put(&self.snap);
        });
    }

    /// `cls::rbd::ParentImageSpec`.
    pub fn decode_spec(d: &mut Decoder<'_>) -> Result<Parent, DencError> {
        let (_, mut d) = d.open("ParentImageSpec", 1)?;
        Ok(Parent {
            pool: d.i64()?,
            namespace: d.string()?,
            image_id: d.string()?,
            snap: d.get()?,
            head_overlap: None,
        })
    }
}

impl Encode for Parent {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(2, 2, |e| {
            e.i64(self.pool);
            e.put(&self.namespace);
            e.put(&self.image_id);
            e.put(&self.snap);
            e.put(&self.head_overlap);
        });
    }
}

impl Decode for Parent {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (v, mut d) = d.open("cls_rbd_parent", 2)?;
        let pool = d.i64()?;
        let namespace = if v >= 2 { d.string()? } else { String::new() };
        let image_id = d.string()?;
        let snap = d.get()?;
        let head_overlap = if v >= 2 { d.get()? } else { Some(d.u64()?) };
        Ok(Parent { pool, namespace, image_id, snap, head_overlap })
    }
}

/// Kinds of snapshot namespace.
pub mod snap_ns {
    pub const USER: u32 = 0;
    pub const GROUP: u32 = 1;
    pub const TRASH: u32 = 2;
    pub const MIRROR: u32 = 3;
    pub const UNKNOWN: u32 = u32::MAX;
}

/// A snapshot's namespace (`cls::rbd::SnapshotNamespace`): the kind, and its fields' bytes.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct SnapNamespace {
    /// See [`snap_ns`].
    pub kind: u32,
    /// Fields of that kind, encoded.
    pub rest: Bytes,
}

impl SnapNamespace {
    /// A trashed snapshot: what it was, and its name.
    pub fn trash(original_kind: u32, original_name: &str) -> SnapNamespace {
        let mut e = Encoder::new(denc::Features::ALL);
        e.put(original_name);
        e.u32(original_kind);
        SnapNamespace { kind: snap_ns::TRASH, rest: e.finish() }
    }
}

impl Encode for SnapNamespace {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(1, 1, |e| {
            e.u32(self.kind);
            e.raw(&self.rest);
        });
    }
}

impl Decode for SnapNamespace {
    const MIN_SIZE: usize = 10;

    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = d.open("SnapshotNamespace", 1)?;
        let kind = d.u32()?;
        let mut all = d.clone();
        let from = d.position();

        match kind {
            snap_ns::USER => {}
            snap_ns::GROUP => {
                d.i64()?;
                d.string()?;
                d.string()?;
            }
            snap_ns::TRASH => {
                d.string()?;
                d.u32()?;
            }
            snap_ns::MIRROR => {
                MirrorNamespace::decode(&mut d)?;
            }
            _ => return Ok(SnapNamespace { kind: snap_ns::UNKNOWN, rest: Bytes::new() }),
        }

        Ok(SnapNamespace { kind, rest: all.take(d.position() - from)? })
    }
}

/// The fields of a mirror snapshot's namespace (`cls::rbd::MirrorSnapshotNamespace`).
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct MirrorNamespace {
    /// The state, as a number of stock's enum.
    pub state: u8,
    /// All of it was copied.
    pub complete: bool,
    /// Peers that have not got it yet.
    pub peers: BTreeSet<String>,
    /// The primary cluster's id.
    pub primary_uuid: String,
    /// The snapshot there.
    pub primary_snap: u64,
    /// How far the copy came.
    pub last_copied_object: u64,
    /// Snapshots there and here.
    pub snap_seqs: BTreeMap<u64, u64>,
}

impl Encode for MirrorNamespace {
    fn encode(&self, e: &mut Encoder) {
        e.u8(self.state);
        e.bool(self.complete);
        e.put(&self.peers);
        e.put(&self.primary_uuid);
        e.u64(self.primary_snap);
        e.u64(self.last_copied_object);
        e.put(&self.snap_seqs);
    }
}

impl Decode for MirrorNamespace {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        Ok(MirrorNamespace {
            state: d.u8()?,
            complete: d.bool()?,
            peers: d.get()?,
            primary_uuid: d.string()?,
            primary_snap: d.u64()?,
            last_copied_object: d.u64()?,
            snap_seqs: d.get()?,
        })
    }
}

/// Protection of a snapshot.
pub mod protection {
    pub const UNPROTECTED: u8 = 0;
    pub const UNPROTECTING: u8 = 1;
    pub const PROTECTED: u8 = 2;
    pub const LAST: u8 = 3;
}

/// Flags of an image or a snapshot.
pub mod flag {
    /// The object map may say less than there is.
    pub const OBJECT_MAP_INVALID: u64 = 1;
    /// The object map does not tell changed objects.
    pub const FAST_DIFF_INVALID: u64 = 2;
}

/// An object's state in the object map.
pub mod object_state {
    /// It does not exist.
    pub const NONE: u8 = 0;
    /// It exists, and was written since the last snapshot.
    pub const EXISTS: u8 = 1;
    /// It is being removed.
    pub const PENDING: u8 = 2;
    /// It exists, and was not written since the last snapshot.
    pub const CLEAN: u8 = 3;
}

/// A snapshot of an image (`cls_rbd_snap`, version 8).
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Snap {
    pub id: SnapId,
    pub name: String,
    /// The image's size then.
    pub image_size: u64,
    /// See [`protection`].
    pub protection_status: u8,
    /// See [`flag`].
    pub flags: u64,
    /// Its kind, with what belongs to that.
    pub namespace: SnapNamespace,
    /// When it was taken.
    pub timestamp: Utime,
    /// Clones of it (version 2 of clones).
    pub child_count: u32,
    /// Bytes that it shares with the image's parent.
    pub parent_overlap: Option<u64>,
    /// Before version 8 each snapshot had its parent's whole spec. Read only: class `rbd`
    /// moves it.
    pub legacy_parent: Parent,
}

impl Encode for Snap {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(8, 8, |e| {
            e.put(&self.id);
            e.put(&self.name);
            e.u64(self.image_size);
            e.u8(self.protection_status);
            e.u64(self.flags);
            e.put(&self.namespace);
            e.put(&self.timestamp);
            e.u32(self.child_count);
            e.put(&self.parent_overlap);
        });
    }
}

impl Decode for Snap {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        // The fields go by who may read it: before nautilus, version 8 had the old ones as well.
        let compat = d.peek_rest().get(1).copied().unwrap_or(0);
        let (v, mut d) = d.open("cls_rbd_snap", 8)?;
        let mut s = Snap { id: d.get()?, name: d.string()?, image_size: d.u64()?, ..Snap::default() };
        if compat < 8 {
            d.u64()?; // the features of that time
        }

        if v >= 2 && compat < 8 {
            s.legacy_parent = d.get()?;
        }

        if v >= 3 {
            s.protection_status = d.u8()?;
        }

        if v >= 4 {
            s.flags = d.u64()?;
        }

        if v >= 5 {
            s.namespace = d.get()?;
        }

        if v >= 6 {
            s.timestamp = d.get()?;
        }

        if v >= 7 {
            s.child_count = d.u32()?;
        }

        if v >= 8 {
            s.parent_overlap = d.get()?;
        }

        Ok(s)
    }
}

impl Snap {
    /// True when it has a parent, in the one form or the other.
    pub fn has_parent(&self) -> bool {
        self.legacy_parent.pool != -1 || self.parent_overlap.is_some()
    }

    /// `cls::rbd::SnapshotInfo`, what clients get.
    pub fn encode_info(&self, e: &mut Encoder) {
        e.versioned(1, 1, |e| {
            e.put(&self.id);
            e.put(&self.namespace);
            e.put(&self.name);
            e.u64(self.image_size);
            e.put(&self.timestamp);
            e.u32(self.child_count);
        });
    }
}

/// A clone of a snapshot (`cls::rbd::ChildImageSpec`).
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Child {
    pub pool: i64,
    pub image_id: String,
    /// Its namespace; empty for the default one.
    pub namespace: String,
}

impl Encode for Child {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(2, 1, |e| {
            e.i64(self.pool);
            e.put(&self.image_id);
            e.put(&self.namespace);
        });
    }
}

impl Decode for Child {
    const MIN_SIZE: usize = 18;

    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (v, mut d) = d.open("ChildImageSpec", 2)?;
        let pool = d.i64()?;
        let image_id = d.string()?;
        let namespace = if v >= 2 { d.string()? } else { String::new() };
        Ok(Child { pool, image_id, namespace })
    }
}

/// An image in the trash (`cls::rbd::TrashImageSpec`).
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TrashImage {
    /// Who moved it there: 0 a user.
    pub source: u8,
    pub name: String,
    /// When.
    pub deletion_time: Utime,
    /// It is not deleted before.
    pub deferment_end_time: Utime,
    /// The state, as a number of stock's enum.
    pub state: u8,
}

impl Encode for TrashImage {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(2, 1, |e| {
            e.u8(self.source);
            e.put(&self.name);
            e.put(&self.deletion_time);
            e.put(&self.deferment_end_time);
            e.u8(self.state);
        });
    }
}

impl Decode for TrashImage {
    const MIN_SIZE: usize = 27;

    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (v, mut d) = d.open("TrashImageSpec", 2)?;
        let source = d.u8()?;
        let name = d.string()?;
        let deletion_time = d.get()?;
        let deferment_end_time = d.get()?;
        let state = if v >= 2 { d.u8()? } else { 0 };
        Ok(TrashImage { source, name, deletion_time, deferment_end_time, state })
    }
}

/// A snapshot as clients get it (`cls::rbd::SnapshotInfo`).
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct SnapInfo {
    pub id: SnapId,
    /// Its kind, with what belongs to that.
    pub namespace: SnapNamespace,
    pub name: String,
    /// The image's size then.
    pub image_size: u64,
    /// When it was taken.
    pub timestamp: Utime,
    /// Clones of it (version 2 of clones).
    pub child_count: u32,
}

impl Decode for SnapInfo {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = d.open("SnapshotInfo", 1)?;
        Ok(SnapInfo {
            id: d.get()?,
            namespace: d.get()?,
            name: d.string()?,
            image_size: d.u64()?,
            timestamp: d.get()?,
            child_count: d.u32()?,
        })
    }
}
