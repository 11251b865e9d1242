//! The findings of a scrub as clients list them (`scrubls`), in stock's encoding (`common/scrub_types.h`).

use bytes::Bytes;
use denc::{Decode, Decoder, DencError, Encode, Encoder, Features};
use std::collections::BTreeMap;
use std::ops::Bound;
use types::{Errno, HObject, OsdId, SnapId};

macro_rules! error_bits {
    ($(#[$doc:meta])* $module:ident { $($name:ident = $bit:literal $text:literal),* $(,)? }) => {
        $(#[$doc])*
        pub mod $module {
            $(#[doc = $text] pub const $name: u64 = 1 << $bit;)*

            /// Stock's names of these bits, in its order.
            pub fn names(errors: u64) -> Vec<&'static str> {
                let all = [$(($name, $text)),*];
                all.into_iter().filter(|(bit, _)| errors & bit != 0).map(|(_, name)| name).collect()
            }
        }
    };
}

error_bits! {
    /// Faults of one copy (`err_t`).
    shard_error {
        MISSING = 1 "missing", STAT_ERROR = 2 "stat_error", READ_ERROR = 3 "read_error",
        DATA_DIGEST_MISMATCH_INFO = 9 "data_digest_mismatch_info",
        OMAP_DIGEST_MISMATCH_INFO = 10 "omap_digest_mismatch_info",
        SIZE_MISMATCH_INFO = 11 "size_mismatch_info", EC_HASH_ERROR = 12 "ec_hash_error",
        EC_SIZE_ERROR = 13 "ec_size_error", INFO_MISSING = 14 "info_missing",
        INFO_CORRUPTED = 15 "info_corrupted", OBJ_SIZE_INFO_MISMATCH = 18 "obj_size_info_mismatch",
        SNAPSET_MISSING = 16 "snapset_missing", SNAPSET_CORRUPTED = 17 "snapset_corrupted",
        HINFO_MISSING = 19 "hinfo_missing", HINFO_CORRUPTED = 20 "hinfo_corrupted",
    }
}
error_bits! {
    /// Differences between copies (`obj_err_t`).
    object_error {
        INFO_INCONSISTENCY = 1 "object_info_inconsistency", DATA_DIGEST_MISMATCH = 4 "data_digest_mismatch",
        OMAP_DIGEST_MISMATCH = 5 "omap_digest_mismatch", SIZE_MISMATCH = 6 "size_mismatch",
        ATTR_VALUE_MISMATCH = 7 "attr_value_mismatch", ATTR_NAME_MISMATCH = 8 "attr_name_mismatch",
        SNAPSET_INCONSISTENCY = 9 "snapset_inconsistency", HINFO_INCONSISTENCY = 10 "hinfo_inconsistency",
        SIZE_TOO_LARGE = 11 "size_too_large",
    }
}
error_bits! {
    /// Differences between a snapset and the clones that exist (`inconsistent_snapset_t`).
    snapset_error {
        SNAPSET_MISSING = 0 "snapset_missing", SNAPSET_CORRUPTED = 1 "snapset_corrupted",
        INFO_MISSING = 7 "info_missing", INFO_CORRUPTED = 8 "info_corrupted",
        SNAPSET_ERROR = 3 "snapset_error", HEADLESS = 5 "headless", SIZE_MISMATCH = 6 "size_mismatch",
        EXTRA_CLONES = 9 "extra_clones", CLONE_MISSING = 2 "clone_missing",
    }
}

/// An object as clients name it (`object_id_t`).
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ObjectId {
    pub name: Bytes,
    pub nspace: Bytes,
    /// Its locator key.
    pub locator: Bytes,
    /// The clone, or the head.
    pub snap: SnapId,
}

/// The order of a listing: namespace, name and snapshot.
pub type ListKey = (Bytes, Bytes, SnapId);

impl ObjectId {
    /// The name of a stored object.
    pub fn of(oid: &HObject) -> ObjectId {
        let HObject { name, nspace, key, snap, .. } = oid.owned();
        ObjectId { name, nspace, locator: key, snap }
    }

    /// Its position in a listing.
    pub fn list_key(&self) -> ListKey {
        (self.nspace.clone(), self.name.clone(), self.snap)
    }
}

impl Encode for ObjectId {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(1, 1, |e| {
            e.put(&self.name);
            e.put(&self.nspace);
            e.put(&self.locator);
            e.put(&self.snap);
        });
    }
}

impl Decode for ObjectId {
    const MIN_SIZE: usize = 6;

    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = d.open("object_id_t", 1)?;
        Ok(ObjectId { name: d.get()?, nspace: d.get()?, locator: d.get()?, snap: d.get()? })
    }
}

/// One copy of an inconsistent object (`osd_shard_t` and `shard_info_t`).
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Shard {
    /// The OSD that has it.
    pub osd: OsdId,
    /// Its position in an erasure coded pool.
    pub position: Option<u8>,
    /// [`shard_error`] bits. Of a missing copy, only `primary` is known besides.
    pub errors: u64,
    /// The OSD leads the PG.
    pub primary: bool,
    /// All its xattrs, as stored.
    pub attrs: BTreeMap<Bytes, Bytes>,
    /// Its size in the store.
    pub size: u64,
    /// From a deep scrub.
    pub omap_digest: Option<u32>,
    /// From a deep scrub.
    pub data_digest: Option<u32>,
    /// The other copies were compared with this one.
    pub selected: bool,
}

const NO_SHARD: u8 = 0xff;

impl Encode for Shard {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(1, 1, |e| {
            e.put(&self.osd);
            e.u8(self.position.unwrap_or(NO_SHARD));
        });

        e.versioned(3, 3, |e| {
            e.u64(self.errors);
            e.bool(self.primary);
            if self.errors & shard_error::MISSING == 0 {
                e.put(&self.attrs);
                e.u64(self.size);
                for digest in [self.omap_digest, self.data_digest] {
                    e.bool(digest.is_some());
                    e.u32(digest.unwrap_or(0));
                }
                e.bool(self.selected);
            }
        });
    }
}

impl Decode for Shard {
    const MIN_SIZE: usize = 12;

    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (osd, position) = {
            let (_, mut d) = d.open("osd_shard_t", 1)?;
            (d.get()?, Some(d.u8()?).filter(|position| *position != NO_SHARD))
        };

        let (_, mut d) = d.open("shard_info_t", 3)?;
        let mut shard = Shard { osd, position, errors: d.u64()?, primary: d.bool()?, ..Shard::default() };
        if shard.errors & shard_error::MISSING == 0 {
            (shard.attrs, shard.size) = (d.get()?, d.u64()?);
            for digest in [&mut shard.omap_digest, &mut shard.data_digest] {
                *digest = d.bool()?.then_some(d.u32()?);
            }
            shard.selected = d.bool()?;
        }

        Ok(shard)
    }
}

/// An object whose copies differ or are damaged (`inconsistent_obj_t`).
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct InconsistentObject {
    /// [`object_error`] bits.
    pub errors: u64,
    pub object: ObjectId,
    /// The user version of the selected copy.
    pub version: u64,
    /// All copies, ascending by OSD.
    pub shards: Vec<Shard>,
}

impl InconsistentObject {
    /// The [`shard_error`] bits of all copies.
    pub fn shard_errors(&self) -> u64 {
        self.shards.iter().fold(0, |all, shard| all | shard.errors)
    }

    /// True when it has an error that only a deep scrub sees.
    pub fn has_deep_errors(&self) -> bool {
        self.errors & (object_error::DATA_DIGEST_MISMATCH | object_error::OMAP_DIGEST_MISMATCH) != 0
            || self.shard_errors() & shard_error::READ_ERROR != 0
    }
}

impl Encode for InconsistentObject {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(2, 2, |e| {
            e.u64(self.errors);
            e.put(&self.object);
            e.u64(self.version);
            e.put(&self.shards);
            e.u64(self.shard_errors());
        });
    }
}

impl Decode for InconsistentObject {
    const MIN_SIZE: usize = 6;

    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = d.open("inconsistent_obj_t", 2)?;
        Ok(InconsistentObject { errors: d.u64()?, object: d.get()?, version: d.u64()?, shards: d.get()? })
    }
}

/// A head or clone that does not fit its snapset (`inconsistent_snapset_t`).
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct InconsistentSnapset {
    /// [`snapset_error`] bits.
    pub errors: u64,
    /// The head or clone.
    pub object: ObjectId,
    /// Clones that the snapset does not name, descending.
    pub extra: Vec<SnapId>,
    /// Clones that it names and that do not exist, descending.
    pub missing: Vec<SnapId>,
    /// The encoded snapset of a head; else empty.
    pub snapset: Bytes,
}

impl Encode for InconsistentSnapset {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(2, 1, |e| {
            e.u64(self.errors);
            e.put(&self.object);
            e.put(&self.extra);
            e.put(&self.missing);
            e.put(&self.snapset);
        });
    }
}

impl Decode for InconsistentSnapset {
    const MIN_SIZE: usize = 6;

    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (version, mut d) = d.open("inconsistent_snapset_t", 2)?;
        let errors = d.u64()?;
        let object = d.get()?;
        let extra = d.get()?;
        let missing = d.get()?;
        let snapset = if version >= 2 { d.get()? } else { Bytes::new() };
        Ok(InconsistentSnapset { errors, object, extra, missing, snapset })
    }
}

/// What the last scrub of a PG found.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Findings {
    /// First epoch of the interval in which it ran.
    pub interval: u32,
    /// For `list-inconsistent-obj`.
    pub objects: BTreeMap<ListKey, InconsistentObject>,
    /// For `list-inconsistent-snapset`.
    pub snapsets: BTreeMap<ListKey, InconsistentSnapset>,
}

/// Answers a `scrub_ls_arg_t` with one page.
pub(crate) fn list(findings: Option<&Findings>, request: &Bytes) -> Result<Bytes, Errno> {
    fn page<T: Encode>(all: &BTreeMap<ListKey, T>, after: ListKey, max: usize) -> Vec<Bytes> {
        let rest = all.range((Bound::Excluded(after), Bound::Unbounded));
        rest.take(max).map(|(_, found)| denc::to_bytes(found, Features::ALL)).collect()
    }

    let parse = || -> Result<(u32, bool, ListKey, u64), DencError> {
        let mut d = Decoder::new(request);
        let (_, mut d) = d.open("scrub_ls_arg_t", 1)?;
        let interval = d.u32()?;
        let snapsets = d.u32()? != 0;
        let name = d.get()?;
        let nspace = d.get()?;
        Ok((interval, snapsets, (nspace, name, d.get()?), d.u64()?))
    };

    let (interval, snapsets, after, max) = parse().map_err(|_| Errno::EINVAL)?;
    let findings = findings.ok_or(Errno::ENOENT)?;
    if interval != 0 && interval != findings.interval {
        return Err(Errno::EAGAIN);
    }

    let max = usize::try_from(max).unwrap_or(usize::MAX);
    let mut e = Encoder::new(Features::ALL);
    e.versioned(1, 1, |e| {
        e.u32(findings.interval);
        e.put(&match snapsets {
            true => page(&findings.snapsets, after, max),
            false => page(&findings.objects, after, max),
        });
    });
    Ok(e.finish())
}
