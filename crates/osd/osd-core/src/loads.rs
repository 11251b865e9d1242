//! [`Loads`]: what clients' operations amount to, in groups that a manager asked for, such as one for each
//! image (`rbd perf image iostat`). Nothing is counted, and nothing costs time, while nobody asks.

use messages::loads::{
    KeyPart, LoadKey, LoadLimit, LoadQueries, LoadQuery, LoadReport, LoadReports, counter, key, pack,
};
use pg::{ClientOp, op_flags};
use regex_lite::Regex;
use std::collections::BTreeMap;
use std::time::Duration;
use types::{OsdId, SpgId};

/// Groups of one question between two reports; more are not counted.
const GROUPS_MAX: usize = 10_000;
/// Questions at a time, and the longest expression.
const QUERIES_MAX: usize = 64;
const REGEX_MAX: usize = 1024;
/// Parts of a key, counters and limits of one question.
const PARTS_MAX: usize = 32;

struct Query {
    spec: LoadQuery,
    limits: Vec<LoadLimit>,
    parts: Vec<(u8, Regex)>,
    /// Sums, and of how many operations, in the order of the question's counters.
    groups: BTreeMap<LoadKey, Vec<(u64, u64)>>,
}

impl Query {
    /// Nothing for a question that cannot be answered.
    fn new(spec: LoadQuery, limits: Vec<LoadLimit>) -> Option<Query> {
        if spec.key.len() > PARTS_MAX || spec.counters.len() > PARTS_MAX || limits.len() > PARTS_MAX {
            return None;
        }

        let part = |p: &KeyPart| {
            let regex = Some(&p.regex).filter(|r| r.len() <= REGEX_MAX).and_then(|r| Regex::new(r).ok())?;
            (p.kind <= key::SNAP && regex.captures_len() > 1).then_some((p.kind, regex))
        };
        let parts: Option<Vec<_>> = spec.key.iter().map(part).collect();
        let parts = parts.filter(|p| !p.is_empty())?;
        Some(Query { spec, limits, parts, groups: BTreeMap::new() })
    }

    /// The group of an operation.
    fn key(&self, op: &ClientOp, pgid: SpgId, osd: OsdId) -> Option<LoadKey> {
        let part = |(kind, regex): &(u8, Regex)| {
            let text = match *kind {
                key::CLIENT => op.reqid.name.to_string(),
                key::CLIENT_ADDRESS => op.addr.to_string(),
                key::POOL => op.oid.pool.0.to_string(),
                key::NAMESPACE => String::from_utf8_lossy(&op.oid.nspace).into_owned(),
                key::OSD => osd.0.to_string(),
                key::PG => pgid.pg.to_string(),
                key::OBJECT => String::from_utf8_lossy(&op.oid.name).into_owned(),
                _ => op.oid.snap.0.to_string(),
            };
            let found = regex.captures(&text)?;
            let texts = found.iter().skip(1).map(|m| m.map_or("", |m| m.as_str()).to_owned().into());
            Some(texts.collect())
        };
        self.parts.iter().map(part).collect()
    }

    /// The groups that are told.
    fn report(&mut self) -> LoadReport {
        let mut groups = std::mem::take(&mut self.groups);
        let counters = self.spec.counters.clone();
        if !self.limits.is_empty() && self.limits.iter().all(|l| (l.max as usize) < groups.len()) {
            let mut reported = BTreeMap::new();
            for limit in &self.limits {
                let at = counters.iter().position(|c| *c == limit.order_by).unwrap_or(0);
                let mut by: Vec<(&LoadKey, &Vec<(u64, u64)>)> = groups.iter().collect();
                by.sort_by_key(|(_, n)| std::cmp::Reverse(n.get(at).copied()));
                let top = by.into_iter().take(limit.max as usize);
                reported.extend(top.map(|(k, n)| (k.clone(), n.clone())));
            }
            groups = reported;
        }

        let groups = groups.into_iter().map(|(k, n)| (k, pack(&counters, &n))).collect();
        LoadReport { counters, groups }
    }
}

#[derive(Default)]
pub struct Loads {
    osd: OsdId,
    queries: Vec<Query>,
    /// Groups of operations that were answered in the event in which they came: their time is not known yet.
    at_once: Vec<(usize, LoadKey, u32)>,
}

impl Loads {
    /// True while nobody asks.
    pub fn is_idle(&self) -> bool {
        self.queries.is_empty()
    }

    /// These questions are asked from now on. Of one that was asked before nothing is lost.
    pub fn set_queries(&mut self, queries: LoadQueries, osd: OsdId) {
        self.osd = osd;
        let mut before = std::mem::take(&mut self.queries);
        self.at_once.clear();

        let new = queries.into_iter().take(QUERIES_MAX).filter_map(|(spec, limits)| {
            match before.iter().position(|q| q.spec == spec) {
                Some(at) => Some(Query { limits, ..before.swap_remove(at) }),
                None => Query::new(spec, limits),
            }
        });
        self.queries = new.collect();
    }

    /// An operation has been answered.
    pub fn add(&mut self, op: &ClientOp, pgid: SpgId, bytes: (u64, u64), took: Duration) {
        let (wrote, read) = bytes;
        let ns = u64::try_from(took.as_nanos()).unwrap_or(u64::MAX);
        for (at, q) in self.queries.iter_mut().enumerate() {
            let Some(key) = q.key(op, pgid, self.osd) else { continue };
            if q.groups.len() >= GROUPS_MAX && !q.groups.contains_key(&key) {
                continue;
            }

            if took.is_zero() {
                self.at_once.push((at, key.clone(), op.flags));
            }

            let numbers = q.groups.entry(key).or_insert_with(|| vec![(0, 0); q.spec.counters.len()]);
            for (kind, (sum, ops)) in q.spec.counters.iter().zip(numbers) {
                let more = match *kind {
                    counter::WRITE_OPS | counter::READ_OPS => 1,
                    counter::WRITE_BYTES => wrote,
                    counter::READ_BYTES => read,
                    _ => ns,
                };

                if counts(*kind, op.flags) {
                    *sum = sum.saturating_add(more);
                    *ops += 1;
                }
            }
        }
    }

    /// A new event begins.
    pub fn event_begins(&mut self) {
        self.at_once.clear();
    }

    /// The event took so long, and with it the operations that were answered in it.
    pub fn event_took(&mut self, ns: u64) {
        for (at, key, flags) in self.at_once.drain(..) {
            let Some(q) = self.queries.get_mut(at) else { continue };
            let Some(numbers) = q.groups.get_mut(&key) else { continue };
            for (kind, (sum, _)) in q.spec.counters.iter().zip(numbers) {
                if matches!(*kind, counter::WRITE_LATENCY | counter::READ_LATENCY) && counts(*kind, flags) {
                    *sum = sum.saturating_add(ns);
                }
            }
        }
    }

    /// The answers: what was counted since the last time.
    pub fn report(&mut self) -> LoadReports {
        self.queries.iter_mut().map(|q| (q.spec.clone(), q.report())).collect()
    }
}

/// True for a counter that an operation with these flags is counted in.
fn counts(kind: u8, flags: u32) -> bool {
    match kind {
        counter::WRITE_OPS | counter::WRITE_BYTES | counter::WRITE_LATENCY => flags & op_flags::WRITE != 0,
        counter::READ_OPS | counter::READ_BYTES | counter::READ_LATENCY => flags & op_flags::READ != 0,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::event::SessionId;
    use messages::loads::unpack;
    use types::{EntityAddr, EntityName, Epoch, HObject, PoolId, ReqId, Utime};

    fn op(object: &str, flags: u32) -> ClientOp {
        let reqid = ReqId { name: EntityName::client(7), tid: 1, inc: 0 };
        let oid = HObject { name: object.to_owned().into(), pool: PoolId(3), ..HObject::default() };
        ClientOp {
            session: SessionId(1),
            tid: 1,
            reqid,
            addr: EntityAddr::default(),
            features: 0,
            oid,
            epoch: Epoch(3),
            flags,
            mtime: Utime::ZERO,
            snapc: Default::default(),
            retry_attempt: 0,
            ops: Vec::new(),
        }
    }

    /// As stock's module `rbd_support` asks.
    fn by_image(order_by: u8, max: u64) -> LoadQueries {
        let part = |kind, regex: &str| KeyPart { kind, regex: regex.to_owned() };
        let spec = LoadQuery {
            key: vec![
                part(key::POOL, "^(.*)$"),
                part(key::NAMESPACE, "^(.*)$"),
                part(key::OBJECT, r"^(?:rbd|journal)_data\.(?:([0-9]+)\.)?([^.]+)\."),
            ],
            counters: vec![1, 2, 4, 5, 7, 8],
        };
        [(spec, vec![LoadLimit { order_by, max }])].into()
    }

    fn reported(l: &mut Loads) -> Vec<(String, Vec<u64>)> {
        let reports = l.report();
        let groups = reports.values().flat_map(|r| r.groups.iter().map(|(k, p)| (k, unpack(&r.counters, p))));
        let name = |k: &LoadKey| {
            let texts = k.iter().flatten().map(|t| String::from_utf8_lossy(t).into_owned());
            texts.collect::<Vec<_>>().join("/")
        };
        groups.map(|(k, n)| (name(k), n.unwrap())).collect()
    }

    #[test]
    fn operations_are_counted_by_image() {
        let mut l = Loads::default();
        let pg = SpgId::default();
        l.set_queries(by_image(1, 256), OsdId(1));

        let ms = Duration::from_millis;
        l.add(&op("rbd_data.12ab.0000000000000001", op_flags::WRITE), pg, (4096, 0), ms(2));
        l.add(&op("rbd_data.12ab.0000000000000002", op_flags::WRITE), pg, (4096, 0), ms(3));
        l.add(&op("rbd_data.2.9f.0000000000000000", op_flags::READ), pg, (0, 512), ms(0));
        l.event_took(700);
        l.event_begins();
        l.event_took(9);
        l.add(&op("rbd_header.12ab", op_flags::READ), pg, (0, 100), ms(1));

        let all = [
            ("3///12ab".to_owned(), vec![2, 0, 8192, 0, 5_000_000, 0]),
            ("3//2/9f".to_owned(), vec![0, 1, 0, 512, 0, 700]),
        ];
        assert_eq!(reported(&mut l), all);
        assert!(reported(&mut l).is_empty(), "each report begins anew");
        l.set_queries(LoadQueries::new(), OsdId(1));
        assert!(l.is_idle());
    }

    #[test]
    fn a_limit_leaves_the_busiest_groups() {
        let mut l = Loads::default();
        let pg = SpgId::default();
        l.set_queries(by_image(counter::READ_BYTES, 2), OsdId(1));
        for (image, bytes) in [("a", 1), ("b", 9), ("c", 5)] {
            let op = op(&format!("rbd_data.{image}.0"), op_flags::READ);
            l.add(&op, pg, (0, bytes), Duration::from_millis(1));
        }

        let names: Vec<String> = reported(&mut l).into_iter().map(|(name, _)| name).collect();
        assert_eq!(names, ["3///b", "3///c"]);
    }

    #[test]
    fn questions_that_make_no_sense_are_not_answered() {
        let mut l = Loads::default();
        let query = |kind, regex: &str| {
            let key = vec![KeyPart { kind, regex: regex.to_owned() }];
            LoadQueries::from([(LoadQuery { key, counters: vec![1] }, Vec::new())])
        };
        for bad in [query(0, "("), query(0, "no group"), query(9, "(.)"), query(0, &"(a)".repeat(1000))] {
            l.set_queries(bad, OsdId(1));
            assert!(l.is_idle());
        }

        l.set_queries([(LoadQuery::default(), Vec::new())].into(), OsdId(1));
        assert!(l.is_idle());
    }
}
