//! Reads of one extent, for the OSD's fast path.
//!
//! After a miss in an [`attempt`](crate::attempt), the work runs again. An extent read does not: the store
//! notes the place and the checksums at its start, and later hands over the buffer that the device has
//! filled.

use bytes::Bytes;

/// The store's name for an extent read that waits for the device. Later reads have higher numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ReadId(pub u64);

/// Bytes of an object that match their checksums.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VerifiedData {
    pub bytes: Bytes,
    /// Their CRC-32C, if the store knows it without another pass.
    pub crc32c: Option<u32>,
}

/// The answer of [`ObjectStore::read_extent`](crate::ObjectStore::read_extent).
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ExtentRead {
    Cached(VerifiedData),
    /// An [`ExtentReadDone`] will follow.
    Started(ReadId),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExtentReadDone {
    pub id: ReadId,
    /// The bytes as they were when the read started. `None` if they are damaged, or their place on the
    /// device has been written since. An ordinary read tells which.
    pub data: Option<VerifiedData>,
}
