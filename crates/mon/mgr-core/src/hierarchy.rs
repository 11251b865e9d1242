//! The CRUSH hierarchy as commands show it: `osd tree`, `osd crush tree`, `osd df tree`.
//!
//! [`walk`] gives the lines in stock's order. Each command adds its own columns.

use crush::{CrushMap, to_f32};
use serde_json::{Map, Value, json};
use std::collections::BTreeSet;
use types::OsdId;
use types::osdmap::OsdMap;

/// Lines of one tree. Decoded maps have no loops; this is a guard.
const LINES_MAX: usize = 1_000_000;

/// One line of a tree.
#[derive(Clone, Debug)]
pub struct Node {
    /// An OSD's number, or a bucket's (negative).
    pub id: i32,
    /// Levels above it.
    pub depth: usize,
    /// Its weight in the bucket that holds it.
    pub weight: f32,
    /// In descending order of the sort key, as JSON lists them.
    pub children: Vec<i32>,
}

impl Node {
    /// An OSD that is in no bucket.
    pub fn stray(osd: OsdId) -> Node {
        Node { id: osd.0, depth: 0, weight: 0.0, children: Vec::new() }
    }
}

/// Walks the hierarchy as `CrushTreeDumper` does; children by class and name.
pub fn walk(c: &CrushMap, roots: &[i32]) -> Vec<Node> {
    let mut out = Vec::new();
    let mut stack: Vec<(i32, usize, f32)> =
        roots.iter().rev().map(|r| (*r, 0, to_f32(c.bucket(*r).map_or(0, |b| b.weight)))).collect();
    while let Some((id, depth, weight)) = stack.pop() {
        let mut kids: Vec<(String, i32, f32)> = Vec::new();
        if let Some(b) = c.bucket(id) {
            for (i, w) in b.items_with_weights() {
                let key = if i >= 0 {
                    format!("{}_osd.{i:08}", c.device_class(i).unwrap_or(""))
                } else {
                    format!("_{}", c.shown_name(i))
                };
                kids.push((key, i, to_f32(w)));
            }
        }

        kids.sort_by(|a, b| b.0.cmp(&a.0));
        if out.len() > LINES_MAX {
            break;
        }
        stack.extend(kids.iter().map(|(_, i, w)| (*i, depth + 1, *w)));
        out.push(Node { id, depth, weight, children: kids.into_iter().map(|(_, i, _)| i).collect() });
    }

    out
}

/// OSDs that exist and are in no bucket.
pub fn strays(m: &OsdMap) -> Vec<OsdId> {
    let placed: BTreeSet<i32> =
        m.crush.buckets.iter().flatten().flat_map(|b| b.items.iter().copied()).collect();
    m.osds().filter(|o| !placed.contains(&o.0)).collect()
}

/// A weight as tables show it (`weightf_t`).
pub fn weightf(w: f32) -> String {
    if w < -0.01 {
        "-".to_owned()
    } else if w < 0.000_001 {
        "0".to_owned()
    } else {
        format!("{w:.5}")
    }
}

fn type_of(c: &CrushMap, id: i32) -> (i32, &str) {
    let kind = c.item_type(id).unwrap_or(0);
    (kind, c.type_name(kind).unwrap_or_default())
}

/// The cell with type and name, indented by depth: `    host h1`.
pub fn show_name(c: &CrushMap, n: &Node) -> String {
    let pad = "    ".repeat(n.depth);
    match n.id {
        0.. => format!("{pad}osd.{}", n.id),
        _ => format!("{pad}{} {}", type_of(c, n.id).1, c.shown_name(n.id)),
    }
}

/// The members that a node has in every kind of tree.
pub fn node_json(c: &CrushMap, n: &Node) -> Map<String, Value> {
    let mut m = Map::new();
    let (kind, type_name) = type_of(c, n.id);
    m.insert("id".into(), n.id.into());

    if n.id >= 0 {
        if let Some(class) = c.device_class(n.id) {
            m.insert("device_class".into(), class.into());
        }
        m.insert("name".into(), format!("osd.{}", n.id).into());
        m.insert("type".into(), type_name.into());
        m.insert("type_id".into(), kind.into());
        m.insert("crush_weight".into(), json!(f64::from(n.weight)));
        m.insert("depth".into(), n.depth.into());
    } else {
        m.insert("name".into(), c.shown_name(n.id).into());
        m.insert("type".into(), type_name.into());
        m.insert("type_id".into(), kind.into());
    }

    if n.depth > 0 {
        m.insert("pool_weights".into(), json!({}));
    }

    m
}
