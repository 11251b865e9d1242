//! What the class stores, takes and answers.

use bytes::Bytes;
use denc::{Decode, Decoder, DencError, Encode, Encoder, Features};
use types::Errno;

/// Defines structs with public fields, encoded in their order as version 1.
#[macro_export]
macro_rules! s3_records {
    ($($(#[$doc:meta])* pub struct $name:ident { $($(#[$about:meta])* $field:ident: $type:ty,)* })*) => {$(
        $(#[$doc])*
        #[derive(Clone, Debug, Default, PartialEq, Eq)]
        pub struct $name { $($(#[$about])* pub $field: $type,)* }

        impl denc::Encode for $name {
            fn encode(&self, e: &mut denc::Encoder) {
                e.versioned(1, 1, |e| { $(e.put(&self.$field);)* });
            }
        }
        impl denc::Decode for $name {
            const MIN_SIZE: usize = 6;
            fn decode(d: &mut denc::Decoder<'_>) -> Result<Self, denc::DencError> {
                let (_, mut d) = d.open(stringify!($name), 1)?;
                Ok($name { $($field: d.get()?,)* })
            }
        }
    )*};
}

/// The bytes of a record.
pub fn encode(value: &impl Encode) -> Bytes {
    denc::to_bytes(value, Features(0))
}

/// The record in some bytes, or EBADMSG.
pub fn decode<T: Decode>(bytes: &Bytes) -> Result<T, Errno> {
    denc::from_bytes(bytes).map_err(|_| Errno::EBADMSG)
}

/// Sorts behind every name, since UTF-8 has no such byte.
pub const END: Bytes = Bytes::from_static(b"\xff\xff");

/// The first bytes of keys.
pub mod table {
    /// The latest version of each name, unless that is a delete marker.
    pub const CURRENT: u8 = b'c';
    /// All other versions, newest first.
    pub const VERSIONS: u8 = b'v';
    /// Where in [`VERSIONS`] a name's null version is.
    pub const NULLS: u8 = b'n';
    /// Multipart uploads.
    pub const UPLOADS: u8 = b'u';
    pub const PARTS: u8 = b'p';
    /// Garbage and leases.
    pub const TASKS: u8 = b't';
    /// All that hold rows.
    pub const ALL: [u8; 6] = [CURRENT, NULLS, PARTS, TASKS, UPLOADS, VERSIONS];
}

/// A row's key. Names have no zero byte, so keys sort by name first.
pub fn key(table: u8, name: &[u8], suffix: &[u64]) -> Bytes {
    let mut key = [&[table], name, &[0]].concat();
    suffix.iter().for_each(|number| key.extend(number.to_be_bytes()));
    key.into()
}

s3_records! {
    /// A shard's range and state. Gateways replace it by [`Reshape`].
    pub struct Layout {
        /// Rises with each change.
        generation: u64,
        /// The first name.
        low: Bytes,
        /// The first name of the next shard, or [`END`].
        high: Bytes,
        /// That shard.
        next: u64,
        /// The shard that is still moving rows into this one.
        source: Option<u64>,
        /// When that ended, in seconds.
        filled: u64,
        /// This shard is moving rows away.
        split: Option<Split>,
        /// The first name and id of a retired shard whose range this one has taken, until it is removed.
        absorbed: Option<(Bytes, u64)>,
        /// The deletion of its bucket, for which it takes nothing new.
        seal: Option<u64>,
        /// It is empty for good, and the shard before it takes its range.
        is_retired: bool,
    }
    /// A split under way.
    pub struct Split {
        /// The new shard.
        target: u64,
        /// Where the batches still to move begin, descending. The first batch takes no changes.
        cuts: Vec<Bytes>,
    }
    /// Sums over a shard's rows.
    pub struct Counters {
        /// Their number.
        rows: u64,
        /// What they take in the shard.
        stored: u64,
        /// Of [`Row::objects`].
        objects: u64,
        /// Of [`Row::bytes`].
        bytes: u64,
        /// Units of the object's data that were ever used.
        units: u32,
        /// Those of them that are free.
        free_units: u32,
    }
    /// An entry of a shard.
    pub struct Row {
        /// Of the commit that has last changed it.
        stamp: u64,
        /// Ends its key once it is garbage.
        id: u64,
        /// In seconds: when garbage became so, or when a lease ends. Of a version, its sequence.
        time: u64,
        /// Objects that it counts as.
        objects: u8,
        /// Bytes that it counts as.
        bytes: u64,
        /// Only a commit that has seen it may replace it.
        is_guarded: bool,
        /// The payload names data elsewhere, so the row becomes garbage when it is removed or replaced.
        holds_data: bool,
        /// What listings need. Empty in garbage.
        value: Bytes,
        /// What they do not need.
        payload: Bytes,
    }
    /// A condition on the first rows whose keys have a prefix.
    pub struct Expect {
        prefix: Bytes,
        /// How many count.
        max: u32,
        /// Their stamps; `None` for any rows that are not [`Row::is_guarded`], and older than their new row.
        stamps: Option<Vec<u64>>,
    }
    /// The input of `commit`: changes to the rows of one name.
    ///
    /// ESTALE: the name is not here. EBUSY: it is being moved. EROFS: the shard is sealed. ECANCELED: a
    /// condition does not hold.
    pub struct Commit {
        name: Bytes,
        /// For the changed rows.
        stamp: u64,
        /// A sealed shard refuses it.
        adds: bool,
        /// Conditions.
        expects: Vec<Expect>,
        /// In order.
        changes: Vec<Change>,
    }
    /// Its output.
    pub struct Committed {
        /// A row has become garbage.
        has_garbage: bool,
        /// The shard's counters now.
        counters: Counters,
    }
    /// The input of `import`: rows of a split. ECANCELED in another generation.
    pub struct Import {
        /// Of the target's layout.
        generation: u64,
        /// By key.
        rows: Vec<(Bytes, Row)>,
    }
    /// The input of `reshape`. Rows at or behind a lower `high` are dropped: they have been moved.
    ///
    /// ECANCELED unless the layout is of the next generation. ENOTEMPTY unless `require` holds.
    pub struct Reshape {
        /// The new layout.
        layout: Layout,
        /// What the shard must be without.
        require: Require,
    }
    /// Rows in the order of their keys.
    pub struct Scan {
        /// Of their keys.
        prefix: Bytes,
        /// They begin behind this key.
        after: Bytes,
        /// Names that have this behind the prefix are rolled up to it, unless it is empty.
        delimiter: Bytes,
        /// The most rows. Large ones end a scan sooner.
        max: u32,
        /// Which payloads come along.
        detail: Detail,
        /// It goes on to the last row of its last name.
        ends_with_name: bool,
    }
    /// The input of `read`. ESTALE if the position is not in this shard.
    pub struct Read {
        /// A name, or a key without its table.
        position: Bytes,
        /// All see the same moment.
        scans: Vec<Scan>,
    }
    /// The result of a [`Scan`].
    pub struct Found {
        /// By key; without a row for names that were rolled up.
        rows: Vec<(Bytes, Option<Row>)>,
        /// The shard may have more.
        is_cut: bool,
    }
    /// The output of `read`.
    pub struct Reply {
        /// Of the layout.
        generation: u64,
        /// Where the next shard begins.
        high: Bytes,
        /// That shard.
        next: u64,
        /// For each scan.
        found: Vec<Found>,
    }
}

macro_rules! numbered {
    ($($(#[$doc:meta])* pub enum $name:ident { $($(#[$about:meta])* $variant:ident = $number:literal,)* })*) => {$(
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
        pub enum $name { $($(#[$about])* $variant = $number,)* }

        impl Encode for $name {
            fn encode(&self, e: &mut Encoder) {
                e.u8(*self as u8);
            }
        }
        impl Decode for $name {
            fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
                match d.u8()? {
                    $($number => Ok($name::$variant),)*
                    other => Err(DencError::Invalid { what: stringify!($name), value: other.into() }),
                }
            }
        }
    )*};
}

numbered! {
    /// Which payloads a scan reads.
    pub enum Detail {
        /// None.
        #[default]
        Values = 0,
        /// Those of rows with [`Row::holds_data`].
        Holds = 1,
        /// All.
        Payloads = 2,
    }
    /// A condition of [`Reshape`].
    pub enum Require {
        /// None.
        #[default]
        Nothing = 0,
        /// No row counts as an object.
        NoObjects = 1,
        /// There is no row.
        NoRows = 2,
    }
}

/// A change of a row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// Sets the row of a key. One that is there is removed first.
    Put(Bytes, Row),
    /// Gives the row of the first key the second key, and maybe another value. It is guarded from then on.
    Move(Bytes, Bytes, Option<Bytes>),
    /// Removes a row, if it is there.
    Remove(Bytes),
    /// The same without garbage: its data is released, or belongs to another row now.
    Forget(Bytes),
}

impl Encode for Change {
    fn encode(&self, e: &mut Encoder) {
        match self {
            Change::Put(key, row) => e.put(&(0u8, (key, row))),
            Change::Move(from, to, value) => e.put(&(1u8, (from, (to, value)))),
            Change::Remove(key) => e.put(&(2u8, key)),
            Change::Forget(key) => e.put(&(3u8, key)),
        }
    }
}

impl Decode for Change {
    const MIN_SIZE: usize = 5;

    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        match (d.u8()?, d.get()?) {
            (0, key) => Ok(Change::Put(key, d.get()?)),
            (1, from) => Ok(Change::Move(from, d.get()?, d.get()?)),
            (2, key) => Ok(Change::Remove(key)),
            (3, key) => Ok(Change::Forget(key)),
            (other, _) => Err(DencError::Invalid { what: "Change", value: other.into() }),
        }
    }
}
