//! Old OSDMaps are trimmed, but never one that a PG may need to find its newest copy.

use messages::{MOsdBeacon, MOsdPgCreated, MOsdPgReadyToMerge, PaxosHeader};
use mon_core::testing::World;
use mon_core::{Role, SessionId};
use types::{Epoch, PgId, PoolId};

const POOL: PoolId = PoolId(1);

fn run(w: &mut World, json: &str) {
    let (ret, text, _) = w.command(Role::Mon, json);
    assert_eq!(ret, 0, "{json}: {text}");
}

fn set_option(w: &mut World, name: &str, value: u32) {
    run(w, &format!(r#"{{"prefix":"config set","who":"mon","name":"{name}","value":"{value}"}}"#));
}

fn session(w: &mut World, osd: i32) -> SessionId {
    w.open(Role::Mon, &format!("osd.{osd}"), 7000 + osd as u16, "allow *")
}

fn newest(w: &World) -> u32 {
    w.core.osdmap().epoch.0
}

fn oldest(w: &World) -> u32 {
    w.core.view().osd.history.first
}

fn make_epochs(w: &mut World, count: u32) {
    for _ in 0..count {
        let is_set = w.core.osdmap().has_flag(types::osdmap::flag::NOSCRUB);
        let verb = if is_set { "unset" } else { "set" };
        run(w, &format!(r#"{{"prefix":"osd {verb}","key":"noscrub"}}"#));
    }
}

/// An OSD that has the newest map says that it leads the PGs `seeds`, and that they were clean in `clean`.
fn beacon(w: &mut World, osd: i32, seeds: &[u32], clean: u32) {
    let id = session(w, osd);
    let beacon = MOsdBeacon {
        paxos: PaxosHeader::new(newest(w).into()),
        pgs: seeds.iter().map(|seed| PgId { pool: POOL, seed: *seed }).collect(),
        min_last_epoch_clean: Epoch(clean),
        ..MOsdBeacon::default()
    };
    w.send(id, &beacon);
}

/// Of three OSDs, osd.0 leads the PGs `seeds`, which are clean now. The others lead none.
fn report_clean(w: &mut World, seeds: &[u32]) {
    let now = newest(w);
    beacon(w, 0, seeds, now);
    beacon(w, 1, &[], now);
    beacon(w, 2, &[], now);
}

fn settle(w: &mut World) {
    for _ in 0..10 {
        w.advance(1);
    }
}

/// Three OSDs, a pool of two PGs that have been created, and monitors that keep four epochs.
fn world() -> World {
    let mut w = World::new(3);
    set_option(&mut w, "mon_min_osdmap_epochs", 4);
    run(&mut w, r#"{"prefix":"osd pool create","pool":"p","pg_num":2,"autoscale_mode":"off"}"#);

    for seed in 0..2 {
        let pgid = PgId { pool: POOL, seed };
        let primary = w.core.osdmap().acting_primary(pgid).unwrap();
        let id = session(&mut w, primary.0);
        w.send(id, &MOsdPgCreated { paxos: PaxosHeader::default(), pgid });
    }

    w
}

#[test]
fn a_clean_cluster_keeps_only_the_configured_number_of_maps() {
    let mut w = world();
    make_epochs(&mut w, 40);
    report_clean(&mut w, &[0, 1]);
    settle(&mut w);
    assert_eq!(oldest(&w), newest(&w) - 4);

    let kept = |w: &World| -> Vec<_> {
        let maps = oldest(w)..=newest(w);
        maps.map(|e| w.core.view().osd.full_at(e).unwrap().stored_bytes()).collect()
    };
    let before = kept(&w);
    assert_eq!(kept(&w.restarted()), before);
}

#[test]
fn a_pg_whose_primary_is_down_keeps_its_maps() {
    let mut w = world();
    make_epochs(&mut w, 20);
    let clean = newest(&w);
    report_clean(&mut w, &[0, 1]);
    run(&mut w, r#"{"prefix":"osd down","ids":["0"]}"#);

    make_epochs(&mut w, 550);
    let now = newest(&w);
    beacon(&mut w, 0, &[0, 1], now);
    beacon(&mut w, 1, &[1], now);
    beacon(&mut w, 2, &[], now);
    make_epochs(&mut w, 1);
    settle(&mut w);
    assert_eq!(oldest(&w), clean, "only osd.0 has spoken of the first PG, and it is down");
}

#[test]
fn a_new_leader_waits_for_a_report_of_each_pg() {
    let mut w = world();
    report_clean(&mut w, &[0, 1]);
    let mut w = w.restarted();
    make_epochs(&mut w, 40);
    let before = oldest(&w);

    report_clean(&mut w, &[1]);
    settle(&mut w);
    assert_eq!(oldest(&w), before);

    report_clean(&mut w, &[0]);
    settle(&mut w);
    assert_eq!(oldest(&w), newest(&w) - 4);
}

#[test]
fn the_child_of_a_split_and_a_pg_that_is_being_created_were_never_clean() {
    let split = r#"{"prefix":"osd pool set","pool":"p","var":"pg_num_actual","val":"3"}"#;
    let create = r#"{"prefix":"osd force-create-pg","pgid":"1.0","yes_i_really_mean_it":true}"#;
    for command in [split, create] {
        let mut w = world();
        run(&mut w, command);
        make_epochs(&mut w, 40);
        report_clean(&mut w, &[0, 1]);
        settle(&mut w);
        assert_eq!(oldest(&w), 1, "{command}");
    }
}

#[test]
fn the_target_of_a_merge_has_to_report_again() {
    let mut w = world();
    make_epochs(&mut w, 40);
    report_clean(&mut w, &[0, 1]);
    for var in ["pg_num", "pgp_num_actual", "pg_num_actual"] {
        run(&mut w, &format!(r#"{{"prefix":"osd pool set","pool":"p","var":"{var}","val":"1"}}"#));
    }

    let pgid = PgId { pool: POOL, seed: 1 };
    let primary = w.core.osdmap().acting_primary(pgid).unwrap();
    let id = session(&mut w, primary.0);
    let paxos = PaxosHeader::new(newest(&w).into());
    w.send(id, &MOsdPgReadyToMerge { paxos, pgid, ready: true, ..MOsdPgReadyToMerge::default() });
    assert_eq!(w.core.osdmap().pools[&POOL].pg_num, 1);

    settle(&mut w);
    assert_eq!(oldest(&w), 1);

    report_clean(&mut w, &[0]);
    settle(&mut w);
    assert_eq!(oldest(&w), newest(&w) - 4);
}

#[test]
fn a_long_history_is_trimmed_in_steps_without_new_epochs() {
    let mut w = world();
    set_option(&mut w, "paxos_service_trim_max", 32);
    make_epochs(&mut w, 150);
    report_clean(&mut w, &[0, 1]);
    let epoch = newest(&w);

    w.advance(1);
    assert_eq!(oldest(&w), 32);

    settle(&mut w);
    assert_eq!(oldest(&w), epoch - 4);
    assert_eq!(newest(&w), epoch);
}
