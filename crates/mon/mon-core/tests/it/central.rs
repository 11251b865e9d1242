//! What the central configuration says to monitors themselves: obeyed at once, after a restart, and behind
//! what their own files say, as by stock's.

use messages::mon::MConfig;
use mon_core::testing::World;
use mon_core::{MonEffect, MonEvent, Role};
use serde_json::Value;
use std::collections::BTreeMap;

fn run(w: &mut World, json: &str) -> (i32, String, String) {
    let role = if json.contains("config show") { Role::Mgr } else { Role::Mon };
    let (ret, text, data) = w.command(role, json);
    (ret, text, String::from_utf8_lossy(&data).into_owned())
}

fn ok(w: &mut World, json: &str) -> String {
    let (ret, text, data) = run(w, json);
    assert_eq!(ret, 0, "{json}: {text}");
    data
}

fn set(w: &mut World, who: &str, name: &str, value: &str) {
    ok(w, &format!(r#"{{"prefix":"config set","who":"{who}","name":"{name}","value":"{value}"}}"#));
}

/// The size that a new pool gets.
fn size(w: &mut World, pool: &str) -> u32 {
    ok(w, &format!(r#"{{"prefix":"osd pool create","pool":"{pool}","pg_num":4}}"#));
    let m = w.core.osdmap();
    m.pool(m.pool_by_name(pool).expect("the pool")).expect("the pool").size.into()
}

#[test]
fn monitors_obey_the_central_configuration() {
    let mut w = World::new(3);
    assert_eq!(size(&mut w, "a"), 3);
    set(&mut w, "global", "osd_pool_default_size", "2");
    assert_eq!(size(&mut w, "b"), 2);

    set(&mut w, "mon", "osd_pool_default_size", "4");
    set(&mut w, "mon.b", "osd_pool_default_size", "5");
    set(&mut w, "osd", "osd_pool_default_size", "6");
    assert_eq!(size(&mut w, "c"), 4, "the nearest that is for this monitor");

    let mut w = w.restarted();
    assert_eq!(size(&mut w, "d"), 4);

    // A mask that is this monitor's host.
    set(&mut w, "mon/host:test", "osd_pool_default_size", "7");
    set(&mut w, "mon/host:elsewhere", "osd_pool_default_size", "8");
    assert_eq!(size(&mut w, "e"), 7);

    for who in ["global", "mon", "mon/host:test"] {
        ok(&mut w, &format!(r#"{{"prefix":"config rm","who":"{who}","name":"osd_pool_default_size"}}"#));
    }

    assert_eq!(size(&mut w, "f"), 3);
    assert_eq!(
        run(
            &mut w,
            r#"{"prefix":"osd pool delete","pool":"f","pool2":"f","yes_i_really_really_mean_it":true}"#
        )
        .0,
        -1
    );

    set(&mut w, "mon", "mon_allow_pool_delete", "true");
    ok(&mut w, r#"{"prefix":"osd pool delete","pool":"f","pool2":"f","yes_i_really_really_mean_it":true}"#);
}

#[test]
fn what_a_monitors_own_file_says_goes_before_it() {
    let mut w = World::new(3);
    let layers = BTreeMap::from([(2, "2".to_owned())]);
    let name = "osd_pool_default_size".to_owned();
    w.event(MonEvent::OptionChanged { name: name.clone(), value: "2".into(), layers });
    set(&mut w, "mon", "osd_pool_default_size", "4");
    assert_eq!(size(&mut w, "a"), 2);

    let shown = ok(&mut w, r#"{"prefix":"config show","who":"mon.a","format":"json"}"#);
    let shown: Value = serde_json::from_str(&shown).expect("json");
    assert_eq!(
        shown,
        serde_json::json!([{"name": name, "value": "2", "source": "file", "overrides": [{"source": "mon", "value": "4"}]}])
    );

    w.event(MonEvent::OptionChanged { name, value: "3".into(), layers: BTreeMap::new() });
    assert_eq!(size(&mut w, "b"), 4);
    assert_eq!(run(&mut w, r#"{"prefix":"config show","who":"mon.zz"}"#).0, -2);
}

#[test]
fn the_process_is_told_once_of_each_change() {
    let mut w = World::new(1);
    let received = |w: &mut World, json: &str| -> Vec<BTreeMap<String, String>> {
        let id = w.open(Role::Mon, "client.admin", 9000, "allow *");
        let m = messages::MMonCommand::new(mon_core::testing::FSID, json, bytes::Bytes::new());
        let m = messages::Message::new(&m, denc::Features(types::features::SUPPORTED)).with_tid(id);
        let now = w.now();
        let mut received = Vec::new();
        let mut todo = w.core.handle(now, MonEvent::Message(id, m));
        while let Some(e) = todo.pop() {
            match e {
                MonEffect::Propose(p) => todo.extend(w.core.handle(now, MonEvent::Committed(p))),
                MonEffect::Central(c) => received.push(c),
                _ => {}
            }
        }

        received
    };

    let set = r#"{"prefix":"config set","who":"mon","name":"mon_clock_drift_allowed","value":"0.5"}"#;
    let all = received(&mut w, set);
    assert_eq!(all, [BTreeMap::from([("mon_clock_drift_allowed".to_owned(), "0.500000".to_owned())])]);

    let set = r#"{"prefix":"config set","who":"osd","name":"osd_max_backfills","value":"2"}"#;
    assert!(received(&mut w, set).is_empty(), "it is not for monitors");
}

#[test]
fn numbers_that_are_none_in_a_file_do_no_harm() {
    let mut w = World::new(3);
    for value in ["inf", "nan", "-1", "1e300", "99999999999999999999999999", "x"] {
        for name in [
            "mon_osd_report_timeout",
            "mon_pg_stuck_threshold",
            "osd_heartbeat_grace",
            "mon_timecheck_interval",
        ] {
            let layers = BTreeMap::from([(2, value.to_owned())]);
            w.event(MonEvent::OptionChanged { name: name.into(), value: value.into(), layers });
        }

        w.advance(10);
        assert_eq!(w.command(Role::Mon, r#"{"prefix":"health"}"#).0, 0);
    }
}

/// A file with all that stock's parser reads; the rest as stock 16.2.15 wrote it.
#[test]
fn a_configuration_file_is_taken_over_whatever_its_spelling() {
    let mut w = World::new(1);
    set(&mut w, "osd", "osd_max_backfills", "3");

    let file = "# from the days of Jewel
[global]
\tmon pg warn max object skew = 12
\tfsid = 12345678-1234-1234-1234-123456789012
\tosd_crush_chooseleaf_type = 0
; another comment
[osd]
osd   max backfills = 2
osd_recovery_max_active = 7   ; as in the handbook
osd client watch timeout=31 # seconds
osd recovery sleep = \\
  0.25
osd_max_scrubs = nonsense
[client.a]
rbd cache = \"false\"
no such option = 12
[elsewhere]
rbd_cache = true
[osd/host:h]
osd_max_backfills = 5
";
    let (ret, text, rest) = w.command_with(Role::Mon, r#"{"prefix":"config assimilate-conf"}"#, file.into());
    assert_eq!(ret, 0, "{text}");

    let left = "
[client.a]
\tno_such_option = 12

[elsewhere]
\trbd_cache = true

[global]
\tfsid = 12345678-1234-1234-1234-123456789012
\tosd_crush_chooseleaf_type = 0

[osd]
\tosd_max_backfills = 2
\tosd_max_scrubs = nonsense
";
    assert_eq!(String::from_utf8_lossy(&rest), left);

    let all: Vec<Value> =
        serde_json::from_str(&ok(&mut w, r#"{"prefix":"config dump","format":"json"}"#)).unwrap();
    let all: Vec<String> = all
        .iter()
        .map(|o| ["section", "mask", "name", "value"].map(|k| o[k].as_str().unwrap()).join(" "))
        .collect();

    for expected in [
        "global  mon_pg_warn_max_object_skew 12.000000",
        "osd  osd_client_watch_timeout 31",
        "osd  osd_max_backfills 3",
        "osd host:h osd_max_backfills 5",
        "osd  osd_recovery_max_active 7",
        "osd  osd_recovery_sleep 0.250000",
        "client.a  rbd_cache false",
    ] {
        assert!(all.iter().any(|l| l == expected), "{expected} is not in {all:#?}");
    }

    let bad = w.command_with(
        Role::Mon,
        r#"{"prefix":"config assimilate-conf"}"#,
        "[osd]\nosd_max_backfills = \"4\n".into(),
    );
    assert_eq!((bad.0, bad.1.contains("parse error")), (-22, true), "{}", bad.1);
}

#[test]
fn an_option_for_a_location_reaches_the_osds_there_and_follows_them_when_they_move() {
    let mut w = World::new(1);
    let one = w.boot(1);
    let two = w.boot(2);
    for id in [one, two] {
        w.subscribe(id, "config", 0);
    }

    let last = |w: &mut World| {
        [one, two].map(|id| {
            w.take::<MConfig>(id)
                .pop()
                .map(|m| m.config.get("osd_max_backfills").cloned().unwrap_or_default())
        })
    };
    last(&mut w);

    let some = |v: &str| Some(v.to_owned());
    set(&mut w, "osd/host:h1", "osd_max_backfills", "5");
    assert_eq!(last(&mut w), [some("5"), None], "who is elsewhere hears nothing");

    set(&mut w, "osd/root:default", "osd_max_backfills", "4");
    assert_eq!(last(&mut w), [None, some("4")], "the host is closer than the root");
    ok(&mut w, r#"{"prefix":"osd crush set","id":"osd.2","weight":1.0,"args":["host=h1","root=default"]}"#);
    assert_eq!(last(&mut w), [None, some("5")]);
    set(&mut w, "osd/class:ssd", "osd_max_scrubs", "6");

    let scrubs = |w: &mut World| {
        [one, two].map(|id| w.take::<MConfig>(id).pop().and_then(|m| m.config.get("osd_max_scrubs").cloned()))
    };
    assert_eq!(scrubs(&mut w), [None, None], "neither has a class");
    ok(&mut w, r#"{"prefix":"osd crush set-device-class","class":"ssd","ids":["osd.1"]}"#);
    assert_eq!(scrubs(&mut w), [some("6"), None]);
}
