//! The writing half. A [`Transaction`] is an ordered list of changes that becomes durable as a whole or not
//! at all.

use crate::CompressionHint;
use bytes::Bytes;
use denc::{Decode, Decoder, DencError, Encode, Encoder, Features};
use types::{HObject, SpgId};

/// A collection: the OSD's own metadata or one PG's objects.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum CollId {
    /// The OSD's own objects (superblock, maps).
    Meta,
    /// A placement group's objects.
    Pg(SpgId),
}

impl CollId {
    /// True when the low `bits` of `hash` are this collection's seed.
    pub fn matches(self, hash: u32, bits: u8) -> bool {
        let mask = u32::MAX.checked_shr(32 - u32::from(bits.min(32))).unwrap_or(0);
        matches!(self, CollId::Pg(spg) if (spg.pg.seed ^ hash) & mask == 0)
    }
}

impl Encode for CollId {
    fn encode(&self, e: &mut Encoder) {
        match self {
            CollId::Meta => e.u8(0),
            CollId::Pg(pg) => {
                e.u8(1);
                e.put(pg);
            }
        }
    }
}

impl Decode for CollId {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        match d.u8()? {
            0 => Ok(CollId::Meta),
            1 => Ok(CollId::Pg(d.get()?)),
            other => Err(DencError::Invalid { what: "collection kind", value: other.into() }),
        }
    }
}

macro_rules! txn_ops {
    ($( $(#[$doc:meta])* $tag:literal $name:ident { $($(#[$fdoc:meta])* $field:ident: $ty:ty),* $(,)? } )*) => {
        /// One change. Every op but the collection ones names its object; objects are created by the first op
        /// that needs them, except where noted.
        #[derive(Clone, PartialEq, Eq, Debug)]
        pub enum TxnOp {
            $( $(#[$doc])* $name { $($(#[$fdoc])* $field: $ty),* }, )*
        }
        impl Encode for TxnOp {
            fn encode(&self, e: &mut Encoder) {
                match self {
                    $( TxnOp::$name { $($field),* } => { e.u8($tag); $( e.put($field); )* } )*
                }
            }
        }
        impl Decode for TxnOp {
            fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
                Ok(match d.u8()? {
                    $( $tag => TxnOp::$name { $($field: d.get()?),* }, )*
                    other => return Err(DencError::Invalid { what: "transaction op", value: other.into() }),
                })
            }
        }
    };
}

txn_ops! {
    /// Creates an empty collection. Creating one that exists is a bug of the caller.
    1 CreateColl { /** The collection. */ coll: CollId }
    /// Removes a collection with all that is in it.
    2 RemoveColl { /** The collection. */ coll: CollId }
    /// Creates the object when it is absent.
    3 Touch { /** Collection. */ coll: CollId, /** Object. */ oid: HObject }
    /// Writes bytes, growing the object when they reach behind its end.
    4 Write { /** Collection. */ coll: CollId, /** Object. */ oid: HObject, /** Offset. */ off: u64, /** Bytes. */ data: Bytes }
    /// Makes a range read as zeros (a hole), growing the object when it reaches behind its end.
    5 Zero { /** Collection. */ coll: CollId, /** Object. */ oid: HObject, /** Offset. */ off: u64, /** Length. */ len: u64 }
    /// Sets the object's size; bytes behind it are gone, new ones read as zeros.
    6 Truncate { /** Collection. */ coll: CollId, /** Object. */ oid: HObject, /** New size. */ size: u64 }
    /// Removes an object with its xattrs and omap; nothing happens when it is absent.
    7 Remove { /** Collection. */ coll: CollId, /** Object. */ oid: HObject }
    /// Sets one xattr.
    8 SetAttr { /** Collection. */ coll: CollId, /** Object. */ oid: HObject, /** Name. */ name: Bytes, /** Value. */ value: Bytes }
    /// Removes one xattr; nothing happens when it is absent.
    9 RmAttr { /** Collection. */ coll: CollId, /** Object. */ oid: HObject, /** Name. */ name: Bytes }
    /// Makes `dst` an exact copy of `src` (data shared where the store can, xattrs, omap). `dst` is replaced.
    10 Clone { /** Collection. */ coll: CollId, /** From. */ src: HObject, /** To. */ dst: HObject }
    /// Copies a range of `src` over the same or another place of `dst`.
    11 CloneRange { /** Collection. */ coll: CollId, /** From. */ src: HObject, /** To. */ dst: HObject, /** Source offset. */ src_off: u64, /** Length. */ len: u64, /** Destination offset. */ dst_off: u64 }
    /// Sets omap pairs.
    12 OmapSet { /** Collection. */ coll: CollId, /** Object. */ oid: HObject, /** Pairs. */ pairs: Vec<(Bytes, Bytes)> }
    /// Removes omap keys; absent ones are ignored.
    13 OmapRm { /** Collection. */ coll: CollId, /** Object. */ oid: HObject, /** Keys. */ keys: Vec<Bytes> }
    /// Removes omap keys in `first..last`.
    14 OmapRmRange { /** Collection. */ coll: CollId, /** Object. */ oid: HObject, /** First key. */ first: Bytes, /** Key behind the last. */ last: Bytes }
    /// Removes all omap pairs and the header.
    15 OmapClear { /** Collection. */ coll: CollId, /** Object. */ oid: HObject }
    /// Sets the omap header.
    16 OmapSetHeader { /** Collection. */ coll: CollId, /** Object. */ oid: HObject, /** Header. */ header: Bytes }
    /// Renames an object inside its collection; `dst` is replaced.
    17 Rename { /** Collection. */ coll: CollId, /** From. */ src: HObject, /** To. */ dst: HObject }
    /// Makes the collection `child` of the objects whose hash has the child's seed in its low `bits`. From
    /// format level 2 on.
    18 SplitColl { /** The parent. */ coll: CollId, /** The new collection. */ child: CollId, /** Bits of the child's seed. */ bits: u8 }
    /// Moves all objects into `target`, and removes the collection. Their hashes have its seed in the low
    /// `bits`, and none of the target's has. From format level 2 on.
    19 MergeColl { /** The source. */ coll: CollId, /** The target. */ target: CollId, /** Bits of the source's seed. */ bits: u8 }
}

impl TxnOp {
    /// The most that its encoding takes, without the payload of a `Write`.
    fn metadata_bytes(&self) -> usize {
        use TxnOp::*;
        const FIXED_BYTES: usize = 160;

        let variable = match self {
            CreateColl { .. } | RemoveColl { .. } | SplitColl { .. } | MergeColl { .. } => 0,
            Touch { oid, .. }
            | Write { oid, .. }
            | Zero { oid, .. }
            | Truncate { oid, .. }
            | Remove { oid, .. }
            | OmapClear { oid, .. } => name_bytes(oid),
            Clone { src, dst, .. } | CloneRange { src, dst, .. } | Rename { src, dst, .. } => {
                name_bytes(src) + name_bytes(dst)
            }
            SetAttr { oid, name, value, .. } => name_bytes(oid) + name.len() + value.len(),
            RmAttr { oid, name, .. } => name_bytes(oid) + name.len(),
            OmapSet { oid, pairs, .. } => {
                name_bytes(oid) + pairs.iter().map(|(key, value)| 8 + key.len() + value.len()).sum::<usize>()
            }
            OmapRm { oid, keys, .. } => name_bytes(oid) + keys.iter().map(|key| 4 + key.len()).sum::<usize>(),
            OmapRmRange { oid, first, last, .. } => name_bytes(oid) + first.len() + last.len(),
            OmapSetHeader { oid, header, .. } => name_bytes(oid) + header.len(),
        };
        FIXED_BYTES + variable
    }

    /// The same change in another collection.
    pub fn in_coll(mut self, other: CollId) -> TxnOp {
        use TxnOp::*;

        match &mut self {
            CreateColl { coll }
            | RemoveColl { coll }
            | Touch { coll, .. }
            | Write { coll, .. }
            | Zero { coll, .. }
            | Truncate { coll, .. }
            | Remove { coll, .. }
            | SetAttr { coll, .. }
            | RmAttr { coll, .. }
            | Clone { coll, .. }
            | CloneRange { coll, .. }
            | OmapSet { coll, .. }
            | OmapRm { coll, .. }
            | OmapRmRange { coll, .. }
            | OmapClear { coll, .. }
            | OmapSetHeader { coll, .. }
            | Rename { coll, .. }
            | SplitColl { coll, .. }
            | MergeColl { coll, .. } => *coll = other,
        }

        self
    }
}

/// An atomic, ordered list of changes.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Transaction {
    /// The changes, in order.
    pub ops: Vec<TxnOp>,
    /// A hint to the store: this data will be read here, so it is worth keeping in a cache. The hint does not
    /// travel: at a replica, and after a crash, it is false.
    pub will_read: bool,
    /// Space was found or reserved for its data before: the store may take it out of the reserve, which
    /// others may have used a part of since. Does not travel either.
    pub space_reserved: bool,
    /// A hint to the store: this data will soon be cloned, so even small writes should take a form that can
    /// be shared. Does not travel either.
    pub will_clone: bool,
    /// The hint for those of its objects that have none of their own. Does not travel either.
    pub compression_hint: Option<CompressionHint>,
}

/// Bytes of the parts of an object's name whose length varies.
pub fn name_bytes(oid: &HObject) -> usize {
    oid.name.len() + oid.key.len() + oid.nspace.len()
}

impl From<Vec<TxnOp>> for Transaction {
    fn from(ops: Vec<TxnOp>) -> Self {
        Transaction { ops, ..Transaction::default() }
    }
}

impl Transaction {
    /// An empty transaction.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a change.
    pub fn push(&mut self, op: TxnOp) {
        self.ops.push(op);
    }

    /// Adds all changes of `other` behind ours.
    pub fn append(&mut self, mut other: Transaction) {
        self.ops.append(&mut other.ops);
    }

    /// True without changes.
    pub fn is_empty(&self) -> bool {
        self.ops.is_empty()
    }

    /// The most that its ops take in the metadata part of [`Transaction::encode_split`].
    pub fn metadata_bytes(&self) -> usize {
        let small_payloads = self.bulk_write().map_or(0, |(_, rest)| rest);
        self.ops.iter().map(TxnOp::metadata_bytes).sum::<usize>() + small_payloads
    }

    /// The index of a write that has nearly all of the data, as that of a copy-up does, and the bytes of all
    /// other writes.
    fn bulk_write(&self) -> Option<(usize, usize)> {
        const BULK_BYTES_MIN: usize = 512 << 10;
        const REST_BYTES_MAX: usize = 128 << 10;

        let (index, bytes) = self.ops.iter().enumerate().find_map(|(index, op)| match op {
            TxnOp::Write { data, .. } if data.len() >= BULK_BYTES_MIN => Some((index, data.len())),
            _ => None,
        })?;
        let rest = self.data_bytes() as usize - bytes;
        (rest <= REST_BYTES_MAX).then_some((index, rest))
    }

    /// Bytes of object data in it: what throttles count.
    pub fn data_bytes(&self) -> u64 {
        self.ops.iter().map(|op| if let TxnOp::Write { data, .. } = op { data.len() as u64 } else { 0 }).sum()
    }
}

impl Transaction {
    /// Encodes with the payloads of `Write` kept apart, in order: the metadata part is small, the payloads
    /// stay the reference-counted slices they were (socket to journal and replicas without a copy).
    /// Small payloads beside a bulk one stay in the metadata part, or a message would copy all to join them.
    pub fn encode_split(&self) -> (Bytes, Vec<Bytes>) {
        let mut e = Encoder::new(Features::ALL);
        let mut data = Vec::new();
        self.append_split(&mut e, &mut data);
        (e.finish(), data)
    }

    /// Appends the two parts of [`Transaction::encode_split`] to those of a message.
    pub fn append_split(&self, e: &mut Encoder, data: &mut Vec<Bytes>) {
        let bulk = self.bulk_write().map(|(index, _)| index);
        e.versioned(1, 1, |e| {
            e.count(self.ops.len());
            for (index, op) in self.ops.iter().enumerate() {
                if let TxnOp::Write { coll, oid, off, data: payload } = op
                    && bulk.is_none_or(|bulk| bulk == index)
                {
                    e.u8(SPLIT_WRITE);
                    e.put(coll);
                    e.put(oid);
                    e.u64(*off);
                    e.count(payload.len());
                    data.push(payload.clone());
                } else {
                    e.put(op);
                }
            }
        });
    }

    /// Reads what [`Transaction::encode_split`] wrote; `data` is all payloads back to back, shared, not
    /// copied.
    pub fn decode_split(meta: &Bytes, data: &Bytes) -> Result<Transaction, DencError> {
        let mut outer = Decoder::new(meta);
        let (_, mut d) = outer.open("loligo split transaction", 1)?;
        let mut payload = Decoder::new(data);
        let n = d.count("split transaction", 2)?;

        // A replica adds the op that stores its log entry.
        let mut ops = Vec::with_capacity(n.min(USUAL_OPS) + 1);
        for _ in 0..n {
            if d.peek_rest().first() == Some(&SPLIT_WRITE) {
                d.skip(1)?;
                let coll = d.get()?;
                let oid = d.get()?;
                let off = d.u64()?;
                let len = d.u32()? as usize;
                ops.push(TxnOp::Write { coll, oid, off, data: payload.take(len)? });
            } else {
                ops.push(d.get()?);
            }
        }

        payload.expect_end("split transaction payloads")?;
        Ok(ops.into())
    }
}

/// No more ops than this get their memory before they are decoded.
const USUAL_OPS: usize = 16;
/// Tag of a `Write` whose payload travels apart; never a [`TxnOp`] tag.
const SPLIT_WRITE: u8 = 0xff;

impl Encode for Transaction {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(1, 1, |e| e.put(&self.ops));
    }
}

impl Decode for Transaction {
    const MIN_SIZE: usize = 10;

    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = d.open("loligo transaction", 1)?;
        Ok(Transaction::from(d.get::<Vec<TxnOp>>()?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bulk_payload_travels_alone_beside_small_ones() {
        let write = |len: usize| TxnOp::Write {
            coll: CollId::Meta,
            oid: HObject::MIN,
            off: 0,
            data: vec![len as u8; len].into(),
        };

        for (small, part_count) in [(4097, 1), (200_000, 3)] {
            let t = Transaction::from(vec![write(5), write(1 << 20), write(small)]);
            let (meta, parts) = t.encode_split();
            assert_eq!(parts.len(), part_count);
            assert!(meta.len() <= t.metadata_bytes());
            assert!(Transaction::decode_split(&meta, &parts.concat().into()).unwrap() == t);
        }
    }

    #[test]
    fn a_split_transaction_comes_back_whole_and_shares_its_payload() {
        let oid = HObject { name: Bytes::from_static(b"o"), ..HObject::MIN };
        let data = Bytes::from(vec![7u8; 5000]);
        let mut t = Transaction::new();
        t.push(TxnOp::Touch { coll: CollId::Meta, oid: oid.clone() });
        t.push(TxnOp::Write { coll: CollId::Meta, oid, off: 3, data: data.clone() });

        let (meta, parts) = t.encode_split();
        assert_eq!(parts.len(), 1);
        assert_eq!(parts[0].as_ptr(), data.as_ptr());
        assert_eq!(Transaction::decode_split(&meta, &parts[0]).unwrap(), t);
        assert!(Transaction::decode_split(&meta, &data.slice(1..)).is_err());

        t.will_read = true;
        let (same, _) = t.encode_split();
        assert_eq!(same, meta, "the hint stays here");

        for n in 0..meta.len() {
            assert!(Transaction::decode_split(&meta.slice(..n), &data).is_err());
        }
    }
}
