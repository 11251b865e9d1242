//! `cargo xtask sim`: the cluster simulation. Arguments go to `loligo-sim`; without any, 500 seeds.
//! With `--fs`, `--s3` or `--rbd` they go to `loligo-fs-sim`, `loligo-s3-sim` or `loligo-rbd-sim`.
//! `--quorum` is the monitors' alone, and `--cloud` that of the cloud with its hosts. Both take `--seeds N`
//! and `--start S`.

use crate::build::{Profile, SAME_FEATURES};
use crate::util::{self, run};
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

/// Seeds of a simulation that is a test, when none are given.
const SEEDS: u64 = 1000;
/// From so many seeds on, an optimized build pays.
const MANY_SEEDS: u64 = 100;
/// The time limit of a simulation that is a test.
const LIMIT: Duration = Duration::from_secs(3 * 3600);

const OPTIMIZED: [&str; 2] = ["--profile", "sim"];

/// The simulations that are test programs.
const QUORUM: [&str; 4] = ["--package", "quorum", "--test", "sim"];
const CLOUD: [&str; 4] = ["--package", "agent-core", "--test", "it"];

pub fn task(mut args: Vec<String>) -> anyhow::Result<()> {
    if util::take_flag(&mut args, "--quorum") {
        return as_test("quorum", &QUORUM, args);
    }

    if util::take_flag(&mut args, "--cloud") {
        return as_test("cloud", &[&CLOUD[..], &["sim::"]].concat(), args);
    }

    let chosen = [("--fs", "fs-sim"), ("--s3", "s3-sim"), ("--rbd", "rbd-sim")]
        .into_iter()
        .find(|(flag, _)| util::take_flag(&mut args, flag));
    let package = chosen.map_or("sim", |(_, package)| package);
    let profile = Profile::Dev.unless_chosen()?;
    let folder = if profile == Profile::Dev && has_many_seeds(&args) {
        build_optimized()?
    } else {
        profile.build(&[package])?;
        profile.dir()
    };

    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    run(&folder.join(format!("loligo-{package}")).to_string_lossy(), &args)
}

fn has_many_seeds(args: &[String]) -> bool {
    let is_few = |pair: &[String]| {
        pair[0] == "--seed" || pair[0] == "--seeds" && pair[1].parse().is_ok_and(|n: u64| n < MANY_SEEDS)
    };
    !args.windows(2).any(is_few) && !args.iter().any(|arg| arg == "--help")
}

/// Builds all simulations, so that no job waits for another's build.
pub fn build_all() -> anyhow::Result<()> {
    build_optimized()?;
    for test in [QUORUM, CLOUD] {
        run("cargo", &[&["test", "--locked", "--no-run"][..], &OPTIMIZED, &test].concat())?;
    }
    Ok(())
}

/// Builds the simulations that are programs, and answers their folder.
fn build_optimized() -> anyhow::Result<PathBuf> {
    let mut args = vec!["build", "--locked"];
    args.extend(OPTIMIZED);
    for package in ["sim", "fs-sim", "s3-sim", "rbd-sim"] {
        args.extend(["--package", package]);
    }

    run("cargo", &args)?;
    Ok(Profile::Dev.dir().with_file_name("sim"))
}

/// Runs a simulation that is a test, and takes its seeds from `testkit::seeds`.
fn as_test(name: &str, test: &[&str], mut args: Vec<String>) -> anyhow::Result<()> {
    let count = util::take_number(&mut args, "--seeds")?.unwrap_or(SEEDS);
    let first: u64 = util::take_number(&mut args, "--start")?.unwrap_or(1);
    anyhow::ensure!(args.is_empty(), "usage: cargo xtask sim --{name} [--seeds N] [--start S]");

    let mut cargo = Command::new("cargo");
    cargo.args(["test", "--locked", "--quiet"]);
    cargo.args(if count < MANY_SEEDS { SAME_FEATURES } else { OPTIMIZED }).args(test);
    // The ignored tests are slow, or plant bugs.
    cargo.args(["--", "--include-ignored", "--nocapture"]);
    cargo.env("LOLIGO_SEEDS", format!("{first}..{}", first.saturating_add(count)));

    util::run_limited(&mut cargo, LIMIT)?;
    println!("{name}: {count} seeds from {first} on without a finding");
    Ok(())
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_few_seeds_wait_for_no_optimized_build() {
        let is_many = |line: &str| super::has_many_seeds(&Vec::from_iter(line.split(' ').map(str::to_owned)));
        assert_eq!(
            ["--erasure", "--seeds 500", "--seeds 8", "--seed 900 --trace"].map(is_many),
            [true, true, false, false]
        );
    }
}
