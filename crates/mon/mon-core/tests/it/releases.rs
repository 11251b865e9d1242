//! The release of Ceph that a cluster presents, and what depends on it.

use crate::levels::{released, upgrade_monitor};
use ::levels::{Level, METADATA_KEY, StorageLevel};
use denc::Features;
use mon_core::Role;
use mon_core::testing::World;
use serde_json::{Value, json};
use types::features::{CRUSH_MSR, PACIFIC, SUPPORTED};
use types::{OsdId, OsdMap, OsdMapIncremental, PgId, Release};

#[track_caller]
fn run(w: &mut World, command: &Value) -> String {
    let (code, text, data) = w.command(Role::Mon, &command.to_string());
    assert_eq!(code, 0, "{command}: {text}");
    String::from_utf8_lossy(&data).into_owned()
}

#[track_caller]
fn assert_refused(w: &mut World, command: &Value, reason: &str) {
    let (code, text, _) = w.command(Role::Mon, &command.to_string());
    assert_ne!(code, 0, "{command}");
    assert!(text.contains(reason), "{text}");
}

fn boot_ours(w: &mut World, osd: i32) {
    let level = StorageLevel::NEWEST.to_string();
    w.boot_with(
        osd,
        &[("osd_objectstore", "loligo"), (METADATA_KEY, &level), ("ceph_version", Release::NEWEST.banner)],
    );
}

/// True if it was admitted.
fn boot_stock(w: &mut World, osd: i32, release: &str) -> bool {
    let session = w.open(Role::Mon, &format!("osd.{osd}"), 7000 + osd as u16, "allow *");
    let mut boot = w.boot_message(osd, 7100 + osd as u16);
    boot.metadata.insert("ceph_release".into(), release.into());
    w.send(session, &boot);
    w.core.osdmap().is_up(OsdId(osd))
}

fn require_osds(release: &str) -> Value {
    json!({"prefix": "osd require-osd-release", "release": release})
}

fn require_clients(release: &str) -> Value {
    json!({"prefix": "osd set-require-min-compat-client", "version": release})
}

fn create_pool(w: &mut World, name: &str) {
    run(w, &json!({"prefix": "osd pool create", "pool": name, "pg_num": 32}));
}

fn finalize(w: &mut World) {
    upgrade_monitor(w);
    run(w, &json!({"prefix": "format-level finalize"}));
}

#[track_caller]
fn assert_presents(w: &mut World, release: Release) {
    assert_eq!(w.core.osdmap().require_osd_release, release.number);
    assert_eq!(w.core.view().monmap().min_mon_release, release.number);
    assert_eq!(w.core.view().monmap().persistent_features, release.mon_features);

    let versions: Value = serde_json::from_str(&run(w, &json!({"prefix": "versions"}))).unwrap();
    let banners: Vec<&String> = versions["overall"].as_object().unwrap().keys().collect();
    assert_eq!(banners, [release.banner]);
}

#[test]
fn finalizing_turns_16_into_20_and_each_peer_can_follow_the_maps() {
    let mut w = released();
    boot_ours(&mut w, 0);
    create_pool(&mut w, "before");
    assert_presents(&mut w, Release::PACIFIC);
    assert_refused(&mut w, &require_osds("reef"), "finalize");
    assert_refused(&mut w, &json!({"prefix": "balancer mode", "mode": "read"}), "finalize");
    assert_eq!(w.core.osdmap().crc, Some(w.core.osdmap().crc_for(Features(PACIFIC))), "as 0.4 checks it");

    finalize(&mut w);
    create_pool(&mut w, "after");
    assert_presents(&mut w, Release::TENTACLE);

    let w = w.restarted();
    let maps = &w.core.view().osd;
    for peer in [PACIFIC, SUPPORTED].map(Features) {
        let mut map = OsdMap::default();
        for epoch in 1..=maps.map.epoch.0 {
            let inc: OsdMapIncremental = denc::from_bytes(&maps.inc_bytes(epoch, peer).unwrap()).unwrap();
            map.apply_incremental(&inc).unwrap();
            assert_eq!(map.crc_for(inc.features()), inc.full_crc);
            assert_eq!(maps.full_bytes(epoch, peer), Some(map.to_bytes(inc.features())));
        }

        let is_as_ceph_16 = maps.full_bytes(map.epoch.0, peer) == Some(map.to_bytes(Features(PACIFIC)));
        assert_eq!(is_as_ceph_16, peer.0 == PACIFIC);
    }
}

#[test]
fn an_osd_of_ceph_holds_the_required_release_back() {
    let mut w = released();
    assert!(boot_stock(&mut w, 0, "reef"));
    finalize(&mut w);
    assert_eq!(w.core.osdmap().require_osd_release, 18);

    let mut forced = require_osds("tentacle");
    forced["yes_i_really_mean_it"] = true.into();
    assert_refused(&mut w, &forced, "osd.0 runs reef");

    run(&mut w, &json!({"prefix": "osd down", "ids": ["0"]}));
    assert_refused(&mut w, &require_osds("tentacle"), "osd.0 runs reef");
    run(&mut w, &forced);
    assert_refused(&mut w, &require_osds("reef"), "cannot be lowered");
    assert!(!boot_stock(&mut w, 0, "reef"));
    assert!(boot_stock(&mut w, 0, "tentacle"));
}

#[test]
fn an_older_osd_of_ceph_joins_a_new_cluster_unless_the_operator_has_forbidden_it() {
    let mut w = World::new(0);
    boot_ours(&mut w, 0);
    assert_presents(&mut w, Release::TENTACLE);
    assert!(!boot_stock(&mut w, 1, "octopus"));
    assert!(boot_stock(&mut w, 1, "pacific"));
    assert_eq!(w.core.osdmap().require_osd_release, 16);

    let mut w = World::new(0);
    run(&mut w, &require_osds("tentacle"));
    assert!(!boot_stock(&mut w, 1, "pacific"));
}

#[test]
fn a_connected_older_client_is_named() {
    let mut w = World::new(0);
    w.peer_features = PACIFIC;
    w.open(Role::Mon, "client.guest", 9000, "allow r");
    w.peer_features = SUPPORTED;

    let mut command = require_clients("reef");
    assert_refused(&mut w, &command, "client.guest");
    command["yes_i_really_mean_it"] = true.into();
    run(&mut w, &command);
}

#[test]
fn an_upmapped_primary_shuts_older_clients_out_while_it_holds() {
    let mut w = World::new(4);
    create_pool(&mut w, "p");
    let pg = PgId::new(w.core.osdmap().pool_by_name("p").unwrap().0, 0);
    let osds = w.core.osdmap().pg_to_raw_osds(pg);
    let stranger = (0..4).map(OsdId).find(|osd| !osds.contains(osd)).unwrap();
    let upmap = |osd: OsdId| json!({"prefix": "osd pg-upmap-primary", "pgid": pg.to_string(), "id": osd.0});

    assert_refused(&mut w, &upmap(osds[2]), "min_compat_client luminous < reef");
    run(&mut w, &require_clients("reef"));
    assert_refused(&mut w, &upmap(osds[0]), "already primary");
    assert_refused(&mut w, &upmap(stranger), "not in acting set");
    run(&mut w, &upmap(osds[2]));

    let mut w = w.restarted();
    assert_eq!(w.core.osdmap().acting_primary(pg), Some(osds[2]));
    assert!(!Features(PACIFIC).has(w.core.osdmap().required_features()));
    assert_refused(&mut w, &require_clients("luminous"), "require reef");

    run(&mut w, &json!({"prefix": "osd out", "ids": [osds[2].to_string()]}));
    assert!(Features(PACIFIC).has(w.core.osdmap().required_features()));
}

#[test]
fn a_profile_with_several_osds_in_a_domain_gets_an_msr_rule() {
    let mut w = World::new(8);
    for osd in 4..8 {
        let host = format!("host=h{}", osd - 4);
        run(
            &mut w,
            &json!({"prefix": "osd crush set", "id": osd, "weight": 1.0, "args": [host, "root=default"]}),
        );
    }

    let profile = |domains: u8| {
        let domains = format!("crush-num-failure-domains={domains}");
        let settings = ["k=4", "m=2", "crush-osds-per-failure-domain=2", &domains];
        json!({"prefix": "osd erasure-code-profile set", "name": "wide", "profile": settings})
    };
    assert_refused(&mut w, &profile(2), "at least k+m=6");
    run(&mut w, &profile(3));

    let create = json!({
        "prefix": "osd pool create", "pool": "p", "pg_num": 8, "pool_type": "erasure",
        "erasure_code_profile": "wide",
    });
    assert_refused(&mut w, &create, "luminous < squid");
    run(&mut w, &require_clients("squid"));
    run(&mut w, &create);

    // A whole host goes, and the fourth takes its place.
    run(&mut w, &json!({"prefix": "osd out", "ids": ["0", "4"]}));
    let map = w.core.osdmap().clone();
    let pool = map.pool_by_name("p").unwrap();
    assert!(Features(map.required_features()).has(CRUSH_MSR));
    for seed in 0..8 {
        let mut osds = map.pg_to_raw_osds(PgId { pool, seed });
        osds.sort();
        assert_eq!(osds, [1, 2, 3, 5, 6, 7].map(OsdId));
    }

    let upmap = json!({"prefix": "osd pg-upmap-primary", "pgid": format!("{pool}.0"), "id": 1});
    assert_refused(&mut w, &upmap, "replicated pools");
}
