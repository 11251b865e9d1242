//! `loligo-sim`: runs seeds, two at a time, and says what failed and how to see it again.

use sim::{Inject, Options, Outcome};
use std::collections::BTreeMap;
use std::io::{IsTerminal, Write};
use std::process::ExitCode;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc;
use std::time::Instant;

/// A run takes a quarter longer with glibc's allocator.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const USAGE: &str = "\
usage: loligo-sim [--seeds N] [--start S] [--threads N] [--inject BUG] [--only FAULT] [--healthy] [--keep-going]
       loligo-sim --seed S [--trace] [--inject BUG] [--only FAULT] [--healthy]

Runs N seeds (500), each a whole cluster with faults on one thread, from seed S (1) on.
--seed S         one seed; with --trace every event is printed
--inject BUG     puts a bug in on purpose: exits 0 when it is found, 1 when it is not. Bugs: ack-before-sync,
                 serve-without-lease, no-wait-for-leases, replica-shows-uncommitted, replica-without-lease,
                 no-wait-for-replicas, ignore-reservations, leak-reservation, logs-ignore-space,
                 overtake-fetch, overwrite-shared-unit, stale-space-map, lose-references,
                 scrub-ignores-writes, repair-skips-members, fast-read-passes-queue,
                 ranges-forget-truncation, ranges-of-newest-entry,
                 split-forgets-requests, split-forgets-missing, merge-forgets-requests, merge-trusts-old-copy,
                 no-undo, undo-dropped-early, undo-forgets-data, longest-shard-log-wins, delta-forgets-old-data;
                 with --cruel: peered-counts-as-started, lost-osd-vouches, new-disk-vouches, gap-counts-as-idle,
                 skips-kept-maps, purges-while-unfound, waits-for-dead-stand-in, drops-held-messages,
                 shortest-shard-log-wins, trim-without-primary, trusts-any-store, ignores-map-crc,
                 displaces-living-osd, old-disk-vouches; with --outages: lease-outlasts-detector;
                 with --limping: limp-ignores-place
--outages        hosts fail in whole or in part, with the default timers, and requests have a deadline
--limping        on such hosts, an OSD limps: it must be found, and no other
--cruel          faults last, an operator acts meanwhile, and all bounds are small
--three-monitors every cruel run has three monitors, not only a quarter of them
--only FAULT     only this kind of fault, named as in the summary
--erasure        the pools are erasure coded, with a profile that the seed draws
--resize         PGs split and merge in every run, not only in a third of them
--upgrade        every run begins at format level 1, not only a fifth of them
--long-absence   at the end an OSD misses splits and merges whose maps are trimmed
--small-disks    runs only those of the seeds whose disks fill up
--thin-image     on such disks, a client deletes thousands of absent objects after the faults
--healthy        no faults
--keep-going     goes on after a failure and lists all of them";

#[derive(Clone)]
struct Args {
    start: u64,
    seeds: u64,
    threads: usize,
    one: bool,
    keep_going: bool,
    small_disks: bool,
    opts: Options,
}

fn parse() -> Result<Args, String> {
    let mut a = Args {
        start: 1,
        seeds: 500,
        threads: 2,
        one: false,
        keep_going: false,
        small_disks: false,
        opts: Options::default(),
    };

    let mut args = std::env::args().skip(1);
    while let Some(arg) = args.next() {
        let mut number = |name: &str| {
            args.next().and_then(|v| v.parse::<u64>().ok()).ok_or(format!("{name} wants a number"))
        };
        match arg.as_str() {
            "--seeds" => a.seeds = number("--seeds")?,
            "--start" => a.start = number("--start")?,
            "--threads" => a.threads = number("--threads")?.clamp(1, 64) as usize,
            "--seed" => {
                a.start = number("--seed")?;
                a.seeds = 1;
                a.one = true;
            }
            "--trace" => a.opts.trace = true,
            "--only" => {
                let name = args.next().unwrap_or_default();
                let known = sim::nemesis::Kind::ALL.into_iter().find(|k| k.name() == name);
                a.opts.only = Some(known.ok_or(format!("--only {name:?}: not known"))?);
            }
            "--erasure" => a.opts.erasure = true,
            "--cruel" => a.opts.cruel = true,
            "--three-monitors" => {
                a.opts.cruel = true;
                a.opts.three_monitors = true;
            }
            "--outages" => a.opts.outages = true,
            "--limping" => {
                a.opts.outages = true;
                a.opts.limping = true;
            }
            "--resize" => a.opts.resize = true,
            "--upgrade" => a.opts.upgrade = true,
            "--long-absence" => a.opts.long_absence = true,
            "--small-disks" => a.small_disks = true,
            "--thin-image" => a.opts.thin_image = true,
            "--healthy" => a.opts.healthy = true,
            "--keep-going" => a.keep_going = true,
            "--inject" => {
                let name = args.next().unwrap_or_default();
                let known = Inject::ALL.into_iter().find(|(n, _)| *n == name);
                a.opts.inject = Some(known.ok_or(format!("--inject {name:?}: not known"))?.1);
            }
            "--help" | "-h" => return Err(String::new()),
            other => return Err(format!("unknown argument {other:?}")),
        }
    }

    if a.opts.erasure && a.opts.upgrade {
        return Err("--erasure needs format level 3, and --upgrade begins at level 1".to_owned());
    }

    if a.opts.three_monitors && a.opts.upgrade {
        return Err("--three-monitors may lose one for good, and --upgrade needs all of them".to_owned());
    }

    if a.opts.outages && (a.opts.cruel || a.opts.upgrade || a.opts.only.is_some()) {
        return Err(
            "--outages and --limping have their own faults: they go with none of --cruel, --upgrade and --only".to_owned()
        );
    }

    Ok(a)
}

/// Runs a seed; a panic of a core is a violation too. Its last events cost a third of a run's time, so only a
/// second run of a seed that has failed keeps them.
fn guarded(seed: u64, opts: &Options) -> Outcome {
    let outcome = sim::guard(seed, opts.clone());
    if outcome.violation.is_none() || opts.trace {
        return outcome;
    }
    let again = sim::guard(seed, Options { keep: true, ..opts.clone() });
    if again.violation.is_some() { again } else { outcome }
}

fn main() -> ExitCode {
    let args = match parse() {
        Ok(a) => a,
        Err(e) => {
            eprintln!("{e}\n{USAGE}");
            return ExitCode::from(2);
        }
    };
    sim::quiet_panics();

    let began = Instant::now();
    let next = AtomicU64::new(args.start);
    let end = args.start.saturating_add(args.seeds);
    let terminal = std::io::stderr().is_terminal();
    let (tx, rx) = mpsc::channel::<Outcome>();
    let mut failed: Vec<Outcome> = Vec::new();
    let mut runs = 0u64;

    let mut secs = 0.0;
    let mut ops = 0;
    let mut reads = 0;
    let mut replicas = 0;
    let mut resends = 0;
    let mut messages = 0;
    let mut compared = 0;

    let mut fast_reads = 0;
    let mut twins = 0;
    let mut scrubs = 0;
    let mut repairs = 0;
    let mut recoveries = 0;
    let mut partial_recoveries = 0;
    let mut faults: BTreeMap<&str, u64> = BTreeMap::new();
    let mut blocking: BTreeMap<&str, u64> = BTreeMap::new();
    let mut longest_waits: BTreeMap<&str, u64> = BTreeMap::new();
    std::thread::scope(|scope| {
        for _ in 0..args.threads {
            let tx = tx.clone();
            let next = &next;
            let args = &args;
            scope.spawn(move || {
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed < end && args.small_disks && !sim::tight::is_tight(seed) {
                        continue;
                    }
                    if seed >= end || tx.send(guarded(seed, &args.opts)).is_err() {
                        return;
                    }
                }
            });
        }

        drop(tx);
        for o in rx {
            runs += 1;
            secs += o.virtual_secs;
            ops += o.stats.ops;
            reads += o.stats.reads;
            replicas += o.stats.replica_reads;
            fast_reads += o.stats.fast_reads;
            twins += o.stats.twins_compared;
            resends += o.stats.resends;

            messages += o.stats.messages;
            compared += o.stats.objects_compared;
            scrubs += o.stats.scrubs;
            repairs += o.stats.repairs;
            recoveries += o.stats.recoveries;
            partial_recoveries += o.stats.partial_recoveries;
            for (k, n) in &o.stats.faults {
                *faults.entry(k).or_default() += n;
            }

            for (k, n) in &o.stats.blocking_reads {
                *blocking.entry(k).or_default() += n;
            }

            for (outage, wait) in &o.stats.longest_waits {
                let longest = longest_waits.entry(outage).or_default();
                *longest = (wait / sim::clock::MS).max(*longest);
            }

            if args.one {
                println!(
                    "seed {}: trace {:016x}, {} events, {:.0} virtual s, {} ops, {} epochs, faults {:?}",
                    o.seed,
                    o.trace_hash,
                    o.events,
                    o.virtual_secs,
                    o.stats.ops,
                    o.stats.epochs,
                    o.stats.faults
                );
            }

            if terminal && !args.one {
                eprint!(
                    "\r{runs}/{} seeds, {} failed, {:.0} s ",
                    args.seeds,
                    failed.len(),
                    began.elapsed().as_secs_f64()
                );
                let _ = std::io::stderr().flush();
            }

            if let Some((what, _)) = &o.violation {
                if args.keep_going {
                    println!("seed {}: {}", o.seed, what.lines().next().unwrap_or_default());
                } else {
                    next.store(end, Ordering::Relaxed);
                }
                failed.push(o);
            }
        }
    });

    if terminal {
        eprintln!();
    }

    println!(
        "{runs} seeds in {:.0} s: {:.1} simulated hours, {ops} requests answered ({reads} reads, {replicas} of them by replicas, {resends} sent again), \
         {messages} messages, {compared} objects compared, {scrubs} clean scrubs, {repairs} copies repaired",
        began.elapsed().as_secs_f64(),
        secs / 3600.0
    );

    let list: Vec<String> = faults.iter().map(|(k, n)| format!("{k} {n}")).collect();
    println!("faults: {}", if list.is_empty() { "none".to_owned() } else { list.join(", ") });
    println!(
        "{fast_reads} reads took the fast path; {twins} plain reads were compared with the general path"
    );
    println!("{recoveries} objects were sent to other copies, {partial_recoveries} of them by ranges");
    println!("blocking reads after the mount: {blocking:?}");
    if args.opts.outages && !args.opts.limping {
        println!("longest waits in ms: {longest_waits:?}");
    }
    failed.sort_by_key(|o| o.seed);

    if args.opts.inject.is_some() {
        return match failed.first() {
            Some(o) => {
                println!("the injected bug was found by seed {}: {}", o.seed, first_line(o));
                ExitCode::SUCCESS
            }
            None => {
                println!("the injected bug was NOT found");
                ExitCode::FAILURE
            }
        };
    }

    let Some(o) = failed.first() else {
        println!("0 failed");
        return ExitCode::SUCCESS;
    };

    if let Some((what, tail)) = &o.violation {
        if !args.opts.trace {
            println!("\nlast events of seed {}:", o.seed);
            tail.iter().for_each(|l| println!("{l}"));
        }
        println!("\nseed {} FAILED at {:.6} virtual s: {what}", o.seed, o.virtual_secs);
        let pools = if args.opts.erasure { " --erasure" } else { "" };
        let load = if args.opts.thin_image { " --thin-image" } else { "" };
        let cruel = if args.opts.cruel { " --cruel" } else { "" };
        let cruel = if args.opts.three_monitors { " --three-monitors" } else { cruel };
        let outages = if args.opts.outages { " --outages" } else { "" };
        let outages = if args.opts.limping { " --limping" } else { outages };
        println!("\nreplay: cargo xtask sim{cruel}{outages}{pools}{load} --seed {} --trace", o.seed);
    }

    println!(
        "{} of {runs} seeds failed: {:?}",
        failed.len(),
        failed.iter().map(|o| o.seed).collect::<Vec<_>>()
    );
    ExitCode::FAILURE
}

fn first_line(o: &Outcome) -> &str {
    o.violation.as_ref().and_then(|(w, _)| w.lines().next()).unwrap_or_default()
}
