//! The cloud's format level: who holds it back, how it rises, and who is refused afterwards.

use crate::world::World;
use ::levels::{CloudLevel, HEADER, Level};
use cloud_core::Options;
use http_core::Method::{Get, Post};
use http_core::{Answer, Request};
use replica::Event;
use serde_json::{Value, json};

const NEWEST: u16 = CloudLevel::NEWEST as u16;

/// A request of the host `node`, by this program's agent or by one that knows no levels.
fn agent(w: &mut World, secret: &str, is_upgraded: bool, number: u8) -> Answer {
    let mut request = Request::new(Post, "/compute/agents/node/told");
    request.random = [number; 32];
    request.headers.push(("x-auth-token".into(), secret.into()));
    request.headers.extend(is_upgraded.then(|| (HEADER.into(), NEWEST.to_string())));

    let facts = json!({
        "address": "192.0.2.1", "vcpus": 1, "memory_mib": 1024, "disk_gib": 9,
        "hypervisor": "QEMU", "version": 1,
    });
    request.body = json!({"host": facts}).to_string().into();
    w.send(0, request).expect("an answer")
}

fn lagging(w: &mut World) -> Value {
    w.ok(&w.admin.clone(), Get, "/compute/format-level", Value::Null)["format_level"]["lagging"].clone()
}

fn finalize(w: &mut World) -> Answer {
    w.call(&w.admin.clone(), Post, "/compute/format-level/finalize", Value::Null)
}

#[test]
fn a_new_cloud_begins_at_the_newest_level() {
    assert_eq!(World::new(1).members[0].state().level(), CloudLevel::NEWEST);
}

#[test]
fn the_level_rises_when_all_members_and_agents_read_it_and_then_older_agents_are_refused() {
    let mut w = World::on(3, Options::default(), |keys| drop(keys.remove(replica::level::KEY)));
    let made = w.post("/compute/agents", json!({"agent": {"host": "node"}}));
    let secret = made["agent"]["secret"].as_str().unwrap();
    assert_eq!(agent(&mut w, secret, false, 1).status, 204);
    assert_eq!(lagging(&mut w), json!(["cloud.b", "cloud.c", "agent.node"]));
    for name in ["b", "c"] {
        w.event(0, Event::Announced { name: name.into(), reads: NEWEST });
    }
    agent(&mut w, secret, true, 2);
    assert_eq!(lagging(&mut w), json!([]));

    // It is rolled back.
    agent(&mut w, secret, false, 3);
    let refusal = finalize(&mut w);
    assert!(refusal.status == 409 && refusal.value().to_string().contains("by agent.node:"));
    // A new leader believes nothing that it has not heard itself.
    agent(&mut w, secret, true, 4);
    w.elect(1);
    w.elect(0);
    assert_eq!(lagging(&mut w), json!(["agent.node"]));
    assert!(w.members.iter().all(|m| m.state().level() == CloudLevel::V1));

    agent(&mut w, secret, true, 5);
    assert_eq!([finalize(&mut w).status, finalize(&mut w).status], [200, 200]);
    assert!(w.members.iter().all(|m| m.state().level() == CloudLevel::NEWEST));
    let refusal = agent(&mut w, secret, false, 6);
    assert!(refusal.status == 409 && refusal.value().to_string().contains("reads up to level 1"));
    assert_eq!(agent(&mut w, secret, true, 7).status, 204);
}

#[test]
fn finalizing_gives_the_hosts_a_new_plan() {
    let mut w = World::on(1, Options::default(), |keys| drop(keys.remove(replica::level::KEY)));
    let made = w.post("/compute/agents", json!({"agent": {"host": "node"}}));
    let secret = made["agent"]["secret"].as_str().unwrap();
    agent(&mut w, secret, true, 1);
    for name in ["b", "c"] {
        w.event(0, Event::Announced { name: name.into(), reads: NEWEST });
    }

    let level = NEWEST.to_string();
    let desired = |w: &mut World| {
        let headers = [("x-auth-token", secret), (HEADER, level.as_str())];
        let request = w.request(Get, "/compute/agents/node/state", &headers, &Value::Null);
        w.send(0, request).expect("an answer").value()
    };
    let before = desired(&mut w);
    assert_eq!(finalize(&mut w).status, 200);

    let after = desired(&mut w);
    assert_eq!([&before, &after].map(|state| state["network"]["flooding"] == true), [false, true]);
    assert_ne!(before["version"], after["version"], "an agent waits for another version");
}

#[test]
fn an_upgrade_brings_its_services_into_the_catalogue() {
    ["load-balancer", "key-manager"].into_iter().for_each(comes_into_the_catalogue);
}

#[test]
fn a_key_manager_of_the_operator_stays_the_only_one() {
    let mut w = World::on(1, Options::default(), |keys| drop(keys.remove(replica::level::KEY)));
    let admin = w.admin.clone();
    let services =
        |w: &mut World| w.ok(&admin, Get, "/v3/services?type=key-manager", Value::Null)["services"].take();

    let path = format!("/v3/services/{}", services(&mut w)[0]["id"].as_str().unwrap());
    w.ok(&admin, http_core::Method::Delete, &path, Value::Null);
    w.ok(&admin, Post, "/v3/services", json!({"service": {"type": "key-manager", "name": "stock"}}));
    let before = services(&mut w);

    assert_eq!(finalize(&mut w).status, 200);
    assert_eq!(services(&mut w), before);
}

fn comes_into_the_catalogue(kind: &str) {
    let mut w = World::on(1, Options::default(), |keys| drop(keys.remove(replica::level::KEY)));
    let admin = w.admin.clone();
    let entries = |w: &mut World| {
        let catalogue = w.ok(&admin, Get, "/v3/auth/catalog", Value::Null)["catalog"].take();
        let own = catalogue.as_array().unwrap().iter().filter(|service| service["type"] == kind);
        own.cloned().collect::<Vec<_>>()
    };

    // As in a cloud that an earlier release has made.
    let path = format!("/v3/services/{}", entries(&mut w)[0]["id"].as_str().unwrap());
    w.ok(&admin, http_core::Method::Delete, &path, Value::Null);
    assert_eq!([finalize(&mut w).status, finalize(&mut w).status], [200, 200]);

    let [service] = &entries(&mut w)[..] else { panic!("there must be one") };
    let endpoint = &service["endpoints"][0];
    assert_eq!(endpoint["url"], format!("http://cloud:5000/{kind}"));
    assert_eq!(endpoint["region"], "RegionOne");
}
