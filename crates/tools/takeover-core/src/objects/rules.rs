//! [`Rules`]: which objects a copy takes, and what it changes in them.

use bytes::Bytes;
use rados_core::op::Listed;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    Copied,
    /// It is neither read, written nor removed.
    Ignored,
    /// It is removed from the target, as if the source lacked it.
    Dropped,
}

/// A value within an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part<'a> {
    /// All its bytes.
    Data,
    Xattr(&'a [u8]),
    OmapValue(&'a [u8]),
}

pub trait Rules {
    fn scope(&self, object: &Listed) -> Scope;

    /// True for the small objects whose [`Part::Data`] goes through [`Rules::rewrite`].
    fn rewrites_data(&self, _object: &Listed) -> bool {
        false
    }

    /// The value that the target gets. An error completes a sentence that begins with the object's name.
    fn rewrite(&self, _object: &Listed, _part: Part<'_>, value: Bytes) -> Result<Bytes, String> {
        Ok(value)
    }
}
