//! Containers for what most values do not have: [`Sparse`] and [`NewerFields`].

use crate::macros::open;
use bytes::Bytes;
use denc::{Decoder, DencError, Encoder};
use std::fmt;
use std::ops::{Deref, DerefMut};

/// A type with a default that needs no allocation.
pub trait Usual: Clone + PartialEq + 'static {
    /// The default.
    fn usual() -> &'static Self;
}

/// Rarely used fields, which cost one pointer while they all have their defaults.
///
/// It reads and writes as the struct itself. A write allocates; [`Sparse::shrink`] frees.
#[derive(Clone)]
pub struct Sparse<T>(Option<Box<T>>);

impl<T: Usual> Sparse<T> {
    /// Frees the allocation if all fields have their defaults again.
    pub fn shrink(&mut self) {
        self.0.take_if(|fields| **fields == *T::usual());
    }

    /// Bytes of the allocation, without what its fields own.
    pub fn boxed_size(&self) -> usize {
        self.0.as_ref().map_or(0, |_| size_of::<T>())
    }
}

impl<T> Default for Sparse<T> {
    fn default() -> Self {
        Sparse(None)
    }
}

impl<T: Usual> From<T> for Sparse<T> {
    fn from(fields: T) -> Self {
        Sparse((fields != *T::usual()).then(|| Box::new(fields)))
    }
}

impl<T: Usual> Deref for Sparse<T> {
    type Target = T;

    #[inline]
    fn deref(&self) -> &T {
        self.0.as_deref().unwrap_or(T::usual())
    }
}

impl<T: Usual> DerefMut for Sparse<T> {
    fn deref_mut(&mut self) -> &mut T {
        self.0.get_or_insert_with(|| Box::new(T::usual().clone()))
    }
}

impl<T: Usual> PartialEq for Sparse<T> {
    fn eq(&self, other: &Self) -> bool {
        **self == **other
    }
}

impl<T: Usual + Eq> Eq for Sparse<T> {}

impl<T: fmt::Debug> fmt::Debug for Sparse<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Some(fields) => fields.fmt(f),
            None => f.write_str(".."),
        }
    }
}

/// The end of a struct that a newer release wrote. It is written back, for a return to that release.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NewerFields(Option<Box<(u8, Bytes)>>);

impl NewerFields {
    pub const NONE: NewerFields = NewerFields(None);

    /// The struct's version and the bytes after the known fields.
    pub fn get(&self) -> Option<(u8, &[u8])> {
        self.0.as_deref().map(|(version, bytes)| (*version, &bytes[..]))
    }

    /// Reads a versioned struct: `body` takes the known fields.
    pub(crate) fn decode<T>(
        d: &mut Decoder<'_>,
        what: &'static str,
        (oldest, known): (u8, u8),
        body: impl FnOnce(u8, &mut Decoder<'_>) -> Result<T, DencError>,
    ) -> Result<(T, NewerFields), DencError> {
        let (version, mut d) = open(d, what, oldest, known)?;
        let value = body(version, &mut d)?;
        let newer = (version > known).then(|| Box::new((version, Bytes::copy_from_slice(d.peek_rest()))));
        Ok((value, NewerFields(newer)))
    }

    /// Writes a versioned struct: what `body` writes, then these.
    pub(crate) fn encode(&self, e: &mut Encoder, known: u8, compat: u8, body: impl FnOnce(&mut Encoder)) {
        let (version, bytes) = self.get().unwrap_or((known, &[]));
        e.versioned(version, compat, |e| {
            body(e);
            e.raw(bytes);
        });
    }
}
