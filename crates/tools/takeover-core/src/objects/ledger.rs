//! [`Ledger`]: what the passes over a pair of pools remember.

use rados_core::op::Listed;
use std::collections::BTreeSet;
use types::{SnapId, Utime};

pub type LedgerError = Box<dyn std::error::Error + Send + Sync>;

/// The state in which an object's head and its copy were found equal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Match {
    pub source_version: u64,
    pub target_version: u64,
    /// `copy-from` gives an object the version of another one, so the version alone may repeat.
    pub mtime: Utime,
}

/// A match that is lost costs only time: the next pass compares the object's contents again.
pub trait Ledger {
    fn get(&self, object: &Listed) -> Result<Option<Match>, LedgerError>;

    /// The number of matches.
    fn count(&self) -> Result<u64, LedgerError>;

    /// Sets matches, and forgets the objects that have `None`.
    fn update(&self, objects: &[(Listed, Option<Match>)]) -> Result<(), LedgerError>;

    /// The snapshots that earlier passes found removed. The OSD map forgets them once they are trimmed.
    fn removed_snaps(&self) -> Result<BTreeSet<SnapId>, LedgerError>;

    fn add_removed_snaps(&self, snaps: &BTreeSet<SnapId>) -> Result<(), LedgerError>;
}
