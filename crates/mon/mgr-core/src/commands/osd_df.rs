//! `osd df`: space, load and PGs of each OSD, as a list or with the buckets above them.

use super::run::Run::{self, Read};
use crate::hierarchy::{Node, node_json, show_name, strays, walk, weightf};
use crate::pgmap::PgMap;
use crate::{Cluster, Manager};
use command::print::{Align, TextTable, byte_u, compact};
use command::{Answer, CommandRequest, Format, as_json, fail, text};
use crush::to_f32;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use types::osdmap::OsdMap;
use types::pgstat::StoreStatfs;
use types::{Errno, OsdId};

pub(super) const TABLE: &[(&str, Run)] = &[("osd df", Read(df))];

/// Space of everything below a node.
fn space(pgmap: &PgMap, m: &OsdMap, id: i32) -> StoreStatfs {
    let mut s = StoreStatfs::default();
    for o in m.crush.devices_under(id).into_iter().map(OsdId) {
        // Stock leaves OSDs that are out of sums over buckets.
        if (id >= 0 || m.is_in(o))
            && let Some(x) = pgmap.osds.get(&o)
        {
            s.add(&x.statfs);
        }
    }

    s
}

fn percent(s: &StoreStatfs) -> f64 {
    if s.total == 0 { 0.0 } else { s.used_raw() as f64 * 100.0 / s.total as f64 }
}

fn lowprec(v: f64) -> String {
    if v < -0.01 {
        "-".into()
    } else if v < 0.001 {
        "0".into()
    } else {
        format!("{v:.2}")
    }
}

/// Bytes of data, omap and metadata.
fn used(s: &StoreStatfs) -> [u64; 3] {
    [s.allocated, s.omap_allocated, s.internal_metadata].map(|n| n.max(0) as u64)
}

/// The OSDs that a filter leaves: those of a device class, of a pool, or below a bucket.
fn filter(pgmap: &PgMap, m: &OsdMap, a: &CommandRequest) -> Result<Option<BTreeSet<i32>>, (Errno, String)> {
    let (Some(by), Some(name)) = (a.str("filter_by"), a.str("filter")) else { return Ok(None) };
    let c = &m.crush;
    let found = match by.as_str() {
        "class" => c
            .class_id(&name)
            .map(|_| m.osds().map(|o| o.0).filter(|o| c.device_class(*o) == Some(&name)).collect()),
        "name" => match (m.pool_by_name(&name), c.item_id(&name)) {
            (Some(p), _) => Some(pgmap.pool_pgs(p).flat_map(|(_, s)| s.acting.iter().map(|o| o.0)).collect()),
            (None, Some(id)) => Some(c.devices_under(id).into_iter().collect()),
            (None, None) => None,
        },
        _ => return Err((Errno::EINVAL, String::new())),
    };

    let unknown = || (Errno::EINVAL, format!("'{name}' not a pool, crush node or device class name"));
    found.map(Some).ok_or_else(unknown)
}

/// A line: an OSD or a bucket.
struct Line {
    node: Node,
    space: StoreStatfs,
}

/// The whole answer before it is printed.
struct Report<'a> {
    map: &'a OsdMap,
    /// In the order of the table; OSDs that are in no bucket are apart.
    lines: Vec<Line>,
    strays: Vec<Line>,
    /// PGs of each OSD.
    pgs: BTreeMap<OsdId, usize>,
    sum: StoreStatfs,
    /// Percentage of the space that is used.
    average: f64,
    /// Least and greatest load as parts of the average, and the standard deviation in percent.
    min: f64,
    max: f64,
    dev: f64,
}

impl Report<'_> {
    fn new<'a>(pgmap: &PgMap, m: &'a OsdMap, tree: bool, only: Option<&BTreeSet<i32>>) -> Report<'a> {
        let c = &m.crush;
        let keep = |id: i32| only.is_none_or(|s| c.devices_under(id).iter().any(|d| s.contains(d)));
        let line = |node: Node| Line { space: space(pgmap, m, node.id), node };
        let nodes = walk(c, &c.roots(false)).into_iter().filter(|n| (tree || n.id >= 0) && keep(n.id));
        let mut r = Report {
            map: m,
            lines: nodes.map(line).collect(),
            strays: strays(m).into_iter().filter(|o| keep(o.0)).map(|o| line(Node::stray(o))).collect(),
            pgs: pgmap.pgs_by_osd().into_iter().map(|(o, n)| (o, n.0)).collect(),
            sum: StoreStatfs::default(),
            average: 0.0,
            min: 0.0,
            max: 0.0,
            dev: 0.0,
        };

        r.sum_up();
        if !tree {
            // A list is in order of device class.
            r.lines.sort_by_key(|l| (c.device_class(l.node.id).unwrap_or("").to_owned(), l.node.id));
        }

        r
    }

    fn sum_up(&mut self) {
        let m = self.map;
        let osds: Vec<&Line> = self.lines.iter().chain(&self.strays).filter(|l| l.node.id >= 0).collect();
        let mut sum = StoreStatfs::default();
        osds.iter().for_each(|l| sum.add(&l.space));
        self.average = percent(&sum);

        let used = osds.iter().filter(|l| m.exists(OsdId(l.node.id)) && m.is_in(OsdId(l.node.id)));
        let loads: Vec<f64> = used.map(|l| percent(&l.space)).collect();
        if !loads.is_empty() {
            let parts: Vec<f64> = loads.iter().map(|p| self.part(*p)).collect();
            self.min = parts.iter().copied().fold(f64::INFINITY, f64::min);
            self.max = parts.iter().copied().fold(0.0, f64::max);
            let squares = loads.iter().fold(0.0, |sum, p| sum + (self.average - p).powi(2));
            self.dev = (squares / loads.len() as f64).sqrt();
        }

        self.sum = sum;
    }

    /// A load as a part of the average one.
    fn part(&self, percent: f64) -> f64 {
        if self.average > 0.0 { percent / self.average } else { 0.0 }
    }

    fn pgs_of(&self, id: i32) -> usize {
        self.pgs.get(&OsdId(id)).copied().unwrap_or(0)
    }

    fn status(&self, id: i32) -> &'static str {
        if self.map.is_up(OsdId(id)) { "up" } else { "down" }
    }

    fn line_json(&self, l: &Line) -> Value {
        let n = &l.node;
        let s = &l.space;
        let mut j = node_json(&self.map.crush, n);
        let reweight = if n.id >= 0 { f64::from(self.map.weight_of(OsdId(n.id))) / 65536.0 } else { -1.0 };
        j.insert("reweight".into(), json!(reweight));

        let [data, omap, meta] = used(s);
        for (k, v) in [
            ("kb", s.total),
            ("kb_used", s.used_raw()),
            ("kb_used_data", data),
            ("kb_used_omap", omap),
            ("kb_used_meta", meta),
            ("kb_avail", s.available),
        ] {
            j.insert(k.into(), (v / 1024).into());
        }

        j.insert("utilization".into(), json!(percent(s)));
        j.insert("var".into(), json!(self.part(percent(s))));
        j.insert("pgs".into(), if n.id >= 0 { self.pgs_of(n.id) } else { 0 }.into());

        if n.id >= 0 {
            j.insert("status".into(), self.status(n.id).into());
        } else {
            j.insert("children".into(), n.children.clone().into());
        }

        Value::Object(j)
    }

    fn json(&self) -> Value {
        let lines = |l: &[Line]| l.iter().map(|l| self.line_json(l)).collect::<Vec<_>>();
        let s = &self.sum;
        let [data, omap, meta] = used(&self.sum);
        json!({
            "nodes": lines(&self.lines), "stray": lines(&self.strays),
            "summary": {
                "total_kb": s.total / 1024, "total_kb_used": s.used_raw() / 1024,
                "total_kb_used_data": data / 1024, "total_kb_used_omap": omap / 1024,
                "total_kb_used_meta": meta / 1024, "total_kb_avail": s.available / 1024,
                "average_utilization": self.average, "min_var": self.min, "max_var": self.max,
                "dev": self.dev,
            },
        })
    }

    fn plain(&self, tree: bool) -> String {
        let l = Align::Left;
        let r = Align::Right;
        let mut t = TextTable::new();
        for h in ["ID", "CLASS", "WEIGHT", "REWEIGHT", "SIZE", "RAW USE", "DATA", "OMAP", "META", "AVAIL"] {
            t.define(h, l, r);
        }

        for h in ["%USE", "VAR", "PGS", "STATUS"] {
            t.define(h, l, r);
        }

        if tree {
            t.define("TYPE NAME", l, l);
        }

        for l in self.lines.iter().chain(&self.strays) {
            let mut row = self.cells(l);
            if tree {
                row.push(show_name(&self.map.crush, &l.node));
            }
            t.row(row);
        }

        let mut row = vec![String::new(), String::new(), String::new(), "TOTAL".into()];
        row.extend(sizes(&self.sum));
        row.push(lowprec(self.average));
        t.row(row);
        let [min, max, dev] = [self.min, self.max, self.dev].map(lowprec);
        format!("{t}MIN/MAX VAR: {min}/{max}  STDDEV: {dev}\n")
    }

    fn cells(&self, l: &Line) -> Vec<String> {
        let n = &l.node;
        let load = percent(&l.space);
        let class = self.map.crush.device_class(n.id).unwrap_or("").to_owned();
        let osd = n.id >= 0;
        let reweight = if osd { weightf(to_f32(self.map.weight_of(OsdId(n.id)))) } else { "-".into() };
        let mut row = vec![n.id.to_string(), class, weightf(n.weight), reweight];
        row.extend(sizes(&l.space));

        row.extend([lowprec(load), lowprec(self.part(load))]);
        row.extend(match osd {
            true => [self.pgs_of(n.id).to_string(), self.status(n.id).into()],
            false => ["-".into(), String::new()],
        });
        row
    }
}

fn sizes(s: &StoreStatfs) -> [String; 6] {
    let [data, omap, meta] = used(s);
    [s.total, s.used_raw(), data, omap, meta, s.available].map(byte_u)
}

fn df(mgr: &Manager, cluster: &Cluster<'_>, a: &CommandRequest) -> Answer {
    let only = match filter(&mgr.pgmap, cluster.osdmap, a) {
        Ok(only) => only,
        Err((e, text)) => return fail(e, text),
    };

    let tree = a.text("output_method") == "tree";
    let r = Report::new(&mgr.pgmap, cluster.osdmap, tree, only.as_ref());
    match a.format() {
        Format::Plain => text(r.plain(tree)),
        Format::Json => text(compact(&r.json()) + "\n"),
        Format::JsonPretty => as_json(a, &r.json()),
    }
}
