//! `cargo xtask sim`: the cluster simulation. Arguments go to `loligo-sim`; without any, 500 seeds.
//! `--quorum [--seeds N]` is the monitors' alone, `--cloud [--seeds N]` that of the cloud with its hosts.
//! With `--fs`, arguments go to `loligo-fs-sim`, the simulation of a file system, and with `--s3` to
//! `loligo-s3-sim`.

use crate::build::{Profile, SAME_FEATURES};
use crate::util::{self, run};
use anyhow::Context;
use std::process::Command;
use std::time::Duration;

/// Seeds of a simulation that is a test, when none are given.
const SEEDS: &str = "1000";
/// Its time limit.
const LIMIT: Duration = Duration::from_secs(3600);

/// Builds and runs it.
pub fn task(args: &[String]) -> anyhow::Result<()> {
    let mut args = args.to_vec();
    if util::take_flag(&mut args, "--quorum") {
        return as_test("quorum", &["--release", "--package", "quorum", "--test", "sim"], &args);
    }
    if util::take_flag(&mut args, "--cloud") {
        let with_planted_bugs = ["--", "--include-ignored", "--nocapture"];
        let test = ["--package", "agent-core", "--test", "it", "sim::"];
        let test = [&SAME_FEATURES[..], &test, &with_planted_bugs].concat();
        return as_test("cloud", &test, &args);
    }
    let profile = Profile::Dev.unless_chosen()?;
    let chosen = [("--fs", "fs-sim"), ("--s3", "s3-sim")]
        .into_iter()
        .find(|(flag, _)| util::take_flag(&mut args, flag));
    let package = chosen.map_or("sim", |(_, package)| package);
    profile.build(&[package])?;
    let program = profile.dir().join(format!("loligo-{package}"));
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    run(&program.to_string_lossy(), &args)
}

/// Runs a simulation that is a test. It reads the number of its seeds from `<NAME>_SEEDS`.
fn as_test(name: &str, test: &[&str], args: &[String]) -> anyhow::Result<()> {
    let seeds = match args {
        [] => SEEDS,
        [flag, n] if flag == "--seeds" => n,
        _ => anyhow::bail!("usage: cargo xtask sim --{name} [--seeds N]"),
    };
    seeds.parse::<u64>().with_context(|| format!("--seeds {seeds:?} is no number"))?;
    let mut c = Command::new("cargo");
    c.args(["test", "--locked", "--quiet"]).args(test);
    util::run_limited(c.env(format!("{}_SEEDS", name.to_uppercase()), seeds), LIMIT)?;
    println!("{name}: {seeds} seeds without a finding");
    Ok(())
}
