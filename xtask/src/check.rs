//! `cargo xtask check` (read-only) and `cargo xtask fix` (writes).

use crate::{lint, tidy, util::run};

fn house_rules() -> anyhow::Result<()> {
    run("cargo", &["fmt", "--all", "--check"])?;
    let problems = tidy::problems();
    for p in &problems {
        eprintln!("tidy: {p}");
    }
    anyhow::ensure!(problems.is_empty(), "{} tidy problems", problems.len());
    lint::scripts()
}

fn clippy() -> anyhow::Result<()> {
    run("cargo", &["clippy", "--workspace", "--all-targets", "--locked", "--", "-D", "warnings"])
}

/// Formatting, tidy rules, lints of scripts, and clippy with warnings denied.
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
