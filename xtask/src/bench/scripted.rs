//! The benchmarks that one script measures: `tests/bench/NAME.py` for `cargo xtask bench --NAME`. It prints a
//! line for each figure: its name, a tab and its value.

use super::floors;
use super::verdict::{self, Check};
use crate::build::Profile;
use crate::page::{DOC, into_page, machine};
use crate::{packages, util};
use anyhow::{Context, ensure};
use std::fs;
use std::process::{Command, Stdio};

/// Each name, with the packages of its load and its peer.
pub const ALL: [(&str, &[&str]); 3] = [
    ("balancers", &["wrk"]),
    ("backups", &["restic", "ceph-common"]),
    ("import", &["python3-bcrypt", "python3-rados"]),
];

/// The task. With `--loligo` it measures that program, and writes no page.
pub fn task((name, tools): (&str, &[&str]), mut args: Vec<String>) -> anyhow::Result<()> {
    let named =
        util::take_value(&mut args, "--loligo")?.map(|p| fs::canonicalize(&p).context(p)).transpose()?;
    ensure!(args.is_empty(), "usage: cargo xtask bench --{name} [--loligo BINARY]");
    let script = format!("tests/bench/{name}.py");
    packages::ensure(&[packages::TOOLS, tools].concat())?;
    let profile = Profile::Dist.unless_chosen()?;
    let loligo = named.clone().map_or_else(|| profile.loligo(), Ok)?;
    let dir = util::root().join(format!("target/bench-{name}"));
    if dir.exists() {
        fs::remove_dir_all(&dir)?;
    }
    fs::create_dir_all(&dir)?;
    let mut command = Command::new("unshare");
    command
        .args(["--net", "--pid", "--kill-child", "--mount-proc", "/usr/bin/python3", "-B", &script])
        .arg(&dir);
    command.env("LOLIGO", loligo).env("PYTHONPATH", "tests/clients/cloud:tests/clients/cloud/balancers");
    let output = command.stderr(Stdio::inherit()).output()?;
    ensure!(output.status.success(), "{script} failed; logs are in {}", dir.display());
    let said = String::from_utf8_lossy(&output.stdout);
    let figures: Vec<(&str, f64)> = said
        .lines()
        .filter_map(|line| line.split_once('\t'))
        .filter_map(|(n, v)| Some((n, v.parse().ok()?)))
        .collect();
    let check = |(name, floor): (&str, _)| {
        let measured = figures.iter().find(|figure| figure.0 == name).map(|figure| figure.1);
        Check { name: name.to_owned(), measured, floor: Some(floor), aim: None }
    };
    let checks: Vec<Check> = floors::starting(&format!("{name}: ")).map(check).collect();
    let mut text = format!(
        "Measured on {}. loligo's `{}` build.\n\n| figure | |\n|---|---|\n",
        machine(),
        profile.name()
    );
    for (name, value) in figures.iter().filter(|figure| checks.iter().all(|check| check.name != figure.0)) {
        text += &format!("| {name} | {value:.*} |\n", if *value < 10.0 { 2 } else { 0 });
    }
    text += &verdict::table(&checks);
    println!("{text}");
    if named.is_none() {
        fs::write(DOC, into_page(&fs::read_to_string(DOC)?, &format!("bench --{name}"), &text))?;
    }
    verdict::ensure_floors(&checks)
}
