//! The anti-forensic split: a key as many pieces, all of which are needed to have it back. A disk that keeps
//! an old copy of some sectors keeps no key then.

use crate::kdf::Hash;
use zeroize::Zeroizing;

/// Pieces of a key. All headers have so many.
pub const STRIPES: usize = 4000;

/// Each byte of the outcome depends on all bytes of its block.
fn diffuse(hash: Hash, bytes: &mut [u8]) {
    for (i, block) in bytes.chunks_mut(hash.size()).enumerate() {
        let digest = hash.digest(&[&(i as u32).to_be_bytes(), block]);
        block.copy_from_slice(&digest[..block.len()]);
    }
}

fn add(to: &mut [u8], other: &[u8]) {
    to.iter_mut().zip(other).for_each(|(a, b)| *a ^= b);
}

/// The key of these pieces, which are one behind the other.
pub fn merge(hash: Hash, pieces: &[u8], length: usize) -> Zeroizing<Vec<u8>> {
    let mut key = Zeroizing::new(vec![0; length]);
    for (i, piece) in pieces.chunks_exact(length).enumerate() {
        if i > 0 {
            diffuse(hash, &mut key);
        }
        add(&mut key, piece);
    }

    key
}

/// The pieces of a key; all but the last are random.
pub fn split(hash: Hash, key: &[u8], random: &mut dyn FnMut(&mut [u8])) -> Zeroizing<Vec<u8>> {
    let mut pieces = Zeroizing::new(vec![0; key.len() * STRIPES]);
    let (free, last) = pieces.split_at_mut(key.len() * (STRIPES - 1));
    random(free);

    let mut sum = merge(hash, free, key.len());
    diffuse(hash, &mut sum);
    add(&mut sum, key);
    last.copy_from_slice(&sum);
    pieces
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_pieces_are_needed() {
        let key: Vec<u8> = (0..64).collect();
        let mut state = 1u32;
        let mut random = |to: &mut [u8]| {
            to.fill_with(|| {
                state = state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
                (state >> 24) as u8
            });
        };

        for hash in [Hash::Sha1, Hash::Sha256, Hash::Sha512] {
            let mut pieces = split(hash, &key, &mut random);
            assert_eq!(*merge(hash, &pieces, 64), key);
            pieces[70] ^= 1;
            assert_ne!(*merge(hash, &pieces, 64), key);
        }
    }
}
