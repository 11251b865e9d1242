//! Format levels: which stored records and private messages may be written.
//!
//! Ring 1. A program reads every level up to its newest, and writes only what the *level in use* has. The
//! monitors commit that level for the storage, and the cloud commits its own. It rises when an operator
//! finalizes an upgrade, and never falls. Until then the previous release reads all that is written.
//!
//! A level that this program knows is a [`StorageLevel`] or a [`CloudLevel`]. A level from a peer or a disk
//! may be newer, so it is a number until [`Level::from_number`] has accepted it. `docs/develop/formats.md`
//! says how to add a format.

mod status;

pub use status::{Daemon, Lagging, Status};

use thiserror::Error;

/// The level of a store that names none, and the newest level of a daemon that announces none.
pub const FIRST: u16 = 1;

/// The key of a monitor's or an OSD's metadata that announces its newest level.
pub const METADATA_KEY: &str = "loligo_format_level";
/// The header of an agent's requests that announces its newest level.
pub const HEADER: &str = "x-loligo-format-level";

/// The newest level that a daemon reads, by the text that it announced.
pub fn announced(text: Option<&str>) -> u16 {
    text.and_then(|t| t.parse().ok()).unwrap_or(FIRST).max(FIRST)
}

/// Data of a level that this program does not read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error(
    "format level {found} is in use, but this program reads levels {FIRST} to {newest}: run the release \
     that finalized the upgrade, or a later one"
)]
pub struct Unsupported {
    /// The level of the data.
    pub found: u16,
    /// The newest level that this program reads.
    pub newest: u16,
}

/// The levels of the storage, or those of the cloud.
pub trait Level: Copy + Ord + 'static {
    /// All that this program reads, from level 1 on.
    const ALL: &[Self];
    /// The newest that this program reads. New clusters and clouds begin with it.
    const NEWEST: Self = Self::ALL[Self::ALL.len() - 1];

    /// Its number on disks and in messages.
    fn number(self) -> u16;

    /// The level with this number.
    fn from_number(number: u16) -> Result<Self, Unsupported> {
        let level = Self::ALL.iter().copied().find(|l| l.number() == number);
        level.ok_or(Unsupported { found: number, newest: Self::NEWEST.number() })
    }
}

macro_rules! levels {
    ($(#[$doc:meta])* $name:ident { $($(#[$what:meta])* $level:ident = $number:literal,)* }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum $name { $($(#[$what])* $level = $number,)* }

        impl Level for $name {
            const ALL: &[Self] = &[$($name::$level),*];
            fn number(self) -> u16 {
                self as u16
            }
        }
        impl core::fmt::Display for $name {
            fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
                self.number().fmt(f)
            }
        }
    };
}

levels! {
    /// A level of the monitors and OSDs: their stores, and the messages between them.
    StorageLevel {
        /// What releases 0.1 and 0.2 write.
        V1 = 1,
        /// Release 0.3. Stores name their level, and so do messages between the copies of a PG.
        V2 = 2,
        /// Release 0.4. The OSD map blocklists ranges of addresses, a store may have a db device, and a pool
        /// may be erasure coded.
        V3 = 3,
        /// Release 0.5.
        V4 = 4,
        /// Release 0.6.
        V5 = 5,
        /// Release 0.7.
        V6 = 6,
    }
}

levels! {
    /// A level of the cloud: its store, and the messages between its members and to its agents.
    CloudLevel {
        /// What release 0.2 writes.
        V1 = 1,
        /// Release 0.3. The store names its level.
        V2 = 2,
        /// Release 0.4.
        V3 = 3,
        /// Release 0.5.
        V4 = 4,
        /// Release 0.6.
        V5 = 5,
        /// Release 0.7.
        V6 = 6,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn counts_from_one<L: Level>() {
        for (number, level) in (FIRST..).zip(L::ALL) {
            assert!(L::from_number(number) == Ok(*level));
        }

        let newest = L::NEWEST.number();
        for found in [0, newest + 1] {
            assert!(L::from_number(found) == Err(Unsupported { found, newest }));
        }
    }

    #[test]
    fn levels_have_no_gaps_and_others_are_refused() {
        counts_from_one::<StorageLevel>();
        counts_from_one::<CloudLevel>();
    }

    #[test]
    fn a_daemon_that_announces_no_level_reads_the_first() {
        assert_eq!([None, Some(""), Some("x"), Some("0"), Some("7")].map(announced), [1, 1, 1, 1, 7]);
    }
}
