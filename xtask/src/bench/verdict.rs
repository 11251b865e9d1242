//! Measured figures beside their aims.
//!
//! A comparison with stock is a report: it depends on the machine, so a missed aim is only printed. Only a
//! loss against another build of our own, measured in pairs of runs, fails a benchmark.

use crate::page;
use anyhow::ensure;
use std::fmt;

/// Times the baseline's IOPS that count as no loss. The rest is the noise of a run.
pub const SAME_SPEED: Bound = Bound::AtLeast(0.9);
/// The same for the CPU time of an operation.
pub const SAME_COST: Bound = Bound::AtMost(1.15);

#[derive(Clone, Copy, Debug)]
pub enum Bound {
    AtLeast(f64),
    AtMost(f64),
}

impl fmt::Display for Bound {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Bound::AtLeast(bound) => write!(f, "{bound}"),
            Bound::AtMost(bound) => write!(f, "at most {bound}"),
        }
    }
}

/// A figure with its aim.
#[derive(Debug)]
pub struct Check {
    pub name: String,
    pub measured: Option<f64>,
    pub aim: Bound,
}

impl Check {
    pub fn new(name: impl Into<String>, measured: impl Into<Option<f64>>, aim: Bound) -> Check {
        Check { name: name.into(), measured: measured.into(), aim }
    }

    /// A figure that was not measured reaches no aim.
    pub fn holds(&self) -> bool {
        self.measured.is_some_and(|figure| match self.aim {
            Bound::AtLeast(bound) => figure.is_finite() && figure >= bound,
            Bound::AtMost(bound) => figure <= bound,
        })
    }
}

/// The checks in Markdown.
pub fn table(checks: &[Check]) -> String {
    let mut text = String::from(page::AIMS);
    for check in checks {
        let measured = check.measured.map_or("none".to_owned(), |figure| format!("{figure:.2}"));
        let verdict = if check.holds() { "holds" } else { "aim not reached" };
        text += &format!("| {} | {} | {measured} | {verdict} |\n", check.name, check.aim);
    }

    text
}

/// The names of the figures that miss their aims.
pub fn missed(checks: &[Check]) -> Vec<&str> {
    checks.iter().filter(|check| !check.holds()).map(|check| check.name.as_str()).collect()
}

/// Fails if a comparison with the baseline misses its aim.
pub fn ensure_no_loss(checks: &[Check]) -> anyhow::Result<()> {
    let losses = missed(checks);
    ensure!(losses.is_empty(), "worse than the baseline: {}", losses.join("; "));
    Ok(())
}
