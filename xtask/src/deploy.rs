//! `cargo xtask package` and `cargo xtask deploy`: the Debian package, and its tests on hosts with systemd.

use crate::{client_lib, packages, util};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

/// A copy of a program or library without debug information.
fn stripped<'a>(file: &Path, copy: &'a str) -> anyhow::Result<&'a str> {
    Path::new(copy).parent().map(std::fs::create_dir_all).transpose()?;
    util::run("strip", &["-o", copy, &file.to_string_lossy()])?;
    Ok(copy)
}

/// Builds `target/package/loligo_VERSION_ARCH.deb`, with the program and the client library.
pub fn package(args: &[String]) -> anyhow::Result<()> {
    const OUT: &str = "target/package";
    let mut args = args.to_vec();
    let program = util::take_value(&mut args, "--loligo")?;
    let library = util::take_value(&mut args, "--client-lib")?;
    anyhow::ensure!(args.is_empty(), "usage: cargo xtask package [--loligo BINARY] [--client-lib FOLDER]");
    let program = program.map_or_else(util::build_dist, |path| Ok(path.into()))?;
    let library = library.map_or_else(|| client_lib::build(client_lib::Profile::Dist), |at| Ok(at.into()))?;
    stripped(&library.join(client_lib::FILE), &format!("{OUT}/{}", client_lib::FILE))?;
    util::run(stripped(&program, &format!("{OUT}/loligo"))?, &["package", "--client-lib", OUT, "--out", OUT])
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
    script.args(["-B", "tests/deploy/run.py", stripped(&program, "target/lab/loligo")?]).args(args);
    util::run_limited(&mut script, Duration::from_secs(3600))
}
