//! [`Xattrs`]: an inode's extended attributes, kept in the form in which they are stored and sent.

use crate::macros::slice;
use denc::{Decode, Decoder, DencError, Encode, Encoder};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

/// Names with values, in the order of the names. A clone shares the one allocation; a change makes a new one.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Xattrs(Option<Arc<[u8]>>);

impl Xattrs {
    /// The encoded map.
    pub fn as_bytes(&self) -> &[u8] {
        self.0.as_deref().unwrap_or(&[0; 4])
    }

    /// True without any.
    pub fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    /// Names and values in order.
    pub fn iter(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        let mut rest = &self.as_bytes()[4..];
        let mut string = move || {
            let (len, after) = rest.split_first_chunk()?;
            let (string, after) = after.split_at_checked(u32::from_le_bytes(*len) as usize)?;
            rest = after;
            Some(string)
        };
        std::iter::from_fn(move || Some((string()?, string()?)))
    }

    /// The value of one.
    pub fn get(&self, name: &[u8]) -> Option<&[u8]> {
        self.iter().find(|(n, _)| *n == name).map(|(_, value)| value)
    }

    /// Bytes in all names and values: what `mds_max_xattr_pairs_size` limits.
    pub fn pairs_size(&self) -> usize {
        self.iter().map(|(name, value)| name.len() + value.len()).sum()
    }

    /// Adds or replaces one.
    pub fn set(&mut self, name: &[u8], value: &[u8]) {
        *self = self.iter().chain([(name, value)]).collect();
    }

    /// Removes one, if it is there.
    pub fn remove(&mut self, name: &[u8]) {
        *self = self.iter().filter(|(n, _)| *n != name).collect();
    }

    /// Bytes of the shared allocation.
    pub fn heap_size(&self) -> usize {
        self.0.as_ref().map_or(0, |bytes| bytes.len() + 2 * size_of::<usize>())
    }
}

impl<'a> FromIterator<(&'a [u8], &'a [u8])> for Xattrs {
    /// Of two with the same name, the later counts.
    fn from_iter<I: IntoIterator<Item = (&'a [u8], &'a [u8])>>(pairs: I) -> Self {
        let mut sorted = BTreeMap::new();
        sorted.extend(pairs);

        let mut e = Encoder::new(denc::Features::ALL);
        e.count(sorted.len());
        for (name, value) in &sorted {
            e.blob(name);
            e.blob(value);
        }

        Xattrs((!sorted.is_empty()).then(|| e.as_slice().into()))
    }
}

impl fmt::Debug for Xattrs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = |bytes: &[u8]| bytes.escape_ascii().to_string();
        f.debug_map().entries(self.iter().map(|(name, value)| (text(name), text(value)))).finish()
    }
}

impl Encode for Xattrs {
    fn encode(&self, e: &mut Encoder) {
        e.raw(self.as_bytes());
    }
}

impl Decode for Xattrs {
    const MIN_SIZE: usize = 4;

    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let start = d.position();
        let mut previous = None;
        let mut sorted = true;
        for _ in 0..d.count("xattrs", 8)? {
            let name = Some(slice(d)?);
            slice(d)?;
            sorted &= previous < name;
            previous = name;
        }

        let xattrs = Xattrs(previous.map(|_| d.consumed_since(start).into()));
        Ok(if sorted { xattrs } else { xattrs.iter().collect() })
    }
}
