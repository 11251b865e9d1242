//! Questions to git about this checkout.

use crate::util;
use anyhow::{Context, ensure};
use std::process::Command;

/// What a command of git prints.
pub fn output(args: &[&str]) -> anyhow::Result<String> {
    let out = Command::new("git").args(args).current_dir(util::root()).output().context("cannot run git")?;
    ensure!(out.status.success(), "git {}: {}", args.join(" "), String::from_utf8_lossy(&out.stderr).trim());
    Ok(String::from_utf8(out.stdout)?)
}

/// The commit that is checked out.
pub fn head() -> anyhow::Result<String> {
    Ok(output(&["rev-parse", "--short=12", "HEAD"])?.trim().to_owned())
}

/// The files that differ between a commit and the work tree, untracked ones too. A moved file counts at both
/// places.
pub fn changed_since(revision: &str) -> anyhow::Result<Vec<String>> {
    let tracked = output(&["diff", "-z", "--name-only", "--no-renames", "--end-of-options", revision, "--"])?;
    let untracked = output(&["ls-files", "-z", "--others", "--exclude-standard"])?;
    Ok((tracked + &untracked).split_terminator('\0').map(str::to_owned).collect())
}
