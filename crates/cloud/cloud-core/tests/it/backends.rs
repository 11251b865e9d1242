//! Backends: where volumes go, how administrators see that, and which changes of the settings are refused.

use crate::members::{refused, run};
use crate::store::Store;
use crate::volumes::{Client, world};
use crate::world::World;
use cloud_core::jobs::{JobOutcome, JobTransition};
use cloud_core::members::Command;
use cloud_core::storage::{Account, Backend, Capacity, CephPool, Cluster, Health, Owner, Storage};
use cloud_core::volume::settings::{Change, Update};
use cloud_core::{CloudEvent, Options};
use host_state::source::Credential;
use http_core::Method::{self, Delete, Get, Post, Put};
use replica::Event;
use serde_json::{Value, json};

const KEY: &str = "the key of a user";

/// A backend with a cluster, a pool and a user of its own name.
pub fn backend(name: &str, volume_backend_name: &str) -> Backend {
    let account = Account { cluster: Some(format!("fsid-{name}")), user: name.into() };
    let backend = Backend::new(name, CephPool { account, name: name.into() }, Owner::Command);
    Backend { volume_backend_name: volume_backend_name.into(), ..backend }
}

fn command(backends: &[Backend], rest: Update) -> Command {
    let accounts = || backends.iter().map(|backend| backend.pool.account.clone());
    let cluster = Cluster { monitors: vec![("far".into(), 3300)], ..Cluster::default() };
    Command::Storage(Change::Update(Box::new(Update {
        backends: backends.to_vec(),
        clusters: accounts().filter_map(|account| Some((account.cluster?, cluster.clone()))).collect(),
        keys: accounts().map(|account| (account, Credential(KEY.into()))).collect(),
        ..rest
    })))
}

pub fn add(w: &mut World, backends: &[Backend]) {
    run(w, 0, &command(backends, Update::default())).unwrap();
}

pub fn report(w: &mut World, backend: &str, gib: Option<u64>) {
    let up = |gib: u64| Health::Up(Some(Capacity { total_bytes: gib << 30, free_bytes: gib << 30 }));
    let health = gib.map_or(Health::Down("it is silent".into()), up);
    w.event(0, Event::Own(CloudEvent::Backend(backend.into(), health)));
}

fn admin(w: &mut World, method: Method, rest: &str, body: Value) -> Value {
    let token = w.admin.clone();
    let project = w.ok(&token, Get, "/v3/projects?name=admin", Value::Null)["projects"][0]["id"].take();
    w.ok(&token, method, &format!("/volume/v3/{}/{rest}", project.as_str().unwrap()), body)
}

fn add_type(w: &mut World, name: &str, specs: Value) {
    admin(w, Post, "types", json!({"volume_type": {"name": name, "extra_specs": specs}}));
}

pub fn host(w: &mut World, volume: &str) -> Value {
    admin(w, Get, &format!("volumes/{volume}"), Value::Null)["volume"]["os-vol-host-attr:host"].take()
}

#[test]
fn a_volume_goes_by_its_type_then_its_source_then_health_then_capacity() {
    let mut w = world(1);
    let mut s = Store::new(1);
    let c = Client::new(&mut w, "c");
    add(&mut w, &[backend("a", "ssd"), backend("b", "ssd")]);
    add_type(&mut w, "ssd", json!({"volume_backend_name": "ssd", "vendor:anything": "x"}));
    [("ceph", 900), ("a", 2), ("b", 1)].into_iter().for_each(|(name, gib)| report(&mut w, name, Some(gib)));
    let make = |w: &mut World, body| {
        let id = c.volume(w, body);
        (host(w, &id), id)
    };
    let ssd = |size: u32| json!({"size": size, "volume_type": "ssd"});
    assert_eq!(make(&mut w, json!({"size": 1})).0, "loligo@ceph#ceph");
    let (at, first) = make(&mut w, ssd(30));
    assert_eq!(at, "loligo@a#ssd");
    let (at, second) = make(&mut w, ssd(1));
    assert_eq!(at, "loligo@b#ssd", "a may allocate 10 GiB more, and b 20");
    s.settle(&mut w);
    report(&mut w, "a", Some(100));
    assert_eq!(make(&mut w, json!({"source_volid": second})).0, "loligo@b#ssd");
    report(&mut w, "a", None);
    assert_eq!(make(&mut w, ssd(1)).0, "loligo@b#ssd");
    assert_eq!(make(&mut w, ssd(50)).0, "loligo@a#ssd", "it waits for the only one that may have capacity");

    let connector = json!({"attachment": {"volume_uuid": first, "connector": {"host": "h"}}});
    let info = c.ok(&mut w, Post, "attachments", connector)["attachment"]["connection_info"].take();
    let expected = json!([format!("a/volume-{first}"), ["far"], ["3300"], "a"]);
    assert_eq!(json!([info["name"], info["hosts"], info["ports"], info["auth_username"]]), expected);
    assert!(!info.to_string().contains(KEY) && info["secret_uuid"] != "fsid-a");
    let listed = admin(&mut w, Get, "volumes?all_tenants=1&host=loligo@b", Value::Null);
    assert_eq!(listed["volumes"].as_array().unwrap().len(), 3);
    let shown = admin(&mut w, Get, "os-hosts/loligo@a", Value::Null);
    assert_eq!(shown["host"][0]["resource"]["total_volume_gb"], "80");
}

#[test]
fn a_volume_that_fits_nowhere_says_why_and_can_be_deleted() {
    let mut w = world(1);
    let c = Client::new(&mut w, "c");
    add_type(&mut w, "tape", json!({"volume_backend_name": "tape"}));
    add_type(&mut w, "a", json!({"volume_backend_name": "a"}));

    let before = c.volume(&mut w, json!({"size": 1, "volume_type": "tape"}));
    assert_eq!(host(&mut w, &before), "loligo@ceph#ceph", "as before there were backends");
    add(&mut w, &[backend("a", "a")]);
    report(&mut w, "a", Some(1));

    let fails = |w: &mut World, kind: &str, size: u32, why: &str| {
        let id = c.volume(w, json!({"size": size, "volume_type": kind}));
        assert_eq!((c.status(w, &id), host(w, &id)), ("error".into(), Value::Null));
        let message = c.ok(w, Get, &format!("messages/{id}"), Value::Null);
        assert!(message.to_string().contains(why), "{message}");
        c.ok(w, Delete, &format!("volumes/{id}"), Value::Null);
        assert_eq!(c.call(w, Get, &format!("volumes/{id}"), Value::Null).0, 404);
    };

    fails(&mut w, "tape", 1, "capabilities");
    fails(&mut w, "a", 21, "capacity for 21 GiB");
    admin(&mut w, Put, "os-services/disable", json!({"host": "loligo@a", "binary": "cinder-volume"}));
    fails(&mut w, "a", 1, "disabled");
    assert_eq!(w.members[0].state().faults(), [""; 0]);
}

#[test]
fn no_change_takes_a_pool_from_under_its_contents() {
    let mut w = world(3);
    let mut s = Store::new(1);
    let c = Client::new(&mut w, "c");
    add(&mut w, &[backend("a", "a"), backend("b", "b")]);
    add_type(&mut w, "a", json!({"volume_backend_name": "a"}));
    let volume = c.volume(&mut w, json!({"size": 1, "volume_type": "a"}));
    s.settle(&mut w);
    c.ok(&mut w, Post, "backups", json!({"backup": {"volume_id": volume}}));
    s.settle(&mut w);
    let remove = Command::Storage(Change::Remove("a".into()));
    refused(&mut w, &remove, "it has 1 volume");
    let moved = Backend { pool: backend("b", "").pool, ..backend("a", "a") };
    refused(&mut w, &command(&[moved], Update::default()), "cannot get another pool");
    let backups = Some(backend("b", "").pool);
    refused(&mut w, &command(&[], Update { backups, ..Update::default() }), "while the cloud has backups");
    let sharing = ["a", "b"].map(|name| Backend { secret_uuid: Some("u".into()), ..backend(name, name) });
    refused(&mut w, &command(&sharing, Update::default()), "cannot hold the keys of both");

    let emptied = command(&[], Update { retires: vec![Owner::Command], ..Update::default() });
    assert!(run(&mut w, 1, &emptied).unwrap().warnings[0].contains("backend a. It is disabled"));
    let storage = w.members[2].state().storage();
    assert_eq!(
        (Vec::from_iter(storage.backends.keys().map(String::as_str)), storage.keys.len()),
        (vec!["a", "ceph"], 1)
    );
    c.ok(&mut w, Delete, &format!("volumes/{volume}"), Value::Null);
    s.settle(&mut w);
    run(&mut w, 0, &remove).unwrap();
    assert_eq!(*w.members[2].state().storage(), Storage::default());
}

#[test]
fn format_level_1_has_only_the_default_backend() {
    let mut w = World::on(1, Options::default(), |keys| drop(keys.remove(replica::level::KEY)));
    refused(&mut w, &command(&[backend("a", "a")], Update::default()), "format level 2");
    let volume = Client::new(&mut w, "c").volume(&mut w, json!({"size": 1}));
    assert_eq!(host(&mut w, &volume), "loligo@ceph#ceph");
}

#[test]
fn a_deletion_that_waits_for_an_image_goes_on_when_the_image_fails() {
    let mut w = world(1);
    let mut s = Store::new(1);
    let c = Client::new(&mut w, "c");
    let volume = c.volume(&mut w, json!({"size": 1}));
    s.settle(&mut w);
    let action = format!("volumes/{volume}/action");
    c.ok(&mut w, Post, &action, json!({"os-volume_upload_image": {"image_name": "i"}}));

    // The copy never ends by itself.
    let (member, turn) = w.turns.pop().unwrap();
    let JobTransition::Begin(number, _) = turn else { panic!("{turn:?}") };
    admin(&mut w, Post, &action, json!({"os-force_delete": {}}));
    s.settle(&mut w);
    assert!(s.volumes.contains_key(&volume));

    let failure = JobOutcome::Failed { why: "the pool is gone".into(), again: false };
    w.event(member, Event::Own(CloudEvent::JobDone(number, failure)));
    s.settle(&mut w);
    assert!(s.volumes.is_empty());
    assert!(w.members[0].state().image.images.is_empty());
}

#[test]
fn a_volume_goes_to_a_backend_of_its_zone() {
    let mut w = world(1);
    let c = Client::new(&mut w, "c");
    let in_zone = |name: &str| Backend { zone: Some(name.into()), ..backend(name, name) };
    add(&mut w, &[in_zone("east"), in_zone("west")]);
    [("ceph", 1), ("east", 900), ("west", 9)]
        .into_iter()
        .for_each(|(name, gib)| report(&mut w, name, Some(gib)));
    add_type(&mut w, "western", json!({"RESKEY:availability_zones": "north, west"}));

    let mut zone = |body| {
        let id = c.volume(&mut w, body);
        let shown = c.ok(&mut w, Get, &format!("volumes/{id}"), Value::Null)["volume"].take();
        json!([shown["availability_zone"], shown["status"]])
    };
    assert_eq!(zone(json!({"size": 1})), json!(["nova", "creating"]));
    assert_eq!(zone(json!({"size": 1, "availability_zone": "west"})), json!(["west", "creating"]));
    assert_eq!(zone(json!({"size": 1, "volume_type": "western"})), json!(["west", "creating"]));
    assert_eq!(zone(json!({"size": 1, "volume_type": "western", "availability_zone": "east"}))[1], "error");

    let listed = c.ok(&mut w, Get, "volumes?availability_zone=west", Value::Null);
    assert_eq!(listed["volumes"].as_array().unwrap().len(), 2);

    let zones = c.ok(&mut w, Get, "os-availability-zone", Value::Null)["availabilityZoneInfo"].take();
    assert!(
        zones.as_array().unwrap().iter().map(|zone| &zone["zoneName"]).eq(["east", "nova", "west"]),
        "{zones}"
    );
}
