//! [`ShardSet`] (`shard_id_set`): some positions of an erasure coded pool.

use denc::{Decode, Decoder, DencError, Encode, Encoder};

/// A bit for each of 128 shards. Each word is encoded as a varint, lowest seven bits first.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ShardSet(pub [u64; 2]);

impl ShardSet {
    pub fn contains(&self, shard: usize) -> bool {
        self.0.get(shard / 64).is_some_and(|word| word & (1 << (shard % 64)) != 0)
    }
}

impl Encode for ShardSet {
    fn encode(&self, e: &mut Encoder) {
        for mut word in self.0 {
            while word >= 0x80 {
                e.u8(word as u8 | 0x80);
                word >>= 7;
            }
            e.u8(word as u8);
        }
    }
}

impl Decode for ShardSet {
    const MIN_SIZE: usize = 2;

    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        Ok(ShardSet([decode_varint(d)?, decode_varint(d)?]))
    }
}

fn decode_varint(d: &mut Decoder<'_>) -> Result<u64, DencError> {
    let mut word = 0;
    for shift in (0..u64::BITS).step_by(7) {
        let byte = d.u8()?;
        word |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Ok(word);
        }
    }

    Err(DencError::Invalid { what: "shard_id_set", value: word })
}
