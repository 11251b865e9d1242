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

/// The files that match one of these patterns, or else all. Those that are not committed yet count, too.
pub fn files(patterns: &[&str]) -> anyhow::Result<Vec<String>> {
    let listed =
        output(&[&["ls-files", "-z", "--cached", "--others", "--exclude-standard"], patterns].concat())?;
    Ok(listed.split('\0').filter(|path| util::root().join(path).is_file()).map(str::to_owned).collect())
}

/// The files that differ between a commit and the work tree, untracked ones too. A moved file counts at both
/// places.
pub fn changed_since(revision: &str) -> anyhow::Result<Vec<String>> {
    let tracked = output(&["diff", "-z", "--name-only", "--no-renames", "--end-of-options", revision, "--"])?;
    let untracked = output(&["ls-files", "-z", "--others", "--exclude-standard"])?;
    Ok((tracked + &untracked).split_terminator('\0').map(str::to_owned).collect())
}
