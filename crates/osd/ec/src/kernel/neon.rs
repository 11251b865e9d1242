//! The kernel for Arm: a product is two lookups in tables of 16 bytes, one for each nibble.

use super::block::BLOCK;
use crate::field::{NIBBLE_PRODUCTS, NibbleProducts};
use std::arch::aarch64::{uint8x16_t, vandq_u8, vdupq_n_u8, veorq_u8, vqtbl1q_u8, vshrq_n_u8};
use std::mem::transmute;

type Block = [uint8x16_t; 4];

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
#[target_feature(enable = "neon")]
fn xor(a: Block, b: Block) -> Block {
    [veorq_u8(a[0], b[0]), veorq_u8(a[1], b[1]), veorq_u8(a[2], b[2]), veorq_u8(a[3], b[3])]
}

#[inline]
#[target_feature(enable = "neon")]
fn multiply(block: Block, factor: u8) -> Block {
    // SAFETY: any bytes are a vector.
    let [low, high] =
        unsafe { transmute::<NibbleProducts, [uint8x16_t; 2]>(NIBBLE_PRODUCTS[usize::from(factor)]) };
    let product =
        |v| veorq_u8(vqtbl1q_u8(low, vandq_u8(v, vdupq_n_u8(15))), vqtbl1q_u8(high, vshrq_n_u8::<4>(v)));
    [product(block[0]), product(block[1]), product(block[2]), product(block[3])]
}

accumulate!(#[target_feature(enable = "neon")]);
