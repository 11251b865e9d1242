//! [`Loads`]: how busy images are (`rbd perf image stats`, `counters`, and with them `iostat` and `iotop` of
//! the command `rbd`).
//!
//! Mirrors stock's `rbd_support/perf.py`. OSDs count only while somebody asks: a question that nobody repeats
//! ends after a minute.

use super::job::PoolNamespace;
use super::spec::is_for_images;
use crate::Cluster;
use messages::loads::{
    KeyPart, LoadKey, LoadLimit, LoadQueries, LoadQuery, LoadReports, counter, key, unpack,
};
use serde_json::{Map, Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::{PoolId, Utime};

/// Names of the counters, in the order in which they are told.
pub(super) const COUNTERS: [&str; 6] =
    ["write_ops", "read_ops", "write_bytes", "read_bytes", "write_latency", "read_latency"];
const KINDS: [u8; 6] = [
    counter::WRITE_OPS,
    counter::READ_OPS,
    counter::WRITE_BYTES,
    counter::READ_BYTES,
    counter::WRITE_LATENCY,
    counter::READ_LATENCY,
];
/// The operations that each latency is a sum over.
const OPS_OF: [Option<usize>; 6] = [None, None, None, None, Some(0), Some(1)];

/// Images of each order that an OSD reports, and that an answer has.
const REPORTED_MAX: u64 = 256;
const SHOWN_MAX: usize = 64;
/// Images of one question. More are not counted.
const IMAGES_MAX: usize = 10_000;
/// Questions at a time.
const QUERIES_MAX: usize = 16;
/// The numbers of so much time are one step. Daemons report as often.
const STEP: Duration = Duration::from_secs(5);
const FORGET: Duration = Duration::from_secs(60);
/// After so long a name may be another one.
const NAMES_OLD: Duration = Duration::from_secs(300);

/// Which images a question is about: a pool's, those of one of its namespaces, or all.
pub(super) type Scope = Option<(PoolId, Option<String>)>;
type Numbers = [u64; 6];
/// Pool, namespace and id.
type ImageKey = (PoolNamespace, String);

/// An image of one question.
#[derive(Default)]
struct Image {
    /// The last two steps, by their second.
    now: Option<(u64, Numbers)>,
    before: Option<(u64, Numbers)>,
    sum: Numbers,
}

impl Image {
    /// Per second; latencies per operation. Nothing before there are two steps.
    fn rate(&self, at: usize) -> f64 {
        let (Some((now, numbers)), Some((before, _))) = (&self.now, &self.before) else { return 0.0 };
        let secs = now.saturating_sub(*before);
        if secs == 0 || secs > FORGET.as_secs() {
            return 0.0;
        }

        let rate = numbers[at] as f64 / secs as f64;
        match OPS_OF[at] {
            Some(ops) => rate / self.rate(ops).max(1.0),
            None => rate,
        }
    }
}

struct ActiveQuery {
    query: LoadQuery,
    last: Utime,
    /// Numbers that OSDs reported since the last step.
    fresh: BTreeMap<ImageKey, Numbers>,
    images: BTreeMap<ImageKey, Image>,
}

/// Names of a namespace's images.
struct Names {
    read: Utime,
    by_id: BTreeMap<String, String>,
}

#[derive(Default)]
pub(super) struct Loads {
    active: BTreeMap<Scope, ActiveQuery>,
    /// `None` while they are being read.
    names: BTreeMap<PoolNamespace, Option<Names>>,
    stepped: Utime,
}

/// A text as a regular expression that matches nothing else.
fn literal(text: &str) -> String {
    let mut out = String::new();
    for c in text.chars() {
        if r"\.+*?()|[]{}^$".contains(c) {
            out.push('\\');
        }
        out.push(c);
    }

    out
}

fn query(scope: &Scope) -> LoadQuery {
    let any = || "^(.*)$".to_owned();
    let (pool, namespace) = match scope {
        None => (any(), any()),
        Some((pool, namespace)) => {
            let namespace = namespace.as_ref().map_or_else(any, |n| format!("^({})$", literal(n)));
            (format!("^({})$", pool.0), namespace)
        }
    };

    let object = r"^(?:rbd|journal)_data\.(?:([0-9]+)\.)?([^.]+)\.".to_owned();
    let key = [(key::POOL, pool), (key::NAMESPACE, namespace), (key::OBJECT, object)];
    let key = key.into_iter().map(|(kind, regex)| KeyPart { kind, regex }).collect();
    LoadQuery { key, counters: KINDS.to_vec() }
}

/// The image of a group.
fn image_of(key: &LoadKey) -> Option<ImageKey> {
    let text = |part: usize, at: usize| std::str::from_utf8(key.get(part)?.get(at)?).ok();
    // (The data of an image may be in another pool than the image. Its objects' names say so.)
    let pool = Some(text(2, 0)?).filter(|p| !p.is_empty()).or(text(0, 0))?;
    let pool_namespace =
        PoolNamespace { pool: PoolId(pool.parse().ok()?), namespace: text(1, 0)?.to_owned() };
    Some((pool_namespace, text(2, 1)?.to_owned()))
}

impl Loads {
    /// The questions for OSDs.
    pub fn queries(&self) -> LoadQueries {
        let limits = || KINDS.map(|order_by| LoadLimit { order_by, max: REPORTED_MAX }).to_vec();
        self.active.values().map(|a| (a.query.clone(), limits())).collect()
    }

    /// True when this can be asked now.
    pub fn has_capacity(&self, scope: &Scope) -> bool {
        self.active.len() < QUERIES_MAX || self.active.contains_key(scope)
    }

    /// Somebody wants to know. True when that is new to the OSDs.
    pub fn add_query(&mut self, scope: &Scope, now: Utime) -> bool {
        if let Some(a) = self.active.get_mut(scope) {
            a.last = now;
            return false;
        }
        if self.active.len() >= QUERIES_MAX {
            return false;
        }

        let new =
            ActiveQuery { query: query(scope), last: now, fresh: BTreeMap::new(), images: BTreeMap::new() };
        self.active.insert(scope.clone(), new);
        true
    }

    /// An OSD's answers.
    pub fn take(&mut self, reports: &LoadReports) {
        for (query, report) in reports {
            let Some(a) = self.active.values_mut().find(|a| a.query == *query) else { continue };
            if report.counters != KINDS {
                continue;
            }

            for (key, packed) in &report.groups {
                let (Some(image), Ok(numbers)) = (image_of(key), unpack(&report.counters, packed)) else {
                    continue;
                };
                if a.fresh.len() < IMAGES_MAX || a.fresh.contains_key(&image) {
                    let sums = a.fresh.entry(image).or_default();
                    sums.iter_mut().zip(numbers).for_each(|(s, n)| *s = s.saturating_add(n));
                }
            }
        }
    }

    /// Time has passed. Answers whether the OSDs need to hear of other questions.
    pub fn tick(&mut self, now: Utime) -> bool {
        let before = self.active.len();
        self.active.retain(|_, a| now.since(a.last) < FORGET);
        if self.active.is_empty() {
            self.names.clear();
        }

        if now.since(self.stepped) >= STEP {
            self.stepped = now;
            self.names.retain(|_, names| names.as_ref().is_none_or(|n| now.since(n.read) < NAMES_OLD));
            self.active.values_mut().for_each(|a| a.step(now.sec.into()));
        }

        self.active.len() != before
    }

    /// Namespaces with images whose names nobody knows. They are being read from now on.
    pub fn nameless(&mut self) -> Vec<PoolNamespace> {
        let images = self.active.values().flat_map(|a| a.images.keys());
        let is_new = |(pool_namespace, id): &&ImageKey| match self.names.get(pool_namespace) {
            None => true,
            Some(None) => false,
            Some(Some(names)) => !names.by_id.contains_key(id),
        };

        let namespaces: BTreeSet<PoolNamespace> =
            images.filter(is_new).map(|(pool_namespace, _)| pool_namespace.clone()).collect();
        namespaces.iter().for_each(|p| drop(self.names.insert(p.clone(), None)));
        namespaces.into_iter().collect()
    }

    /// The names of a namespace's images were read. Images without one are gone.
    pub fn named(&mut self, pool_namespace: PoolNamespace, by_id: BTreeMap<String, String>, now: Utime) {
        for a in self.active.values_mut() {
            a.images.retain(|(at, id), _| *at != pool_namespace || by_id.contains_key(id));
        }
        self.names.insert(pool_namespace, Some(Names { read: now, by_id }));
    }

    fn name(&self, (pool_namespace, id): &ImageKey) -> Option<&str> {
        self.names.get(pool_namespace)?.as_ref()?.by_id.get(id).map(String::as_str)
    }

    /// The answer: rates, or sums since the question was asked first. The busiest images come first.
    pub fn show(&self, c: &Cluster<'_>, scope: &Scope, sort_by: usize, rates: bool) -> Value {
        let mut images: Vec<(f64, &ImageKey, &Image)> = Vec::new();
        if let Some(a) = self.active.get(scope) {
            images.extend(a.images.iter().map(|(k, i)| (i.rate(sort_by), k, i)));
        }

        images.sort_by(|a, b| b.0.total_cmp(&a.0));
        let mut pools = Vec::<String>::new();
        let mut shown = Vec::new();
        for (_, key, image) in images.into_iter().take(SHOWN_MAX) {
            let pool_namespace = &key.0;
            let pool =
                c.osdmap.pool_name(pool_namespace.pool).filter(|_| is_for_images(c, pool_namespace.pool));
            let (Some(pool), Some(name)) = (pool, self.name(key)) else { continue };
            let pool = match pool_namespace.namespace.as_str() {
                "" => pool.to_owned(),
                namespace => format!("{pool}/{namespace}"),
            };

            let number = |at: usize| if rates { json!(image.rate(at)) } else { json!(image.sum[at]) };
            if (0..KINDS.len()).all(|at| if rates { image.rate(at) == 0.0 } else { image.sum[at] == 0 }) {
                continue;
            }

            let at = pools.iter().position(|p| *p == pool).unwrap_or(pools.len());
            if at == pools.len() {
                pools.push(pool);
            }

            let numbers: Vec<Value> = (0..KINDS.len()).map(number).collect();
            shown.push(json!({ format!("{at}/{name}"): numbers }));
        }

        let pools: Map<String, Value> =
            pools.into_iter().enumerate().map(|(at, p)| (at.to_string(), p.into())).collect();
        let label = if rates { "stat" } else { "counter" };
        json!({
            "timestamp": f64::from(c.now.sec), format!("{label}_descriptors"): COUNTERS,
            "pool_descriptors": pools, format!("{label}s"): shown,
        })
    }
}

impl ActiveQuery {
    fn step(&mut self, now: u64) {
        for (key, numbers) in std::mem::take(&mut self.fresh) {
            if self.images.len() < IMAGES_MAX || self.images.contains_key(&key) {
                let image = self.images.entry(key).or_default();
                image.before = image.now.replace((now, numbers));
                image.sum.iter_mut().zip(numbers).for_each(|(s, n)| *s = s.saturating_add(n));
            }
        }

        for image in self.images.values_mut().filter(|i| i.now.is_some_and(|(at, _)| at < now)) {
            image.before = image.now.replace((now, [0; 6]));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{POOL, World};
    use messages::loads::{LoadReport, pack};

    fn report(scope: &Scope, pool_of_object: &str, id: &str, numbers: Numbers) -> LoadReports {
        let texts = |t: &[&str]| t.iter().map(|t| t.as_bytes().to_vec().into()).collect::<Vec<_>>();
        let key = vec![texts(&["5"]), texts(&["ns"]), texts(&[pool_of_object, id])];
        let packed = pack(&KINDS, &numbers.map(|n| (n, 1)));
        [(query(scope), LoadReport { counters: KINDS.to_vec(), groups: [(key, packed)].into() })].into()
    }

    #[test]
    fn rates_come_from_steps_and_sums_from_all() {
        let mut w = World::new(1, 1);
        w.for_images();
        let mut l = Loads::default();
        let all = None;
        let mut now = Utime::from_secs(1000);
        assert!(l.add_query(&all, now) && !l.add_query(&all, now));
        assert_eq!(l.queries().values().next().unwrap().len(), 6);

        let pool_namespace = PoolNamespace { pool: POOL, namespace: "ns".into() };
        for _ in 0..2 {
            // Two OSDs have objects of the image.
            l.take(&report(&all, "1", "ab", [10, 0, 4096, 0, 5000, 0]));
            l.take(&report(&all, "1", "ab", [5, 0, 4096, 0, 2500, 0]));
            l.take(&report(&all, "1", "gone", [1; 6]));
            now = now + STEP;
            assert!(!l.tick(now));
        }

        assert_eq!(l.nameless(), std::slice::from_ref(&pool_namespace));
        assert!(l.nameless().is_empty());
        l.named(pool_namespace, [("ab".to_owned(), "image".to_owned())].into(), now);

        let v = l.show(&w.cluster(), &all, 0, true);
        assert_eq!(v["pool_descriptors"], json!({"0": "p/ns"}));
        assert_eq!(v["stats"], json!([{"0/image": [3.0, 0.0, 1638.4, 0.0, 500.0, 0.0]}]));

        let v = l.show(&w.cluster(), &all, 0, false);
        assert_eq!(v["counters"], json!([{"0/image": [30, 0, 16384, 0, 15000, 0]}]));

        // An idle image has no rates, and keeps its sums.
        l.tick(now + STEP);
        assert_eq!(l.show(&w.cluster(), &all, 0, true)["stats"], json!([]));
        assert!(l.tick(now + FORGET), "nobody asks any more");
        assert!(l.queries().is_empty());
    }

    #[test]
    fn answers_to_nobody_and_broken_ones_are_left_out() {
        let mut l = Loads::default();
        let all = None;
        l.take(&report(&all, "1", "ab", [1; 6]));
        l.add_query(&all, Utime::from_secs(1));
        l.take(&report(&all, "x", "ab", [1; 6]));

        let mut short = report(&all, "", "ab", [1; 6]);
        let groups = &mut short.values_mut().next().unwrap().groups;
        groups.values_mut().for_each(|p| *p = p.slice(..9));
        l.take(&short);
        groups_with_odd_keys(&mut l, &all);
        assert!(l.active[&all].fresh.is_empty());

        l.take(&report(&all, "", "ab", [1; 6]));
        let (pool_namespace, _) = l.active[&all].fresh.keys().next().unwrap();
        assert_eq!(pool_namespace.pool, PoolId(5), "the object's own pool");
    }

    fn groups_with_odd_keys(l: &mut Loads, all: &Scope) {
        for key in [vec![], vec![vec![]; 3]] {
            let groups = [(key, pack(&KINDS, &[(1, 1); 6]))].into();
            l.take(&[(query(all), LoadReport { counters: KINDS.to_vec(), groups })].into());
        }
    }
}
