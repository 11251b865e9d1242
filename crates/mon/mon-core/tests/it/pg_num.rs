//! Changes of `pg_num` and `pgp_num`: the commands, the end of a merge, and the manager's steps.

use crate::levels::released;
use crate::pg_model::Model;
use mon_core::Role;
use serde_json::json;
use types::pgstat::pg_state;
use types::{PgId, SnapId};

fn refusal(m: &mut Model, var: &str, n: i64) -> String {
    let (code, text) = m.try_set("p", var, n);
    format!("{code} {text}")
}

/// A pool whose PG 7 is about to merge into PG 3.
fn merging() -> (Model, PgId) {
    let mut m = Model::new(0, 3);
    let pool = m.create("p", 8, 800);
    m.set("p", "pg_num", 7);
    m.round();
    assert_eq!(m.pool("p").pending_merge(), Some((7, 3)));
    (m, PgId { pool, seed: 7 })
}

#[test]
fn bad_numbers_are_refused_in_stocks_words() {
    let mut m = Model::new(0, 3);
    m.run(json!({"prefix": "osd pool create", "pool": "p", "pg_num": 8, "pg_num_min": 4, "pg_num_max": 64}));
    assert_eq!(
        refusal(&mut m, "pg_num_actual", 9),
        "-16 cannot adjust pg_num while initial PGs are being created"
    );

    m.create("p", 8, 0);
    assert_eq!(refusal(&mut m, "pg_num", 2), "-22 specified pg_num 2 < pg_num_min 4");
    assert_eq!(refusal(&mut m, "pg_num", 65), "-22 specified pg_num 65 < pg_num_max 64");
    assert_eq!(refusal(&mut m, "pg_num_max", 7), "-22 specified pg_num_max 7 < pg_num 8");
    assert_eq!(refusal(&mut m, "pgp_num_actual", 9), "-22 specified pgp_num 9 > pg_num 8");
    assert_eq!(refusal(&mut m, "pg_num_actual", 7), "-22 specified pg_num 7 < pgp_num 8");
    assert!(refusal(&mut m, "pg_num", 251).ends_with("max 750 (mon_max_pg_per_osd 250 * num_in_osds 3)"));
    assert!(refusal(&mut m, "pg_num_actual", 0).starts_with("-34 'pg_num' must be greater than 0"));

    m.set("p", "pgp_num", 4);
    let warning = &m.json(Role::Mon, "health")["checks"]["SMALLER_PGP_NUM"];
    assert_eq!(warning["detail"][0]["message"], "pool p pg_num 8 > pgp_num 4");
    assert!(refusal(&mut m, "pg_num_actual", 6).ends_with("only single pg decrease is currently supported"));

    let (mut m, _) = merging();
    assert_eq!(refusal(&mut m, "pgp_num_actual", 8), "-22 specified pgp_num 8 > pg_num_pending 7");
    assert!(refusal(&mut m, "pg_num_actual", 16).starts_with("-16 "));
}

#[test]
fn nothing_changes_before_the_upgrade_is_finalized() {
    let mut m = Model::on(released(), 0, 3);
    m.create("p", 8, 0);
    assert_eq!(m.pool("p").pg_autoscale_mode, types::pool::autoscale::OFF);

    for (var, val) in
        [("pg_num", "16"), ("pgp_num", "4"), ("pg_num_actual", "9"), ("pg_autoscale_mode", "on")]
    {
        let (code, text) = m.try_set("p", var, val);
        assert!(code == -95 && text.contains("format-level finalize"), "{var}: {text}");
    }

    m.set("p", "pg_num", 8);
}

#[test]
fn a_merge_ends_when_its_primary_is_ready() {
    let (mut m, source) = merging();
    let epoch = m.world.core.osdmap().epoch;
    m.report_ready(PgId { seed: 6, ..source }, epoch, true);
    assert_eq!(m.world.core.osdmap().epoch, epoch, "that PG is not to merge");

    m.report_ready(source, epoch, true);
    let p = m.pool("p");
    assert_eq!((p.pg_num, p.pg_num_pending, p.last_force_op_resend_prenautilus), (7, 7, epoch.next()));

    let meta = p.last_pg_merge_meta;
    assert_eq!((meta.source_pgid, meta.ready_epoch, meta.last_epoch_clean), (source, epoch.next(), epoch));
    assert_eq!(m.json(Role::Mon, "status")["pgmap"]["num_objects"], 800, "the source's objects still count");
}

#[test]
fn a_merge_is_called_off_if_its_interval_ended_and_begun_again_only_on_new_reports() {
    let (mut m, source) = merging();
    let epoch = m.world.core.osdmap().epoch;
    let replica = m.stat(source).acting[1].0 as usize;
    m.stop(replica);
    m.start(replica);
    m.report_ready(source, epoch, true);
    m.world.advance(1);
    assert_eq!((m.pool("p").pg_num, m.pool("p").pending_merge()), (8, None));

    m.round();
    m.report_ready(source, epoch, true);
    assert_eq!(m.pool("p").pg_num, 8, "that was said of the first attempt");
    m.settle("p");
}

#[test]
fn a_snapshot_that_only_the_target_had_purged_stays_in_the_queue() {
    let (mut m, source) = merging();
    for prefix in ["osd pool mksnap", "osd pool rmsnap"] {
        m.run(json!({"prefix": prefix, "pool": "p", "snap": "s"}));
    }

    let purged = |m: &Model| {
        let mut stats: Vec<_> = m.pgs().into_iter().map(|pg| (pg, m.stat(pg))).collect();
        stats.retain(|(pg, _)| *pg != source);
        stats.iter_mut().for_each(|(_, s)| s.purged_snaps.insert(SnapId(1).0));
        stats.into_iter().collect()
    };

    let is_queued = |m: &mut Model| {
        m.world.advance(1);
        m.world.core.osdmap().removed_snaps_queue.values().any(|queue| queue.contains(1))
    };

    let before = purged(&m);
    let late = purged(&m);
    m.report(0, before);
    m.report_ready(source, m.world.core.osdmap().epoch, true);
    m.report(0, late);
    assert!(is_queued(&mut m));
    m.report(0, purged(&m));
    assert!(!is_queued(&mut m));
}

#[test]
fn a_temporary_primary_of_a_merging_pg_is_removed() {
    let mut m = Model::new(0, 5);
    let pool = m.create("p", 8, 800);
    m.run(json!({"prefix": "osd set-require-min-compat-client", "version": "luminous", "yes_i_really_mean_it": true}));

    let replica = m.stat(PgId { pool, seed: 3 }).up[1];
    m.run(json!({"prefix": "osd primary-temp", "pgid": format!("{pool}.3"), "id": format!("osd.{replica}")}));
    assert_eq!(m.world.core.osdmap().primary_temp.len(), 1);

    m.set("p", "pg_num", 7);
    m.settle("p");
    assert!(m.world.core.osdmap().primary_temp.is_empty());
}

#[test]
fn upmaps_of_merging_pgs_are_removed() {
    let mut m = Model::new(0, 5);
    let pool = m.create("p", 8, 800);
    m.run(json!({"prefix": "osd set-require-min-compat-client", "version": "luminous", "yes_i_really_mean_it": true}));

    let up = m.stat(PgId { pool, seed: 3 }).up;
    let other = (0..5).find(|osd| up.iter().all(|o| o.0 != *osd));
    m.run(json!({"prefix": "osd pg-upmap-items", "pgid": format!("{pool}.3"), "id": [up[0].0, other]}));
    assert_eq!(m.world.core.osdmap().pg_upmap_items.len(), 1);

    m.set("p", "pg_num", 7);
    m.settle("p");
    assert!(m.world.core.osdmap().pg_upmap_items.is_empty());
}

#[test]
fn a_pool_goes_to_256_pgs_and_back_without_a_tick_and_progress_shows_it() {
    let mut m = Model::new(0, 6);
    m.create("p", 32, 256_000);
    m.set("p", "pg_num", 256);
    assert_eq!(
        m.json(Role::Mgr, "progress json")["events"][0]["message"],
        "Increasing pool 1 PGs from 32 to 256"
    );

    let up = m.settle("p");
    m.set("p", "pg_num", 32);
    let down = m.settle("p");
    assert!(up < 100 && down < 200, "{up} and {down} rounds of reports");

    let progress = m.json(Role::Mgr, "progress json");
    assert_eq!(progress["events"], json!([]));
    assert_eq!(progress["completed"][1]["message"], "Decreasing pool 1 PGs from 256 to 32");
    assert_eq!(m.world.lines.iter().find(|line| line.contains("refused")), None);
}

#[test]
#[ignore = "slow: CI runs it"]
fn little_is_misplaced_and_nothing_moves_while_degraded_whatever_happens_when() {
    for seed in 0..12 {
        let mut m = Model::new(seed, 4 + seed as i32 % 4);

        // A single placement seed moves at most 1/32 of a pool, which is within the ratio.
        let pools = ["a", "b"];
        for name in pools {
            m.create(name, 32, 64_000);
        }

        m.percent = m.rng.range(50, 100);
        let mut stopped = None;
        for _ in 0..60 {
            let name = *m.rng.pick(&pools);
            if m.rng.one_in(12) {
                let target = m.rng.range(32, 64);
                m.set(name, "pg_num", target);
            }

            if m.rng.one_in(15) {
                match stopped.take() {
                    Some(osd) => m.start(osd),
                    None => stopped = Some(m.rng.index(4)).inspect(|osd| m.stop(*osd)),
                }
            }

            let before = pools.map(|name| m.pool(name).pgp_num);
            m.round();
            m.merge(name);
            assert!(m.misplaced() <= 0.05, "seed {seed}: {} are misplaced", m.misplaced());

            if stopped.is_some() {
                assert!(m.pgs().iter().any(|pg| m.stat(*pg).state & pg_state::DEGRADED != 0));
                assert_eq!(pools.map(|name| m.pool(name).pgp_num), before, "seed {seed}");
            }
        }

        stopped.inspect(|osd| m.start(*osd));
        let is_done = (0..1000).any(|_| {
            m.round();
            pools.iter().for_each(|name| m.merge(name));
            pools.iter().all(|name| m.is_at_target(name))
        });
        assert!(is_done, "seed {seed}");
    }
}

/// Else the request to create the source would outlive it, and keep all maps for good.
#[test]
fn a_merge_is_called_off_when_its_source_is_being_created() {
    let (mut m, source) = merging();
    m.run(json!({"prefix": "osd force-create-pg", "pgid": source.to_string(), "yes_i_really_mean_it": true}));
    m.report_ready(source, m.world.core.osdmap().epoch, true);
    assert_eq!(m.pool("p").pg_num, 8);
}

#[test]
fn more_copies_count_against_the_limit_of_pgs() {
    let mut m = Model::new(1, 4);
    m.create("p", 8, 0);
    m.configure("mon", "mon_max_pg_per_osd", 7);
    assert_eq!(m.try_set("p", "size", 4).0, types::Errno::ERANGE.negated());
    m.set("p", "size", 2);
}

/// As the pools of a cloud, S3 and a file system on three disks.
#[test]
fn a_pool_without_a_number_of_pgs_takes_fewer_than_the_default_near_the_limit() {
    let mut m = Model::new(1, 3);
    m.configure("mon", "mon_max_pg_per_osd", 50);

    for (name, pg_num) in [("a", 32), ("b", 8), ("c", 4), ("d", 2), ("e", 2), ("f", 1)] {
        m.run(json!({"prefix": "osd pool create", "pool": name}));
        assert_eq!(m.pool(name).pg_num, pg_num, "{name}");
    }
}

/// Such a pool would have no OSDs at all.
#[test]
fn a_pools_size_stays_within_the_bounds_of_its_rule() {
    let mut m = Model::new(1, 4);
    m.create("p", 8, 0);
    let set_max_size = |m: &mut Model, max_size: u8| {
        let mut crush = (*m.world.core.osdmap().crush).clone();
        crush.rules[0].as_mut().unwrap().max_size = max_size;
        let input = denc::to_bytes(&crush, denc::Features::ALL);
        m.world.command_with(mon_core::Role::Mon, r#"{"prefix":"osd setcrushmap"}"#, input).0
    };

    assert_eq!(set_max_size(&mut m, 3), 0);
    let size = m.try_set("p", "size", 4).0;
    let rule = set_max_size(&mut m, 2);
    assert_eq!([size, rule], [types::Errno::EINVAL.negated(); 2]);
}
