//! `cargo xtask bench --filters`: what one change of a port or rule costs a host with many ports, beside one
//! with few (`tests/bench/filters.py`).

use super::verdict::{self, Bound, Check};
use crate::build::Profile;
use crate::{page, util};
use anyhow::{Context, ensure};

const USAGE: &str = "usage: cargo xtask bench --filters [--rounds N]";
const SCRIPT: &str = "tests/bench/filters.py";
const PORTS: [&str; 2] = ["10", "500"];
/// The script's names of the changes, and ours.
const CHANGES: [(&str, &str); 4] = [
    ("change_address", "a port's address changes"),
    ("change_rule", "a rule changes"),
    ("add_port", "a port comes"),
    ("remove_port", "a port goes"),
];

/// The ms of a change on both hosts.
fn figures(output: &str, change: &str) -> anyhow::Result<[f64; 2]> {
    let [few, many] = PORTS.map(|ports| {
        let ms =
            output.lines().find_map(|line| line.strip_prefix(&format!("{change} {ports} "))?.parse().ok());
        ms.with_context(|| format!("no figure for {change} with {ports} ports"))
    });
    Ok([few?, many?])
}

pub fn task(mut args: Vec<String>) -> anyhow::Result<()> {
    let rounds: u32 = util::take_number(&mut args, "--rounds")?.unwrap_or(21);
    ensure!(args.is_empty() && rounds > 0, USAGE);
    let profile = Profile::Dist.unless_chosen()?;
    let mut script = super::scripted::isolated(SCRIPT);
    script.arg(profile.loligo()?).arg(rounds.to_string()).args(PORTS);
    let output = util::stdout(&mut script).context(SCRIPT)?;

    let [few, many] = PORTS;
    let mut text = page::conditions("", profile, &format!("--rounds {rounds}"));
    text += &format!("| ms | {few} ports | {many} ports |\n|---|---|---|\n");
    let mut checks = Vec::new();
    for (change, name) in CHANGES {
        let [few, many] = figures(&output, change)?;
        text += &format!("| {name} | {few:.1} | {many:.1} |\n");
        let aim = Bound::AtMost(if change == "add_port" { 3.0 } else { 2.0 });
        checks.push(Check::new(format!("{name}: many ports against few"), many / few, aim));
    }
    let [few, many] = figures(&output, "start")?;
    text += &format!("| all ports at once | {few:.0} | {many:.0} |\n{}", verdict::table(&checks));
    println!("{text}");
    page::write("bench --filters", &text)
}
