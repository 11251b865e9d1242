//! [`LeftOut`]: the files or objects that a backup lacks, beside all others that it has.

use anyhow::ensure;
use serde::{Deserialize, Serialize};
use std::fmt;

/// A manifest and a message name so many. The log names all.
const NAMED_MAX: usize = 3;
/// With more that cannot be read, the source is broken, and its backup must not displace a good one.
const UNREADABLE_MAX: usize = 100;

#[derive(Serialize, Deserialize, Clone, Debug, Default)]
pub struct LeftOut {
    count: usize,
    /// The names of the first ones, each with the reason.
    first: Vec<String>,
    #[serde(skip)]
    unreadable: usize,
}

impl LeftOut {
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    pub fn has_unreadable(&self) -> bool {
        self.unreadable > 0
    }

    pub(crate) fn add(&mut self, name: &str, why: impl fmt::Display) {
        tracing::warn!("{name} is left out: {why}");
        self.count += 1;
        if self.first.len() < NAMED_MAX {
            self.first.push(format!("{name} ({why})"));
        }
    }

    /// For one whose data is damaged, or out of reach. Fails if there are too many of those.
    pub(crate) fn add_unreadable(&mut self, name: &str, why: impl fmt::Display) -> anyhow::Result<()> {
        self.unreadable += 1;
        ensure!(
            self.unreadable <= UNREADABLE_MAX,
            "more than {UNREADABLE_MAX} cannot be read, as {name}: {why}"
        );
        self.add(name, why);
        Ok(())
    }
}

impl fmt::Display for LeftOut {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the backup is without {}", self.first.join(", "))?;
        match self.count.saturating_sub(self.first.len()) {
            0 => Ok(()),
            more => write!(f, ", and {more} more"),
        }
    }
}
