//! [`Status`]: the level in use beside the levels that the daemons read, and whether it may rise.

use crate::Level;
use core::fmt;
use serde::{Deserialize, Serialize};
use thiserror::Error;

/// A daemon that counts for the level.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Daemon {
    /// Its name, such as `osd.3`.
    pub name: String,
    /// The newest level that it is known to read.
    pub reads: u16,
}

/// How far the upgrade of a cluster or a cloud is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Status {
    /// The committed level.
    pub in_use: u16,
    /// The newest level that any daemon reads: the one that finalizing leads to.
    pub newest: u16,
    /// All daemons that count.
    pub daemons: Vec<Daemon>,
    /// The names of those that are not known to read `newest`.
    pub lagging: Vec<String>,
}

/// Why an upgrade cannot be finalized.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error(
    "format level {level} has not been announced by {}: start them with the new program, or remove them",
    .daemons.join(", ")
)]
pub struct Lagging {
    /// The level that finalizing would lead to.
    pub level: u16,
    /// The daemons that hold it back.
    pub daemons: Vec<String>,
}

impl Status {
    /// From the name of each daemon, with the newest level that it is known to read.
    pub fn new<L: Level>(in_use: L, daemons: impl IntoIterator<Item = (String, u16)>) -> Status {
        let in_use = in_use.number();
        // A daemon that does not read the level in use is refused, so it holds nothing back.
        let daemons: Vec<Daemon> =
            daemons.into_iter().map(|(name, reads)| Daemon { name, reads: reads.max(in_use) }).collect();
        let newest = daemons.iter().map(|d| d.reads).fold(L::NEWEST.number(), u16::max);
        let lagging = daemons.iter().filter(|d| d.reads < newest).map(|d| d.name.clone()).collect();
        Status { in_use, newest, daemons, lagging }
    }

    /// Refuses while a daemon lags.
    pub fn check(&self) -> Result<(), Lagging> {
        match self.lagging.is_empty() {
            true => Ok(()),
            false => Err(Lagging { level: self.newest, daemons: self.lagging.clone() }),
        }
    }

    /// The level to commit, unless a daemon lags.
    pub fn finalize<L: Level>(&self) -> Result<L, Lagging> {
        self.check()?;
        L::from_number(self.newest)
            .map_err(|_| Lagging { level: self.newest, daemons: vec!["the leader".to_owned()] })
    }
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Status { in_use, newest, .. } = self;
        write!(f, "format level {in_use} is in use; ")?;
        if in_use == newest {
            write!(f, "there is nothing to finalize")
        } else if self.lagging.is_empty() {
            write!(f, "all daemons read level {newest}, so the upgrade can be finalized")
        } else {
            write!(f, "level {newest} waits for {}", self.lagging.join(", "))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::StorageLevel;

    fn status(in_use: StorageLevel, reads: &[u16]) -> Status {
        Status::new(in_use, reads.iter().enumerate().map(|(n, reads)| (format!("osd.{n}"), *reads)))
    }

    #[test]
    fn the_level_rises_when_all_read_the_newest() {
        let newest = StorageLevel::NEWEST.number();
        let refusal = status(StorageLevel::V1, &[1, newest, 1]).finalize::<StorageLevel>().unwrap_err();
        assert_eq!(refusal, Lagging { level: newest, daemons: vec!["osd.0".into(), "osd.2".into()] });
        assert_eq!(status(StorageLevel::V1, &[newest, newest]).finalize(), Ok(StorageLevel::NEWEST));
        assert_eq!(status(StorageLevel::NEWEST, &[1]).finalize(), Ok(StorageLevel::NEWEST));
    }

    #[test]
    fn a_daemon_of_a_later_release_shows_that_the_others_lag() {
        let newest = StorageLevel::NEWEST.number();
        assert_eq!(status(StorageLevel::NEWEST, &[newest, newest + 1]).lagging, ["osd.0"]);
        assert!(status(StorageLevel::NEWEST, &[newest + 1]).finalize::<StorageLevel>().is_err());
    }
}
