//! Which chunks of a disk a backup need not read.

use crate::{CHUNK_BYTES, Id};
use std::sync::LazyLock;

/// The id of a whole chunk of zeros.
pub static ZEROS: LazyLock<Id> = LazyLock::new(|| Id::of(&vec![0; CHUNK_BYTES as usize]));

/// As [`Id::of`]. A disk that was wiped or preallocated has many chunks of zeros, and only one is hashed.
pub fn id_of(content: &[u8]) -> Id {
    let is_zeros = content.len() as u64 == CHUNK_BYTES && content.chunks(4096).all(|run| run == [0; 4096]);
    if is_zeros { *ZEROS } else { Id::of(content) }
}

/// The bytes of chunk `n` of a disk of this size.
pub fn length(size: u64, n: usize) -> u64 {
    CHUNK_BYTES.min(size - n as u64 * CHUNK_BYTES)
}

/// The blob of an earlier backup that serves for chunk `n` unless that has changed since. `earlier` are the
/// chunks of the disk, or of its part, when that had `earlier_size`. A chunk whose blob the store has lost
/// has none: it is read and stored again.
pub fn inherited(
    earlier: &[Id],
    earlier_size: u64,
    size: u64,
    n: usize,
    is_stored: impl FnOnce(Id) -> bool,
) -> Option<Id> {
    let is_alike = (n as u64 * CHUNK_BYTES) < earlier_size && length(earlier_size, n) == length(size, n);
    earlier.get(n).copied().filter(|id| is_alike && is_stored(*id))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_chunk_of_zeros_has_the_id_of_one() {
        let mut chunk = vec![0; CHUNK_BYTES as usize];
        assert_eq!(id_of(&chunk), Id::of(&chunk));
        assert_eq!(id_of(&chunk[..4096]), Id::of(&chunk[..4096]));

        *chunk.last_mut().unwrap() = 1;
        assert_eq!(id_of(&chunk), Id::of(&chunk));
    }
}
