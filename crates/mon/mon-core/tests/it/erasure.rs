//! Erasure coded pools: their level, their stripes, and the positions in their PGs.
//! `golden/words/95-erasure.txt` has the commands' answers.

use crate::levels::{released, upgrade_monitor};
use messages::{MOsdPgCreate2, MOsdPgTemp};
use mon_core::testing::World;
use mon_core::{Role, SessionId};
use serde_json::{Value, json};
use types::osdmap::UpActing;
use types::pgstat::PgShard;
use types::{OsdId, PgId, PoolId, ShardId};

const PG: PgId = PgId { pool: PoolId(1), seed: 0 };

fn run(w: &mut World, command: Value) -> (i32, String) {
    let (code, text, _) = w.command(Role::Mon, &command.to_string());
    (code, text)
}

fn ok(w: &mut World, command: Value) {
    let (code, text) = run(w, command.clone());
    assert_eq!(code, 0, "{command}: {text}");
}

/// Makes a pool of one PG, with a profile of the same name.
fn create(w: &mut World, name: &str, profile: &str) -> (i32, String) {
    let words: Vec<&str> = profile.split(' ').chain(["crush-failure-domain=osd"]).collect();
    ok(w, json!({"prefix": "osd erasure-code-profile set", "name": name, "profile": words, "force": true}));
    let command = json!({
        "prefix": "osd pool create", "pool": name, "pg_num": 1, "pool_type": "erasure", "erasure_code_profile": name,
    });
    run(w, command)
}

/// Five OSDs with their sessions, and a 2+2 pool.
fn world() -> (World, Vec<SessionId>) {
    let mut w = World::new(0);
    let sessions = (0..5).map(|osd| w.boot(osd)).collect();
    assert_eq!(create(&mut w, "p", "k=2 m=2"), (0, "pool 'p' created".into()));
    (w, sessions)
}

fn placement(w: &World) -> UpActing {
    w.core.osdmap().pg_to_up_acting_osds(PG).unwrap()
}

fn down(w: &mut World, osd: OsdId) {
    ok(w, json!({"prefix": "osd down", "ids": [osd.to_string()]}));
}

#[test]
fn a_pool_waits_for_the_upgrade_to_be_finalized() {
    let mut w = released();
    let (code, text) = create(&mut w, "p", "k=2 m=1");
    assert!(code == -95 && text.contains("needs format level 3: finalize the upgrade"), "{text}");
    assert!(w.core.osdmap().pools.is_empty() && w.core.osdmap().crush.rule_id("p").is_none());

    upgrade_monitor(&mut w);
    ok(&mut w, json!({"prefix": "format-level finalize"}));
    assert_eq!(create(&mut w, "p", "k=2 m=1").0, 0);
}

#[test]
fn a_stripe_is_k_units() {
    let mut w = World::new(6);
    let mut width = |name: &str, profile: &str| {
        let (code, _) = create(&mut w, name, profile);
        let map = w.core.osdmap();
        (code, map.pool_by_name(name).map(|id| map.pool(id).unwrap().stripe_width))
    };

    assert_eq!(width("a", "k=4 m=2"), (0, Some(16384)));
    assert_eq!(width("b", "k=3 m=1 stripe_unit=16K"), (0, Some(49152)));
    assert_eq!(width("c", "k=2 m=1 stripe_unit=0"), (-95, None));
    assert_eq!(width("d", "k=2 m=1 stripe_unit=4G"), (-95, None));
}

#[test]
fn too_few_osds_are_warned_of() {
    let mut w = World::new(3);
    let (code, text) = create(&mut w, "a", "k=2 m=2");
    assert!(code == 0 && text.contains("only 3 of them. The pool has less redundancy"), "{text}");
    let (code, text) = create(&mut w, "b", "k=3 m=2");
    assert!(code == 0 && text.contains("only 3 of them. The pool serves no I/O"), "{text}");
}

#[test]
fn a_new_primary_is_told_its_shard_and_who_had_which() {
    let (mut w, sessions) = world();
    let up = placement(&w).up;
    let message = w.take::<MOsdPgCreate2>(sessions[up[0].0 as usize]).pop().unwrap();
    assert_eq!(message.pgs.keys().map(ToString::to_string).collect::<Vec<_>>(), ["1.0s0"]);
    down(&mut w, up[0]);

    let message = w.take::<MOsdPgCreate2>(sessions[up[1].0 as usize]).pop().unwrap();
    let (spg, extra) = message.pg_extra.first_key_value().unwrap();
    assert_eq!(spg.to_string(), "1.0s1");

    let members = (0..).zip(up).map(|(at, osd)| PgShard { osd, shard: ShardId(at) });
    assert_eq!(extra.past_intervals.participants, members.collect());
}

#[test]
fn a_temporary_set_keeps_its_holes() {
    let (mut w, sessions) = world();
    let up = placement(&w).up;
    let request = |w: &mut World, osds: &[OsdId]| {
        let map_epoch = w.core.osdmap().epoch;
        let pg_temp = [(PG, osds.to_vec())].into();
        w.send(sessions[up[0].0 as usize], &MOsdPgTemp { map_epoch, pg_temp, ..MOsdPgTemp::default() });
        placement(w).acting
    };

    let twice = [up[0], OsdId::NONE, up[0], up[3]];
    assert_eq!(request(&mut w, &twice), twice);
    assert_eq!(request(&mut w, &[up[0]; 5]), twice, "there is no fifth shard");
    assert_eq!(request(&mut w, &[]), up);
}

#[test]
fn repeering_leaves_the_primary_at_its_position() {
    let (mut w, _) = world();
    let up = placement(&w).up;
    down(&mut w, up[0]);
    ok(&mut w, json!({"prefix": "pg repeer", "pgid": "1.0"}));
    assert_eq!(placement(&w).acting, [OsdId::NONE, up[1], OsdId::NONE, OsdId::NONE]);
}

#[test]
fn exceptions_by_hand_name_every_position() {
    let (mut w, _) = world();
    ok(&mut w, json!({"prefix": "osd set-require-min-compat-client", "version": "luminous"}));
    let before = placement(&w);
    for (prefix, ids) in [("pg-temp", "0 1 2"), ("pg-upmap", "0 1 2"), ("pg-upmap", "0 1 1 2")] {
        let ids: Vec<&str> = ids.split(' ').collect();
        assert_eq!(run(&mut w, json!({"prefix": format!("osd {prefix}"), "pgid": "1.0", "id": ids})).0, -22);
    }

    let outsider = (0..5).find(|osd| !before.up.contains(&OsdId(*osd))).unwrap();
    ok(&mut w, json!({"prefix": "osd primary-temp", "pgid": "1.0", "id": outsider.to_string()}));
    assert_eq!(placement(&w), before);
}
