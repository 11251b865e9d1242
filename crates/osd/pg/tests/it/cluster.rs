//! A small cluster of PGs on one thread, from one seed: delays, reordering between peers, crashes that forget
//! undurable transactions, maps that reach OSDs late, clients that resend; and a checker of what clients saw.

mod check;
mod map;
mod scrub;
mod sim;
mod store;

use sim::{Opts, Sim};

fn run(seed: u64, opts: Opts) {
    let r = std::panic::catch_unwind(|| Sim::new(seed, opts.clone()).run());
    match r {
        Ok(c) if std::env::var("PG_STATS").is_ok() => {
            eprintln!("seed {seed}: {} changes, {} reads", c.acked, c.reads)
        }
        Ok(_) => {}
        Err(e) => {
            eprintln!("seed {seed} opts {opts:?}");
            std::panic::resume_unwind(e);
        }
    }
}

/// The seeds of each test here.
fn seeds() -> Vec<u64> {
    testkit::seeds(0..4)
}

#[test]
fn one_osd_serves_and_survives_restarts() {
    for s in seeds() {
        run(s, Opts { osds: 1, size: 1, min_size: 1, chaos: 2, ..Opts::default() });
    }
}

#[test]
fn three_healthy_replicas_serve() {
    for s in seeds() {
        run(s, Opts { chaos: 0, ..Opts::default() });
    }
}

#[test]
fn crashes_lose_no_acknowledged_write() {
    for s in seeds() {
        run(s, Opts::default());
    }
}

#[test]
fn short_logs_make_backfill_do_the_same() {
    for s in seeds() {
        run(s, Opts { log_max: 8, ..Opts::default() });
    }
}

#[test]
fn remapping_moves_all_data() {
    for s in seeds() {
        run(s, Opts { osds: 6, remap: true, log_max: if s % 2 == 0 { 8 } else { 500 }, ..Opts::default() });
    }
}

#[test]
fn min_size_one_is_as_safe_while_disks_keep_synced_writes() {
    for s in seeds() {
        run(s, Opts { min_size: 1, log_max: if s % 2 == 0 { 12 } else { 500 }, ..Opts::default() });
    }
}

#[test]
fn damaged_copies_are_never_served() {
    for s in seeds() {
        run(s, Opts { corrupt: true, chaos: if s % 2 == 0 { 0 } else { 3 }, ..Opts::default() });
    }
}

#[test]
fn reads_that_wait_for_the_device_change_no_answer() {
    for s in seeds() {
        run(
            s,
            Opts {
                miss_every: 1 + s % 7,
                corrupt: s % 4 == 0,
                log_max: [8, 500][s as usize % 2],
                ..Opts::default()
            },
        );
    }
}

#[test]
fn logs_outlive_the_rise_of_the_format_level() {
    for s in seeds() {
        run(s, Opts { old_format_steps: 1000 + s % 20 * 200, log_max: 20, ..Opts::default() });
    }
}

#[test]
fn wild_weather() {
    for s in seeds() {
        let o = Opts {
            osds: 5,
            remap: true,
            chaos: 3 + s % 8,
            min_size: 1 + (s % 2) as u32,
            log_max: [8, 20, 500][(s / 2 % 3) as usize],
            steps: 12_000,
            clients: 5,
            ..Opts::default()
        };
        run(s, o);
    }
}

/// The tests above are worth something: each planted bug is found by some seed. (`SpeakOfUndurable`,
/// `NoFlush` and `StaleCommitCounts` need a crash in a window of a few steps: 300 seeds do not meet it.)
#[test]
#[ignore = "the long tier runs it"]
fn planted_bugs_are_found() {
    use pg::Planted::*;
    let mut unseen = Vec::new();
    for bug in [
        AnswerBeforeAll,
        ReadUndurable,
        ForgetPastIntervals,
        SkipUpThru,
        ForgetResends,
        IgnoreMinSize,
        NewestLogWins,
        ChangeWhileCopying,
        ForgetBackfillStart,
    ] {
        let is_found = (0..300).find(|s| {
            let o = Opts {
                osds: 5,
                remap: true,
                chaos: 3 + s % 6,
                min_size: if bug == IgnoreMinSize { 2 } else { 1 + (s % 2) as u32 },
                log_max: [8, 20, 500][(s / 2 % 3) as usize],
                planted: Some(bug),
                ..Opts::default()
            };
            std::panic::catch_unwind(|| Sim::new(*s, o).run()).is_err()
        });

        eprintln!("{bug:?}: seed {is_found:?}");
        if is_found.is_none() {
            unseen.push(bug);
        }
    }

    assert!(unseen.is_empty(), "not seen: {unseen:?}");
}
