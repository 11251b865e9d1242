//! `cargo xtask bench --short-tier`: the CPU time of the README's test command in a clean clone, beside
//! that of `cargo build`, and of the test command of release 0.5.
//!
//! It counts the whole machine's time, so that daemons which leave their parents count, too.

use super::verdict::{self, Bound, Check};
use crate::page::machine;
use crate::{git, page, procfs, releases, util};
use anyhow::{Context, ensure};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};
use std::{env, fs};

const LIMIT: Duration = Duration::from_secs(2 * 3600);
/// The last release whose test command was `cargo xtask test`. The bound is relative to that command.
const BASELINE: &str = "0.5";
/// Outside the checkout, whose `.cargo` would count in a clone below it.
const CLONE: &str = "/var/tmp/loligo-clone";
/// The beginnings of variables that would choose another profile, or skip a build.
const NOT_INHERITED: [&str; 4] = ["LOLIGO_", "PATIENCE", "CARGO_INCREMENTAL", "CARGO_TARGET_DIR"];

/// The minutes in which any processor worked, by the first line of `/proc/stat`.
fn busy_minutes(stat: &str) -> anyhow::Result<f64> {
    let [user, nice, system, _idle, _iowait, irq, softirq, _steal] = procfs::machine_ticks(stat)?;
    Ok((user + nice + system + irq + softirq) / procfs::TICKS_PER_SECOND as f64 / 60.0)
}

/// The minutes and the CPU minutes of cargo with these arguments at a commit. It must succeed.
fn measure(commit: &str, arguments: &str) -> anyhow::Result<[f64; 2]> {
    let busy = || busy_minutes(&fs::read_to_string("/proc/stat")?);
    let log = util::root().join(format!("target/test/short-tier-{commit}.log"));
    fs::create_dir_all("target/test")?;
    fs::write(&log, "")?;
    if Path::new(CLONE).exists() {
        fs::remove_dir_all(CLONE)?;
    }

    git::output(&["clone", "--quiet", "--no-checkout", ".", CLONE])?;
    git::output(&["-C", CLONE, "checkout", "--quiet", commit])?;
    let mut run = Command::new("cargo");
    run.args(arguments.split(' ')).current_dir(CLONE);
    for (name, _) in env::vars().filter(|(name, _)| NOT_INHERITED.iter().any(|n| name.starts_with(n))) {
        run.env_remove(name);
    }

    let start = Instant::now();
    let before = busy()?;
    util::with_heartbeat(&format!("running cargo {arguments}"), || util::run_logged(run, &log, LIMIT))?;

    let figures = [start.elapsed().as_secs_f64() / 60.0, busy()? - before];
    fs::remove_dir_all(CLONE)?;
    Ok(figures)
}

pub fn task(args: Vec<String>) -> anyhow::Result<()> {
    ensure!(args.is_empty(), "usage: cargo xtask bench --short-tier");
    let baseline = releases::find(BASELINE)?.with_context(|| format!("there is no release {BASELINE}"))?;
    let head = git::head()?;
    let build = measure(&head, "build")?;
    let tests = measure(&head, "test --workspace")?;
    let released = measure(&baseline.commit, "xtask test")?;

    let released_name = format!("`cargo xtask test` of {BASELINE}");
    let rows = [("`cargo build`", build), ("`cargo test --workspace`", tests), (&released_name, released)];
    let mut text = format!("Measured on {}.\n\n| | minutes | CPU minutes |\n|---|---|---|\n", machine());
    for (name, [wall, cpu]) in rows {
        text += &format!("| {name} | {wall:.1} | {cpu:.1} |\n");
    }

    let checks = [
        Check::new("CPU time, times the build's", tests[1] / build[1], Bound::AtMost(2.0)),
        Check::new(format!("CPU time, times {BASELINE}'s"), tests[1] / released[1], Bound::AtMost(0.6)),
    ];

    text += &verdict::table(&checks);
    println!("{text}");
    page::write("bench --short-tier", &text)
}

#[cfg(test)]
mod tests {
    #[test]
    fn waiting_and_stolen_time_is_not_work() {
        let stat = "cpu  6000 3000 1500 99999 777 600 900 555 0 0\ncpu0 1 1 1 1 1 1 1 1 0 0\n";
        assert_eq!(super::busy_minutes(stat).unwrap(), 2.0);
        assert!(super::busy_minutes("cpu 1 2\n").is_err());
    }
}
