//! [`Overwrites`]: whether small overwrites come slowly enough to be written in place.
//!
//! A freeze decides it, and takes the homes from all units in memory if they came too fast. That costs
//! milliseconds. So while the load lasts, each later overwrite gives up its home at once.

/// A load has ended after so many calm seconds. Two may be cut short by freezes.
const CALM_SECONDS: u8 = 3;

/// Overwrites of units that no clone shares. Neighbours in a row are one request for the device, and count
/// once.
#[derive(Debug, Default)]
pub struct Overwrites {
    /// In this second and in the last one, since the freeze.
    counts: [u64; 2],
    /// Calm seconds that must pass before homes are kept again.
    cooldown: u8,
    /// Those that have kept their homes since the freeze.
    pub kept: u64,
    /// The unit that would go on with the last one, and whether that has kept its home.
    next: (u64, bool),
}

impl Overwrites {
    /// Counts one of `home`. True when it keeps that for now, which `most` do between two freezes.
    pub fn count(&mut self, home: u64, most: u64) -> bool {
        let mut keeps = self.next.1;
        if home != self.next.0 {
            keeps = !self.are_too_fast() && self.kept < most;
            self.counts[0] += 1;
            self.kept += u64::from(keeps);
        }

        self.next = (home + 1, keeps);
        keeps
    }

    pub fn are_too_fast(&self) -> bool {
        self.cooldown > 0
    }

    /// A second has passed; `limit` is the most in one.
    pub fn tick(&mut self, limit: u64) {
        let load_lasts = self.cooldown > 0 && self.counts[0] > limit;
        self.cooldown = if load_lasts { CALM_SECONDS } else { self.cooldown.saturating_sub(1) };
        self.counts = [0, self.counts[0]];
    }

    /// A checkpoint freezes. True when its overwrites came too fast.
    pub fn freeze(&mut self, limit: u64) -> bool {
        let too_fast = std::mem::take(&mut self.counts).into_iter().any(|count| count > limit);
        self.cooldown = if too_fast { CALM_SECONDS } else { 0 };
        (self.kept, self.next) = (0, (0, false));
        too_fast
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How many of one second's overwrites keep their homes.
    fn second(overwrites: &mut Overwrites, count: usize) -> usize {
        let kept = (0..count).filter(|_| overwrites.count(8, u64::MAX)).count();
        overwrites.tick(10);
        kept
    }

    #[test]
    fn a_burst_between_two_checkpoints_stays_in_place() {
        let mut overwrites = Overwrites::default();
        assert_eq!([100, 100, 10].map(|count| second(&mut overwrites, count)), [100, 100, 10]);
        assert!(!overwrites.freeze(10));
    }

    #[test]
    fn a_checkpoint_gets_a_bounded_number_of_requests() {
        let mut overwrites = Overwrites::default();
        let kept = [10, 11, 12, 20, 21, 30, 31].map(|home| overwrites.count(home, 2));
        assert_eq!(kept, [true, true, true, true, true, false, false]);
        assert!(!overwrites.freeze(3) && overwrites.count(32, 2));
    }

    #[test]
    fn homes_are_given_up_from_a_fast_checkpoint_until_the_load_ends() {
        let mut overwrites = Overwrites::default();
        second(&mut overwrites, 11);
        assert!(overwrites.freeze(10));
        let kept = [11, 11, 11, 11, 5, 5, 5, 5].map(|count| second(&mut overwrites, count));
        assert_eq!(kept, [0, 0, 0, 0, 0, 0, 0, 5]);
    }
}
