//! Which packs are compared with a listing of the store, and when one counts as lost.
//!
//! A store of 50 TB has 12 million packs, so a large store is listed whole only when that is cheap beside
//! what was stored since. Otherwise a sample is listed. Ids are hashes, so a loss of many packs shows in any
//! sample.

use crate::Id;
use serde::{Deserialize, Serialize};

/// A store of so many packs is listed whole, and no sample is larger.
pub const SAMPLE_PACKS: u64 = 8192;
/// Backups list any store whole after so many seconds.
pub const PERIOD: i64 = 7 * 86_400;
/// One response of S3 lists so many files.
const PACKS_PER_REQUEST: u64 = 1000;
/// The digits that name a pack's folder.
const FOLDER_DIGITS: usize = 2;

/// How much of `data` is listed. A sample that shows a loss is always followed by the rest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Extent {
    Sample,
    /// All of it when [that is due](Listing::is_outdated) and while packs are lost, and else a sample.
    AsDue,
    Whole,
}

/// A listing of all packs that has found none lost.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub struct Listing {
    pub time: i64,
    /// Those that the index had.
    pub packs: u64,
}

impl Listing {
    /// True after a week, or once another listing takes no more requests than storing the new packs has. So
    /// a store that grows by a thousandth each night is listed each night.
    pub fn is_outdated(&self, now: i64, packs: u64) -> bool {
        let is_cheap = packs.abs_diff(self.packs) >= packs / PACKS_PER_REQUEST;
        is_cheap || !(0..PERIOD).contains(&(now - self.time))
    }
}

/// True if a pack's file is missing or too short. The listing must be younger than the index, which only
/// names stored packs.
pub fn is_lost(indexed_bytes: u64, listed_bytes: Option<u64>) -> bool {
    listed_bytes.is_none_or(|bytes| bytes < indexed_bytes)
}

/// The first hex digits of some ids.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Prefix(String);

fn sample_digits(packs: u64) -> usize {
    (0..15).find(|digits| packs >> (4 * digits) <= SAMPLE_PACKS).unwrap_or(15)
}

impl Prefix {
    /// A sample of a store with so many packs.
    pub fn sample(packs: u64, random: Id) -> Prefix {
        Prefix(random.to_string()[..sample_digits(packs)].to_owned())
    }

    /// Together they cover the store, and each one's listing fits into memory.
    pub fn all(packs: u64) -> Vec<Prefix> {
        let digits = sample_digits(packs).min(FOLDER_DIGITS);
        let prefix = |n: u32| Prefix(format!("{n:02x}")[FOLDER_DIGITS - digits..].to_owned());
        (0..1 << (4 * digits)).map(prefix).collect()
    }

    /// The lowest id that has it.
    pub fn first(&self) -> Id {
        format!("{:0<64}", self.0).parse().expect("64 hex digits")
    }

    /// The highest id that has it.
    pub fn last(&self) -> Id {
        format!("{:f<64}", self.0).parse().expect("64 hex digits")
    }

    /// The folder within `data` that has these packs, if one has all, and how their paths in it begin.
    pub fn place(&self) -> (Option<&str>, &str) {
        (self.0.get(..FOLDER_DIGITS), &self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_listing_holds_for_a_week_or_a_thousandth_of_the_packs() {
        let listing = Listing { time: 100, packs: 1_000_000 };
        assert!(!listing.is_outdated(99 + PERIOD, 1_000_999));

        for (now, packs) in [(100 + PERIOD, 1_000_000), (99, 1_000_000), (100, 1_001_001), (100, 900_000)] {
            assert!(listing.is_outdated(now, packs), "{now} {packs}");
        }
    }

    #[test]
    fn all_prefixes_cover_each_id_once_and_a_sample_stays_small() {
        for (packs, listings, digits) in [(0, 1, 0), (8192, 1, 0), (8193, 16, 1), (12_000_000, 256, 3)] {
            let all = Prefix::all(packs);
            assert_eq!(all.len(), listings);
            assert_eq!(Prefix::sample(packs, Id::of(b"random")).0.len(), digits);

            for id in (0..=255).flat_map(|byte| [Id([byte; 32]), Id::of(&[byte])]) {
                let covering = all.iter().filter(|prefix| (prefix.first()..=prefix.last()).contains(&id));
                assert_eq!(covering.count(), 1);
            }
        }
    }
}
