//! `cargo xtask test FOLDER` and `--oracles`: the Rust tests of some crates, and those that need stock.

use crate::build::SAME_FEATURES;
use crate::workspace::{self, Package};
use crate::{packages, util};
use anyhow::ensure;
use std::fs;
use std::process::Command;

/// How a test that needs stock's tools says so. It has [`ORACLE`] in its path.
const NEEDS_STOCK: &str = "#[ignore = \"needs stock";
const ORACLE: &str = "oracle";

fn has_oracles(package: &Package) -> bool {
    let files = workspace::sources(&util::root().join(&package.dir));
    let has_one = |text: String| text.lines().any(|line| line.trim_start().starts_with(NEEDS_STOCK));
    files.iter().any(|file| fs::read_to_string(file).is_ok_and(has_one))
}

/// Runs `cargo test` with the features of every other build.
fn passes(crates: &[&Package], arguments: &[&str]) -> anyhow::Result<bool> {
    let mut cargo = Command::new("cargo");
    cargo.args(["test", "--locked", "--no-fail-fast"]).args(SAME_FEATURES);
    cargo.args(crates.iter().flat_map(|p| ["--package", &p.id])).args(arguments);
    Ok(cargo.status()?.success())
}

fn oracles_pass(crates: &[&Package]) -> anyhow::Result<bool> {
    let crates: Vec<&Package> = crates.iter().copied().filter(|package| has_oracles(package)).collect();
    if crates.is_empty() {
        return Ok(true);
    }

    packages::ensure(&[packages::CLIENTS, packages::STOCK].concat())?;
    passes(&crates, &["--tests", "--", "--ignored", ORACLE])
}

/// Runs the tests that compare us with stock's tools, which `cargo test` ignores.
pub fn run_oracles() -> anyhow::Result<()> {
    let all = workspace::packages()?;
    ensure!(oracles_pass(&Vec::from_iter(&all))?, "tests with stock's tools failed");
    Ok(())
}

/// Runs the tests of these crates. Without filters, their oracles follow.
pub fn run(names: &[String], filters: &[String]) -> anyhow::Result<()> {
    let all = workspace::packages()?;
    let selected = workspace::select_all(&all, names)?;
    let arguments: Vec<&str> = ["--"].into_iter().chain(filters.iter().map(String::as_str)).collect();

    ensure!(passes(&selected, &arguments)?, "tests of {} failed", names.join(" "));
    ensure!(!filters.is_empty() || oracles_pass(&selected)?, "tests with stock's tools failed");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Otherwise no job would run it.
    #[test]
    fn each_test_that_needs_stock_is_called_an_oracle() {
        let mut count = 0;
        for file in workspace::sources(&util::root().join("crates")) {
            let text = fs::read_to_string(&file).unwrap();
            let is_in_module = file.file_name().unwrap().to_string_lossy().contains(ORACLE);
            for rest in text.split(NEEDS_STOCK).skip(1) {
                let signature = rest.lines().find(|line| line.contains("fn ")).unwrap();
                assert!(is_in_module || signature.contains(ORACLE), "{}: {signature}", file.display());
                count += 1;
            }
        }

        assert!(count > 0);
    }
}
