//! `device *`: the disks under the OSDs, as these reported them when they booted, and their health.
//!
//! The steward reads that, and leaves it in the key store (`steward_core::devices`).

use super::run::Run::{self, Change, Later, Read};
use crate::{Cluster, DeferredCommand, Manager, ManagerEffects};
use command::print::{Align, TextTable};
use command::{Answer, CommandRequest, as_json, done, fail, need, render};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use steward_core::devices::{self, Device, History};
use steward_core::keys;
use types::{Errno, OsdId};

pub(super) const TABLE: &[(&str, Run)] = &[
    ("device ls", Read(device_ls)),
    ("device ls-by-daemon", Read(device_by)),
    ("device ls-by-host", Read(device_by)),
    ("device info", Read(device_info)),
    ("device get-health-metrics", Read(health_metrics)),
    ("device scrape-health-metrics", Later(scrape)),
    ("device scrape-daemon-health-metrics", Later(scrape)),
    ("device check-health", Change(check_health)),
    ("device monitoring on", Change(monitoring)),
    ("device monitoring off", Change(monitoring)),
    ("device set-life-expectancy", Change(life_expectancy)),
    ("device rm-life-expectancy", Change(life_expectancy)),
];

const EXPECTANCY: &str = "device-life/";

/// An OSD that uses a device, its host, and the device's name there.
pub(crate) type User = (OsdId, String, String);

/// Devices of all OSDs, by their ids, as the OSDs reported them: `sda=VENDOR_MODEL_SERIAL,...`.
pub(crate) fn devices(cluster: &Cluster<'_>) -> BTreeMap<String, Vec<User>> {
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

/// What is known of a device beside its users.
pub(crate) fn record(cluster: &Cluster<'_>, id: &str) -> Device {
    cluster.stored(&Device::key(id)).unwrap_or_default()
}

/// When it is expected to fail, if the operator has said so.
pub(crate) fn expectancy(cluster: &Cluster<'_>, id: &str) -> Option<[Option<i64>; 2]> {
    cluster.stored(&format!("{EXPECTANCY}{id}"))
}

fn expected_failure(cluster: &Cluster<'_>, id: &str) -> String {
    let days = expectancy(cluster, id).into_iter().flatten().flatten();
    Vec::from_iter(days.map(|time| schedule::timestamp(time).strftime("%F").to_string())).join(" to ")
}

fn device_json(cluster: &Cluster<'_>, id: &str, users: &[User]) -> Value {
    let at: Vec<Value> = users
        .iter()
        .map(|user| json!({"host": user.1, "dev": user.2, "path": slot(cluster, user)}))
        .collect();

    let daemons: Vec<String> = users.iter().map(|(o, _, _)| format!("osd.{o}")).collect();
    let mut device = json!({"devid": id, "location": at, "daemons": daemons});
    let ends = ["life_expectancy_min", "life_expectancy_max"]
        .into_iter()
        .zip(expectancy(cluster, id).unwrap_or_default());
    for (name, time) in ends.filter_map(|(name, time)| Some((name, time?))) {
        device[name] = schedule::timestamp(time).to_string().into();
    }

    if let Some(percent) = record(cluster, id).wear_percent {
        device["wear_level"] = (percent as f64 / 100.0).into();
    }

    device
}

/// The path of the device's connector, or nothing.
pub(crate) fn slot<'a>(cluster: &Cluster<'a>, (osd, _, name): &User) -> &'a str {
    let mut paths = cluster.osd_meta(*osd, "device_paths").split(',');
    paths.find_map(|pair| pair.strip_prefix(name.as_str())?.strip_prefix('=')).unwrap_or_default()
}

fn device_ls(_: &Manager, cluster: &Cluster<'_>, a: &CommandRequest) -> Answer {
    let all = devices(cluster);
    let v: Vec<Value> = all.iter().map(|(id, u)| device_json(cluster, id, u)).collect();
    render(a, &Value::Array(v), || {
        let l = Align::Left;
        let mut t = ["DEVICE", "HOST:DEV", "DAEMONS", "WEAR", "LIFE EXPECTANCY"]
            .iter()
            .fold(TextTable::new(), |t, h| t.column(h, l, l));

        for (id, u) in &all {
            let at: Vec<String> = u.iter().map(|(_, h, d)| format!("{h}:{d}")).collect();
            let who: Vec<String> = u.iter().map(|(o, _, _)| format!("osd.{o}")).collect();
            let wear =
                record(cluster, id).wear_percent.map_or(String::new(), |percent| format!("{percent}%"));
            t.row([id.clone(), at.join(" "), who.join(" "), wear, expected_failure(cluster, id)]);
        }

        t.to_string()
    })
}

fn device_by(_: &Manager, cluster: &Cluster<'_>, a: &CommandRequest) -> Answer {
    let by_host = a.prefix == "device ls-by-host";
    let who = need(a, if by_host { "host" } else { "who" })?;
    let mut all = devices(cluster);
    all.values_mut()
        .for_each(|u| u.retain(|(o, h, _)| if by_host { *h == who } else { format!("osd.{o}") == who }));
    all.retain(|_, u| !u.is_empty());

    let v: Vec<Value> = all.iter().map(|(id, u)| device_json(cluster, id, u)).collect();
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
                t.row([id.clone(), at.join(" "), daemons.join(" "), expected_failure(cluster, id)]);
            } else {
                t.row([id.clone(), at.join(" "), expected_failure(cluster, id)]);
            }
        }

        t.to_string()
    })
}

fn device_info(_: &Manager, cluster: &Cluster<'_>, a: &CommandRequest) -> Answer {
    let id = need(a, "devid")?;
    match devices(cluster).get(&id) {
        Some(u) => as_json(a, &device_json(cluster, &id, u)),
        None => fail(Errno::ENOENT, format!("device {id} not found")),
    }
}

/// The command's device, which an OSD must have.
fn known(cluster: &Cluster<'_>, a: &CommandRequest) -> Result<String, (Errno, String)> {
    let id = need(a, "devid")?;
    if devices(cluster).contains_key(&id) {
        Ok(id)
    } else {
        Err((Errno::ENOENT, format!("device {id} not found")))
    }
}

fn health_metrics(_: &Manager, cluster: &Cluster<'_>, a: &CommandRequest) -> Answer {
    let mut history: History = cluster.stored(&History::key(&known(cluster, a)?)).unwrap_or_default();
    history.0.retain(|sample, _| a.str("sample").is_none_or(|wanted| wanted == *sample));
    command::text(command::print::pretty(&json!(history)))
}

/// The steward reads all disks, whichever is named.
fn scrape(_: &mut Manager, cluster: &Cluster<'_>, out: &mut ManagerEffects, deferred: DeferredCommand) {
    let answer = match deferred.request.has("devid").then(|| known(cluster, &deferred.request)) {
        Some(Err(refusal)) => Err(refusal),
        _ if !cluster.keys.contains_key(keys::LEASE) => fail(Errno::EAGAIN, steward_core::NO_STEWARD),
        _ => {
            out.set_key(keys::SCRAPE, "");
            done("")
        }
    };
    out.answers.push((deferred.token, answer));
}

/// The checks follow each sample at once.
fn check_health(_: &mut Manager, _: &Cluster<'_>, _: &mut ManagerEffects, _: &CommandRequest) -> Answer {
    done("")
}

fn monitoring(_: &mut Manager, _: &Cluster<'_>, out: &mut ManagerEffects, a: &CommandRequest) -> Answer {
    out.set_option(devices::MONITORING, if a.prefix.ends_with(" on") { "true" } else { "false" });
    done("")
}

fn life_expectancy(
    _: &mut Manager,
    cluster: &Cluster<'_>,
    out: &mut ManagerEffects,
    a: &CommandRequest,
) -> Answer {
    let key = format!("{EXPECTANCY}{}", need(a, "devid")?);
    if a.prefix.contains("rm-") {
        out.remove_key(&key);
        return done("");
    }
    known(cluster, a)?;

    let time = |name: &str| {
        let parse = |text: String| {
            schedule::parse_time(&text).ok_or((Errno::EINVAL, format!("unable to parse datetime '{text}'")))
        };
        a.str(name).map(parse).transpose()
    };
    out.set_key(&key, &json!([time("from")?, time("to")?]).to_string());
    done("")
}
