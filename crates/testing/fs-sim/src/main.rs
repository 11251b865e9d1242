//! `loligo-fs-sim`: runs seeds, and says which failed and how to see one again.

use fs_sim::{Options, PLANTED};
use std::collections::BTreeMap;
use std::ops::Range;
use std::process::ExitCode;
use std::time::Instant;

const USAGE: &str = "\
usage: loligo-fs-sim [--seeds N] [--start S] [--inject BUG] [--healthy] [--keep-going]
       loligo-fs-sim --seed S [--trace] [--inject BUG] [--healthy]

Runs N seeds (1000), from seed S (1) on. Each is a file system with its daemons and clients, under faults.
--trace        prints every event
--inject BUG   puts a bug in on purpose: exits 0 when it is found, 1 when it is not
--healthy      no faults
--keep-going   goes on after a failure, and lists all of them";

struct Args {
    seeds: Range<u64>,
    keep_going: bool,
    options: Options,
}

fn parse() -> Result<Args, String> {
    let mut start = 1;
    let mut count = 1000;
    let mut keep_going = false;
    let mut options = Options::default();
    let mut args = std::env::args().skip(1);
    while let Some(arg) = args.next() {
        let mut number =
            || args.next().and_then(|n| n.parse::<u64>().ok()).ok_or(format!("{arg} needs a number"));
        match arg.as_str() {
            "--seeds" => count = number()?,
            "--start" => start = number()?,
            "--seed" => (start, count) = (number()?, 1),
            "--inject" => {
                let name = args.next().unwrap_or_default();
                let bug = PLANTED.iter().find(|(known, _)| *known == name);
                let names = PLANTED.map(|(name, _)| name).join(", ");
                options.planted = Some(bug.ok_or(format!("--inject takes one of {names}"))?.1);
            }
            "--trace" => options.trace = true,
            "--healthy" => options.healthy = true,
            "--keep-going" => keep_going = true,
            _ => return Err(format!("unknown argument {arg:?}")),
        }
    }

    Ok(Args { seeds: start..start.saturating_add(count), keep_going, options })
}

fn main() -> ExitCode {
    let Ok(args) = parse().inspect_err(|why| eprintln!("{why}\n{USAGE}")) else { return ExitCode::from(2) };
    let began = Instant::now();
    let mut runs = 0;

    let mut seconds = 0;
    let mut counts = BTreeMap::<&str, u64>::new();
    let mut failed = Vec::new();
    for seed in args.seeds.clone() {
        let report = fs_sim::run(seed, &args.options);
        (runs, seconds) = (runs + 1, seconds + report.seconds);
        report.counts.iter().for_each(|(what, count)| *counts.entry(what).or_default() += count);
        if let Some(violation) = report.violation {
            println!("seed {seed} FAILED after {} simulated s: {violation}", report.seconds);
            failed.push(seed);
            if !args.keep_going {
                break;
            }
        }
    }

    let counts: Vec<String> = counts.iter().map(|(what, count)| format!("{what}: {count}")).collect();
    let hours = seconds as f64 / 3600.0;
    println!(
        "{runs} seeds in {} s, {hours:.1} simulated hours. {}",
        began.elapsed().as_secs(),
        counts.join(", ")
    );

    if args.options.planted.is_some() {
        println!("the injected bug was {}", if failed.is_empty() { "NOT found" } else { "found" });
        return ExitCode::from(u8::from(failed.is_empty()));
    }

    println!("{} failed", failed.len());
    let Some(first) = failed.first() else { return ExitCode::SUCCESS };
    println!("replay: cargo xtask sim --fs --seed {first} --trace");
    ExitCode::FAILURE
}
