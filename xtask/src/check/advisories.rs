//! `cargo xtask check --advisories`: `Cargo.lock` against RustSec's database, by `cargo-audit`.
//!
//! That tool fetches the database, unless `ADVISORY_DB` names a copy. `.cargo/audit.toml` has the exceptions.

use crate::util;
use std::process::Command;

const VERSION: &str = "0.23.0";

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
    let mut args = vec!["audit", "--deny", "warnings"];
    args.extend(copy.iter().flat_map(|folder| ["--no-fetch", "--db", folder]));
    util::run(&program()?, &args)
}
