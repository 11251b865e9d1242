//! Volumes over a store that fails and answers late: every one of them ends right, and nothing is counted
//! wrong.

use crate::images::image;
use crate::store::Store;
use crate::world::World;
use cloud_core::{Ceph, CloudEvent, Options};
use http_core::Method::{self, Delete, Get, Post, Put};
use replica::Event;
use serde_json::{Value, json};
use std::time::Duration;

/// A client of one project.
pub struct Client {
    pub token: String,
    pub project: String,
}

impl Client {
    pub fn new(w: &mut World, name: &str) -> Client {
        let (_, project) = w.user(name, "member");
        let token = w.token(name, "pw", Some(name));
        Client { token, project }
    }

    fn path(&self, rest: &str) -> String {
        format!("/volume/v3/{}/{rest}", self.project)
    }

    pub fn call(&self, w: &mut World, method: Method, rest: &str, body: Value) -> (u16, Value) {
        let headers = [("x-auth-token", self.token.as_str()), ("openstack-api-version", "volume 3.70")];
        let request = w.request(method, &self.path(rest), &headers, &body);
        let answer = w.send(0, request).unwrap_or_else(|| panic!("no answer to {rest}"));
        assert!(answer.status < 500, "{rest}: {}", answer.value());
        (answer.status, answer.value())
    }

    pub fn ok(&self, w: &mut World, method: Method, rest: &str, body: Value) -> Value {
        let (status, value) = self.call(w, method, rest, body);
        assert!(status < 300, "{rest}: {status} {value}");
        value
    }

    /// Ids of all resources of a kind.
    fn ids(&self, w: &mut World, collection: &str) -> Vec<String> {
        let all = self.ok(w, Get, collection, Value::Null);
        all[collection].as_array().unwrap().iter().map(|v| v["id"].as_str().unwrap().to_owned()).collect()
    }

    pub fn volume(&self, w: &mut World, body: Value) -> String {
        let made = self.ok(w, Post, "volumes", json!({"volume": body}));
        made["volume"]["id"].as_str().unwrap().to_owned()
    }

    pub fn status(&self, w: &mut World, volume: &str) -> String {
        let v = self.ok(w, Get, &format!("volumes/{volume}"), Value::Null);
        v["volume"]["status"].as_str().unwrap().to_owned()
    }

    fn used(&self, w: &mut World) -> Vec<u64> {
        let all = self.ok(w, Get, &format!("os-quota-sets/{}?usage=True", self.project), Value::Null);
        ["volumes", "gigabytes", "snapshots", "backups", "backup_gigabytes"]
            .iter()
            .map(|n| all["quota_set"][n]["in_use"].as_u64().unwrap())
            .collect()
    }
}

pub fn world(members: usize) -> World {
    let mut w = World::with(members, Options { expiration: 10_000_000, ..Options::default() });
    let monitors = vec![("10.0.0.1".to_owned(), 6789)];
    let ceph = Ceph { fsid: "f-s-i-d".into(), monitors };
    (0..members).for_each(|m| w.event(m, Event::Own(CloudEvent::Ceph(ceph.clone()))));
    w
}

#[test]
fn a_volume_is_attached_and_its_server_keeps_it() {
    let mut w = world(1);
    let mut s = Store::new(1);
    let c = Client::new(&mut w, "c");
    let v = c.volume(&mut w, json!({"size": 1}));
    assert_eq!(c.status(&mut w, &v), "creating");
    s.settle(&mut w);
    assert_eq!(c.status(&mut w, &v), "available");

    // As stock's compute service does it: with a token of its own.
    let admin = w.admin.clone();
    let mut service = |method, rest: &str, body: Value| {
        let headers = [
            ("x-auth-token", c.token.as_str()),
            ("x-service-token", admin.as_str()),
            ("openstack-api-version", "volume 3.44"),
        ];
        let request = w.request(method, &c.path(rest), &headers, &body);
        let answer = w.send(0, request).unwrap();
        (answer.status, answer.value())
    };

    let (_, a) =
        service(Post, "attachments", json!({"attachment": {"volume_uuid": v, "instance_uuid": "s"}}));
    let a = format!("attachments/{}", a["attachment"]["id"].as_str().unwrap());

    let connector = json!({"attachment": {"connector": {"host": "h", "mountpoint": "/dev/vdb"}}});
    let (_, response) = service(Put, &a, connector);
    let info = &response["attachment"]["connection_info"];
    assert_eq!(
        (&info["name"], &info["secret_uuid"]),
        (&json!(format!("volumes/volume-{v}")), &json!("f-s-i-d"))
    );
    assert_eq!(service(Post, &format!("{a}/action"), json!({"os-complete": null})).0, 204);
    assert_eq!(c.status(&mut w, &v), "in-use");

    // CVE-2023-2088: its owner cannot take it from under the server.
    assert_eq!(c.call(&mut w, Delete, &a, Value::Null).0, 409);
    assert_eq!(c.call(&mut w, Post, &format!("volumes/{v}/action"), json!({"os-detach": {}})).0, 409);
    assert_eq!(c.call(&mut w, Delete, &format!("volumes/{v}"), Value::Null).0, 400);

    let headers = [("x-auth-token", c.token.as_str()), ("x-service-token", w.admin.as_str())];
    let headers =
        [headers[0], headers[1], ("openstack-api-version", "volume 3.44")].map(|(k, v)| (k, v.to_owned()));
    let headers: Vec<(&str, &str)> = headers.iter().map(|(k, v)| (*k, v.as_str())).collect();
    let request = w.request(Delete, &c.path(&a), &headers, &Value::Null);
    assert_eq!(w.send(0, request).unwrap().status, 200);
    assert_eq!(c.status(&mut w, &v), "available");
}

#[test]
fn limits_hold_to_the_last_gigabyte_and_others_see_nothing() {
    let mut w = world(1);
    let mut s = Store::new(1);
    let c = Client::new(&mut w, "c");
    let d = Client::new(&mut w, "d");
    let v = c.volume(&mut w, json!({"size": 999}));
    assert_eq!(c.call(&mut w, Post, "volumes", json!({"volume": {"size": 2}})).0, 413);

    c.volume(&mut w, json!({"size": 1}));
    assert_eq!(c.used(&mut w), [2, 1000, 0, 0, 0]);
    s.settle(&mut w);
    assert_eq!(
        c.call(&mut w, Post, &format!("volumes/{v}/action"), json!({"os-extend": {"new_size": 1000}})).0,
        413
    );
    assert_eq!(d.call(&mut w, Get, &format!("volumes/{v}"), Value::Null).0, 404);

    let foreign = w.call(&d.token, Get, &c.path("volumes"), Value::Null);
    assert_eq!(foreign.status, 403);

    // It goes to another project with the key alone, and its space with it.
    let t = c.ok(&mut w, Post, "volume-transfers", json!({"transfer": {"volume_id": v}}));
    let accept = format!("volume-transfers/{}/accept", t["transfer"]["id"].as_str().unwrap());
    assert_eq!(d.call(&mut w, Post, &accept, json!({"accept": {"auth_key": "x"}})).0, 400);
    d.ok(&mut w, Post, &accept, json!({"accept": {"auth_key": t["transfer"]["auth_key"]}}));
    assert_eq!((c.used(&mut w)[1], d.used(&mut w)[1]), (1, 999));
}

/// One thing that somebody may want, whether it is possible or not.
fn anything(w: &mut World, s: &mut Store, c: &Client, image: &str) {
    let volumes = c.ids(w, "volumes");
    let snapshots = c.ids(w, "snapshots");
    let backups = c.ids(w, "backups");
    let mut one = |all: &[String]| all.get(s.rng.index(all.len())).cloned().unwrap_or_else(|| "none".into());
    let v = one(&volumes);
    let snap = one(&snapshots);
    let b = one(&backups);

    let action = format!("volumes/{v}/action");
    let (method, rest, body) = match s.rng.below(19) {
        0 | 1 => (Post, "volumes".into(), json!({"volume": {"size": 1}})),
        2 => (Post, "volumes".into(), json!({"volume": {"size": 3, "imageRef": image}})),
        3 => (Post, "volumes".into(), json!({"volume": {"snapshot_id": snap}})),
        4 => (Post, "volumes".into(), json!({"volume": {"source_volid": v, "size": 5}})),
        5 => (Post, "volumes".into(), json!({"volume": {"backup_id": b}})),
        6 => (Delete, format!("volumes/{v}"), Value::Null),
        7 => (Delete, format!("volumes/{v}?cascade=True"), Value::Null),
        8 => (Post, action, json!({"os-extend": {"new_size": 4 + s.rng.below(4)}})),
        9 | 10 => (Post, "snapshots".into(), json!({"snapshot": {"volume_id": v, "force": true}})),
        11 => (Delete, format!("snapshots/{snap}"), Value::Null),
        12 => (Post, "backups".into(), json!({"backup": {"volume_id": v, "incremental": s.rng.percent(50)}})),
        13 => (Delete, format!("backups/{b}"), Value::Null),
        14 => (Post, format!("backups/{b}/restore"), json!({"restore": {"volume_id": v}})),
        15 => (Post, action, json!({"revert": {"snapshot_id": snap}})),
        16 => (Post, action, json!({"os-volume_upload_image": {"image_name": "n", "force": true}})),
        17 => (Post, action, json!({"os-reimage": {"image_id": image}})),
        _ => (Post, "attachments".into(), json!({"attachment": {"volume_uuid": v, "instance_uuid": "s"}})),
    };
    c.call(w, method, &rest, body);
}

fn pass(w: &mut World, seconds: u64) {
    w.now = w.now + Duration::from_secs(seconds);
    w.tick();
}

/// The store is well again, and all that is wanted is done.
fn heal(w: &mut World, s: &mut Store) {
    s.failure_rate = 0;
    for _ in 0..20 {
        pass(w, 61);
        s.settle(w);
    }
}

fn run(seed: u64) {
    let mut w = world(3);
    let mut s = Store::new(seed);
    let admin = w.admin.clone();
    let c = Client::new(&mut w, "c");
    let limits = json!({"quota_set": {"volumes": 12, "gigabytes": 60, "snapshots": 8, "backups": 8}});
    w.ok(&admin, Put, &c.path(&format!("os-quota-sets/{}", c.project)), limits);

    let image = image(&mut w, &admin, json!({"visibility": "public"}));
    s.images.insert(image.clone());
    s.failure_rate = 30;

    for _ in 0..150 {
        anything(&mut w, &mut s, &c, &image);
        for _ in 0..s.rng.below(4) {
            s.step(&mut w);
        }

        if s.rng.one_in(15) {
            let next = s.rng.index(3);
            w.elect(next);
        }

        let seconds = s.rng.below(40);
        pass(&mut w, seconds);
    }

    heal(&mut w, &mut s);
    let all = c.ok(&mut w, Get, "volumes/detail", Value::Null);
    let all = all["volumes"].as_array().unwrap().clone();
    for v in &all {
        let id = v["id"].as_str().unwrap();
        let status = v["status"].as_str().unwrap();
        let has_ended =
            matches!(status, "available" | "reserved" | "error" | "error_extending" | "error_restoring");
        assert!(has_ended, "seed {seed}: {id} is {status}");
        let there = s.volumes.get(id).map(|d| d.size);
        let was_made = !matches!(status, "error" | "error_restoring");
        assert!(!was_made || there.is_some(), "seed {seed}: {id} is {status}, and not there");
        assert!(status != "available" || there == v["size"].as_u64(), "seed {seed}: {id} has {there:?}");
    }

    for id in s.volumes.keys() {
        assert!(all.iter().any(|v| v["id"] == json!(id)), "seed {seed}: nobody knows {id}, and it is there");
    }

    // Everything goes, whatever was made of what.
    for a in c.ids(&mut w, "attachments") {
        c.ok(&mut w, Delete, &format!("attachments/{a}"), Value::Null);
    }

    for v in c.ids(&mut w, "volumes") {
        c.ok(&mut w, Delete, &format!("volumes/{v}?cascade=True"), Value::Null);
    }

    heal(&mut w, &mut s);
    for _ in 0..10 {
        // (Of a chain, the last one goes first.)
        for b in c.ids(&mut w, "backups") {
            c.call(&mut w, Delete, &format!("backups/{b}"), Value::Null);
        }
        heal(&mut w, &mut s);
    }

    assert_eq!(c.used(&mut w), [0; 5], "seed {seed}");
    assert!(s.volumes.is_empty() && s.backups.is_empty(), "seed {seed}: {:?} {:?}", s.volumes, s.backups);
}

#[test]
fn every_volume_ends_right_and_nothing_is_counted_wrong() {
    (0..12).step_by(testkit::stride(6)).for_each(run);
}
