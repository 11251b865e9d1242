//! The kernel for any processor.

use super::block::BLOCK;
use crate::field::mul;

type Block = [u8; BLOCK];

fn load(bytes: &[u8; BLOCK]) -> Block {
    *bytes
}

fn store(block: Block) -> [u8; BLOCK] {
    block
}

fn xor(a: Block, b: Block) -> Block {
    std::array::from_fn(|at| a[at] ^ b[at])
}

fn multiply(block: Block, factor: u8) -> Block {
    block.map(|byte| mul(factor, byte))
}

accumulate!();
