//! The end of a tier's run: its table, and what the logs of failed jobs say.

use super::queue::{self, Ending, Outcome};
use anyhow::ensure;
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::time::Duration;

/// The gist of a failed job's log: each line with FAILED (or a panic) and the lines after it, then the end.
fn failure_excerpt(path: &Path) -> String {
    const AFTER: usize = 16;
    const LINES_MAX: usize = 80;

    let bytes = fs::read(path).unwrap_or_default();
    let text = String::from_utf8_lossy(&bytes);
    let lines: Vec<&str> = text.lines().collect();
    let mut wanted = BTreeSet::new();
    for (i, line) in lines.iter().enumerate() {
        if ["FAILED", "panicked at", "FOUND in", "error:", "error["].iter().any(|w| line.contains(w)) {
            wanted.extend(i..(i + AFTER).min(lines.len()));
        }
    }

    let end = lines.len().saturating_sub(15);
    let mut shown: Vec<&str> =
        wanted.into_iter().take_while(|i| *i < end).take(LINES_MAX).map(|i| lines[i]).collect();
    shown.push("...");
    shown.extend(&lines[end..]);
    shown.iter().map(|l| format!("    {l}\n")).collect()
}

/// Writes the table, and fails unless all jobs have passed.
pub fn report(mut outcomes: Vec<Outcome>, wall: Duration) -> anyhow::Result<()> {
    outcomes.sort_by_key(|o| Reverse(o.cpu));
    let minutes = |d: Duration| d.as_secs_f64() / 60.0;
    let cpu = minutes(outcomes.iter().map(|o| o.cpu).sum());
    let sum =
        format!("{} jobs in {:.1} minutes, with {cpu:.1} minutes of CPU", outcomes.len(), minutes(wall));
    let rows: String = outcomes.iter().map(|o| o.row() + "\n").collect();
    fs::write("target/test/jobs.txt", format!("{}\n{rows}{sum}\n", Outcome::HEAD))?;

    let failed: Vec<&Outcome> = outcomes.iter().filter(|o| o.ending != Ending::Passed).collect();
    for outcome in failed.iter().filter(|o| o.ending != Ending::NotRun) {
        let log = queue::log(&outcome.name);
        println!("\n-- {}; of {}:\n{}", outcome.name, log.display(), failure_excerpt(&log));
    }

    println!("{sum} (by CPU time: target/test/jobs.txt)");
    let names: Vec<&str> = failed.iter().map(|o| o.name.as_str()).collect();
    ensure!(names.is_empty(), "{} did not pass: {}", names.len(), names.join(" "));
    Ok(())
}
