//! The plan and the findings that a cluster's facts give.

use crate::cluster::{self, GIB, SSD_RULE, add_pool};
use serde_json::json;
use std::sync::Arc;
use takeover_core::survey::{self, Facts};
use takeover_core::{Finding, NewOsd, Plan, PoolKind, twins};
use types::osdmap::{OsdMap, flag as map_flag, release, state};
use types::pool::{PoolOpt, flag, opt};
use types::{PoolId, PoolType};

fn facts(map: &OsdMap) -> Facts<'_> {
    let status = json!({
        "health": {"checks": {}},
        "pgmap": {"pgs_by_state": [{"state_name": "active+clean+scrubbing", "count": 32}]},
        "mgrmap": {"available": true},
    });
    Facts {
        map,
        status: serde_json::from_value(status).unwrap(),
        versions: vec!["ceph version 18.2.7".into()],
        file_systems: Vec::new(),
        stored: [(1, 80 * GIB)].into(),
        image_pools: Default::default(),
        allows_pool_deletion: true,
        max_pgs_per_osd: 250,
    }
}

fn judge(facts: &Facts<'_>, mut osds: Vec<NewOsd>) -> (Plan, Vec<Finding>) {
    let mut findings = survey::locate(facts.map, &mut osds);
    let (plan, judged) = survey::judge(facts, osds);
    findings.extend(judged);
    (plan, findings)
}

#[track_caller]
fn assert_refused(findings: &[Finding], text: &str) {
    let is_named = |finding: &Finding| format!("{}: {}", finding.subject, finding.text).contains(text);
    assert!(
        findings.iter().any(|finding| finding.is_refusal() && is_named(finding)),
        "{text}: {findings:#?}"
    );
}

#[test]
fn each_pool_moves_in_its_own_way() {
    let mut map = cluster::map();
    for (name, application) in
        [("objects", "own"), ("untagged", "own"), ("meta", "cephfs"), ("files", "cephfs"), (".mgr", "mgr")]
    {
        add_pool(&mut map, name, application);
    }
    let mut facts = facts(&map);
    facts.image_pools = [3].into();
    let fs = json!([{"id": 1, "mdsmap": {"fs_name": "fs", "metadata_pool": 4, "data_pools": [5]}}]);
    facts.file_systems = serde_json::from_value(fs).unwrap();

    let (plan, findings) = judge(&facts, cluster::new_osds());
    let kinds: Vec<_> = plan.all_pools().map(|pool| (pool.name.as_str(), pool.kind)).collect();
    let expected = [
        ("vms", PoolKind::Images),
        ("objects", PoolKind::Objects),
        ("untagged", PoolKind::Images),
        ("files", PoolKind::FileSystem),
        ("meta", PoolKind::FileSystem),
    ];
    assert_eq!(kinds, expected);
    assert_eq!(
        Vec::from_iter(findings.iter().map(|f| (f.is_refusal(), f.subject.as_str()))),
        [(false, "pool .mgr")]
    );

    facts.image_pools = [5].into();
    assert_refused(&judge(&facts, cluster::new_osds()).1, "pool files: It holds both");
}

#[test]
fn what_the_map_has_against_a_takeover_is_named() {
    type Change = fn(&mut OsdMap);
    let cases: [(&str, Change); 11] = [
        ("pool x: It belongs to the RADOS gateway", |map| _ = add_pool(map, "x", "rgw")),
        ("pool x: It is part of a cache tier", |map| add_pool(map, "x", "own").tier_of = 1),
        ("pool x: It is a stretch pool", |map| add_pool(map, "x", "own").peering_crush_bucket_count = 2),
        ("pool x: It takes no writes", |map| add_pool(map, "x", "own").flags |= flag::FULL),
        ("pool x: Its rule fast finds 0 of the 3", |map| add_pool(map, "x", "own").crush_rule = SSD_RULE),
        ("needs the name vms.ceph", |map| _ = add_pool(map, "vms.ceph", "own")),
        ("plugin=clay is not supported", |map| {
            let profile = [("plugin".to_owned(), "clay".to_owned())].into();
            Arc::make_mut(&mut map.erasure_code_profiles).insert("clay".into(), profile);
            let pool = add_pool(map, "x", "own");
            pool.kind = PoolType::Erasure;
            pool.erasure_code_profile = "clay".into();
        }),
        ("osd.2 is down", |map| Arc::make_mut(&mut map.osd_state)[2] = state::EXISTS),
        ("the flags noup", |map| map.flags |= map_flag::NOUP),
        ("require-osd-release is octopus", |map| map.require_osd_release = release::OCTOPUS),
        ("has h1-loligo", |map| _ = Arc::make_mut(&mut map.crush).add_bucket("h1-loligo", "host")),
    ];
    for (text, change) in cases {
        let mut map = cluster::map();
        change(&mut map);
        assert_refused(&judge(&facts(&map), cluster::new_osds()).1, text);
    }
}

#[test]
fn what_the_daemons_have_against_a_takeover_is_named() {
    type Change = fn(&mut Facts<'_>);
    let cases: [(&str, Change); 7] = [
        ("No manager", |facts| facts.status.mgrmap.available = false),
        ("32 PGs are active+degraded", |facts| {
            facts.status.pgmap.pgs_by_state[0].state_name = "active+degraded".into()
        }),
        ("the error PG_DAMAGED", |facts| {
            facts.status.health =
                serde_json::from_value(json!({"checks": {"PG_DAMAGED": {"severity": "HEALTH_ERR"}}}))
                    .unwrap();
        }),
        ("daemons of loligo", |facts| facts.versions.push("ceph version 16.2.15 (loligo 0.5.0)".into())),
        ("mon_allow_pool_delete", |facts| facts.allows_pool_deletion = false),
        ("h2:/dev/sdc: It would get about 92160 MiB", |facts| facts.stored = [(1, 90 * GIB)].into()),
        ("about 32 PGs", |facts| facts.max_pgs_per_osd = 31),
    ];
    let map = cluster::map();
    assert_eq!(judge(&facts(&map), cluster::new_osds()).1, []);
    for (text, change) in cases {
        let mut facts = facts(&map);
        change(&mut facts);
        assert_refused(&judge(&facts, cluster::new_osds()).1, text);
    }
}

#[test]
fn disks_must_be_distinct_and_in_enough_known_hosts() {
    let map = cluster::map();
    let cases = [
        ("h1", "/dev/sdc", "given twice"),
        ("h1", "/dev/sdd", "finds 2 of the 3"),
        ("h9", "/dev/sdc", "add-bucket h9"),
    ];
    for (host, device, text) in cases {
        let mut osds = cluster::new_osds();
        osds[2].host = host.into();
        osds[2].device = device.into();
        assert_refused(&judge(&facts(&map), osds).1, text);
    }
}

#[test]
fn a_disk_is_a_host_and_a_path() {
    let osd: NewOsd = "h1:/dev/disk/by-path/pci-0000:00:1f.2,class=nvme".parse().unwrap();
    assert_eq!(osd.device, "/dev/disk/by-path/pci-0000:00:1f.2");
    assert_eq!(osd.class.as_deref(), Some("nvme"));

    for wrong in ["/dev/sdc", "h1:sdc", ":/dev/sdc", "h 1:/dev/sdc", "h1:/dev/sdc,class="] {
        assert!(wrong.parse::<NewOsd>().is_err(), "{wrong}");
    }
}

#[test]
fn a_setting_without_effect_is_noted() {
    let mut map = cluster::map();
    add_pool(&mut map, "x", "own").opts.0.insert(opt::CSUM_TYPE, PoolOpt::Int(3));
    let findings = judge(&facts(&map), cluster::new_osds()).1;
    assert_eq!(findings.len(), 1);
    assert!(findings[0].text.ends_with("csum_type."));
}

#[test]
fn pools_that_changed_after_the_start_are_noticed() {
    let mut map = cluster::map();
    let (mut plan, _) = judge(&facts(&map), cluster::new_osds());
    let crush = Arc::make_mut(&mut map.crush);
    twins::add_buckets(crush).unwrap();
    let twin_rule = twins::add_rule(crush, 0).unwrap() as u8;
    add_pool(&mut map, "vms.loligo", "rbd").crush_rule = twin_rule;
    plan.pools[0].new = Some(2);
    assert_eq!(survey::strays(&map, &plan, false), []);

    add_pool(&mut map, "on-ceph", "own");
    add_pool(&mut map, "on-loligo", "own").crush_rule = twin_rule;
    let subjects =
        |is_back| Vec::from_iter(survey::strays(&map, &plan, is_back).into_iter().map(|f| f.subject));
    assert_eq!(subjects(false), ["pool on-ceph"]);
    assert_eq!(subjects(true), ["pool on-loligo"]);

    Arc::make_mut(&mut map.pool_names).insert(PoolId(1), "other".into());
    assert_refused(&survey::strays(&map, &plan, true), "renamed to other");
}

#[test]
fn a_status_from_before_a_new_pool_does_not_show_all_pgs() {
    let mut map = cluster::map();
    let pgs_of = |map: &OsdMap| map.pools.values().map(|pool| pool.pg_num).sum::<u32>();
    let old = pgs_of(&map);
    add_pool(&mut map, "successor", "rbd");
    let new = pgs_of(&map) - old;

    let shows_all = |states: &[(&str, u32)]| {
        let states: Vec<_> =
            states.iter().map(|(name, count)| json!({"state_name": name, "count": count})).collect();
        let status = json!({"health": {"checks": {}}, "pgmap": {"pgs_by_state": states}, "mgrmap": {"available": true}});
        survey::shows_all_pgs_active(&map, &serde_json::from_value(status).unwrap())
    };
    assert!(!shows_all(&[("active+clean", old)]));
    assert!(!shows_all(&[("active+clean", old), ("unknown", new)]));
    assert!(!shows_all(&[("active+clean", old), ("creating+activating", new)]));
    assert!(shows_all(&[("active+clean+scrubbing", old), ("active+clean", new)]));
}
