//! `device *`: the disks under the OSDs, as these told of them when they booted.

use super::run::Run::{self, Read};
use crate::{Cluster, Manager};
use command::print::{Align, TextTable};
use command::{Answer, Ask, as_json, fail, need, render};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use types::{Errno, OsdId};

pub(super) const TABLE: &[(&str, Run)] = &[
    ("device ls", Read(device_ls)),
    ("device ls-by-daemon", Read(device_by)),
    ("device ls-by-host", Read(device_by)),
    ("device info", Read(device_info)),
];

/// An OSD that uses a device, its host, and the device's name there.
type User = (OsdId, String, String);

/// Devices of all OSDs, by their ids, as the OSDs reported them: `sda=VENDOR_MODEL_SERIAL,...`.
fn devices(cluster: &Cluster<'_>) -> BTreeMap<String, Vec<User>> {
    let mut out: BTreeMap<String, Vec<User>> = BTreeMap::new();
    for o in cluster.osdmap.osds() {
        let host = cluster.osd_meta(o, "hostname").to_owned();
        for pair in cluster.osd_meta(o, "device_ids").split(',') {
            if let Some((dev, id)) = pair.split_once('=').filter(|(_, id)| !id.is_empty()) {
                out.entry(id.to_owned()).or_default().push((o, host.clone(), dev.to_owned()));
            }
        }
    }
    out
}

fn device_json(id: &str, users: &[User]) -> Value {
    let at: Vec<Value> = users.iter().map(|(_, h, d)| json!({"host": h, "dev": d, "path": ""})).collect();
    let daemons: Vec<String> = users.iter().map(|(o, _, _)| format!("osd.{o}")).collect();
    json!({"devid": id, "location": at, "daemons": daemons})
}

fn device_ls(_: &Manager, cluster: &Cluster<'_>, a: &Ask) -> Answer {
    let all = devices(cluster);
    let v: Vec<Value> = all.iter().map(|(id, u)| device_json(id, u)).collect();
    render(a, &Value::Array(v), || {
        let l = Align::Left;
        let mut t = ["DEVICE", "HOST:DEV", "DAEMONS", "WEAR", "LIFE EXPECTANCY"]
            .iter()
            .fold(TextTable::new(), |t, h| t.column(h, l, l));
        for (id, u) in &all {
            let at: Vec<String> = u.iter().map(|(_, h, d)| format!("{h}:{d}")).collect();
            let who: Vec<String> = u.iter().map(|(o, _, _)| format!("osd.{o}")).collect();
            t.row([id.clone(), at.join(" "), who.join(" "), String::new(), String::new()]);
        }
        t.to_string()
    })
}

fn device_by(_: &Manager, cluster: &Cluster<'_>, a: &Ask) -> Answer {
    let by_host = a.prefix == "device ls-by-host";
    let who = need(a, if by_host { "host" } else { "who" })?;
    let mut all = devices(cluster);
    all.values_mut()
        .for_each(|u| u.retain(|(o, h, _)| if by_host { *h == who } else { format!("osd.{o}") == who }));
    all.retain(|_, u| !u.is_empty());
    let v: Vec<Value> = all.iter().map(|(id, u)| device_json(id, u)).collect();
    render(a, &Value::Array(v), || {
        let l = Align::Left;
        let heads: &[&str] = match by_host {
            true => &["DEVICE", "DEV", "DAEMONS", "EXPECTED FAILURE"],
            false => &["DEVICE", "HOST:DEV", "EXPECTED FAILURE"],
        };
        let mut t = heads.iter().fold(TextTable::new(), |t, h| t.column(h, l, l));
        for (id, u) in &all {
            let daemons: Vec<String> = u.iter().map(|(o, _, _)| format!("osd.{o}")).collect();
            let at: Vec<String> =
                u.iter().map(|(_, h, d)| if by_host { d.clone() } else { format!("{h}:{d}") }).collect();
            if by_host {
                t.row([id.clone(), at.join(" "), daemons.join(" "), String::new()]);
            } else {
                t.row([id.clone(), at.join(" "), String::new()]);
            }
        }
        t.to_string()
    })
}

fn device_info(_: &Manager, cluster: &Cluster<'_>, a: &Ask) -> Answer {
    let id = need(a, "devid")?;
    match devices(cluster).get(&id) {
        Some(u) => as_json(a, &device_json(&id, u)),
        None => fail(Errno::ENOENT, format!("device {id} not found")),
    }
}
