//! `cargo xtask test FOLDER`: the unit tests of some crates.

use crate::build::SAME_FEATURES;
use crate::workspace::{self, Package};
use crate::{packages, util};
use anyhow::ensure;
use std::fs;
use std::process::Command;

/// Whether a crate's source has a block of code in a comment. rustdoc needs a second to find that it has
/// none.
fn may_have_doctests(package: &Package) -> bool {
    let files = workspace::sources(&util::root().join(&package.dir).join("src"));
    let is_fence = |line: &str| line.trim_start().starts_with("//") && line.contains("```");
    files.iter().any(|file| fs::read_to_string(file).is_ok_and(|text| text.lines().any(is_fence)))
}

/// Runs the tests of these crates, with the profile and the features of every other build.
pub fn run(names: &[String], filters: &[String]) -> anyhow::Result<()> {
    let all = workspace::packages()?;
    let selected = workspace::select_all(&all, names)?;
    if selected.iter().any(|p| p.has_integration_tests) {
        // Stock's tools are their oracles.
        packages::ensure(&[packages::CLIENTS, packages::STOCK].concat())?;
    }

    let passes = |targets: &str, crates: &[&Package]| -> anyhow::Result<bool> {
        let mut cargo = Command::new("cargo");
        cargo.args(["test", "--locked", "--no-fail-fast", targets]).args(SAME_FEATURES);
        cargo.args(crates.iter().flat_map(|p| ["--package", &p.id])).arg("--").args(filters);
        // The same cases for everyone; `cargo test` by hand takes new ones each time.
        let seed = std::env::var_os("PROPTEST_RNG_SEED").unwrap_or("1".into());
        Ok(cargo.env("PROPTEST_RNG_SEED", seed).env("LOLIGO_ORACLES", "1").status()?.success())
    };

    let documented: Vec<&Package> = selected.iter().copied().filter(|p| may_have_doctests(p)).collect();
    let has_passed =
        passes("--tests", &selected)? && (documented.is_empty() || passes("--doc", &documented)?);
    ensure!(has_passed, "tests of {} failed", names.join(" "));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_examples_of_the_client_crates_run() {
        let all = workspace::packages().unwrap();
        let has = |name| may_have_doctests(workspace::select(&all, name).unwrap()[0]);
        assert!(has("rados") && has("rbd") && !has("rng"));
    }
}
