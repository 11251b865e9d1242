//! A seeded simulation of whole Raft groups that count, under every fault. No acknowledged addition is lost,
//! and none is made twice. No answer is older than what somebody was told before. A disk holds derived keys
//! exactly with what they follow from. The properties are in `sim/client.rs` and `sim/derived.rs`, the faults
//! in `sim/faults.rs`.
//!
//! `LOLIGO_SEEDS=17 cargo test -p counters every_addition -- --nocapture` replays a seed aloud.

mod client;
mod derived;
mod faults;
mod scrubs;
mod transfers;
mod world;

use world::{SEC, World};

/// Counts of a run, to be sure that it did something.
#[derive(Debug, Default, PartialEq)]
struct Done {
    answers: u64,
    repeated: u64,
    restored: u64,
}

fn run(seed: u64, forgets_answers: bool, verbose: bool) -> Result<Done, String> {
    let members = [1, 3, 3, 3, 5][seed as usize % 5];
    let mut w = World::new(seed, members, 4);
    (w.forgets_answers, w.verbose) = (forgets_answers, verbose);

    let end = w.rng.range(15 * SEC, 25 * SEC);
    w.run(end);
    w.heal();
    w.until_well()?;
    Ok(Done { answers: w.judge.answers, repeated: w.judge.repeated, restored: w.restored })
}

#[test]
fn every_addition_is_made_once() {
    let sample = testkit::seeds(0..5);
    let seeds = sample.len() as u64;
    let mut total = Done::default();
    let mut broken = Vec::new();
    for seed in sample {
        match run(seed, false, testkit::is_replay()) {
            Ok(d) => {
                total.answers += d.answers;
                total.repeated += d.repeated;
                total.restored += d.restored;
            }
            Err(e) => broken.push(format!("LOLIGO_SEEDS={seed}: {e}")),
        }
    }

    println!("{seeds} seeds: {total:?}");
    assert!(broken.is_empty(), "{} of {seeds} seeds are broken:\n{}", broken.len(), broken.join("\n"));

    // The run must have exercised what it is about.
    if !testkit::is_replay() {
        assert!(total.answers > 300 * seeds, "{total:?}");
        assert!(total.repeated > 5 * seeds, "{total:?}");
        assert!(total.restored > seeds, "{total:?}");
    }
}

#[test]
#[ignore = "slow: CI runs it"]
fn a_state_that_is_cut_off_behind_any_piece_arrives_in_the_end() {
    for (what, harm) in transfers::HARMS {
        let mut piece = 0;
        let mut was_cut = true;
        while was_cut {
            piece += 1;
            was_cut = transfers::cut_behind(piece, harm)
                .unwrap_or_else(|e| panic!("{what} behind piece {piece}: {e}"));
        }
        println!("{what}: {} pieces", piece - 1);
        assert!(piece > 10, "{what}: only {piece} pieces");
    }
}

#[test]
fn the_same_seed_gives_the_same_run() {
    assert_eq!(run(3, false, false), run(3, false, false));
}

#[test]
#[ignore = "slow: CI runs it"]
fn members_that_forget_answers_are_found() {
    let found = (0..50).find_map(|seed| run(seed, true, false).err());
    println!("{found:?}");
    assert!(found.is_some());
}
