//! Questions of a manager about the loads of OSDs, and their answers: clients' operations in groups, such as
//! one for each image.
//!
//! Mirrors `mgr/OSDPerfMetricTypes.h` and `mgr/MetricTypes.h`.

use bytes::Bytes;
use denc::{Decode, Decoder, DencError, Encode, Encoder};
use std::collections::BTreeMap;

/// Facts of an operation that groups can be made by.
pub mod key {
    /// `client.4123`.
    pub const CLIENT: u8 = 0;
    pub const CLIENT_ADDRESS: u8 = 1;
    /// The pool's number.
    pub const POOL: u8 = 2;
    /// The object's namespace.
    pub const NAMESPACE: u8 = 3;
    /// The OSD's number.
    pub const OSD: u8 = 4;
    pub const PG: u8 = 5;
    /// The object's name.
    pub const OBJECT: u8 = 6;
    /// The object's snapshot.
    pub const SNAP: u8 = 7;
}

/// Numbers of a group.
pub mod counter {
    /// Operations that write.
    pub const WRITE_OPS: u8 = 1;
    /// Operations that read.
    pub const READ_OPS: u8 = 2;
    /// Bytes written.
    pub const WRITE_BYTES: u8 = 4;
    pub const READ_BYTES: u8 = 5;
    /// Time that writes took, in nanoseconds.
    pub const WRITE_LATENCY: u8 = 7;
    /// Time that reads took, in nanoseconds.
    pub const READ_LATENCY: u8 = 8;
}

/// A container's length in seven bits a byte, as newer encodings have it.
fn put_length(e: &mut Encoder, mut n: usize) {
    while n >= 0x80 {
        e.u8(n as u8 | 0x80);
        n >>= 7;
    }
    e.u8(n as u8);
}

fn get_length(d: &mut Decoder<'_>, item_min: usize) -> Result<usize, DencError> {
    let mut n = 0usize;
    for shift in (0..28).step_by(7) {
        let byte = d.u8()?;
        n |= usize::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            let need = n * item_min;
            let have = d.remaining();
            return if need <= have { Ok(n) } else { Err(DencError::Short { what: "list", need, have }) };
        }
    }

    Err(DencError::Invalid { what: "length of a list", value: n as u64 })
}

/// One fact of an operation, and how its text is taken apart.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct KeyPart {
    /// See [`key`].
    pub kind: u8,
    /// A regular expression with groups. Operations whose text does not match are not counted.
    pub regex: String,
}

fn put_kind(e: &mut Encoder, kind: u8) {
    e.versioned(1, 1, |e| e.u8(kind));
}

fn get_kind(d: &mut Decoder<'_>) -> Result<u8, DencError> {
    d.open("PerformanceCounterDescriptor", 1)?.1.u8()
}

fn put_counters(e: &mut Encoder, counters: &[u8]) {
    put_length(e, counters.len());
    counters.iter().for_each(|kind| put_kind(e, *kind));
}

fn get_counters(d: &mut Decoder<'_>) -> Result<Vec<u8>, DencError> {
    (0..get_length(d, 7)?).map(|_| get_kind(d)).collect()
}

/// A question: which groups there are, and what is counted of each.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct LoadQuery {
    /// The properties that a group has in common.
    pub key: Vec<KeyPart>,
    /// See [`counter`].
    pub counters: Vec<u8>,
}

impl Encode for LoadQuery {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(1, 1, |e| {
            put_length(e, self.key.len());
            for part in &self.key {
                e.versioned(1, 1, |e| {
                    e.u8(part.kind);
                    e.put(&part.regex);
                });
            }
            put_counters(e, &self.counters);
        });
    }
}

impl Decode for LoadQuery {
    const MIN_SIZE: usize = 8;

    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = d.open("OSDPerfMetricQuery", 1)?;
        let part = |d: &mut Decoder<'_>| {
            let (_, mut d) = d.open("OSDPerfMetricSubKeyDescriptor", 1)?;
            Ok(KeyPart { kind: d.get()?, regex: d.get()? })
        };
        let key = (0..get_length(&mut d, 11)?).map(|_| part(&mut d)).collect::<Result<_, DencError>>()?;
        Ok(LoadQuery { key, counters: get_counters(&mut d)? })
    }
}

/// So many groups are told at most: those in which a counter is highest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct LoadLimit {
    /// See [`counter`].
    pub order_by: u8,
    /// How many.
    pub max: u64,
}

impl Encode for LoadLimit {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(1, 1, |e| {
            put_kind(e, self.order_by);
            e.u64(self.max);
        });
    }
}

impl Decode for LoadLimit {
    const MIN_SIZE: usize = 21;

    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = d.open("OSDPerfMetricLimit", 1)?;
        Ok(LoadLimit { order_by: get_kind(&mut d)?, max: d.u64()? })
    }
}

/// All questions, each with its limits. Without any, all groups are told.
pub type LoadQueries = BTreeMap<LoadQuery, Vec<LoadLimit>>;
/// A group of operations: for each part of the key what the groups of its expression matched.
pub type LoadKey = Vec<Vec<Bytes>>;

/// The answer to a question: what was counted since the last one.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct LoadReport {
    /// See [`counter`].
    pub counters: Vec<u8>,
    /// The numbers of each group, packed by [`pack`].
    pub groups: BTreeMap<LoadKey, Bytes>,
}

impl Encode for LoadReport {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(1, 1, |e| {
            put_counters(e, &self.counters);
            e.put(&self.groups);
        });
    }
}

impl Decode for LoadReport {
    const MIN_SIZE: usize = 11;

    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = d.open("OSDPerfMetricReport", 1)?;
        Ok(LoadReport { counters: get_counters(&mut d)?, groups: d.get()? })
    }
}

/// All answers.
pub type LoadReports = BTreeMap<LoadQuery, LoadReport>;

/// True for a counter that comes with the number of operations.
fn is_pair(counter: u8) -> bool {
    matches!(counter, counter::WRITE_LATENCY | counter::READ_LATENCY)
}

/// The numbers of a group, in the order of `counters`: sums, and of how many operations.
pub fn pack(counters: &[u8], numbers: &[(u64, u64)]) -> Bytes {
    let mut e = Encoder::new(denc::Features::ALL);
    for (counter, (sum, ops)) in counters.iter().zip(numbers) {
        e.u64(*sum);
        if is_pair(*counter) {
            e.u64(*ops);
        }
    }

    e.finish()
}

/// The sums of a group.
pub fn unpack(counters: &[u8], packed: &Bytes) -> Result<Vec<u64>, DencError> {
    let mut d = Decoder::new(packed);
    let sum = |counter: &u8| {
        let sum = d.u64()?;
        if is_pair(*counter) {
            d.u64()?;
        }
        Ok(sum)
    };
    counters.iter().map(sum).collect()
}

/// A part of a message that depends on the kind of daemon. That of others than OSDs is carried without being
/// understood.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Metrics<T> {
    /// There is none.
    #[default]
    Absent,
    Osd(T),
    /// Another daemon's.
    Other(Bytes),
}

impl<T: Encode> Encode for Metrics<T> {
    fn encode(&self, e: &mut Encoder) {
        match self {
            Metrics::Absent => e.bool(false),
            Metrics::Osd(t) => {
                e.bool(true);
                e.u32(0);
                e.versioned(1, 1, |e| e.put(t));
            }
            Metrics::Other(all) => e.raw(all),
        }
    }
}

impl<T: Decode> Decode for Metrics<T> {
    const MIN_SIZE: usize = 1;

    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        // (It is the last part of its message.)
        let all = d.clone().take_rest();
        if !d.bool()? {
            return Ok(Metrics::Absent);
        }
        if d.u32()? != 0 {
            d.take_rest();
            return Ok(Metrics::Other(all));
        }

        Ok(Metrics::Osd(d.open("metrics of an OSD", 1)?.1.get()?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use denc::{Features, from_bytes_exact, to_bytes};

    fn query() -> LoadQuery {
        let part = |kind, regex: &str| KeyPart { kind, regex: regex.to_owned() };
        let counters = vec![counter::WRITE_OPS, counter::READ_LATENCY];
        LoadQuery { key: vec![part(key::POOL, "^(.*)$"), part(key::OBJECT, "(x)")], counters }
    }

    #[test]
    fn questions_and_answers_come_back_as_they_were() {
        let limits = vec![LoadLimit { order_by: counter::READ_OPS, max: 256 }];
        let queries = Metrics::Osd(LoadQueries::from([(query(), limits)]));
        let bytes = to_bytes(&queries, Features::ALL);
        assert_eq!(from_bytes_exact::<Metrics<LoadQueries>>(&bytes).unwrap(), queries);

        for end in 0..bytes.len() {
            assert!(from_bytes_exact::<Metrics<LoadQueries>>(&bytes.slice(..end)).is_err());
        }

        let counters = query().counters;
        let packed = pack(&counters, &[(3, 9), (500, 2)]);
        assert_eq!((packed.len(), unpack(&counters, &packed).unwrap()), (24, vec![3, 500]));

        let groups = [(vec![vec![Bytes::from_static(b"7")]], packed)].into();
        let report = LoadReport { counters, groups };
        let bytes = to_bytes(&report, Features::ALL);
        assert_eq!(from_bytes_exact::<LoadReport>(&bytes).unwrap(), report);
    }

    #[test]
    fn long_lists_and_lying_ones() {
        let mut e = Encoder::new(Features::ALL);
        put_length(&mut e, 300);
        assert_eq!(e.as_slice(), [0xac, 2]);
        e.raw(&[0; 300]);
        assert_eq!(get_length(&mut Decoder::new(&e.finish()), 1).unwrap(), 300);

        for bad in [&[0x7f][..], &[0xff; 9], &[0xff, 0xff, 0xff, 0x7f]] {
            assert!(get_length(&mut Decoder::new(&Bytes::copy_from_slice(bad)), 1).is_err());
        }
    }

    #[test]
    fn metrics_of_other_daemons_are_carried_along() {
        let mds = Bytes::from_static(&[1, 1, 0, 0, 0, 9, 9]);
        let read: Metrics<LoadQueries> = from_bytes_exact(&mds).unwrap();
        assert_eq!((to_bytes(&read, Features::ALL), read), (mds.clone(), Metrics::Other(mds)));
    }
}
