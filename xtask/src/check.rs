//! `cargo xtask check` (read-only) and `cargo xtask fix` (writes).

use crate::{lint, manual, tidy, util::run};

/// Crates with a feature for tests, which a build of the workspace turns on and the shipped program has not.
/// Those that need `raft` would take minutes more: the long tier builds them as shipped.
const WITH_TEST_FEATURES: [&str; 4] = ["mds-core", "osd-ops", "pg", "store-core"];

fn house_rules() -> anyhow::Result<()> {
    run("cargo", &["fmt", "--all", "--check"])?;
    let problems = tidy::problems();
    for p in &problems {
        eprintln!("tidy: {p}");
    }
    anyhow::ensure!(problems.is_empty(), "{} tidy problems", problems.len());
    manual::check()?;
    lint::scripts()
}

fn clippy() -> anyhow::Result<()> {
    run("cargo", &["clippy", "--workspace", "--all-targets", "--locked", "--", "-D", "warnings"])?;
    let packages = WITH_TEST_FEATURES.iter().flat_map(|name| ["--package", name]);
    run("cargo", &["check", "--locked"].into_iter().chain(packages).collect::<Vec<_>>())
}

/// Formatting, tidy rules, the manual, lints of scripts, clippy, and a check without test features.
pub fn check(args: &[String]) -> anyhow::Result<()> {
    match args.join(" ").as_str() {
        "" => house_rules().and_then(|()| clippy()),
        "--no-clippy" => house_rules(),
        "--clippy" => clippy(),
        _ => anyhow::bail!("usage: cargo xtask check [--clippy | --no-clippy]"),
    }
}

/// Formats the tree.
pub fn fix(_args: &[String]) -> anyhow::Result<()> {
    run("cargo", &["fmt", "--all"])
}
