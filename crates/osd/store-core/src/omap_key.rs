//! [`OmapKey`]: a key among the changes of an omap.
//!
//! Each write adds one to its PG's log, and is compared with dozens on its way there. With their first bytes
//! in the tree itself, that follows no pointers. Short keys need no memory of their own.

use bytes::Bytes;
use std::borrow::Borrow;
use std::cmp::Ordering;

const HEAD_BYTES: usize = 16;

/// It sorts as its bytes do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OmapKey {
    /// Filled up with zeros.
    head: [u8; HEAD_BYTES],
    head_len: u8,
    /// All bytes of a longer key.
    long: Option<Bytes>,
}

impl OmapKey {
    /// A copy of these bytes.
    pub fn new(key: &[u8]) -> OmapKey {
        let mut head = [0; HEAD_BYTES];
        let len = key.len().min(HEAD_BYTES);
        head[..len].copy_from_slice(&key[..len]);
        OmapKey { head, head_len: len as u8, long: (key.len() > len).then(|| Bytes::copy_from_slice(key)) }
    }

    pub fn as_slice(&self) -> &[u8] {
        self.long.as_deref().unwrap_or(&self.head[..self.head_len.into()])
    }
}

impl Borrow<[u8]> for OmapKey {
    fn borrow(&self) -> &[u8] {
        self.as_slice()
    }
}

impl Ord for OmapKey {
    fn cmp(&self, other: &OmapKey) -> Ordering {
        let by_head = u128::from_be_bytes(self.head).cmp(&u128::from_be_bytes(other.head));
        by_head.then_with(|| self.as_slice().cmp(other.as_slice()))
    }
}

impl PartialOrd for OmapKey {
    fn partial_cmp(&self, other: &OmapKey) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_sort_as_their_bytes() {
        let mut rng = rng::Rng::new(1);
        let mut key = || (0..rng.below(20)).map(|_| u8::from(rng.one_in(12))).collect::<Vec<u8>>();
        for _ in 0..5000 {
            let a = key();
            let b = key();
            assert_eq!(OmapKey::new(&a).as_slice(), a);
            assert_eq!(OmapKey::new(&a).cmp(&OmapKey::new(&b)), a.cmp(&b), "{a:?}, {b:?}");
        }
    }
}
