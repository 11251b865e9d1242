//! One daemon that says very much makes no change that is too large, and takes nothing with it that others
//! asked for.

use messages::mon::{MLog, MLogAck};
use messages::{MOsdPgTemp, MPgStats};
use mon_core::testing::{FSID, World};
use mon_core::{MonEvent, Role};
use std::collections::BTreeMap;
use types::logentry::LogEntry;
use types::osdstat::OsdStat;
use types::{OsdId, PgId};

fn own_alerts(w: &World) -> Vec<(String, String)> {
    let checks = w.core.checks().0.into_iter().filter(|(c, _)| c.starts_with("BLUE"));
    checks.map(|(c, check)| (c, check.detail.concat())).collect()
}

fn report(w: &mut World, alerts: BTreeMap<String, String>) {
    let id = w.open(Role::Mgr, "osd.0", 7100, "allow *");
    let osd_stat = OsdStat { os_alerts: [(OsdId(0), alerts)].into(), ..OsdStat::default() };
    w.send(id, &MPgStats { fsid: FSID, osd_stat, ..MPgStats::default() });
}

#[test]
fn an_osds_alerts_are_few_and_short() {
    let mut w = World::new(1);
    // (An earlier check, to which the next one is compared.)
    w.advance(5);
    w.entry_bytes_max = 1 << 20;

    let long = "x\n\u{1b}[31m".repeat(100_000);
    let mut alerts: BTreeMap<String, String> =
        (0..50_000).map(|n| (format!("BLUE_{n:05}"), long[..100].to_owned())).collect();
    alerts.insert("BLUE_00000".into(), long);
    alerts.insert(format!("BLUE{}", "E".repeat(1000)), "long code".into());
    alerts.insert("BLUE no\ncode".into(), "text".into());
    report(&mut w, alerts);

    let received = own_alerts(&w);
    assert_eq!(received.len(), 30);
    assert!(
        received.iter().all(|(_, text)| text.len() < 1100 && !text.contains(char::is_control)),
        "{:?}",
        received[0]
    );

    // What is asked for in the tick that logs all this is done.
    w.env.advance(5);
    let (ret, text, _) = w.command(Role::Mon, r#"{"prefix":"osd set","key":"noout"}"#);
    assert_eq!(ret, 0, "{text}");
    w.advance(5);
    assert!(w.lines.iter().all(|l| !l.contains("is dropped")), "{:?}", w.lines);

    let (_, _, log) = w.command(Role::Mon, r#"{"prefix":"log last","num":1000}"#);
    assert!(String::from_utf8_lossy(&log).contains("BLUE_00000"));
}

#[test]
fn a_line_of_the_log_is_cut_whatever_is_long_in_it() {
    let mut w = World::new(1);
    w.entry_bytes_max = 1 << 20;

    let id = w.open(Role::Mon, "osd.0", 7000, "allow *");
    let entry =
        LogEntry { seq: 7, msg: "m".repeat(2 << 20), channel: "c".repeat(2 << 20), ..LogEntry::default() };
    w.send(id, &MLog { fsid: FSID, entries: vec![entry], ..MLog::default() });
    assert_eq!(w.take::<MLogAck>(id).len(), 1, "it is taken, in part");
    assert!(w.lines.iter().all(|l| !l.contains("is dropped")), "{:?}", w.lines);
}

#[test]
fn a_temporary_mapping_names_as_many_osds_as_act() {
    let mut w = World::new(3);
    let (ret, text, _) =
        w.command(Role::Mon, r#"{"prefix":"osd pool create","pool":"p","pg_num":1,"size":2}"#);
    assert_eq!(ret, 0, "{text}");

    let pg = PgId { pool: *w.core.osdmap().pools.keys().next().unwrap(), seed: 0 };
    let id = w.boot(w.core.osdmap().acting_primary(pg).unwrap().0);
    let map_epoch = w.core.osdmap().epoch;
    let mut request_temp = |n: usize| {
        let osds: Vec<OsdId> = (0..n).map(|i| OsdId((i % 3) as i32)).collect();
        w.send(id, &MOsdPgTemp { map_epoch, pg_temp: [(pg, osds)].into(), ..MOsdPgTemp::default() });
        w.event(MonEvent::Tick);
        w.core.osdmap().pg_temp.len()
    };
    assert_eq!(request_temp(100_000), 0);
    assert_eq!(request_temp(3), 1);
}

#[test]
fn a_crash_is_known_however_long_its_report_is() {
    let mut w = World::new(1);
    let trace = vec!["x".repeat(1000); 1000];
    let stamp = w.now().to_string().replace("+0000", "Z");
    let report =
        serde_json::json!({"crash_id": "a", "timestamp": stamp, "entity_name": "osd.1", "backtrace": trace});
    let input = report.to_string().into_bytes().into();
    let (ret, text, _) = w.command_with(Role::Mgr, r#"{"prefix":"crash post"}"#, input);
    assert_eq!(ret, 0, "{text}");
    assert!(w.core.checks()["RECENT_CRASH"].detail[0].starts_with("osd.1 crashed"));
    assert!(w.disk.iter().filter(|(k, _)| k.contains("crash")).all(|(_, v)| v.len() < 70_000));
}
