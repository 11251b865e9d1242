//! `cargo xtask check` (read-only) and `cargo xtask fix` (writes).

pub mod advisories;
mod bindings;
mod cycles;
mod lint;
pub mod manual;
mod subjects;
mod tidy;

use crate::build::SAME_FEATURES;
use crate::util::run;
use crate::workspace;

/// Crates with a feature for tests, which a build of the workspace turns on and the shipped program has not.
/// Those that need `raft` would take minutes more: the long tier builds them as shipped.
const WITH_TEST_FEATURES: [&str; 4] = ["mds-core", "osd-ops", "pg", "store-core"];

fn tidy_rules() -> anyhow::Result<()> {
    run("cargo", &["fmt", "--all", "--check"])?;

    let problems = [tidy::problems()?, manual::problems(&manual::read_tree()?)].concat();
    for problem in &problems {
        eprintln!("tidy: {problem}");
    }
    anyhow::ensure!(problems.is_empty(), "{} tidy problems", problems.len());

    lint::scripts()
}

/// Of these crates, or else of all.
fn clippy(crates: &[String]) -> anyhow::Result<()> {
    let all = workspace::packages()?;
    let named = workspace::select_all(&all, crates)?;

    // Not `--all-targets`: for benches, which we have none of, it would check crates without tests twice.
    let mut args = vec!["clippy", "--lib", "--bins", "--tests", "--examples", "--locked"];
    args.extend(if named.is_empty() { &["--workspace"][..] } else { &SAME_FEATURES });
    args.extend(named.iter().flat_map(|package| ["--package", &package.id]));
    run("cargo", &[&args[..], &["--", "-D", "warnings"]].concat())?;

    let is_wanted = |name: &&&str| named.is_empty() || named.iter().any(|package| package.name == **name);
    let packages: Vec<&str> =
        WITH_TEST_FEATURES.iter().filter(is_wanted).flat_map(|n| ["--package", n]).collect();
    if packages.is_empty() { Ok(()) } else { run("cargo", &[&["check", "--locked"], &packages[..]].concat()) }
}

/// Formatting, tidy rules, the manual, lints of scripts, clippy, and a check without test features.
pub fn check(args: Vec<String>) -> anyhow::Result<()> {
    match &args[..] {
        [] => tidy_rules().and_then(|()| clippy(&[])),
        [flag] if flag == "--no-clippy" => tidy_rules(),
        [flag] if flag == "--advisories" => advisories::check(),
        [flag, crates @ ..] if flag == "--clippy" => clippy(crates),
        _ => anyhow::bail!("usage: cargo xtask check [--clippy [CRATE]... | --no-clippy | --advisories]"),
    }
}

pub fn fix(args: Vec<String>) -> anyhow::Result<()> {
    anyhow::ensure!(args.is_empty(), "usage: cargo xtask fix");
    run("cargo", &["fmt", "--all"])
}
