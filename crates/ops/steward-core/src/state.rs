//! [`State`]: what the leading steward leaves for the next one, and for the monitors.

use crate::Runs;
use crate::alerts::{LINE_MAX, Ledger};
use crate::text::shorten;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// One line of a health check that the monitors show among their own.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Check {
    /// Such as `BACKUP_FAILED`.
    pub code: String,
    /// It is more than a warning.
    pub is_error: bool,
    /// Its first word names what it is about.
    pub message: String,
}

impl Check {
    /// A warning, cut to one short line.
    pub fn warning(code: &str, message: impl AsRef<str>) -> Check {
        Check { code: code.to_owned(), is_error: false, message: shorten(message.as_ref(), LINE_MAX) }
    }

    /// The same as an error.
    pub fn error(code: &str, message: impl AsRef<str>) -> Check {
        Check { is_error: true, ..Check::warning(code, message) }
    }
}

/// The value of [`crate::keys::STATE`].
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(default)]
pub struct State {
    /// What is wrong beside the storage.
    pub checks: Vec<Check>,
    /// By schedule.
    pub runs: BTreeMap<String, Runs>,
    /// What was reported.
    pub ledger: Ledger,
    /// When the disks' health was last read.
    pub scraped: i64,
}
