//! `fs snap-schedule *`, as stock's module `snap_schedule` answers it. The steward takes the snapshots.

use super::run::Run::{self, Change, Read};
use crate::{Cluster, Manager, ManagerEffects};
use command::{Answer, CommandRequest, Format, done, fail, need, text};
use schedule::{Retention, Span};
use serde_json::{Map, Value, json};
use steward_core::fs_schedules::{FsPath, Repeat};
use steward_core::{Entry, NO_STEWARD, State, keys};
use types::Errno;

pub(super) const TABLE: &[(&str, Run)] = &[
    ("fs snap-schedule status", Read(status)),
    ("fs snap-schedule list", Read(list)),
    ("fs snap-schedule add", Change(add)),
    ("fs snap-schedule remove", Change(remove)),
    ("fs snap-schedule retention add", Change(retention)),
    ("fs snap-schedule retention remove", Change(retention)),
    ("fs snap-schedule activate", Change(activate)),
    ("fs snap-schedule deactivate", Change(activate)),
];

/// The letters of Ceph 16 for the rules, in the order of [`Retention::rules`].
const RULES: [char; 7] = ['n', 'M', 'h', 'd', 'w', 'm', 'y'];

type Refusal = (Errno, String);

fn key(entry: &FsPath) -> String {
    FsPath::key(&FsPath::name(&entry.fs, &entry.path))
}

/// The entry of the command's folder, which may be empty.
fn entry(c: &Cluster<'_>, a: &CommandRequest) -> Result<FsPath, Refusal> {
    let first = || c.fsmap.filesystems.values().next().map(|fs| fs.mds_map.fs_name.clone());
    let fs = a.str("fs").or_else(first).ok_or((Errno::ENOENT, "no filesystem found".to_owned()))?;
    let given = a.str("path").unwrap_or("/".into());
    let names: Vec<&str> = given.split('/').filter(|name| !matches!(*name, "" | ".")).collect();
    if names.contains(&"..") || given.contains(char::is_control) || given.len() > 1024 {
        return Err((Errno::EINVAL, format!("{given:?} is not a plain path")));
    }

    let new = FsPath { fs, path: format!("/{}", names.join("/")), ..FsPath::default() };
    Ok(c.stored(&key(&new)).unwrap_or(new))
}

fn existing(c: &Cluster<'_>, a: &CommandRequest) -> Result<FsPath, Refusal> {
    let entry = entry(c, a)?;
    if entry.repeats.is_empty() {
        Err((Errno::ENOENT, format!("SnapSchedule for {} not found", entry.path)))
    } else {
        Ok(entry)
    }
}

fn start(a: &CommandRequest) -> Result<Option<i64>, Refusal> {
    let parse = |text: String| {
        schedule::parse_time(&text).ok_or((Errno::ENOENT, format!("Invalid isoformat string: '{text}'")))
    };
    a.str("start").map(parse).transpose()
}

/// Tells the schedules that the command names.
fn named(a: &CommandRequest) -> Result<impl Fn(&Repeat) -> bool, Refusal> {
    let text = a.str("repeat");
    let start = start(a)?;
    Ok(move |repeat: &Repeat| {
        text.as_ref().is_none_or(|t| *t == repeat.text) && start.is_none_or(|s| s == repeat.start)
    })
}

fn save(out: &mut ManagerEffects, entry: &FsPath, what: &str) -> Answer {
    match entry.repeats.is_empty() {
        true => out.remove_key(&key(entry)),
        false => out.set_key(&key(entry), &json!(entry).to_string()),
    }
    text(format!("{what} path {}", entry.path))
}

fn rules(mut keep: Retention) -> Vec<(char, u32)> {
    RULES.into_iter().zip(keep.rules().map(|(_, count)| *count)).filter(|(_, count)| *count > 0).collect()
}

fn rules_json(keep: Retention) -> Map<String, Value> {
    rules(keep).into_iter().map(|(letter, count)| (letter.into(), count.into())).collect()
}

fn status(_: &Manager, c: &Cluster<'_>, a: &CommandRequest) -> Answer {
    let entry = entry(c, a)?;
    let state = c.stored::<State>(keys::STATE).unwrap_or_default();
    let time = |time: i64| schedule::timestamp(time).strftime("%FT%T").to_string();
    let report = |repeat: &Repeat| {
        let runs = state.runs.get(&entry.schedule_name(repeat));
        let of = |field: fn(&steward_core::Runs) -> Option<i64>| runs.and_then(field).map(time);
        json!({
            "fs": entry.fs, "subvol": null, "path": entry.path, "rel_path": entry.path, "schedule": repeat.text,
            "retention": rules_json(entry.keep), "start": time(repeat.start), "created": time(repeat.created),
            "first": of(|runs| runs.first), "last": of(|runs| Some(runs.last.as_ref()?.0)),
            "last_pruned": of(|runs| runs.last_removal), "created_count": runs.map_or(0, |runs| runs.made),
            "pruned_count": runs.map_or(0, |runs| runs.removed), "active": repeat.is_active,
        })
        .to_string()
    };

    let reports: Vec<String> = entry.repeats.iter().map(report).collect();
    text(if a.format() == Format::Plain {
        reports.join("\n===\n")
    } else {
        format!("[{}]", reports.join(","))
    })
}

fn list(_: &Manager, c: &Cluster<'_>, a: &CommandRequest) -> Answer {
    let top = entry(c, a)?;
    let below = format!("{}/", key(&top).trim_end_matches('/'));
    let others = c.keys.keys().filter(|k| a.flag("recursive") && k.starts_with(&below) && **k != key(&top));
    let entries: Vec<FsPath> =
        [top.clone()].into_iter().chain(others.filter_map(|key| c.stored(key))).collect();
    let all: Vec<_> =
        entries.iter().flat_map(|entry| entry.repeats.iter().map(move |repeat| (entry, repeat))).collect();

    match a.format() {
        Format::Plain if all.is_empty() => existing(c, a).and(done("")),
        Format::Plain => {
            let keep = |keep| {
                String::from_iter(rules(keep).iter().map(|(letter, count)| format!("{count}{letter}")))
            };
            text(
                Vec::from_iter(all.iter().map(|(e, r)| format!("{} {} {}", e.path, r.text, keep(e.keep))))
                    .join("\n"),
            )
        }
        _ if all.is_empty() => text("{}"),
        _ => {
            let (schedule, retention): (Vec<_>, Vec<_>) =
                all.iter().map(|(e, r)| (&r.text, rules_json(e.keep))).unzip();
            text(json!({"path": top.path, "schedule": schedule, "retention": retention}).to_string())
        }
    }
}

fn add(_: &mut Manager, c: &Cluster<'_>, out: &mut ManagerEffects, a: &CommandRequest) -> Answer {
    let mut entry = entry(c, a)?;
    let text = need(a, "snap_schedule")?;
    let now = i64::from(c.now.sec);
    if c.fsmap.fs_by_name(&entry.fs).is_none() {
        return fail(Errno::EINVAL, format!("no such filesystem: {}", entry.fs));
    }

    // Ceph 16 writes minutes as `M`, and means months by `m` in retentions.
    let span = text.replace('M', "m").parse::<Span>().ok().filter(|_| text.ends_with(['M', 'h', 'd', 'w']));
    let span =
        span.ok_or((Errno::ENOENT, format!("{text:?} is no schedule: write a number and M, h, d or w")))?;

    let start = start(a)?.unwrap_or(now - now % 86_400);
    if entry.repeats.iter().any(|repeat| (repeat.span, repeat.start) == (span, start)) {
        return fail(Errno::EEXIST, format!("Found existing schedule {} {text}", entry.path));
    }
    if !c.keys.contains_key(keys::LEASE) {
        return fail(Errno::EAGAIN, NO_STEWARD);
    }

    entry.repeats.push(Repeat { text, span, start, created: now, is_active: true });
    save(out, &entry, "Schedule set for")
}

fn remove(_: &mut Manager, c: &Cluster<'_>, out: &mut ManagerEffects, a: &CommandRequest) -> Answer {
    let mut entry = existing(c, a)?;
    let is_named = named(a)?;
    if !entry.repeats.iter().any(&is_named) {
        return fail(Errno::ENOENT, format!("No schedule found for {}", a.text("repeat")));
    }

    entry.repeats.retain(|repeat| !is_named(repeat));
    save(out, &entry, "Schedule removed for")
}

fn activate(_: &mut Manager, c: &Cluster<'_>, out: &mut ManagerEffects, a: &CommandRequest) -> Answer {
    let mut entry = existing(c, a)?;
    let is_named = named(a)?;
    let is_active = a.prefix.ends_with(" activate");
    entry
        .repeats
        .iter_mut()
        .filter(|repeat| is_named(repeat))
        .for_each(|repeat| repeat.is_active = is_active);

    save(out, &entry, if is_active { "Schedule activated for" } else { "Schedule deactivated for" })
}

/// Takes `h 24`, or `24h4w`.
fn retention(_: &mut Manager, c: &Cluster<'_>, out: &mut ManagerEffects, a: &CommandRequest) -> Answer {
    let mut entry = existing(c, a)?;
    let adds = a.prefix.ends_with("add");
    let spec = format!("{}{}", a.text("retention_count"), need(a, "retention_spec_or_period")?);
    for rule in spec.split_inclusive(|c: char| !c.is_ascii_digit()) {
        let parsed = RULES
            .iter()
            .enumerate()
            .find_map(|(n, letter)| Some((n, rule.strip_suffix(*letter)?.parse().ok()?)));
        let (n, count): (usize, u32) =
            parsed.ok_or((Errno::EINVAL, format!("{spec:?} is no retention, such as 24h4w")))?;
        let field = &mut *entry.keep.rules()[n].1;
        *field = match (adds, *field) {
            (true, 0) => count,
            (false, old) if old == count => 0,
            (true, old) => {
                let text = format!(
                    "Retention for {} is already present with value {old}. Please remove first",
                    RULES[n]
                );
                return fail(Errno::ENOENT, text);
            }
            (false, _) => {
                return fail(Errno::ENOENT, format!("Retention for {}: {count} was not set", RULES[n]));
            }
        };
    }

    save(out, &entry, if adds { "Retention added to" } else { "Retention removed from" })
}
