//! `cargo xtask sim`: the cluster simulation. Arguments go to `loligo-sim`; without any, 500 seeds.
//! `--quorum [--seeds N]` is the monitors' alone, `--cloud [--seeds N]` that of the cloud with its hosts.
//! With `--fs`, arguments go to `loligo-fs-sim`, the simulation of a file system. With `--s3` they go to
//! `loligo-s3-sim`, and with `--rbd` to `loligo-rbd-sim`.

use crate::build::{Profile, SAME_FEATURES};
use crate::util::{self, run};
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

/// Seeds of a simulation that is a test, when none are given.
const SEEDS: u64 = 1000;
/// From so many seeds on, an optimized build pays.
const MANY_SEEDS: u64 = 200;
/// The time limit of a simulation that is a test.
const LIMIT: Duration = Duration::from_secs(3600);

pub fn task(mut args: Vec<String>) -> anyhow::Result<()> {
    if util::take_flag(&mut args, "--quorum") {
        return as_test("quorum", &["--release", "--package", "quorum", "--test", "sim"], args);
    }

    if util::take_flag(&mut args, "--cloud") {
        let with_planted_bugs = ["--", "--include-ignored", "--nocapture"];
        let test = ["--package", "agent-core", "--test", "it", "sim::"];
        let test = [&SAME_FEATURES[..], &test, &with_planted_bugs].concat();
        return as_test("cloud", &test, args);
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

fn build_optimized() -> anyhow::Result<PathBuf> {
    let mut args = vec!["build", "--locked", "--profile", "sim"];
    args.extend(
        ["sim", "fs-sim", "s3-sim", "rbd-sim"].into_iter().flat_map(|package| ["--package", package]),
    );
    run("cargo", &args)?;
    Ok(Profile::Dev.dir().with_file_name("sim"))
}

/// Runs a simulation that is a test. It reads the number of its seeds from `<NAME>_SEEDS`.
fn as_test(name: &str, test: &[&str], mut args: Vec<String>) -> anyhow::Result<()> {
    let seeds = util::take_number(&mut args, "--seeds")?.unwrap_or(SEEDS);
    anyhow::ensure!(args.is_empty(), "usage: cargo xtask sim --{name} [--seeds N]");

    let mut c = Command::new("cargo");
    c.args(["test", "--locked", "--quiet"]).args(test);
    util::run_limited(c.env(format!("{}_SEEDS", name.to_uppercase()), seeds.to_string()), LIMIT)?;
    println!("{name}: {seeds} seeds without a finding");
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
