//! [`Rng`]: a small generator whose numbers repeat with its seed (splitmix64).
//!
//! Ring 1. Elections, simulations, tests and the fuzzer draw from it, so a failure is found again by its
//! seed. Its numbers are *guessable*: keys, nonces and challenges come from `cephx::Env`.

use core::time::Duration;

#[derive(Debug, Clone)]
pub struct Rng(u64);

impl Rng {
    /// The generator of `seed`.
    pub const fn new(seed: u64) -> Rng {
        Rng(seed)
    }

    /// One of many generators of one seed: what is drawn from one does not change what the others give.
    pub fn stream(seed: u64, stream: u64) -> Rng {
        let mut d = Rng(seed ^ stream.wrapping_mul(0xd1b5_4a32_d192_ed03));
        // Neighbouring seeds must not give shifted copies of one sequence.
        Rng(d.next_u64() ^ d.next_u64().rotate_left(17))
    }

    /// Any number.
    pub fn next_u64(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }

    /// A number below `n`; 0 when `n` is 0.
    pub fn below(&mut self, n: u64) -> u64 {
        self.next_u64() % n.max(1)
    }

    /// An index into something of `len` elements; 0 when it is empty.
    pub fn index(&mut self, len: usize) -> usize {
        self.below(len as u64) as usize
    }

    /// A number in `from..to`; `from` when that is empty.
    pub fn range(&mut self, from: u64, to: u64) -> u64 {
        from + self.below(to.saturating_sub(from))
    }

    /// True in `permille` of 1000 times.
    pub fn chance(&mut self, permille: u64) -> bool {
        self.below(1000) < permille
    }

    /// True in `percent` of 100 times.
    pub fn percent(&mut self, percent: u64) -> bool {
        self.below(100) < percent
    }

    /// True once in `n` times.
    pub fn one_in(&mut self, n: u64) -> bool {
        self.below(n) == 0
    }

    /// Any time from zero to `max`, in microseconds.
    pub fn up_to(&mut self, max: Duration) -> Duration {
        Duration::from_micros(self.below(u64::try_from(max.as_micros()).unwrap_or(u64::MAX)))
    }

    /// One element of a slice that has some.
    pub fn pick<'a, T>(&mut self, of: &'a [T]) -> &'a T {
        &of[self.index(of.len())]
    }

    /// Fills `buf` with any bytes.
    pub fn fill(&mut self, buf: &mut [u8]) {
        buf.fill_with(|| self.next_u64() as u8);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Recorded seeds keep their meaning only while these numbers stay.
    #[test]
    fn the_numbers_are_splitmix64s() {
        let mut d = Rng::new(1_234_567);
        let first = [d.next_u64(), d.next_u64(), d.next_u64()];
        assert_eq!(first, [6_457_827_717_110_365_317, 3_203_168_211_198_807_973, 9_817_491_932_198_370_423]);
    }

    #[test]
    fn streams_of_a_seed_and_of_its_neighbour_share_no_numbers() {
        let mut seen = std::collections::BTreeSet::new();
        for (seed, stream) in [(7, 1), (7, 2), (8, 1), (8, 2)] {
            let mut d = Rng::stream(seed, stream);
            seen.extend((0..1000).map(|_| d.next_u64()));
        }
        assert_eq!(seen.len(), 4000);
    }

    #[test]
    fn empty_ranges_answer_their_start() {
        let mut d = Rng::new(1);
        assert_eq!((d.below(0), d.index(0), d.range(5, 5), d.range(5, 3)), (0, 0, 5, 5));
        assert!((0..100).all(|_| (3..9).contains(&d.range(3, 9))));
    }
}
