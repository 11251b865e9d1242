//! `cargo xtask test FOLDER` and `--ignored`: Rust tests, with those that the test command leaves to CI.

use crate::build::SAME_FEATURES;
use crate::workspace::{self, Package};
use crate::{packages, util};
use anyhow::ensure;
use std::fs;
use std::path::Path;
use std::process::Command;

/// The beginnings of the reasons of the ignored tests that CI runs.
const NEEDS_STOCK: &str = "needs stock";
const SLOW: &str = "slow";

/// A test with `#[ignore]`.
#[derive(Debug, PartialEq)]
struct Ignored {
    name: String,
    reason: String,
}

impl Ignored {
    fn is_for_ci(&self) -> bool {
        self.reason.starts_with(NEEDS_STOCK) || self.reason.starts_with(SLOW)
    }
}

fn ignored_in_text(source: &str) -> Vec<Ignored> {
    let parse = |rest: &str| {
        let (reason, rest) = rest.split_once("\"]")?;
        let (name, _) = rest.split_once("fn ")?.1.split_once('(')?;
        Some(Ignored { name: name.to_owned(), reason: reason.to_owned() })
    };
    source.split("#[ignore = \"").skip(1).filter_map(parse).collect()
}

fn ignored_below(folder: &Path) -> Vec<Ignored> {
    let files = workspace::sources(&util::root().join(folder));
    let texts = files.iter().filter_map(|file| fs::read_to_string(file).ok());
    texts.flat_map(|text| ignored_in_text(&text)).collect()
}

/// Runs `cargo test` with the features of every other build.
fn cargo_test(crates: &[&Package], targets: &[&str], arguments: &[String]) -> anyhow::Result<()> {
    let mut cargo = Command::new("cargo");
    cargo.args(["test", "--locked", "--no-fail-fast"]).args(targets).args(SAME_FEATURES);
    cargo.args(crates.iter().flat_map(|p| ["--package", &p.id])).arg("--").args(arguments);
    ensure!(cargo.status()?.success(), "tests have failed");
    Ok(())
}

/// Installs what these crates' tests for CI need. Answers the arguments that skip the other ignored tests.
fn prepare(crates: &[&Package]) -> anyhow::Result<Vec<String>> {
    let ignored: Vec<Ignored> = crates.iter().flat_map(|package| ignored_below(&package.dir)).collect();
    if ignored.iter().any(|test| test.reason.starts_with(NEEDS_STOCK)) {
        packages::ensure(&[packages::CLIENTS, packages::STOCK].concat())?;
    }

    let others = ignored.into_iter().filter(|test| !test.is_for_ci());
    Ok(others.flat_map(|test| ["--skip".to_owned(), test.name]).collect())
}

/// Runs the tests that the test command leaves to CI.
pub fn run_ignored() -> anyhow::Result<()> {
    let all = workspace::packages()?;
    let has_some = |package: &&Package| ignored_below(&package.dir).iter().any(Ignored::is_for_ci);
    let crates: Vec<&Package> = all.iter().filter(has_some).collect();

    let mut arguments = prepare(&crates)?;
    arguments.push("--ignored".to_owned());
    cargo_test(&crates, &["--tests"], &arguments)
}

/// Runs all tests of these crates that CI runs, unless the filters say which ignored ones they want.
pub fn run(names: &[String], filters: &[String]) -> anyhow::Result<()> {
    let all = workspace::packages()?;
    let crates = workspace::select_all(&all, names)?;
    let skips = prepare(&crates)?;

    let mut arguments = filters.to_vec();
    if !filters.iter().any(|filter| filter == "--ignored" || filter == "--include-ignored") {
        arguments.extend(skips);
        arguments.push("--include-ignored".to_owned());
    }

    cargo_test(&crates, &[], &arguments)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reason_belongs_to_the_next_function() {
        let source = "fn a() {}\n#[test]\n#[ignore = \"slow: CI runs it\"]\nasync fn b() {}\n";
        assert_eq!(
            ignored_in_text(source),
            [Ignored { name: "b".into(), reason: "slow: CI runs it".into() }]
        );
    }

    /// `--skip` takes every test whose name contains its argument.
    #[test]
    fn no_test_for_ci_is_skipped_with_another() {
        let (for_ci, others): (Vec<_>, Vec<_>) =
            ignored_below(Path::new("crates")).into_iter().partition(Ignored::is_for_ci);
        assert!(!for_ci.is_empty());

        for test in for_ci {
            assert_eq!(others.iter().find(|other| test.name.contains(&other.name)), None, "{}", test.name);
        }
    }
}
