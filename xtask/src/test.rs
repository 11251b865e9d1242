//! `cargo xtask test`: the short tier, which CI runs; `--long`; and the edit loop, `cargo xtask test FOLDER`.
//!
//! The jobs of a tier ([`crate::jobs`]) run from one queue. All run even when one has failed, and the end
//! tells of each failure.

use crate::build::SAME_FEATURES;
use crate::jobs::{self, Job, Tier};
use crate::queue::{self, Outcome, Verdict};
use crate::workspace::{self, Package};
use crate::{packages, util};
use anyhow::{Context, ensure};
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

const USAGE: &str = "usage: cargo xtask test [--long] [--list] [--job NAME]...
       cargo xtask test FOLDER|CRATE... [-- TEST...]    their unit tests
       cargo xtask test --long FOLDER...                the long tier's jobs of these subjects";

/// What a reader with little room needs of a failed job's log: each line that says FAILED (or a panic) with
/// the lines after it, then the end.
fn telling(path: &Path) -> String {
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

/// A folder of `crates` or a crate, as a shell completes it or by its bare name.
fn bare(folder: &str) -> &str {
    folder.trim_start_matches("./").trim_start_matches("crates/").trim_end_matches('/')
}

/// The crates that a word names. A folder goes before a crate of the same name: that is `mon/mon`.
fn select<'a>(all: &'a [Package], word: &str) -> anyhow::Result<Vec<&'a Package>> {
    let folder = Path::new("crates").join(bare(word));
    let mut found: Vec<&Package> = all.iter().filter(|p| p.dir.starts_with(&folder)).collect();
    if found.is_empty() {
        found.extend(all.iter().find(|p| p.name == bare(word)));
    }
    ensure!(!found.is_empty(), "no folder of crates/ and no crate is called {word:?}");
    Ok(found)
}

/// Whether a crate's source has a block of code in a comment. rustdoc needs a second to find that it has
/// none.
fn may_have_doctests(package: &Package) -> bool {
    let mut files = Vec::new();
    crate::tidy::sources(&util::root().join(&package.dir).join("src"), &mut files);
    let is_fence = |line: &str| line.trim_start().starts_with("//") && line.contains("```");
    files.iter().any(|file| fs::read_to_string(file).is_ok_and(|text| text.lines().any(is_fence)))
}

/// Runs the tests of these crates, with the profile and the features of every other build.
fn unit(words: &[String], filters: &[String]) -> anyhow::Result<()> {
    let all = workspace::packages()?;
    let selected: Vec<Vec<&Package>> =
        words.iter().map(|w| select(&all, w)).collect::<anyhow::Result<_>>()?;
    // It is among them anyway, and its dependencies would be built for a test of nothing.
    let selected: Vec<&Package> =
        selected.into_iter().flatten().filter(|p| p.name != SAME_FEATURES[1]).collect();
    if selected.iter().any(|p| p.has_integration_tests) {
        // Stock's tools are their oracles.
        packages::ensure(&[packages::CLIENTS, packages::STOCK].concat())?;
    }
    let run = |targets: &str, crates: &[&Package]| -> anyhow::Result<bool> {
        let mut cargo = Command::new("cargo");
        cargo.args(["test", "--locked", "--no-fail-fast", targets]).args(SAME_FEATURES);
        cargo.args(crates.iter().flat_map(|p| ["--package", &p.id])).arg("--").args(filters);
        // The same cases for everyone; `cargo test` by hand takes new ones each time.
        let seed = std::env::var_os("PROPTEST_RNG_SEED").unwrap_or("1".into());
        Ok(cargo.env("PROPTEST_RNG_SEED", seed).env("LOLIGO_ORACLES", "1").status()?.success())
    };
    let documented: Vec<&Package> = selected.iter().copied().filter(|p| may_have_doctests(p)).collect();
    let has_passed = run("--tests", &selected)? && (documented.is_empty() || run("--doc", &documented)?);
    ensure!(has_passed, "tests of {} failed", words.join(" "));
    Ok(())
}

/// The wanted jobs, and all that they come after.
fn with_prerequisites(all: Vec<Job>, is_wanted: impl Fn(&Job) -> bool) -> Vec<Job> {
    let mut names: BTreeSet<String> = all.iter().filter(|j| is_wanted(j)).map(|j| j.name.clone()).collect();
    // A job stands behind those that it comes after.
    for job in all.iter().rev() {
        if names.contains(&job.name) {
            names.extend(job.needs.after.iter().map(|name| name.to_string()));
        }
    }
    all.into_iter().filter(|job| names.contains(&job.name)).collect()
}

fn report(mut outcomes: Vec<Outcome>, wall: Duration) -> anyhow::Result<()> {
    outcomes.sort_by_key(|o| Reverse(o.cpu));
    let minutes = |d: Duration| d.as_secs_f64() / 60.0;
    let cpu = minutes(outcomes.iter().map(|o| o.cpu).sum());
    let sum =
        format!("{} jobs in {:.1} minutes, with {cpu:.1} minutes of CPU", outcomes.len(), minutes(wall));
    let rows: String = outcomes.iter().map(|o| o.row() + "\n").collect();
    fs::write("target/test/jobs.txt", format!("{}\n{rows}{sum}\n", Outcome::HEAD))?;
    let failed: Vec<&Outcome> = outcomes.iter().filter(|o| o.verdict != Verdict::Passed).collect();
    for outcome in failed.iter().filter(|o| o.verdict != Verdict::NotRun) {
        let log = queue::log(&outcome.name);
        println!("\n-- {}; of {}:\n{}", outcome.name, log.display(), telling(&log));
    }
    println!("{sum} (by CPU time: target/test/jobs.txt)");
    let names: Vec<&str> = failed.iter().map(|o| o.name.as_str()).collect();
    ensure!(names.is_empty(), "{} did not pass: {}", names.len(), names.join(" "));
    Ok(())
}

/// The task.
pub fn task(args: &[String]) -> anyhow::Result<()> {
    let mut parts = args.splitn(2, |word| word == "--");
    let (mut args, filters) = (parts.next().unwrap_or_default().to_vec(), parts.next().unwrap_or_default());
    // Without a terminal the output is what this flag asks for.
    util::take_flag(&mut args, "--ci");
    let tier = if util::take_flag(&mut args, "--long") { Tier::Long } else { Tier::Short };
    let is_list = util::take_flag(&mut args, "--list");
    let mut names = Vec::new();
    while let Some(name) = util::take_value(&mut args, "--job")? {
        names.push(name);
    }
    ensure!(args.iter().all(|word| !word.starts_with('-')), USAGE);
    if tier == Tier::Short && !args.is_empty() {
        ensure!(!is_list && names.is_empty(), USAGE);
        return unit(&args, filters);
    }
    ensure!(filters.is_empty(), USAGE);
    let all = jobs::of(tier)?;
    for name in &names {
        all.iter()
            .find(|j| j.name == *name)
            .with_context(|| format!("no job {name:?} in this tier: see --list"))?;
    }
    for folder in &args {
        let is_known = all.iter().any(|j| j.subject == bare(folder));
        ensure!(is_known, "the long tier has no job of {folder:?}: see --list");
    }
    let is_named = |job: &Job| names.contains(&job.name) || args.iter().any(|f| job.subject == bare(f));
    let jobs = with_prerequisites(all, |job| names.is_empty() && args.is_empty() || is_named(job));
    if is_list {
        jobs.iter().for_each(|j| println!("{:<25} {:<9} {}", j.name, j.subject, j.command.join(" ")));
        return Ok(());
    }
    let start = Instant::now();
    let outcomes = queue::run(&jobs)?;
    report(outcomes, start.elapsed())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_word_names_a_folder_before_a_crate() {
        let all = workspace::packages().unwrap();
        let names = |word| select(&all, word).unwrap().iter().map(|p| p.name.clone()).collect::<Vec<_>>();
        assert!(names("mon").contains(&"mgr-core".to_owned()));
        assert_eq!(names("./crates/mon/"), names("mon"));
        assert_eq!([names("mon/mon"), names("pg"), names("xtask")], [["mon"], ["pg"], ["xtask"]]);
        assert!(select(&all, "nothing").is_err());
    }

    #[test]
    fn a_job_brings_those_that_it_comes_after() {
        let jobs = with_prerequisites(jobs::of(Tier::Short).unwrap(), |job| job.name == "unit/osd");
        let names: Vec<&str> = jobs.iter().map(|job| job.name.as_str()).collect();
        assert_eq!(names, ["packages", "build", "build-tests", "unit/osd"]);
    }

    #[test]
    fn the_examples_of_the_client_crates_run() {
        let all = workspace::packages().unwrap();
        let has = |name| may_have_doctests(select(&all, name).unwrap()[0]);
        assert!(has("rados") && has("rbd") && !has("dice"));
    }
}
