//! `crash *`: reports of crashed daemons (stock's module `crash`), kept in the key store under the names that
//! stock uses.
//!
//! Reports are read from the committed keys each time. Changes are monitor commands for the key store.

use super::run::Run::{self, Change, Read};
use crate::{Cluster, Manager, ManagerEffects};
use bytes::Bytes;
use command::print::{Align, TextTable, compact, pretty};
use command::{Answer, CommandRequest, Format, Output, done, need, need_int, text, text_outs};
use jiff::civil::Date;
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use std::time::Duration;
use types::Utime;

pub(super) const TABLE: &[(&str, Run)] = &[
    ("crash post", Change(post)),
    ("crash ls", Read(ls)),
    ("crash ls-new", Read(ls)),
    ("crash info", Read(info)),
    ("crash stat", Read(stat)),
    ("crash rm", Change(rm)),
    ("crash prune", Change(prune)),
    ("crash archive", Change(archive)),
    ("crash archive-all", Change(archive_all)),
    ("crash json_report", Read(json_report)),
];

const PREFIX: &str = "mgr/crash/crash/";
/// `EINVAL` as the module answers it: stock's modules in 16.2 give it unnegated here.
const EINVAL: i32 = 22;
const DAY: u64 = 86_400;
const EPOCH: Date = Date::constant(1970, 1, 1);
/// Reports kept; the oldest go first.
const REPORTS_MAX: usize = 1000;
/// Bytes kept of one report: as long as any value of the key store may be.
const REPORT_BYTES_MAX: usize = 64 << 10;
/// Longest id of a report.
const ID_MAX: usize = 256;

/// A report.
#[derive(Clone, Debug)]
struct Crash {
    id: String,
    data: Map<String, Value>,
}

impl Crash {
    fn get(&self, key: &str) -> Option<&str> {
        self.data.get(key).and_then(Value::as_str)
    }

    fn is_new(&self) -> bool {
        !self.data.contains_key("archived")
    }

    fn since(&self) -> Option<Utime> {
        self.get("timestamp").and_then(parse_stamp)
    }

    fn json(&self) -> Value {
        sorted(&Value::Object(self.data.clone()))
    }

    fn key(&self) -> String {
        format!("{PREFIX}{}", self.id)
    }

    /// True when it happened at most `limit` ago.
    fn within(&self, limit: Duration, now: Utime) -> bool {
        self.since().is_some_and(|t| now.since(t) <= limit)
    }

    /// True when it happened longer ago.
    fn before(&self, limit: Duration, now: Utime) -> bool {
        self.since().is_some_and(|t| now.since(t) > limit)
    }
}

/// `2026-11-27T10:00:00.000000Z`, with a blank for the T too.
fn parse_stamp(t: &str) -> Option<Utime> {
    let (date, time) = t.trim_end_matches('Z').split_once(['T', ' '])?;
    let mut d = date.split('-').map(|x| x.parse::<i64>().ok());
    let y = d.next()??;

    let m = d.next()??;
    let day = d.next()??;
    let (hms, frac) = time.split_once('.').unwrap_or((time, "0"));
    let mut h = hms.split(':').map(|x| x.parse::<u64>().ok());
    let hh = h.next()??;
    let mm = h.next()??;
    let ss = h.next()??;

    if !(1970..2100).contains(&y)
        || !(1..=12).contains(&m)
        || !(1..=31).contains(&day)
        || hh > 24
        || mm > 60
        || ss > 60
    {
        return None;
    }

    // A day beyond its month's end runs on into the next month.
    let first_of_month = Date::new(y.try_into().ok()?, m.try_into().ok()?, 1).ok()?;
    let days = first_of_month.duration_since(EPOCH).as_hours() / 24 + day - 1;

    let nanos: String = format!("{frac:0<9}").chars().take(9).collect();
    let secs = u64::try_from(days).ok()? * DAY + hh * 3600 + mm * 60 + ss;
    Some(Utime::ZERO + Duration::new(secs, nanos.parse().ok()?))
}

/// The same value with its keys in order, as the module prints them.
fn sorted(v: &Value) -> Value {
    match v {
        Value::Object(m) => {
            let m: BTreeMap<&String, Value> = m.iter().map(|(k, v)| (k, sorted(v))).collect();
            Value::Object(m.into_iter().map(|(k, v)| (k.clone(), v)).collect())
        }
        Value::Array(a) => Value::Array(a.iter().map(sorted).collect()),
        other => other.clone(),
    }
}

/// Every report, the oldest first.
fn all(cluster: &Cluster<'_>) -> Vec<Crash> {
    let read = |(k, v): (&String, &Bytes)| {
        let id = k.strip_prefix(PREFIX)?.to_owned();
        match serde_json::from_slice(v).ok()? {
            Value::Object(data) => Some(Crash { id, data }),
            _ => None,
        }
    };

    let ours = cluster.keys.range(PREFIX.to_owned()..).take_while(|(k, _)| k.starts_with(PREFIX));
    let mut v: Vec<Crash> = ours.filter_map(read).collect();
    v.sort_by(|a, b| a.get("timestamp").cmp(&b.get("timestamp")));
    v
}

fn save(out: &mut ManagerEffects, c: &Crash) {
    out.set_key(&c.key(), &compact(&Value::Object(c.data.clone())));
}

/// A failure of the module.
fn wrong(outs: String) -> Answer {
    Ok(Output { ret: EINVAL, outs, ..Output::default() })
}

/// Makes a report as small as it must be, by leaving out its largest parts; false when that does not help.
/// (One that was refused would be posted again and again, and nobody would hear of the crash.)
fn fit(data: &mut Map<String, Value>) -> bool {
    let size = |(k, v): (&String, &Value)| k.len() + compact(v).len() + r#""":,"#.len();
    let mut total: usize = data.iter().map(size).sum();
    let parts = data.iter().filter(|(k, _)| !matches!(k.as_str(), "crash_id" | "timestamp"));
    let mut parts: Vec<(usize, String)> = parts.map(|(k, v)| (size((k, v)), k.clone())).collect();
    parts.sort_unstable();

    while total > REPORT_BYTES_MAX {
        let Some((bytes, key)) = parts.pop() else { return false };
        data.remove(&key);
        total -= bytes;
    }

    true
}

/// Reads a report, as `ceph-crash` posts it; fails with the complaint.
fn parse(input: &[u8]) -> Result<Crash, String> {
    let mut data: Map<String, Value> = match serde_json::from_slice(input) {
        Ok(Value::Object(m)) => m,
        Ok(_) => return Err("not an object".into()),
        Err(_) if input.is_empty() => return Err("Expecting value: line 1 column 1 (char 0)".into()),
        Err(e) => return Err(e.to_string()),
    };

    for field in ["crash_id", "timestamp"] {
        if data.get(field).and_then(Value::as_str).is_none() {
            return Err(format!("missing '{field}' field"));
        }
    }

    if !fit(&mut data) {
        return Err("'crash_id' or 'timestamp' is too long".into());
    }

    let c = Crash { id: data["crash_id"].as_str().unwrap_or_default().to_owned(), data };
    if c.since().is_none() {
        return Err("time data does not match format".into());
    }
    if c.id.len() > ID_MAX || c.id.chars().any(|x| x.is_control() || x == '/') {
        return Err("bad 'crash_id'".into());
    }

    Ok(c)
}

fn post(_: &mut Manager, cluster: &Cluster<'_>, out: &mut ManagerEffects, a: &CommandRequest) -> Answer {
    let c = match parse(&a.input) {
        Ok(c) => c,
        Err(why) => return wrong(format!("malformed crash metadata: {why}")),
    };
    if !cluster.keys.contains_key(&c.key()) {
        let have = all(cluster);
        let over = (have.len() + 1).saturating_sub(REPORTS_MAX);
        have.iter().take(over).for_each(|old| out.remove_key(&old.key()));
        save(out, &c);
    }

    done("")
}

fn ls(_: &Manager, cluster: &Cluster<'_>, a: &CommandRequest) -> Answer {
    let only_new = a.prefix == "crash ls-new";
    let list: Vec<Crash> = all(cluster).into_iter().filter(|c| !only_new || c.is_new()).collect();
    if a.format() != Format::Plain {
        let v = Value::Array(list.iter().map(Crash::json).collect());
        return if list.is_empty() { text("[]\n") } else { text(pretty(&v)) };
    }
    if list.is_empty() {
        return text("");
    }

    let l = Align::Left;
    let mut t = TextTable::new().column("ID", l, l).column("ENTITY", l, l).column("NEW", l, l);
    for c in &list {
        let new = if c.is_new() { " *" } else { "" };
        t.row([c.id.clone(), c.get("entity_name").unwrap_or("").to_owned(), new.into()]);
    }

    // The module's tables pad the last column too.
    text(t.to_string().lines().map(|x| format!("{x}  \n")).collect::<String>())
}

fn find(cluster: &Cluster<'_>, a: &CommandRequest) -> Result<Option<Crash>, (types::Errno, String)> {
    let id = need(a, "id")?;
    Ok(all(cluster).into_iter().find(|c| c.id == id))
}

fn info(_: &Manager, cluster: &Cluster<'_>, a: &CommandRequest) -> Answer {
    match find(cluster, a)? {
        Some(c) => text(pretty(&c.json())),
        None => wrong(format!("crash info: {} not found", a.text("id"))),
    }
}

fn stat(_: &Manager, cluster: &Cluster<'_>, _: &CommandRequest) -> Answer {
    let list = all(cluster);
    let mut out = format!("{} crashes recorded\n", list.len());
    for days in [1, 3, 7] {
        let limit = Duration::from_secs(days * DAY);
        let old: Vec<&Crash> = list.iter().filter(|c| c.before(limit, cluster.now)).collect();
        if !old.is_empty() {
            out += &format!("{} older than {days} days old:\n", old.len());
            old.iter().for_each(|c| out += &format!("{}\n", c.id));
        }
    }

    text(out)
}

fn rm(_: &mut Manager, _: &Cluster<'_>, out: &mut ManagerEffects, a: &CommandRequest) -> Answer {
    let id = need(a, "id")?;
    out.remove_key(&format!("{PREFIX}{id}"));
    done("")
}

fn prune(_: &mut Manager, cluster: &Cluster<'_>, out: &mut ManagerEffects, a: &CommandRequest) -> Answer {
    if a.has("keep") && a.int("keep").is_none() {
        return wrong("keep argument must be integer".into());
    }

    let keep = need_int(a, "keep")?.max(0) as u64;
    let limit = Duration::from_secs(keep.saturating_mul(DAY));
    all(cluster).iter().filter(|c| c.before(limit, cluster.now)).for_each(|c| out.remove_key(&c.key()));
    done("")
}

/// Nobody is warned of an archived report any more.
fn put_away(cluster: &Cluster<'_>, out: &mut ManagerEffects, mut c: Crash) {
    if c.is_new() {
        // (Python's form of a time, in UTC.)
        let now = cluster.now.to_string().replace('T', " ");
        c.data.insert("archived".into(), now.trim_end_matches("+0000").into());
        save(out, &c);
    }
}

fn archive(_: &mut Manager, cluster: &Cluster<'_>, out: &mut ManagerEffects, a: &CommandRequest) -> Answer {
    match find(cluster, a)? {
        Some(c) => put_away(cluster, out, c),
        None => return wrong(format!("crash info: {} not found", a.text("id"))),
    }
    done("")
}

fn archive_all(
    _: &mut Manager,
    cluster: &Cluster<'_>,
    out: &mut ManagerEffects,
    _: &CommandRequest,
) -> Answer {
    all(cluster).into_iter().for_each(|c| put_away(cluster, out, c));
    done("")
}

fn json_report(_: &Manager, cluster: &Cluster<'_>, a: &CommandRequest) -> Answer {
    if a.has("hours") && a.int("hours").is_none() {
        return wrong("<hours> argument must be integer".into());
    }

    let hours = need_int(a, "hours")?.max(0) as u64;
    let limit = Duration::from_secs(hours.saturating_mul(3600));
    let mut n: BTreeMap<String, u64> = BTreeMap::new();
    for c in all(cluster).iter().filter(|c| c.within(limit, cluster.now)) {
        *n.entry(c.get("process_name").unwrap_or("unknown").to_owned()).or_insert(0) += 1;
    }

    text_outs("", json!(n).to_string().replace(':', ": ").replace(',', ", "))
}

/// Crashes that health tells of: new ones of the last two weeks (`mgr/crash/warn_recent_interval`).
pub(crate) fn recent(cluster: &Cluster<'_>) -> Vec<String> {
    let limit = Duration::from_secs(14 * DAY);
    let line = |c: &Crash| {
        format!(
            "{} crashed on host {} at {}",
            c.get("entity_name").unwrap_or("unidentified daemon"),
            c.get("utsname_hostname").unwrap_or("(unknown)"),
            c.get("timestamp").unwrap_or("unknown timestamp")
        )
    };

    let all = all(cluster);
    all.iter().filter(|c| c.is_new() && c.within(limit, cluster.now)).map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::World;

    #[test]
    fn stamps_are_read_as_seconds_since_1970() {
        let t = parse_stamp("2026-11-27T10:00:00.250000Z").expect("a stamp");
        assert_eq!(t.to_string(), "2026-11-27T10:00:00.250000+0000");
        assert_eq!(
            parse_stamp("2000-02-29 00:00:01").expect("a stamp").to_string(),
            "2000-02-29T00:00:01.000000+0000"
        );

        for bad in ["", "x", "2026-13-01T00:00:00Z", "2026-11-27", "9999-01-01T00:00:00"] {
            assert!(parse_stamp(bad).is_none(), "{bad}");
        }
    }

    fn post(w: &mut World, id: &str, stamp: &str, trace: usize) {
        let report = json!({
            "crash_id": id, "timestamp": stamp, "entity_name": "osd.1",
            "backtrace": vec!["x".repeat(1000); trace],
        });
        let (answer, _) = w.run_with(r#"{"prefix":"crash post"}"#, report.to_string().into_bytes().into());
        assert_eq!(answer.unwrap().ret, 0);
    }

    #[test]
    fn reports_are_keys_until_they_are_pruned() {
        let mut w = World::new(1, 1);
        w.now = parse_stamp("2026-11-27T10:00:00Z").unwrap();
        post(&mut w, "old", "2026-11-20T00:00:00.000000Z", 1);
        post(&mut w, "new", "2026-11-27T00:00:00.000000Z", 1);
        assert!(w.keys.contains_key("mgr/crash/crash/old"));
        assert_eq!(recent(&w.cluster()).len(), 2);

        w.text(r#"{"prefix":"crash archive","id":"old"}"#);
        assert_eq!(recent(&w.cluster()), ["osd.1 crashed on host (unknown) at 2026-11-27T00:00:00.000000Z"]);
        assert!(w.text(r#"{"prefix":"crash ls"}"#).contains("old  osd.1"));

        w.text(r#"{"prefix":"crash prune","keep":3}"#);
        assert_eq!(w.keys.keys().collect::<Vec<_>>(), ["mgr/crash/crash/new"]);
        w.text(r#"{"prefix":"crash rm","id":"new"}"#);
        assert!(w.keys.is_empty());
    }

    #[test]
    fn a_long_report_is_cut_to_the_length_of_a_key() {
        let mut w = World::new(1, 1);
        post(&mut w, "a", "2026-11-27T00:00:00.000000Z", 1000);
        assert!(w.keys["mgr/crash/crash/a"].len() <= REPORT_BYTES_MAX);
    }
}
