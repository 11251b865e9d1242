//! `cargo xtask check --advisories`: `Cargo.lock` against RustSec's database, by `cargo-audit`.
//!
//! That tool fetches the database, unless `ADVISORY_DB` names a copy. `.cargo/audit.toml` has the exceptions.

use crate::{git, util};
use anyhow::Context;
use std::fs;
use std::process::Command;

const VERSION: &str = "0.23.0";

/// Where a passed check notes the date of the database, for the record of a release.
pub const DATE: &str = "target/advisories.txt";
/// Where the database is fetched to.
const FETCHED: &str = "target/advisory-db";

/// The one on the path, or else one that is built once.
fn program() -> anyhow::Result<String> {
    if Command::new("cargo-audit").arg("--version").output().is_ok() {
        return Ok("cargo-audit".to_owned());
    }

    util::run(
        "cargo",
        &["install", "--locked", "--root", "target/tools", "--version", VERSION, "cargo-audit"],
    )?;
    Ok("target/tools/bin/cargo-audit".to_owned())
}

/// Fails on each advisory and each warning that has no exception.
pub fn check() -> anyhow::Result<()> {
    let copy = std::env::var("ADVISORY_DB").ok();
    let database = copy.as_deref().unwrap_or(FETCHED);
    let mut args = vec!["audit", "--deny", "warnings", "--db", database];
    args.extend(copy.is_some().then_some("--no-fetch"));
    util::run(&program()?, &args)?;

    // A copy without its history has no date. Plain `git -C` would answer for a checkout around it.
    let git_dir = format!("--git-dir={database}/.git");
    let date =
        git::output(&[&git_dir, "log", "-1", "--format=%cs"]).unwrap_or_else(|_| "unknown\n".to_owned());
    fs::write(util::root().join(DATE), date).context(DATE)
}
