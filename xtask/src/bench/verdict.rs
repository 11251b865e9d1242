//! Verdicts on measured figures.
//!
//! A floor is what loligo has reached, and a run that misses one fails. An aim is not reached yet, and is
//! only printed. A figure with an aim has a lower floor, with room for noise, so a regression still fails.

use anyhow::ensure;
use std::fmt;

/// A bound of a figure.
#[derive(Clone, Copy, Debug)]
pub enum Bound {
    AtLeast(f64),
    AtMost(f64),
}

impl Bound {
    /// A figure that was not measured meets no bound.
    fn is_met_by(self, figure: Option<f64>) -> bool {
        figure.is_some_and(|figure| match self {
            Bound::AtLeast(bound) => figure.is_finite() && figure >= bound,
            Bound::AtMost(bound) => figure <= bound,
        })
    }
}

impl fmt::Display for Bound {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Bound::AtLeast(bound) => write!(f, "{bound}"),
            Bound::AtMost(bound) => write!(f, "at most {bound}"),
        }
    }
}

/// A figure with its bounds.
#[derive(Debug)]
pub struct Check {
    pub name: String,
    pub measured: Option<f64>,
    pub floor: Option<Bound>,
    pub aim: Option<Bound>,
}

impl Check {
    fn misses(&self, bound: Option<Bound>) -> bool {
        bound.is_some_and(|bound| !bound.is_met_by(self.measured))
    }

    /// The last column of the table.
    pub fn verdict(&self) -> &'static str {
        match (self.misses(self.floor), self.misses(self.aim)) {
            (true, _) => "**floor missed**",
            (false, true) => "aim not reached",
            (false, false) => "holds",
        }
    }
}

/// The checks in Markdown.
pub fn table(checks: &[Check]) -> String {
    let mut text = String::from("\n| figure | floor | aim | measured | |\n|---|---|---|---|---|\n");
    for check in checks {
        let [floor, aim] = [check.floor, check.aim].map(|b| b.map(|b| b.to_string()).unwrap_or_default());
        let measured = check.measured.map_or("none".to_owned(), |figure| format!("{figure:.2}"));
        text += &format!("| {} | {floor} | {aim} | {measured} | {} |\n", check.name, check.verdict());
    }
    text
}

/// Fails with the names of the figures that miss their floors.
pub fn ensure_floors(checks: &[Check]) -> anyhow::Result<()> {
    let missed: Vec<&str> = checks.iter().filter(|c| c.misses(c.floor)).map(|c| c.name.as_str()).collect();
    ensure!(missed.is_empty(), "floors are missed: {}", missed.join("; "));
    Ok(())
}
