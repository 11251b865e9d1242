//! Peering beside faults that last. Each scenario runs under many orders of messages, commits and maps.

use super::*;
use pg::PgState;

const SEEDS: u64 = 8;

fn clean_cluster(seed: u64, opts: Opts) -> Sim {
    let mut sim = Sim::new(seed, opts);
    sim.create_anew(0);
    sim.run_until("clean", Sim::quiet);
    sim
}

/// Logs are so short that a new copy needs backfill, and the flag keeps that from ending.
fn cluster_without_backfill(seed: u64) -> Sim {
    let mut sim = clean_cluster(seed, Opts { osds: 5, log_max: 8, ..Opts::default() });
    sim.write_many(40);
    sim.pending.flags.insert("nobackfill");
    sim.come_to_rest();
    sim
}

/// osd.0 has missed a write of osd.1 and osd.2, and only it runs. osd.3 is empty.
fn stale_copy_alone(seed: u64) -> Sim {
    let mut sim = clean_cluster(seed, Opts::default());
    sim.place_on(&[0, 1, 2]);
    sim.put("o", "old");
    sim.kill(0);
    sim.come_to_rest();

    sim.put("o", "new");
    sim.kill(1);
    sim.kill(2);
    sim.come_to_rest();
    sim.restart(0);
    sim.come_to_rest();
    sim
}

#[test]
fn a_lost_osd_does_not_speak_for_one_that_reboots() {
    for seed in 0..SEEDS {
        let mut sim = stale_copy_alone(seed);
        sim.place_on(&[0, 3, 2]);
        sim.declare_lost(1);
        assert_eq!(sim.primary().state(), PgState::Down);

        sim.restart(2);
        sim.come_to_rest();
        assert_eq!(sim.read("o").unwrap(), "new");
        assert_eq!(sim.cluster_log, [""; 0]);
    }
}

#[test]
fn writes_that_are_given_up_are_in_the_cluster_log() {
    for seed in 0..SEEDS {
        let mut sim = stale_copy_alone(seed);
        sim.place_on(&[0, 3]);
        sim.declare_lost(1);
        sim.declare_lost(2);

        assert_eq!(sim.read("o").unwrap(), "old");
        assert!(sim.cluster_log.iter().any(|line| line.contains("may be gone")), "{:?}", sim.cluster_log);
    }
}

#[test]
fn a_new_disk_does_not_speak_for_the_old_one() {
    for seed in 0..SEEDS {
        let mut sim = stale_copy_alone(seed);
        sim.nodes[1].store = CrashStore::default();
        sim.restart(1);
        sim.come_to_rest();
        assert_eq!(sim.primary().state(), PgState::Down);

        sim.reunite();
        assert_eq!(sim.read("o").unwrap(), "new");
    }
}

#[test]
fn an_old_copy_of_a_disk_does_not_speak_for_the_later_one() {
    for seed in 0..SEEDS {
        let mut sim = clean_cluster(seed, Opts::default());
        sim.place_on(&[0, 1, 2]);
        sim.put("o", "old");
        sim.come_to_rest();

        let restored = 1 + seed as usize % 2;
        let old_disk = sim.nodes[restored].store.snapshot();
        let copied_in = sim.newest();
        sim.kill(0);
        sim.come_to_rest();
        sim.put("o", "new");
        sim.come_to_rest();
        assert!(sim.pending.osds[restored].up_thru > copied_in, "the map must give the old copy away");

        sim.kill(1);
        sim.kill(2);
        sim.come_to_rest();
        sim.nodes[restored].store = old_disk;
        sim.restart(restored);
        sim.event(restored, PgEvent::StoreOutdated);
        sim.restart(0);
        sim.come_to_rest();
        assert_eq!(sim.primary().state(), PgState::Down);

        // The mark outlasts a restart.
        sim.kill(restored);
        sim.restart(restored);
        sim.come_to_rest();
        assert_eq!(sim.primary().state(), PgState::Down);

        if seed < SEEDS / 2 {
            sim.reunite();
            assert_eq!(sim.read("o").unwrap(), "new");
        } else {
            sim.declare_lost(3 - restored);
            assert_eq!(sim.primary().status().blocked_by, [OsdId(restored as i32)]);

            sim.kill(restored);
            sim.declare_lost(restored);
            sim.restart(restored);
            sim.come_to_rest();
            assert_eq!(sim.read("o").unwrap(), "old");
            assert!(sim.cluster_log.iter().any(|line| line.contains("may be gone")));
        }
        assert!(!sim.nodes[restored].pg.as_ref().unwrap().info().is_outdated);
    }
}

#[test]
fn whole_copies_serve_after_the_last_one_has_died_below_min_size() {
    for seed in 0..SEEDS {
        let mut sim = cluster_without_backfill(seed);
        sim.kill(1);
        sim.kill(2);
        sim.come_to_rest();
        assert_ne!(sim.primary().state_bits() & state::PEERED, 0);

        sim.kill(0);
        sim.come_to_rest();
        sim.restart(1);
        sim.restart(2);
        sim.come_to_rest();
        sim.check_many(40);
    }
}

#[test]
fn a_copy_that_has_activated_since_speaks_for_an_earlier_interval() {
    for seed in 0..SEEDS {
        let mut sim = clean_cluster(seed, Opts { min_size: 1, ..Opts::default() });
        sim.place_on(&[0, 1]);
        sim.put("o", "old");
        sim.kill(2);
        sim.kill(0);
        sim.come_to_rest();

        // osd.1 dies before it has acknowledged the activation.
        sim.restart(0);
        let is_activating = |pg: &Pg| pg.state() == PgState::Activating;
        sim.run_until("activating", |sim| sim.nodes[0].pg.as_ref().is_some_and(is_activating));
        sim.kill(1);
        sim.come_to_rest();
        assert_eq!(sim.primary().state(), PgState::Active, "seed {seed}");
        assert_eq!(sim.read("o").unwrap(), "old");
    }
}

#[test]
fn no_pg_waits_for_a_stand_in_that_has_stopped() {
    for seed in 0..SEEDS {
        let mut sim = cluster_without_backfill(seed);
        sim.place_on(&[0, 1, 3]);
        sim.run_until("asked for osd.2", |sim| sim.pending.temp.contains(&OsdId(2)));

        // It stops before the monitors have committed that.
        sim.pending.temp.clear();
        sim.kill(2);
        sim.publish_map();
        sim.come_to_rest();
        sim.check_many(40);
    }
}

#[test]
fn a_whole_stray_that_comes_late_lets_the_pg_serve() {
    for seed in 0..SEEDS {
        let mut sim = cluster_without_backfill(seed);
        sim.kill(1);
        sim.kill(2);
        sim.place_on(&[0, 3, 4]);
        sim.come_to_rest();
        assert_ne!(sim.primary().state_bits() & state::PEERED, 0);

        sim.restart(1);
        sim.come_to_rest();
        sim.check_many(40);
    }
}

#[test]
fn another_stray_stands_in_if_the_first_stops() {
    for seed in 0..SEEDS {
        let mut sim = cluster_without_backfill(seed);
        sim.kill(1);
        sim.kill(2);
        sim.place_on(&[0, 3, 4]);
        sim.come_to_rest();

        let granted = sim.pending.temp.clone();
        sim.restart(1);
        sim.restart(2);
        sim.run_until("asked for a stand-in", |sim| sim.pending.temp != granted);
        let first = if sim.pending.temp.contains(&OsdId(1)) { 1 } else { 2 };

        // The monitors are slow to grant that, so the primary hears the other stray meanwhile.
        for _ in 0..1000 {
            sim.pending.temp.clone_from(&granted);
            sim.turn();
        }
        sim.pending.temp = granted;

        sim.kill(first);
        sim.come_to_rest();
        sim.check_many(40);
    }
}

#[test]
fn a_copy_that_was_recovered_below_min_size_is_always_heard() {
    for seed in 0..4 * SEEDS {
        let mut sim = clean_cluster(seed, Opts { osds: 7, min_size: 3, ..Opts::default() });
        sim.place_on(&[0, 1, 2]);
        sim.put("o", "old");
        sim.kill(0);
        sim.place_on(&[1, 2, 5]);
        sim.come_to_rest();
        sim.put("o", "new");

        sim.kill(2);
        sim.kill(5);
        sim.place_on(&[1, 3]);
        sim.come_to_rest();

        sim.kill(1);
        for osd in [1, 2, 5] {
            sim.declare_lost(osd);
        }
        sim.restart(0);
        sim.place_on(&[0, 4, 6]);
        sim.come_to_rest();
        assert_eq!(sim.read("o").unwrap(), "new", "seed {seed}");
    }
}

#[test]
fn no_pg_waits_for_the_log_of_a_stray_that_has_died() {
    let mut hits = 0;
    for seed in 0..4 * SEEDS {
        // osd.0 is recovered below `min_size`, so it has the log and was in no interval that served.
        let mut sim = clean_cluster(seed, Opts { osds: 6, min_size: 3, ..Opts::default() });
        sim.write_many(5);
        for placement in [[1, 2, 3].as_slice(), &[1, 0], &[4, 5]] {
            sim.come_to_rest();
            sim.place_on(placement);
        }

        let asks_for_log =
            |sim: &Sim| sim.nodes[4].pg.as_ref().is_some_and(|pg| pg.state() == PgState::GetLog);
        sim.run_until("asked for a log", asks_for_log);
        let source = sim.primary().status().blocked_by[0];
        hits += usize::from(source == OsdId(0));
        sim.kill(source.0 as usize);
        sim.come_to_rest();
        assert_eq!(sim.primary().state(), PgState::Active, "seed {seed}");
    }

    assert!(hits > 0, "no seed chooses the stray's log");
}

#[test]
fn a_replica_takes_no_change_behind_a_hole() {
    for seed in 0..SEEDS {
        let mut sim = clean_cluster(seed, Opts { osds: 3, loses_messages: true, ..Opts::default() });
        sim.put("deleted", "old");
        sim.come_to_rest();

        sim.request(Sim::object("deleted"), OsdOp::new(messages::OpCode::DELETE), op_flags::WRITE);
        sim.net.get_mut(&(0, 2)).unwrap().clear();
        sim.request(Sim::object("next"), OsdOp::write_full("new".into()), op_flags::WRITE);
        sim.reply().unwrap();
        sim.reply().unwrap();
        sim.reunite();
    }
}

#[test]
fn a_copy_whose_history_parted_long_ago_is_backfilled() {
    for seed in 0..SEEDS {
        let opts = Opts { osds: 2, size: 2, min_size: 1, log_max: 8, corrupt: true, ..Opts::default() };
        let mut sim = clean_cluster(seed, opts);
        sim.write_many(2);
        sim.kill(1);
        sim.come_to_rest();
        sim.write_many(40);

        // Each is declared lost in turn, and the other goes on without it.
        for (lost, other) in [(0, 1), (1, 0)] {
            sim.kill(lost);
            sim.come_to_rest();
            sim.restart(other);
            sim.declare_lost(lost);
            sim.put("o", &format!("by osd.{other}"));
        }

        sim.reunite();
        assert_eq!(sim.read("o").unwrap(), "by osd.0");
    }
}

#[test]
fn a_shard_that_forgets_its_last_write_costs_no_object() {
    // With one parity, only a write that the shards know to be stable can be kept.
    for (m, is_stable) in [(2, false), (2, true), (1, true)] {
        for seed in 0..SEEDS {
            let profile = ec::Profile { k: 2, m, matrix: ec::Matrix::JerasureVandermonde };
            let erasure = Some(ErasurePool { profile, chunk_bytes: 12, overwrites: true });
            let size = 2 + m;
            let opts =
                Opts { osds: size, size: size as u32, min_size: 1 + m as u32, erasure, ..Opts::default() };
            let mut sim = clean_cluster(seed, opts);
            sim.put("o", "old");
            sim.come_to_rest();

            let forgetful = seed as usize % size;
            let before = sim.nodes[forgetful].store.snapshot();
            sim.put("o", "new");
            if is_stable {
                sim.run_until("stable", Sim::quiet);
            }

            (0..size).for_each(|n| sim.kill(n));
            sim.nodes[forgetful].store = before;
            sim.come_to_rest();
            for n in 0..size {
                sim.restart(n);
                if !is_stable {
                    sim.boot(n);
                }
            }

            sim.reunite();
            assert_eq!(sim.read("o").unwrap(), "new");
        }
    }
}
