//! [`Striping`]: where an object's bytes lie in its shards.
//!
//! Chunks go round the k data shards. A shard holds its chunks back to back, without padding, and a parity
//! shard is as long as the first data shard. Behind its end, a shard counts as zeros.

use bytes::Bytes;
use std::ops::Range;

/// What the map says of an erasure coded pool.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ErasurePool {
    /// Its code.
    pub profile: ec::Profile,
    /// The stripe unit.
    pub chunk_bytes: u64,
    /// `allow_ec_overwrites`.
    pub overwrites: bool,
}

/// The code of a pool, and its geometry.
#[derive(Debug)]
pub(crate) struct Striping {
    pub code: ec::Code,
    pub k: usize,
    pub m: usize,
    chunk_bytes: u64,
}

impl Striping {
    pub fn new(pool: &ErasurePool) -> Striping {
        let ec::Profile { k, m, .. } = pool.profile;
        Striping { code: ec::Code::new(pool.profile), k, m, chunk_bytes: pool.chunk_bytes }
    }

    pub fn shards(&self) -> Range<usize> {
        0..self.k + self.m
    }

    pub fn stripe_bytes(&self) -> u64 {
        self.chunk_bytes * self.k as u64
    }

    /// The size of a shard whose object has `size` bytes.
    pub fn shard_size(&self, shard: usize, size: u64) -> u64 {
        let before = if shard < self.k { shard as u64 * self.chunk_bytes } else { 0 };
        let stripes = size / self.stripe_bytes();
        let rest = size % self.stripe_bytes();
        stripes * self.chunk_bytes + rest.saturating_sub(before).min(self.chunk_bytes)
    }

    /// The part of a data shard that holds bytes of this range of the object.
    pub fn shard_range(&self, shard: usize, range: &Range<u64>) -> Range<u64> {
        self.shard_size(shard, range.start)..self.shard_size(shard, range.end)
    }

    /// A range of the object in pieces, each with its shard and length.
    fn chunks(&self, range: Range<u64>) -> impl Iterator<Item = (usize, usize)> {
        let mut at = range.start;
        std::iter::from_fn(move || {
            let len = (self.chunk_bytes - at % self.chunk_bytes).min(range.end - at);
            let shard = at / self.chunk_bytes % self.k as u64;
            at += len;
            (len > 0).then_some((shard as usize, len as usize))
        })
    }

    /// Deals bytes that begin at `offset` of the object out to the data shards.
    pub fn split(&self, offset: u64, data: &Bytes) -> Vec<Bytes> {
        let range = offset..offset + data.len() as u64;
        let mut rest = data.clone();
        if self.chunks(range.clone()).nth(self.k).is_none() {
            let mut shards = vec![Bytes::new(); self.k];
            self.chunks(range).for_each(|(shard, len)| shards[shard] = rest.split_to(len));
            return shards;
        }

        let len = |shard| self.shard_range(shard, &range).count();
        let mut shards: Vec<Vec<u8>> = (0..self.k).map(|shard| Vec::with_capacity(len(shard))).collect();
        let mut rest = &rest[..];
        for (shard, len) in self.chunks(range) {
            shards[shard].extend_from_slice(rest.split_off(..len).expect("the chunks add up to the data"));
        }

        shards.into_iter().map(Bytes::from).collect()
    }

    /// The reverse: appends a range of the object to `out`, given each data shard's part of it.
    pub fn join(&self, range: Range<u64>, shards: &[Bytes], out: &mut Vec<u8>) {
        let mut rests: Vec<&[u8]> = shards.iter().map(|shard| &shard[..]).collect();
        out.reserve(range.clone().count());
        for (shard, len) in self.chunks(range) {
            out.extend_from_slice(rests[shard].split_off(..len).expect("each shard's part is whole"));
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub fn striping(k: usize, m: usize, chunk_bytes: u64) -> Striping {
        let profile = ec::Profile { k, m, matrix: ec::Matrix::JerasureVandermonde };
        Striping::new(&ErasurePool { profile, chunk_bytes, overwrites: true })
    }

    #[test]
    fn a_small_object_is_not_padded() {
        let s = striping(4, 2, 4096);
        let sizes = |size| s.shards().map(|shard| s.shard_size(shard, size)).collect::<Vec<_>>();
        assert_eq!(sizes(4096), [4096, 0, 0, 0, 4096, 4096]);
        assert_eq!(sizes(16_384 + 5000), [8192, 5000, 4096, 4096, 8192, 8192]);
    }

    #[test]
    fn any_range_is_split_and_joined_again() {
        let s = striping(3, 1, 4);
        let object = Bytes::from_iter(0..40);
        let whole = s.split(0, &object);
        for (start, end) in (0..40).flat_map(|start| (start..=40).map(move |end| (start, end))) {
            let range = start as u64..end as u64;
            let bytes = object.slice(start..end);
            let parts = s.split(range.start, &bytes);
            for (shard, part) in parts.iter().enumerate() {
                let within = s.shard_range(shard, &range);
                assert_eq!(part, &whole[shard][within.start as usize..within.end as usize]);
            }

            let mut joined = Vec::new();
            s.join(range, &parts, &mut joined);
            assert_eq!(joined, bytes);
        }
    }
}
