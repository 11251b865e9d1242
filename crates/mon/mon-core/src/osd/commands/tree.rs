//! `osd tree`, `osd crush tree`: the hierarchy as tables and JSON.

use crate::run::Run::{self, Read};
use crate::state::View;
use command::print::{Align, TextTable};
use command::{Answer, CommandRequest, fail, render};
use crush::CrushMap;
use crush::to_f32;
use mgr_core::hierarchy::{Node, node_json, show_name, strays, walk, weightf};
use serde_json::{Map, Value, json};
use std::collections::BTreeSet;
use types::osdmap::{OsdMap, state};
use types::{Errno, OsdId};

pub(crate) const COMMANDS: &[(&str, Run)] =
    &[("osd tree", Read(tree)), ("osd tree-from", Read(tree)), ("osd crush tree", Read(crush_tree))];

fn status_of(m: &OsdMap, o: OsdId) -> &'static str {
    if m.is_up(o) {
        "up"
    } else if m.state_of(o) & state::DESTROYED != 0 {
        "destroyed"
    } else {
        "down"
    }
}

struct Filter {
    up: bool,
    down: bool,
    in_: bool,
    out: bool,
    destroyed: bool,
}

impl Filter {
    fn parse(words: &[String]) -> Result<Filter, (Errno, String)> {
        let mut f = Filter { up: false, down: false, in_: false, out: false, destroyed: false };
        for w in words {
            match w.as_str() {
                "up" => f.up = true,
                "down" => f.down = true,
                "in" => f.in_ = true,
                "out" => f.out = true,
                "destroyed" => f.destroyed = true,
                _ => return Err((Errno::EINVAL, format!("unrecognized state '{w}'"))),
            }
        }

        if f.in_ && f.out {
            return Err((Errno::EINVAL, "cannot specify both 'in' and 'out'".to_owned()));
        }
        if [f.up, f.down, f.destroyed].into_iter().filter(|x| *x).count() > 1 {
            return Err((Errno::EINVAL, "can specify only one of 'up', 'down' and 'destroyed'".to_owned()));
        }

        Ok(f)
    }

    fn any(&self) -> bool {
        self.up || self.down || self.in_ || self.out || self.destroyed
    }

    fn takes(&self, m: &OsdMap, o: OsdId) -> bool {
        (!self.up || m.is_up(o))
            && (!self.down || (m.is_down(o) && m.state_of(o) & state::DESTROYED == 0))
            && (!self.in_ || m.is_in(o))
            && (!self.out || m.is_out(o))
            && (!self.destroyed || m.state_of(o) & state::DESTROYED != 0)
    }
}

fn osd_fields(m: &OsdMap, o: OsdId, j: &mut Map<String, Value>) {
    j.insert("exists".into(), u8::from(m.exists(o)).into());
    j.insert("status".into(), status_of(m, o).into());
    j.insert("reweight".into(), json!(f64::from(m.weight_of(o)) / 65536.0));
    j.insert("primary_affinity".into(), json!(f64::from(m.primary_affinity(o)) / 65536.0));
}

fn tree(v: &View, a: &CommandRequest) -> Answer {
    let old;
    let m = match a.int("epoch") {
        Some(e) => match u32::try_from(e).ok().and_then(|e| v.osd.full_at(e)) {
            Some(x) => {
                old = x;
                &old
            }
            None => return fail(Errno::ENOENT, ""),
        },
        None => &v.osd.map,
    };

    let c = &*m.crush;
    let f = Filter::parse(&a.list("states"))?;
    let roots = match a.str("bucket") {
        Some(b) => match c.item_id(&b) {
            Some(id) if id < 0 => vec![id],
            Some(_) => return fail(Errno::EINVAL, format!("\"{b}\" is not a bucket")),
            None => return fail(Errno::ENOENT, format!("bucket '{b}' does not exist")),
        },
        None => c.roots(false),
    };

    let mut nodes = walk(c, &roots);
    if f.any() {
        // Buckets stay when something below them does.
        let keep: BTreeSet<i32> =
            nodes.iter().map(|n| n.id).filter(|i| *i >= 0 && f.takes(m, OsdId(*i))).collect();
        nodes.retain(|n| {
            if n.id >= 0 {
                keep.contains(&n.id)
            } else {
                c.devices_under(n.id).iter().any(|d| keep.contains(d))
            }
        });
    }

    let stray: Vec<OsdId> = match a.has("bucket") {
        true => Vec::new(),
        false => strays(m).into_iter().filter(|o| f.takes(m, *o)).collect(),
    };

    let list: Vec<Value> = nodes
        .iter()
        .map(|n| {
            let mut j = node_json(c, n);
            if n.id >= 0 {
                osd_fields(m, OsdId(n.id), &mut j);
            } else {
                j.insert("children".into(), n.children.clone().into());
            }
            Value::Object(j)
        })
        .collect();

    let stray_nodes: Vec<Node> =
        stray.iter().map(|o| Node { id: o.0, depth: 0, weight: 0.0, children: Vec::new() }).collect();
    let stray_json: Vec<Value> = stray_nodes
        .iter()
        .map(|n| {
            let mut j = node_json(c, n);
            osd_fields(m, OsdId(n.id), &mut j);
            Value::Object(j)
        })
        .collect();

    let mut out = json!({"nodes": list});
    if !a.has("bucket") {
        out["stray"] = stray_json.into();
    }

    render(a, &out, || {
        let l = Align::Left;
        let r = Align::Right;
        let mut t = TextTable::new()
            .column("ID", l, r)
            .column("CLASS", l, r)
            .column("WEIGHT", l, r)
            .column("TYPE NAME", l, l)
            .column("STATUS", l, r)
            .column("REWEIGHT", l, r)
            .column("PRI-AFF", l, r);

        for n in nodes.iter().chain(&stray_nodes) {
            let class = c.device_class(n.id).unwrap_or("").to_owned();
            let mut row = vec![n.id.to_string(), class, weightf(n.weight), show_name(c, n)];
            if n.id >= 0 {
                let o = OsdId(n.id);
                if m.exists(o) {
                    row.extend([
                        status_of(m, o).to_owned(),
                        weightf(to_f32(m.weight_of(o))),
                        weightf(to_f32(m.primary_affinity(o))),
                    ]);
                } else {
                    row.extend(["DNE".to_owned(), "0".to_owned()]);
                }
            }

            t.row(row);
        }

        t.to_string()
    })
}

/// An item's weights in one weight set, by position; none for what no bucket holds.
fn set_weights(c: &CrushMap, args: &crush::ChooseArgs, id: i32) -> Vec<f64> {
    let parent = c.parents(id).find(|p| c.is_shadow(*p) == c.is_shadow(id));
    let Some(b) = parent.and_then(|p| c.bucket(p)) else { return Vec::new() };
    let Some(at) = b.items.iter().position(|i| *i == id) else { return Vec::new() };
    let sets = args.get(&((-1 - b.id) as u32)).map(|a| a.weight_set.as_slice()).unwrap_or_default();
    sets.iter().filter_map(|s| s.get(at)).map(|w| f64::from(to_f32(*w))).collect()
}

fn crush_tree(v: &View, a: &CommandRequest) -> Answer {
    let c = &*v.osd.map.crush;
    let sets: Vec<(String, &crush::ChooseArgs)> = c
        .choose_args
        .iter()
        .filter_map(|(k, args)| {
            let name = if *k == crush::DEFAULT_CHOOSE_ARGS {
                "(compat)".to_owned()
            } else {
                v.osd.map.pool_name(types::PoolId(*k))?.to_owned()
            };
            Some((name, args))
        })
        .collect();

    let shadow = a.has("shadow") && a.flag("shadow") || a.flag("show_shadow");
    let nodes = walk(c, &c.roots(shadow));
    let list: Vec<Value> = nodes
        .iter()
        .map(|n| {
            let mut j = node_json(c, n);
            if n.id < 0 {
                j.insert("children".into(), n.children.clone().into());
            }

            if let Some(w) = j.get_mut("pool_weights") {
                for (name, args) in &sets {
                    w[name] = json!(set_weights(c, args, n.id));
                }
            }

            Value::Object(j)
        })
        .collect();

    let out = json!({"nodes": list, "stray": []});
    render(a, &out, || {
        let l = Align::Left;
        let r = Align::Right;
        let mut t = TextTable::new().column("ID", l, r).column("CLASS", l, r).column("WEIGHT", l, r);
        for (name, _) in &sets {
            t.define(name, l, r);
        }

        t.define("TYPE NAME", l, l);
        for n in &nodes {
            let class = if n.id < 0 {
                c.shown_name(n.id).split_once('~').map(|(_, k)| k.to_owned()).unwrap_or_default()
            } else {
                c.device_class(n.id).unwrap_or("").to_owned()
            };

            let mut row = vec![n.id.to_string(), class, weightf(n.weight)];
            for (_, args) in &sets {
                row.push(set_weights(c, args, n.id).first().map_or_else(String::new, |w| weightf(*w as f32)));
            }
            row.push(show_name(c, n));
            t.row(row);
        }

        t.to_string()
    })
}
