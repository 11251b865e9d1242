//! An OSD says how full it is: the map, its pools and health follow, in stock's words (recorded from
//! 16.2.15).

use messages::{MOsdFull, MPgStats, PaxosHeader};
use mon_core::testing::{FSID, World};
use mon_core::{Role, SessionId};
use serde_json::{Value, json};
use types::osdmap::state;
use types::pgstat::{PgStat, pg_state};
use types::{OsdId, PgId, PoolId};

fn json_of(w: &mut World, role: Role, command: &str) -> Value {
    let (ret, text, data) = w.command(role, command);
    assert_eq!(ret, 0, "{command}: {text}");
    serde_json::from_slice(&data).unwrap()
}

fn report(w: &mut World, session: SessionId, state: u32) {
    let epoch = w.core.osdmap().epoch;
    w.send(session, &MOsdFull { paxos: PaxosHeader::new(epoch.0.into()), map_epoch: epoch, state });
}

/// Code, severity, summary and details of all checks about fullness.
fn fullness_checks(w: &mut World) -> Vec<Value> {
    let health = json_of(w, Role::Mon, r#"{"prefix":"health","detail":"detail","format":"json"}"#);
    let all = health["checks"].as_object().unwrap().iter().filter(|(k, _)| k.contains("FULL"));
    all.map(|(k, c)| {
        let detail: Vec<&Value> = c["detail"].as_array().unwrap().iter().map(|d| &d["message"]).collect();
        json!([k, c["severity"], c["summary"]["message"], detail])
    })
    .collect()
}

/// Names of the pools' flags.
fn flags(w: &mut World) -> Vec<String> {
    let dump = json_of(w, Role::Mon, r#"{"prefix":"osd dump","format":"json"}"#);
    dump["pools"].as_array().unwrap().iter().map(|p| p["flags_names"].as_str().unwrap().to_owned()).collect()
}

#[test]
fn pools_and_health_follow_the_fullest_osd() {
    let mut w = World::new(3);
    for pool in ["p", "q"] {
        let (ret, text, _) =
            w.command(Role::Mon, &format!(r#"{{"prefix":"osd pool create","pool":"{pool}","pg_num":8}}"#));
        assert_eq!(ret, 0, "{text}");
    }

    let free = flags(&mut w);
    assert!(free.iter().all(|f| !f.contains("full")), "{free:?}");

    let osd = w.boot(1);
    let levels = [
        (state::NEARFULL, "nearfull", "near full", "NEARFULL", "HEALTH_WARN"),
        (state::BACKFILLFULL, "backfillfull", "backfill full", "BACKFILLFULL", "HEALTH_WARN"),
        (state::FULL, "full", "full", "FULL", "HEALTH_ERR"),
    ];

    for (bit, label, is, code, severity) in levels {
        report(&mut w, osd, bit);
        assert_ne!(w.core.osdmap().state_of(OsdId(1)) & bit, 0);
        assert!(
            flags(&mut w).iter().all(|f| f.split(',').any(|n| n == label)),
            "{label}: {:?}",
            flags(&mut w)
        );

        let why = if bit == state::FULL { "full (no space)" } else { label };
        let pools = [format!("pool 'p' is {why}"), format!("pool 'q' is {why}")];
        let want = [
            json!([format!("OSD_{code}"), severity, format!("1 {label} osd(s)"), [format!("osd.1 is {is}")]]),
            json!([format!("POOL_{code}"), "HEALTH_WARN", format!("2 pool(s) {label}"), pools]),
        ];
        assert_eq!(fullness_checks(&mut w), want, "{label}");
    }

    report(&mut w, osd, 0);
    assert_eq!((fullness_checks(&mut w), flags(&mut w)), (vec![], free));
}

#[test]
fn an_osd_that_is_out_fills_no_pool() {
    let mut w = World::new(3);
    w.command(Role::Mon, r#"{"prefix":"osd pool create","pool":"p","pg_num":8}"#);
    let osd = w.boot(1);
    report(&mut w, osd, state::FULL);
    assert!(flags(&mut w)[0].contains("full"), "{:?}", flags(&mut w));

    let (ret, text, _) = w.command(Role::Mon, r#"{"prefix":"osd out","ids":["1"]}"#);
    assert_eq!(ret, 0, "{text}");
    assert!(!flags(&mut w)[0].contains("full"), "{:?}", flags(&mut w));
}

/// The primary of the one PG of pool 1 reports its size, and a second passes.
fn report_bytes(w: &mut World, num_bytes: i64) {
    let pg = PgId { pool: PoolId(1), seed: 0 };
    let placed = w.core.osdmap().pg_to_up_acting_osds(pg).unwrap();
    let mut stat = PgStat { state: pg_state::ACTIVE, ..PgStat::default() };
    (stat.reported_epoch, stat.acting_primary) = (w.core.osdmap().epoch, placed.acting_primary.unwrap());
    stat.stats.sum.num_bytes = num_bytes;

    let session = w.open(Role::Mgr, &format!("osd.{}", stat.acting_primary.0), 7100, "allow *");
    w.send(session, &MPgStats { fsid: FSID, pg_stat: [(pg, stat)].into(), ..MPgStats::default() });
    w.advance(1);
}

#[test]
fn a_pool_at_its_quota_is_full_until_reports_say_otherwise() {
    let mut w = World::new(3);
    w.command(Role::Mon, r#"{"prefix":"osd pool create","pool":"p","pg_num":1}"#);
    w.command(Role::Mon, r#"{"prefix":"osd pool set-quota","pool":"p","field":"max_bytes","val":"1000"}"#);
    report_bytes(&mut w, 1000);

    let full =
        [json!(["POOL_FULL", "HEALTH_WARN", "1 pool(s) full", ["pool 'p' is full (running out of quota)"]])];
    assert_eq!(fullness_checks(&mut w), full);
    assert!(flags(&mut w)[0].contains("full,full_quota"), "{:?}", flags(&mut w));

    let mut w = w.restarted();
    w.advance(1);
    assert_eq!(fullness_checks(&mut w), full, "a new leader has no reports yet");
    report_bytes(&mut w, 999);
    assert!(fullness_checks(&mut w).is_empty() && !flags(&mut w)[0].contains("full"));
}
