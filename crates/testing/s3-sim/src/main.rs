//! `loligo-s3-sim`: runs seeds, and says which failed.

use s3_sim::PLANTED;
use std::collections::BTreeMap;
use std::process::ExitCode;

const USAGE: &str = "\
usage: loligo-s3-sim [--seeds N] [--start S] [--seed S] [--inject BUG|all]

Runs N seeds (1000), from seed S (1) on. Each is three gateways with their clients, under faults.
--inject   puts a bug in on purpose, or each in turn: exits 0 when it is found, 1 when it is not";

fn main() -> ExitCode {
    let mut start = 1;
    let mut count = 1000;
    let mut bugs = Vec::new();
    for pair in Vec::from_iter(std::env::args().skip(1)).chunks(2) {
        let value = pair.get(1).map_or("", String::as_str);
        let named: Vec<_> =
            PLANTED.into_iter().filter(|(name, _)| value == "all" || value == *name).collect();
        match (pair[0].as_str(), value.parse::<u64>()) {
            ("--seeds", Ok(number)) => count = number,
            ("--start", Ok(number)) => start = number,
            ("--seed", Ok(number)) => (start, count) = (number, 1),
            ("--inject", _) if !named.is_empty() => bugs = named,
            _ => {
                eprintln!("{USAGE}\nBugs: {}", PLANTED.map(|(name, _)| name).join(", "));
                return ExitCode::from(2);
            }
        }
    }

    let seeds = start..start.saturating_add(count);
    let mut counts = BTreeMap::<&str, u64>::new();
    if !bugs.is_empty() {
        std::panic::set_hook(Box::new(|_| {}));
    }

    for (name, bug) in &bugs {
        let Some((seed, violation)) =
            seeds.clone().find_map(|seed| Some((seed, s3_sim::run(seed, Some(*bug)).violation?)))
        else {
            println!("{name} was NOT found");
            return ExitCode::FAILURE;
        };
        println!("{name} was found by seed {seed}: {:.100}", violation.lines().next().unwrap_or_default());
    }

    for seed in seeds.filter(|_| bugs.is_empty()) {
        let report = s3_sim::run(seed, None);
        report.counts.iter().for_each(|(what, count)| *counts.entry(what).or_default() += count);
        *counts.entry("seeds").or_default() += 1;
        if let Some(violation) = report.violation {
            println!(
                "seed {seed} FAILED: {:.300}\n{:?}\nreplay: cargo xtask sim --s3 --seed {seed}",
                violation.lines().next().unwrap_or_default(),
                report.faults
            );
            return ExitCode::FAILURE;
        }
    }

    counts.iter().for_each(|(what, count)| println!("{what}: {count}"));
    ExitCode::SUCCESS
}
