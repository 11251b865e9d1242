//! `cargo xtask package` and `cargo xtask deploy`: the Debian package, and its tests on hosts with systemd.

use crate::{packages, util};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

/// A copy of the program without debug information, in a folder of `target`.
fn stripped(program: &Path, folder: &str) -> anyhow::Result<String> {
    std::fs::create_dir_all(folder)?;
    let copy = format!("{folder}/loligo");
    util::run("strip", &["-o", &copy, &program.to_string_lossy()])?;
    Ok(copy)
}

/// Builds `target/package/loligo_VERSION_ARCH.deb`.
pub fn package(args: &[String]) -> anyhow::Result<()> {
    let mut args = args.to_vec();
    let given = util::take_value(&mut args, "--loligo")?;
    anyhow::ensure!(args.is_empty(), "usage: cargo xtask package [--loligo BINARY]");
    let program = given.map_or_else(util::build_dist, |path| Ok(path.into()))?;
    util::run(&stripped(&program, "target/package")?, &["package", "--out", "target/package"])
}

/// Runs `tests/deploy/run.py`, which has the usage.
pub fn test(args: &[String]) -> anyhow::Result<()> {
    let mut args = args.to_vec();
    let given = util::take_value(&mut args, "--loligo")?;
    packages::ensure(packages::CLIENTS)?;
    packages::ensure(packages::OPENSTACK)?;
    packages::ensure(packages::LAB)?;
    let program = given.map_or_else(util::build_loligo, |path| Ok(path.into()))?;
    let mut script = Command::new("/usr/bin/python3");
    script.args(["-B", "tests/deploy/run.py", &stripped(&program, "target/lab")?]).args(args);
    util::run_limited(&mut script, Duration::from_secs(3600))
}
