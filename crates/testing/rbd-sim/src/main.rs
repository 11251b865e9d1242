//! `loligo-rbd-sim`: runs seeds, and says which failed.

use rbd_sim::{Options, PLANTED, run};
use std::collections::BTreeMap;
use std::ops::Range;
use std::process::ExitCode;

const USAGE: &str = "\
usage: loligo-rbd-sim [--seeds N] [--start S] [--seed S] [--trace] [--keep-going] [--inject BUG|all]

Runs N seeds (1000), from seed S (1) on. Each is two to four clients that share images, under faults.
--trace        prints each action and request
--keep-going   runs the other seeds after one has failed
--inject       leaves a safeguard out, or each in turn: exits 0 when that is found, 1 when it is not";

struct Args {
    seeds: Range<u64>,
    options: Options,
    keeps_going: bool,
    inject: Option<String>,
}

fn parse(mut words: impl Iterator<Item = String>) -> Option<Args> {
    let mut args = Args { seeds: 0..0, options: Options::default(), keeps_going: false, inject: None };
    let mut start: u64 = 1;
    let mut count = 1000;

    while let Some(word) = words.next() {
        match word.as_str() {
            "--seeds" => count = words.next()?.parse().ok()?,
            "--start" => start = words.next()?.parse().ok()?,
            "--seed" => {
                start = words.next()?.parse().ok()?;
                count = 1;
            }
            "--trace" => args.options.trace = true,
            "--keep-going" => args.keeps_going = true,
            "--inject" => {
                let is_known = |bug: &String| bug == "all" || PLANTED.iter().any(|(name, _)| name == bug);
                args.inject = Some(words.next().filter(is_known)?);
            }
            _ => return None,
        }
    }

    args.seeds = start..start.saturating_add(count);
    Some(args)
}

/// A seed counts only if it passes without the bug.
fn find_planted(args: &Args, wanted: &str) -> bool {
    let mut has_found_all = true;
    for (name, bug) in PLANTED.into_iter().filter(|(name, _)| wanted == "all" || wanted == *name) {
        let with_bug = Options { planted: Some(bug), ..args.options };
        let finding = args.seeds.clone().find_map(|seed| {
            let violation = run(seed, &with_bug).violation?;
            run(seed, &Options::default()).violation.is_none().then_some((seed, violation))
        });

        match &finding {
            Some((seed, violation)) => println!("{name} was found by seed {seed}: {violation}"),
            None => println!("{name} was NOT found"),
        }
        has_found_all &= finding.is_some();
    }
    has_found_all
}

fn run_seeds(args: &Args) -> bool {
    let mut counts = BTreeMap::<String, u64>::new();
    let mut failed = 0;
    for seed in args.seeds.clone() {
        let report = run(seed, &args.options);
        for (what, count) in report.counts {
            *counts.entry(what).or_default() += count;
        }

        let Some(violation) = report.violation else { continue };
        println!("seed {seed} FAILED: {violation}");
        failed += 1;
        if !args.keeps_going {
            println!("replay: cargo xtask sim --rbd --seed {seed} --trace");
            return false;
        }
    }

    counts.iter().for_each(|(what, count)| println!("{what}: {count}"));
    println!("{failed} of {} seeds failed", args.seeds.end - args.seeds.start);
    failed == 0
}

fn main() -> ExitCode {
    let Some(args) = parse(std::env::args().skip(1)) else {
        eprintln!("{USAGE}\nBugs: {}", PLANTED.map(|(name, _)| name).join(", "));
        return ExitCode::from(2);
    };

    let is_well = match &args.inject {
        Some(wanted) => find_planted(&args, wanted),
        None => run_seeds(&args),
    };
    if is_well { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
