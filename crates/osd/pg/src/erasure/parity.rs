//! The check of parity in a deep scrub, without moving data.
//!
//! Each copy folds its shard into a [`Digest`]: a weighted sum in the code's field, with the same weights at
//! all copies. Such sums of shards are shards of the same code again. One wrong byte always changes the
//! digest. Several cancel out once in 255 times at worst, and each scrub draws other weights.

use super::Striping;
use bytes::Bytes;
use objstore::UNIT_BYTES;

const DIGEST_BYTES: usize = 64;

/// The digest of a shard, under construction.
pub(crate) struct Digest {
    seed: u32,
    sum: Vec<u8>,
}

impl Digest {
    pub fn new(seed: u32) -> Digest {
        Digest { seed, sum: vec![0; UNIT_BYTES as usize] }
    }

    /// Never zero.
    fn weight(&self, number: u64) -> u8 {
        (crc32c::crc32c_append(self.seed, &number.to_le_bytes()) % 255) as u8 + 1
    }

    /// Adds bytes that begin at a unit.
    pub fn add(&mut self, offset: u64, bytes: &[u8]) {
        for (unit, number) in bytes.chunks(UNIT_BYTES as usize).zip(offset / UNIT_BYTES..) {
            let weight = self.weight(number);
            ec::mul_add(&mut self.sum, unit, weight);
        }
    }

    pub fn finish(self) -> Bytes {
        let mut digest = vec![0; DIGEST_BYTES];
        for (part, number) in self.sum.chunks(DIGEST_BYTES).zip(0..) {
            ec::mul_add(&mut digest, part, self.weight(!number));
        }
        digest.into()
    }
}

/// What the digests of an object's shards say.
#[derive(PartialEq, Eq, Debug)]
pub(crate) enum ParityCheck {
    /// They agree, or are too few to disagree.
    Consistent,
    /// All agree but the shard at this position.
    Wrong(usize),
    /// They disagree, and are too few to name one.
    Undecided,
}

fn agree(striping: &Striping, digests: &[(usize, &[u8])]) -> bool {
    let Some((base, rest)) = digests.split_at_checked(striping.k) else { return true };
    let (sources, inputs): (Vec<usize>, Vec<&[u8]>) = base.iter().copied().unzip();
    let weights: Vec<Vec<u8>> =
        rest.iter().map(|(shard, _)| striping.code.weights(*shard, &sources)).collect();
    ec::combine(&inputs, &weights, DIGEST_BYTES).iter().eq(rest.iter().map(|(_, digest)| digest))
}

/// Judges digests, each with its shard's position. It takes k + 2 of them to name a wrong one.
pub(crate) fn check(striping: &Striping, digests: &[(usize, &[u8])]) -> ParityCheck {
    if agree(striping, digests) {
        return ParityCheck::Consistent;
    }

    let explains = |suspect: &usize| {
        let others: Vec<_> = digests.iter().copied().filter(|(shard, _)| shard != suspect).collect();
        others.len() > striping.k && agree(striping, &others)
    };
    digests.iter().map(|(shard, _)| *shard).find(explains).map_or(ParityCheck::Undecided, ParityCheck::Wrong)
}

#[cfg(test)]
mod tests {
    use super::super::striping::tests::striping;
    use super::*;

    #[test]
    fn one_wrong_byte_is_found_in_any_shard_and_named_with_two_parities() {
        let mut rng = rng::Rng::new(7);
        for (k, m) in [(2, 1), (2, 2), (4, 2), (5, 3)] {
            let s = striping(k, m, 4096);
            let mut object = vec![0; 50_000];
            rng.fill(&mut object);

            let mut shards: Vec<Vec<u8>> = s.split(0, &object.into()).into_iter().map(Vec::from).collect();
            let inputs: Vec<&[u8]> = shards.iter().map(Vec::as_slice).collect();
            let rows: Vec<&[u8]> = (0..m).map(|parity| s.code.parity_row(parity)).collect();
            shards.extend(ec::combine(&inputs, &rows, inputs[0].len()));

            let judge = |shards: &[Vec<u8>], seed: u32| {
                let fold = |shard: &Vec<u8>| {
                    let mut digest = Digest::new(seed);
                    shard.chunks(8192).zip(0..).for_each(|(piece, n)| digest.add(n * 8192, piece));
                    digest.finish()
                };
                let digests: Vec<Bytes> = shards.iter().map(fold).collect();
                check(&s, &digests.iter().map(|digest| &digest[..]).enumerate().collect::<Vec<_>>())
            };

            for shard in s.shards().cycle().take(50) {
                let at = rng.index(shards[shard].len());
                let seed = rng.next_u64() as u32;
                assert_eq!(judge(&shards, seed), ParityCheck::Consistent);
                shards[shard][at] ^= 4;
                let expected = if m > 1 { ParityCheck::Wrong(shard) } else { ParityCheck::Undecided };
                assert_eq!(judge(&shards, seed), expected);
                shards[shard][at] ^= 4;
            }
        }
    }
}
