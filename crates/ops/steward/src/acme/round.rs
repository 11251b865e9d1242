//! [`Round`]: what the work on certificates gets from the steward's loop.

use crate::Cluster;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;
use steward_core::Settings;

/// What the leader knows in one of its rounds.
pub struct Round {
    pub cluster: Cluster,
    pub settings: Settings,
    /// The steward's own folder.
    pub dir: PathBuf,
    /// The time between two rounds.
    pub interval: Duration,
    /// The names of all stewards that should run.
    pub stewards: BTreeSet<String>,
}
