//! Daemons of services: who may register one, and what is shown of them.

use messages::mgr::{MMgrClose, MMgrConfigure, MMgrOpen, MMgrReport};
use mon_core::testing::World;
use mon_core::{MonEvent, Role, SessionId};
use serde_json::Value;
use std::collections::BTreeMap;

fn texts(list: &[(&str, &str)]) -> BTreeMap<String, String> {
    list.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect()
}

fn open(service: &str, daemon: &str, metadata: &[(&str, &str)]) -> MMgrOpen {
    MMgrOpen {
        service_name: service.to_owned(),
        daemon_name: daemon.to_owned(),
        service_daemon: Some((texts(metadata), texts(&[]))),
        ..MMgrOpen::default()
    }
}

fn status(w: &mut World) -> String {
    let (_, _, out) = w.command(Role::Mon, r#"{"prefix":"status"}"#);
    String::from_utf8_lossy(&out).into_owned()
}

fn json(w: &mut World, prefix: &str) -> Value {
    let (ret, text, out) = w.command(Role::Mon, &format!(r#"{{"prefix":"{prefix}","format":"json"}}"#));
    assert_eq!(ret, 0, "{text}");
    serde_json::from_slice(&out).expect("JSON")
}

/// `rbd-mirror` with the capabilities that its manual gives it: none for the manager.
fn mirror(w: &mut World) -> SessionId {
    let id = w.open(Role::Mgr, "client.rbd-mirror.a", 9000, "");
    w.send(id, &open("rbd-mirror", "4117", &[("hostname", "h1"), ("id", "a"), ("ceph_version", "v")]));
    assert_eq!(w.take::<MMgrConfigure>(id).len(), 1, "it is told how often to report");
    id
}

fn report(status: &[(&str, &str)]) -> MMgrReport {
    MMgrReport { daemon_status: Some(texts(status)), ..MMgrReport::default() }
}

#[test]
fn a_service_daemon_needs_no_rights_at_the_manager() {
    let mut w = World::new(1);
    let before = json(&mut w, "service dump")["epoch"].as_u64().unwrap();
    let id = mirror(&mut w);
    assert!(status(&mut w).contains("\n    rbd-mirror: 1 daemon active (1 hosts)\n"), "{}", status(&mut w));
    assert!(status(&mut w).contains("\n    mon:        1 daemons, quorum a"), "{}", status(&mut w));

    w.send(id, &report(&[("json", r#"{"1":{}}"#)]));
    let dump = json(&mut w, "service dump");
    assert!(dump["epoch"].as_u64().unwrap() > before);

    let d = &dump["services"]["rbd-mirror"]["daemons"]["4117"];
    assert_eq!((&d["metadata"]["id"], &d["addr"]), (&"a".into(), &"127.0.0.1:9000/1".into()));

    let received = json(&mut w, "service status");
    assert_eq!(received["rbd-mirror"]["4117"]["status"]["json"], r#"{"1":{}}"#);
    assert_eq!(json(&mut w, "versions")["rbd-mirror"]["v"], 1);
}

#[test]
fn a_service_daemon_that_says_goodbye_is_gone_and_one_that_falls_silent_later() {
    let mut w = World::new(1);
    let id = mirror(&mut w);
    let bye = MMgrClose { daemon_name: "4117".into(), service_name: "rbd-mirror".into() };
    w.send(id, &bye);
    assert_eq!(w.take::<MMgrClose>(id), [bye], "it waits for this");
    assert!(!status(&mut w).contains("rbd-mirror"));

    let id = mirror(&mut w);
    w.event(MonEvent::Closed(id));
    w.advance(50);
    assert!(status(&mut w).contains("rbd-mirror"), "it may come back");
    w.advance(20);
    assert!(!status(&mut w).contains("rbd-mirror"));

    // One that reports stays, however long.
    let id = mirror(&mut w);
    for _ in 0..10 {
        w.advance(20);
        w.send(id, &report(&[]));
    }
    assert!(status(&mut w).contains("rbd-mirror"));

    // One that was thought gone has to register again.
    w.advance(100);
    w.send(id, &report(&[]));
    assert!(w.core.sessions().all(|(s, _)| *s != id), "its session ends");
}

#[test]
fn a_service_is_no_daemon_of_ours_and_raises_no_alarm() {
    let mut w = World::new(1);
    for (service, daemon) in [("osd", "0"), ("mon", "a"), ("x\ny", "a"), ("x", "a\u{1b}[2J"), ("x", "")] {
        let id = w.open(Role::Mgr, "client.x", 9000, "");
        w.send(id, &open(service, daemon, &[]));
        assert!(w.core.sessions().all(|(s, _)| *s != id), "{service:?}.{daemon:?}");
    }

    let id = mirror(&mut w);
    let metric = types::servicemap::DaemonHealthMetric { kind: 0, value: 5 | 99 << 32 };
    w.send(id, &MMgrReport { daemon_health_metrics: vec![metric], ..MMgrReport::default() });
    assert!(!w.core.checks().contains_key("SLOW_OPS"));
}
