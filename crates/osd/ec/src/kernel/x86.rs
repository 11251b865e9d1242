//! The kernels for x86-64.

use super::block::BLOCK;
use std::arch::x86_64::*;
use std::mem::transmute;

type Block = [__m256i; 2];

#[inline]
fn load(bytes: &[u8; BLOCK]) -> Block {
    // SAFETY: any bytes are a vector.
    unsafe { transmute(*bytes) }
}

#[inline]
fn store(block: Block) -> [u8; BLOCK] {
    // SAFETY: a vector has no padding.
    unsafe { transmute(block) }
}

#[inline]
#[target_feature(enable = "avx2")]
fn xor(a: Block, b: Block) -> Block {
    [_mm256_xor_si256(a[0], b[0]), _mm256_xor_si256(a[1], b[1])]
}

/// A product is two lookups in tables of 16 bytes, one for each nibble.
pub(super) mod avx2 {
    use super::*;
    use crate::field::{NIBBLE_PRODUCTS, NibbleProducts};

    #[inline]
    #[target_feature(enable = "avx2")]
    fn multiply(block: Block, factor: u8) -> Block {
        // SAFETY: any bytes are a vector.
        let [low, high] =
            unsafe { transmute::<NibbleProducts, [__m128i; 2]>(NIBBLE_PRODUCTS[usize::from(factor)]) };
        let lookup = |table, nibbles| {
            let nibbles = _mm256_and_si256(nibbles, _mm256_set1_epi8(15));
            _mm256_shuffle_epi8(_mm256_broadcastsi128_si256(table), nibbles)
        };
        let product = |v| _mm256_xor_si256(lookup(low, v), lookup(high, _mm256_srli_epi64::<4>(v)));
        [product(block[0]), product(block[1])]
    }

    accumulate!(#[target_feature(enable = "avx2")]);
}

/// A product is one multiplication by a matrix of 8 by 8 bits. GFNI's own product has another polynomial.
pub(super) mod gfni {
    use super::*;
    use crate::field::mul_bitwise;

    /// By factor. Byte `7 - i` of a matrix selects the bits of the input whose parity is the product's bit
    /// `i`.
    static MATRICES: [u64; 256] = {
        let mut matrices = [0; 256];
        let mut at = 0;
        while at < 256 * 64 {
            let factor = at / 64;
            let output_bit = at / 8 % 8;
            let input_bit = at % 8;
            let bit = (mul_bitwise(factor as u8, 1 << input_bit) >> output_bit) & 1;
            matrices[factor] |= (bit as u64) << ((7 - output_bit) * 8 + input_bit);
            at += 1;
        }

        matrices
    };

    #[inline]
    #[target_feature(enable = "avx2,gfni")]
    fn multiply(block: Block, factor: u8) -> Block {
        let matrix = _mm256_set1_epi64x(MATRICES[usize::from(factor)] as i64);
        let product = |v| _mm256_gf2p8affine_epi64_epi8::<0>(v, matrix);
        [product(block[0]), product(block[1])]
    }

    accumulate!(#[target_feature(enable = "avx2,gfni")]);

    #[cfg(test)]
    mod tests {
        use super::*;

        /// GF2P8AFFINEQB as Intel's manual defines it, so that the table is checked on any processor.
        fn affine(matrix: u64, byte: u8) -> u8 {
            (0..8).map(|i| ((matrix.to_le_bytes()[7 - i] & byte).count_ones() as u8 & 1) << i).sum()
        }

        #[test]
        fn the_matrices_multiply() {
            for (factor, matrix) in (0..=255).zip(MATRICES) {
                assert!((0..=255).all(|byte| affine(matrix, byte) == mul_bitwise(factor, byte)), "{factor}");
            }
        }
    }
}
