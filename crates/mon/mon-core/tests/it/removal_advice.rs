//! `osd ok-to-stop`, `osd safe-to-destroy` and `osd rm` agree only where the reports prove it.

use crate::pg_model::Model;
use messages::MPgStats;
use mon_core::Role;
use mon_core::testing::FSID;
use serde_json::json;
use types::pgstat::{OsdStat, PgShard, PgStat, pg_state};
use types::{OsdId, PgId, PoolId};

const PG: PgId = PgId { pool: PoolId(1), seed: 0 };

/// Four OSDs and one clean PG. Also gives its acting set, and the fourth OSD.
fn cluster() -> (Model, Vec<OsdId>, OsdId) {
    let mut m = Model::new(1, 4);
    m.create("p", 1, 10);
    let acting = m.stat(PG).acting;
    let other = (0..4).map(OsdId).find(|osd| !acting.contains(osd)).unwrap();
    (m, acting, other)
}

fn agrees(m: &mut Model, prefix: &str, osd: OsdId) -> bool {
    let command = json!({"prefix": prefix, "ids": [osd.to_string()]});
    m.world.command(Role::Mgr, &command.to_string()).0 == 0
}

fn report(m: &mut Model, state: u64, complete: &[OsdId]) {
    let avail_no_missing = complete.iter().copied().map(PgShard::replica).collect();
    let stat = PgStat { state, avail_no_missing, ..m.stat(PG) };
    m.report(stat.acting_primary.0 as usize, [(PG, stat)].into());
}

fn report_one_copy(m: &mut Model, osd: OsdId) {
    let osd_stat = OsdStat { num_pgs: 1, ..OsdStat::default() };
    m.world.send(m.sessions[osd.0 as usize].1, &MPgStats { fsid: FSID, osd_stat, ..MPgStats::default() });
}

#[test]
fn a_replica_that_misses_objects_does_not_count() {
    let (mut m, acting, _) = cluster();
    report(&mut m, pg_state::ACTIVE | pg_state::DEGRADED, &acting[..2]);
    assert!(!agrees(&mut m, "osd ok-to-stop", acting[0]));
    assert!(agrees(&mut m, "osd ok-to-stop", acting[2]));
}

#[test]
fn a_report_from_before_a_failure_or_a_restart_allows_no_stop() {
    let (mut m, acting, _) = cluster();
    assert!(agrees(&mut m, "osd ok-to-stop", acting[1]));

    m.stop(acting[2].0 as usize);
    assert!(!agrees(&mut m, "osd ok-to-stop", acting[1]));

    m.start(acting[2].0 as usize);
    assert!(!agrees(&mut m, "osd ok-to-stop", acting[1]), "it has missed writes");

    m.round();
    assert!(agrees(&mut m, "osd ok-to-stop", acting[1]));
}

#[test]
fn a_stray_may_not_stop_while_a_pg_lacks_a_complete_copy() {
    let (mut m, acting, stray) = cluster();
    report_one_copy(&mut m, stray);
    report(&mut m, pg_state::ACTIVE | pg_state::DEGRADED, &[]);
    assert!(!agrees(&mut m, "osd ok-to-stop", stray));

    report(&mut m, pg_state::ACTIVE | pg_state::DEGRADED, &acting[..1]);
    assert!(agrees(&mut m, "osd ok-to-stop", stray));
}

#[test]
fn a_stray_is_kept_when_a_clean_pg_has_lost_its_osds_since() {
    let (mut m, acting, stray) = cluster();
    report_one_copy(&mut m, stray);
    assert!(agrees(&mut m, "osd safe-to-destroy", stray));

    for osd in acting {
        m.stop(osd.0 as usize);
    }
    assert!(!agrees(&mut m, "osd safe-to-destroy", stray));
}

#[test]
fn a_stray_is_kept_while_a_pg_is_inconsistent() {
    let (mut m, _, stray) = cluster();
    report_one_copy(&mut m, stray);
    report(&mut m, pg_state::ACTIVE | pg_state::CLEAN | pg_state::INCONSISTENT, &[]);
    assert!(!agrees(&mut m, "osd safe-to-destroy", stray));
}

#[test]
fn an_osd_that_has_just_been_given_a_pg_is_kept() {
    let (mut m, acting, other) = cluster();
    m.run(json!({"prefix": "osd out", "ids": [acting[2].to_string()]}));
    assert!(!agrees(&mut m, "osd safe-to-destroy", other));
}

#[test]
fn an_osd_is_removed_beside_an_inactive_pg_only_once_it_is_declared_lost() {
    let (mut m, acting, other) = cluster();
    let remove =
        |m: &mut Model, osd: OsdId| m.try_run(json!({"prefix": "osd rm", "ids": [osd.to_string()]})).0;
    m.stop(other.0 as usize);
    assert_eq!(remove(&mut m, other), 0);

    m.stop(acting[2].0 as usize);
    report(&mut m, pg_state::DOWN, &[]);
    assert_eq!(remove(&mut m, acting[2]), -16);

    m.run(json!({"prefix": "osd lost", "id": acting[2].0, "yes_i_really_mean_it": true}));
    assert_eq!(remove(&mut m, acting[2]), 0);
}
