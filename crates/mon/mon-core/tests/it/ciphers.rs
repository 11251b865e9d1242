//! The cipher of service tickets follows the format level, the operator, and the daemons that ask for
//! secrets.

use crate::levels::upgrade_monitor;
use ::levels::StorageLevel;
use cephx::crypto::KeyType::{self, Aes, Aes256k};
use cephx::env::testing::TestEnv;
use cephx::keyserver::RotatingSecrets;
use mon_core::testing::{World, new_disk_at};
use mon_core::{MemberReport, MonEvent, Role};
use serde_json::{Value, json};
use types::EntityType;

const OSD: EntityType = EntityType::OSD;
const MDS: EntityType = EntityType::MDS;

fn secrets(w: &World, service: EntityType) -> RotatingSecrets {
    w.core.auth().rotating(service.0.into()).unwrap()
}

/// Of the previous, the current and the next secret.
fn ciphers(w: &World, service: EntityType) -> Vec<KeyType> {
    secrets(w, service).secrets.values().map(|secret| secret.key.kind()).collect()
}

fn rotate(w: &mut World) {
    let before = secrets(w, MDS).max_ver;
    while secrets(w, MDS).max_ver == before {
        w.advance(50);
    }
}

fn run(w: &mut World, prefix: &str) -> i32 {
    w.command(Role::Mon, &json!({"prefix": prefix}).to_string()).0
}

fn choose(w: &mut World, cipher: &str) -> i32 {
    let command = json!({"prefix": "mon set", "name": "auth_service_cipher", "value": cipher});
    w.command(Role::Mon, &command.to_string()).0
}

fn query(w: &mut World, prefix: &str) -> Value {
    let (_, _, data) = w.command(Role::Mon, &json!({"prefix": prefix, "format": "json"}).to_string());
    serde_json::from_slice(&data).unwrap()
}

fn stock_mds_asks(w: &mut World) {
    w.event(MonEvent::StockDaemon("mds.x".into()));
}

/// True if a client must log in again after `change`.
fn ends_sessions(w: &mut World, change: impl FnOnce(&mut World)) -> bool {
    let session = w.open(Role::Mon, "client.admin", 0, "");
    change(w);
    w.advance(1);
    w.advance(1);

    w.subscribe(session, "monmap", 0);
    w.take::<messages::MMonMap>(session).is_empty()
}

fn finalize(w: &mut World) {
    upgrade_monitor(w);
    assert_eq!(run(w, "format-level finalize"), 0);
}

fn at_level_4() -> World {
    World::open_disk(new_disk_at(StorageLevel::V4, &TestEnv::new(1)))
}

#[test]
fn a_new_cluster_never_has_a_secret_of_aes() {
    let mut w = World::new(0);
    for _ in 0..2 {
        for service in cephx::keyserver::ROTATING_SERVICES {
            assert_eq!(ciphers(&w, service), [Aes256k; 3]);
        }
        rotate(&mut w);
    }

    assert_eq!(query(&mut w, "mon dump")["auth_service_cipher"], json!({"name": "aes256k", "value": 2}));
}

#[test]
fn an_upgrade_changes_the_cipher_once_it_is_finalized_and_voids_no_ticket() {
    let mut w = at_level_4();
    stock_mds_asks(&mut w);
    rotate(&mut w);
    assert_eq!(ciphers(&w, OSD), [Aes; 3]);
    assert_eq!(choose(&mut w, "aes256k"), -1);
    assert_eq!(run(&mut w, "auth wipe-rotating-service-keys"), -1);
    assert!(!w.disk.keys().any(|key| key.starts_with("auth/ciphers/")));

    finalize(&mut w);
    for wanted in [[Aes, Aes, Aes256k], [Aes, Aes256k, Aes256k], [Aes256k; 3]] {
        assert!(!ends_sessions(&mut w, rotate));
        assert_eq!(ciphers(&w, OSD), wanted);
    }
}

#[test]
fn a_stock_daemon_that_ran_before_the_upgrade_keeps_its_tickets() {
    let mut w = at_level_4();
    finalize(&mut w);
    rotate(&mut w);
    let current = secrets(&w, MDS).current(w.now()).unwrap().0;

    assert!(!ends_sessions(&mut w, stock_mds_asks));
    assert_eq!(ciphers(&w, MDS), [Aes; 3]);
    assert_eq!(secrets(&w, MDS).current(w.now()).unwrap().0, current);
}

#[test]
fn a_stock_daemon_gets_aes_for_its_service_alone_and_only_while_it_runs() {
    let mut w = World::new(0);
    assert!(!w.core.view().has_secrets_for_stock("mds.x"));
    assert!(ends_sessions(&mut w, stock_mds_asks));
    assert!(w.core.view().has_secrets_for_stock("mds.x"));

    let mut w = w.restarted();
    for _ in 0..4 {
        rotate(&mut w);
        assert_eq!(ciphers(&w, MDS), [Aes; 3]);
        assert_eq!(ciphers(&w, OSD), [Aes256k; 3]);
        assert!(!ends_sessions(&mut w, stock_mds_asks));
    }

    let shown = json!({"accepted": ["aes"], "next": "aes", "stock_daemon": "mds.x"});
    assert_eq!(query(&mut w, "auth cipher-status")["services"]["mds"], shown);

    (0..5).for_each(|_| rotate(&mut w));
    assert_eq!(ciphers(&w, MDS), [Aes256k; 3]);
}

#[test]
fn the_request_of_a_client_changes_nothing() {
    let mut w = World::new(0);
    let before = w.disk.clone();
    w.event(MonEvent::StockDaemon("client.admin".into()));
    assert_eq!(w.disk, before);
}

#[test]
fn another_monitor_tells_the_leader_of_a_stock_daemon() {
    let report = MemberReport { name: "b".into(), stock_daemon: Some("osd.7".into()), ..Default::default() };
    let sent = denc::from_bytes(&denc::to_bytes(&report, denc::Features::ALL)).unwrap();

    let mut w = World::new(0);
    w.event(MonEvent::MemberReport(sent));
    assert_eq!(ciphers(&w, OSD), [Aes; 3]);
}

#[test]
fn the_operator_can_forbid_aes() {
    let mut w = World::new(0);
    assert_eq!(choose(&mut w, "none"), -22);
    assert_eq!(choose(&mut w, "aes256k"), 0);

    stock_mds_asks(&mut w);
    rotate(&mut w);
    assert_eq!(ciphers(&w, MDS), [Aes256k; 3]);
    assert!(w.core.view().has_secrets_for_stock("mds.x"), "a daemon with Ceph's fix reads them");

    assert_eq!(choose(&mut w, "auto"), 0);
    rotate(&mut w);
    assert_eq!(ciphers(&w, MDS), [Aes256k; 3]);
}

#[test]
fn a_wipe_replaces_all_secrets_of_services_and_none_of_auth() {
    let mut w = World::new(0);
    let of_auth = secrets(&w, EntityType::AUTH);
    for (cipher, kind) in [("aes", Aes), ("auto", Aes256k)] {
        let newest = secrets(&w, OSD).max_ver;
        assert_eq!(choose(&mut w, cipher), 0);
        assert!(ends_sessions(&mut w, |w| assert_eq!(run(w, "auth wipe-rotating-service-keys"), 0)));

        assert_eq!(ciphers(&w, OSD), [kind; 3]);
        assert!(secrets(&w, OSD).secrets.keys().all(|id| *id > newest));
    }

    assert_eq!(secrets(&w, EntityType::AUTH), of_auth);
}

#[test]
fn a_cluster_that_came_from_ceph_with_aes256k_keeps_it() {
    let mut disk = new_disk_at(StorageLevel::V4, &TestEnv::new(1));
    let strong = new_disk_at(StorageLevel::V5, &TestEnv::new(1));
    disk.extend(strong.into_iter().filter(|(key, _)| key.starts_with("auth/rotating/")));

    let mut w = World::open_disk(disk);
    rotate(&mut w);
    finalize(&mut w);
    stock_mds_asks(&mut w);
    assert_eq!(ciphers(&w, MDS), [Aes256k; 3]);
}
