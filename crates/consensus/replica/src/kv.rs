//! The replicated state: a map of keys to bytes, changed only by [`Proposal`]s that a majority of the members
//! has on disk.
//!
//! Invariants: versions go up by one; a batch is applied whole or not at all. Keys are `service/name`;
//! numbers in keys are padded so that they sort.

use bytes::Bytes;
use denc::{Decode, Decoder, DencError, Encode, Encoder};
use std::collections::BTreeMap;

/// One change of one key: bytes to store, or `None` to delete.
pub type Change = (String, Option<Bytes>);

/// Changes that become visible together. Later changes of a key override earlier ones.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Batch {
    /// Key to new value (`None` deletes).
    pub changes: BTreeMap<String, Option<Bytes>>,
}

impl Batch {
    /// Stores `value`.
    pub fn put(&mut self, key: impl Into<String>, value: impl Into<Bytes>) {
        self.changes.insert(key.into(), Some(value.into()));
    }

    /// Removes `key`.
    pub fn delete(&mut self, key: impl Into<String>) {
        self.changes.insert(key.into(), None);
    }

    /// True without changes.
    pub fn is_empty(&self) -> bool {
        self.changes.is_empty()
    }

    /// Bytes of keys and values.
    pub fn len_bytes(&self) -> usize {
        self.changes.iter().map(|(k, v)| k.len() + v.as_ref().map_or(0, Bytes::len)).sum()
    }
}

impl Encode for Batch {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(1, 1, |e| {
            e.count(self.changes.len());
            for (k, v) in &self.changes {
                e.put(k);
                e.put(v);
            }
        });
    }
}

impl Decode for Batch {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = d.open("batch", 1)?;
        let n = d.count("batch", 5)?;
        let mut changes = BTreeMap::new();
        for _ in 0..n {
            let k: String = d.get()?;
            changes.insert(k, d.get()?);
        }

        Ok(Batch { changes })
    }
}

/// A numbered batch on its way to durability.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proposal {
    /// One more than the last committed version.
    pub version: u64,
    /// The changes.
    pub batch: Batch,
}

impl Proposal {
    /// As an entry of the members' log.
    pub fn to_bytes(&self) -> Bytes {
        let mut e = Encoder::new(denc::Features::ALL);
        e.u64(self.version);
        e.put(&self.batch);
        e.finish()
    }

    /// From an entry of the members' log; values get bytes of their own, so that the entry is not kept alive.
    pub fn from_bytes(bytes: &Bytes) -> Result<Proposal, DencError> {
        let mut d = Decoder::new(bytes);
        let version = d.u64()?;
        let mut batch = d.get::<Batch>()?;
        d.expect_end("proposal")?;
        for v in batch.changes.values_mut().flatten() {
            *v = Bytes::copy_from_slice(v);
        }

        Ok(Proposal { version, batch })
    }
}

/// All keys of a member's store with their values, from which each service takes its records.
pub type Stored = BTreeMap<String, Bytes>;

/// Key under which the last committed version is kept. (Stock's monitors call it so, and stores that exist
/// do.)
pub const VERSION_KEY: &str = "paxos/version";

/// The last committed version among all keys of a store; 0 for a new one.
pub fn version(keys: &Stored) -> u64 {
    keys.get(VERSION_KEY).and_then(|b| Decoder::new(b).u64().ok()).unwrap_or(0)
}

/// Takes every key that starts with `prefix` out of `keys`, in order, without the prefix.
pub fn take<'a>(keys: &'a mut Stored, prefix: &'a str) -> impl Iterator<Item = (String, Bytes)> + 'a {
    let names = keys.range(prefix.to_owned()..).map(|(k, _)| k).take_while(|k| k.starts_with(prefix));
    let names: Vec<String> = names.cloned().collect();
    names.into_iter().filter_map(move |k| Some((k[prefix.len()..].to_owned(), keys.remove(&k)?)))
}

/// A number as a key that sorts.
pub fn num_key(prefix: &str, n: u64) -> String {
    format!("{prefix}{n:020}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_batch_survives_its_encoding() {
        let mut b = Batch::default();
        b.put("a/1", &b"x"[..]);
        b.delete("a/2");

        let mut e = Encoder::new(denc::Features::ALL);
        e.put(&b);
        let bytes = e.finish();
        assert_eq!(Decoder::new(&bytes).get::<Batch>().unwrap(), b);

        for n in 0..bytes.len() {
            let cut = bytes.slice(..n);
            assert!(Decoder::new(&cut).get::<Batch>().is_err());
        }
    }

    #[test]
    fn a_service_takes_its_own_keys_only() {
        let mut keys: Stored = ["a/1", "a/2", "b/1"].map(|k| (k.to_owned(), Bytes::new())).into();
        assert_eq!(take(&mut keys, "a/").map(|(k, _)| k).collect::<Vec<_>>(), ["1", "2"]);
        assert_eq!(keys.into_keys().collect::<Vec<_>>(), ["b/1"]);
    }
}
