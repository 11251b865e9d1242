//! What a part of the benchmark is given, and what it answers.

use super::verdict::Check;
use crate::build::Profile;
use crate::cluster::Kind;
use std::path::PathBuf;

/// What a cluster is measured as.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    Stock,
    Loligo,
    Baseline,
}

impl Role {
    pub fn name(self) -> &'static str {
        ["stock", "loligo", "baseline"][self as usize]
    }
}

/// Daemons that are measured.
pub struct Subject {
    pub role: Role,
    pub kind: Kind,
    /// Empty for stock.
    pub program: PathBuf,
}

/// What the command line selects.
pub struct Run {
    pub subjects: Vec<Subject>,
    pub profile: Profile,
    pub seconds: u64,
    pub rounds: usize,
}

impl Run {
    /// Every other round is in reverse order, so a machine that slows down favours nobody.
    pub fn turns(&self, rounds: usize) -> impl Iterator<Item = &Subject> {
        let n = self.subjects.len();
        (0..rounds * n)
            .map(move |i| &self.subjects[if (i / n).is_multiple_of(2) { i % n } else { n - 1 - i % n }])
    }
}

/// What a part has found. A comparison is empty when one of its sides did not run.
#[derive(Default)]
pub struct Report {
    /// loligo beside stock.
    pub tables: String,
    pub checks: Vec<Check>,
    /// loligo beside the baseline.
    pub baseline: String,
    pub baseline_checks: Vec<Check>,
}
