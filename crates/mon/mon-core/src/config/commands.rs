//! `config *` and `config-key *`.

use crate::config;
use crate::config::{ConfigLocation, Who, effect};
use crate::options;
use crate::run::Run::{self, Across, Config, Keys, Read};
use crate::state::{self, PendingState, View};
use crate::volatile::VolatileState;
use bytes::Bytes;
use command::print::{Align, TextTable};
use command::{Answer, CommandRequest, Format, Output, as_json, done, fail, need, render, text};
use mgr_core::secrets::shown;
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use types::Errno;
use types::conf::ConfFile;

pub(crate) const COMMANDS: &[(&str, Run)] = &[
    ("config set", Across(set)),
    ("config rm", Config(rm)),
    ("config get", Read(get)),
    ("config dump", Read(dump)),
    ("config ls", Read(ls)),
    ("config log", Read(log)),
    ("config reset", Config(reset)),
    ("config help", Read(crate::config::help::help)),
    ("config generate-minimal-conf", Read(minimal)),
    ("config assimilate-conf", Config(assimilate)),
    ("config-key get", Read(key_get)),
    ("config-key set", Keys(key_set)),
    ("config-key put", Keys(key_set)),
    ("config-key rm", Keys(key_rm)),
    ("config-key del", Keys(key_rm)),
    ("config-key swap", Keys(key_swap)),
    ("config-key exists", Read(key_exists)),
    ("config-key ls", Read(key_ls)),
    ("config-key list", Read(key_ls)),
    ("config-key dump", Read(key_dump)),
];

/// Longest value of `config-key set` (`mon_config_key_max_entry_size`).
const KEY_VALUE_MAX: usize = 65_536;

fn who(a: &CommandRequest) -> Result<Who, (Errno, String)> {
    let w = need(a, "who")?;
    Who::parse(&w).ok_or((Errno::EINVAL, format!("unrecognized config target '{w}'")))
}

fn set(v: &View, volatile: &VolatileState, pending: &mut PendingState<'_>, a: &CommandRequest) -> Answer {
    let config = &mut pending.config;
    let name = options::normalize(&need(a, "name")?);
    let value = a.text("value");
    let Some(opt) = options::find(&name) else {
        if name.starts_with("mgr/") {
            // Stock's managers have more modules than the table knows, such as the dashboard.
            set_raw(v, config, a, &name, value)?;
            return done(format!("loligo ignores {name}: only a module of stock's manager can read it"));
        }
        if a.flag("force") {
            set_raw(v, config, a, &name, value)?;
            return done(format!("loligo ignores {name}: it knows no such option"));
        }
        return fail(Errno::EINVAL, format!("unrecognized config option '{name}'"));
    };
    let value = options::check(&opt, &value).map_err(|e| (Errno::EINVAL, e))?;
    let caveat = effect::caveat(v, &volatile.manager, &who(a)?, &opt, &value);
    set_raw(v, config, a, &name, value)?;
    done(caveat.unwrap_or_default())
}

fn set_raw(
    v: &View,
    config: &mut config::Pending<'_>,
    a: &CommandRequest,
    name: &str,
    value: String,
) -> Answer {
    let w = who(a)?;
    let now = v.now;
    config.change(now, "", vec![(w.key(name), Some(value))]);
    done("")
}

fn rm(v: &View, config: &mut config::Pending<'_>, a: &CommandRequest) -> Answer {
    let name = options::normalize(&need(a, "name")?);
    let w = who(a)?;
    let now = v.now;
    config.change(now, "", vec![(w.key(&name), None)]);
    done("")
}

fn opt_level(name: &str) -> (&'static str, bool) {
    if name.starts_with("mgr/") {
        return ("advanced", true);
    }
    options::find(name).map_or(("unknown", false), |o| (o.level, o.runtime))
}

/// Order of sections in `config dump`: global, then each type with its ids.
fn sort_key(key: &str) -> (u8, String, String, String, bool, String) {
    let (w, o) = Who::split(key);
    let kind = w.section.split('.').next().unwrap_or_default().to_owned();
    let order = ["global", "mon", "mgr", "osd", "mds", "client"];
    let first = order.iter().position(|k| *k == kind).unwrap_or(order.len()) as u8;
    // Stock lists an option's masked values before the plain one.
    (first, kind, w.section, o, w.mask.is_empty(), w.mask)
}

fn table() -> TextTable {
    let l = Align::Left;
    ["WHO", "MASK", "LEVEL", "OPTION", "VALUE", "RO"].iter().fold(TextTable::new(), |t, h| t.column(h, l, l))
}

fn dump(v: &View, a: &CommandRequest) -> Answer {
    let mut keys: Vec<(String, String)> =
        v.config.values.iter().map(|(k, v)| (k.clone(), v.clone())).collect();
    keys.sort_by_key(|(k, _)| sort_key(k));

    let mut list = Vec::new();
    let mut t = table();
    for (k, v) in &keys {
        let (w, o) = Who::split(k);
        let out = shown(&o, v, a.secrets);
        let (level, runtime) = opt_level(&o);
        let mut j = json!({"section": w.section, "name": o, "value": out, "level": level, "can_update_at_runtime": runtime, "mask": w.mask});
        for m in w.mask.split('/') {
            match m.split_once(':') {
                Some(("class", c)) => j["device_class"] = c.into(),
                Some((kind, out)) => {
                    j["location_type"] = kind.into();
                    j["location_value"] = out.into();
                }
                None => {}
            }
        }

        list.push(j);
        let indent = "  ".repeat(w.depth());
        t.row([
            indent + &w.section,
            w.mask,
            level.into(),
            o,
            out.to_owned(),
            if runtime { "".into() } else { "*".into() },
        ]);
    }

    render(a, &Value::Array(list), || t.to_string())
}

fn get(v: &View, a: &CommandRequest) -> Answer {
    let w = need(a, "who")?;
    let parsed = Who::parse(&w).ok_or((Errno::EINVAL, format!("unrecognized entity '{w}'")))?;
    let entity = parsed.section;
    let all = v.config.effective(&entity, &ConfigLocation::of(&v.osd.map.crush, &entity, ""));

    if let Some(key) = a.str("key") {
        let key = options::normalize(&key);
        if key == "fsid" {
            return text(v.fsid().to_string() + "\n");
        }
        return match (all.get(&key), options::find(&key)) {
            (Some((_, v)), _) => text(format!("{}\n", shown(&key, v, a.secrets))),
            (None, Some(o)) => text(o.default.to_owned() + "\n"),
            (None, None) => fail(Errno::ENOENT, format!("unrecognized key '{key}'")),
        };
    }

    let mut out = Map::new();
    let mut t = table();
    for (o, (who, value)) in &all {
        let value = shown(o, value, a.secrets);
        let (level, runtime) = opt_level(o);
        let mut mask = Map::new();
        for m in who.mask.split('/') {
            match m.split_once(':') {
                Some(("class", x)) => drop(mask.insert("device_class".into(), x.into())),
                Some((k, x)) => {
                    mask.insert("location_type".into(), k.into());
                    mask.insert("location_value".into(), x.into());
                }
                None => {}
            }
        }

        out.insert(
            o.clone(),
            json!({"value": value, "section": who.section, "mask": mask, "can_update_at_runtime": runtime}),
        );

        let ro = if runtime { "" } else { "*" };
        t.row([who.section.clone(), who.mask.clone(), level.into(), o.clone(), value.to_owned(), ro.into()]);
    }

    render(a, &Value::Object(out), || t.to_string())
}

fn ls(_: &View, a: &CommandRequest) -> Answer {
    let names: Vec<&str> = options::all().filter(|o| o.kind != "debug").map(|o| o.name).collect();
    render(a, &json!(names), || names.iter().map(|n| format!("{n}\n")).collect())
}

fn log(v: &View, a: &CommandRequest) -> Answer {
    let num = a.int("num").unwrap_or(10).clamp(0, 1000) as usize;
    let mut list = Vec::new();
    let mut plain = String::new();
    for (n, c) in v.config.history.iter().rev().take(num) {
        let n: u64 = n.parse().unwrap_or(0);
        plain.push_str(&format!("--- {n} --- {} ---", c.stamp));
        if !c.name.is_empty() {
            plain.push_str(&format!(" {}", c.name));
        }

        plain.push('\n');
        let mut changes = Vec::new();
        for (k, old, new) in &c.diff {
            let mut j = json!({ "name": k });
            let option = Who::split(k).1;
            let old = old.as_ref().map(|v| shown(&option, v, a.secrets));
            let new = new.as_ref().map(|v| shown(&option, v, a.secrets));
            if let Some(o) = old {
                plain.push_str(&format!("- {k} = {o}\n"));
                j["previous_value"] = o.into();
            }

            if let Some(v) = new {
                plain.push_str(&format!("+ {k} = {v}\n"));
                j["new_value"] = v.into();
            }
            changes.push(j);
        }

        list.push(
            json!({"version": n, "timestamp": c.stamp.to_string(), "name": c.name, "changes": changes}),
        );
    }

    render(a, &Value::Array(list), || plain)
}

/// Takes back, newest first, every change after a version.
fn reset(v: &View, config: &mut config::Pending<'_>, a: &CommandRequest) -> Answer {
    let to = command::need_int(a, "num")?;
    let newest = config.version();
    let oldest = v.config.history.iter().next().and_then(|(k, _)| k.parse().ok()).unwrap_or(1u64);
    let valid = u64::try_from(to).ok().filter(|n| *n < newest && *n + 1 >= oldest.max(1));
    let Some(to) = valid else {
        return fail(
            Errno::EINVAL,
            "must specify a valid historical version to revert to; see 'ceph config log' for a list of avialable configuration historical \
             versions",
        );
    };

    let mut back: std::collections::BTreeMap<String, Option<String>> = Default::default();
    for (_, c) in v.config.history.iter().rev().filter(|(k, _)| k.parse().is_ok_and(|n: u64| n > to)) {
        // Older changes come later and win.
        back.extend(c.diff.iter().map(|(key, old, _)| (key.clone(), old.clone())));
    }

    let now = v.now;
    config.change(now, &format!("reset to {to} ---"), back.into_iter().collect());
    done("")
}

fn mon_host(v: &View) -> String {
    let m = v.monmap();
    let list: Vec<String> = m
        .ranks
        .iter()
        .filter_map(|n| m.mons.get(n))
        .map(|i| match i.public_addrs.0.as_slice() {
            [one] => format!("[{one}]"),
            _ => i.public_addrs.to_string(),
        })
        .collect();
    list.join(" ")
}

fn minimal(v: &View, _: &CommandRequest) -> Answer {
    let id = v.fsid();
    text(format!("# minimal ceph.conf for {id}\n[global]\n\tfsid = {id}\n\tmon_host = {}\n", mon_host(v)))
}

/// Takes over what a configuration file sets and this can hold, and answers the rest as a file: options that
/// are unknown, with a value that is none, that a client needs before it reaches the monitors, that only
/// count when a cluster is made, or that are set otherwise already.
fn assimilate(v: &View, config: &mut config::Pending<'_>, a: &CommandRequest) -> Answer {
    let text = std::str::from_utf8(&a.input).map_err(|e| {
        let line = 1 + a.input[..e.valid_up_to()].iter().filter(|b| **b == b'\n').count();
        (Errno::EINVAL, format!("parse error: invalid UTF-8 found at line {line}"))
    })?;
    let file = ConfFile::parse(text).map_err(|e| (Errno::EINVAL, format!("parse error: {e}")))?;

    let mut changes = Vec::new();
    let mut rest = String::new();
    for (section, lines) in &file.sections {
        let who = Who::parse(section);
        let mut left = String::new();
        for (name, value) in lines {
            let stored = assimilated(name, value);
            let key = who.as_ref().map(|w| w.key(name));
            match (stored, key) {
                (Some(v), Some(key)) if config.values.get(&key).is_none_or(|there| *there == v) => {
                    changes.push((key, Some(v)));
                }
                _ => left += &format!("\t{name} = {value}\n"),
            }
        }

        if !left.is_empty() {
            rest += &format!("\n[{section}]\n{left}");
        }
    }

    let now = v.now;
    config.change(now, "assimilate-conf", changes);
    Ok(Output { outs: String::new(), data: rest.into_bytes(), ret: 0 })
}

/// An option's value as it is stored; `None` where it stays in files.
fn assimilated(name: &str, value: &str) -> Option<String> {
    if name.starts_with("mgr/") {
        return Some(value.to_owned());
    }

    let opt = options::find(name)?;
    if opt.flags.split(',').any(|f| matches!(f, "no_mon_update" | "cluster_create")) {
        return None;
    }

    options::check(&opt, value).ok()
}

fn key_get(v: &View, a: &CommandRequest) -> Answer {
    let key = need(a, "key")?;
    match v.config_key.get(&key) {
        Some(v) => Ok(Output { outs: String::new(), data: v.to_vec(), ret: 0 }),
        None => fail(Errno::ENOENT, ""),
    }
}

fn key_set(_: &View, keys: &mut state::Keys<'_>, a: &CommandRequest) -> Answer {
    let key = need(a, "key")?;
    let value = match a.str("val") {
        Some(v) => Bytes::from(v),
        None => a.input.clone(),
    };

    if value.len() > KEY_VALUE_MAX {
        let n = value.len();
        return fail(
            Errno::EFBIG,
            format!(
                "error: entry size limited to {KEY_VALUE_MAX} bytes. Use 'mon config key max entry size' to manually adjust ({n})"
            ),
        );
    }

    keys.set(key.clone(), value);
    done(format!("set {key}"))
}

/// loligo's own. If `key` has the value `old`, or none without that, it makes all changes of the input: a
/// JSON object of keys, each with its new value or null.
fn key_swap(_: &View, keys: &mut state::Keys<'_>, a: &CommandRequest) -> Answer {
    const INPUT_MAX: usize = 4 << 20;
    let key = need(a, "key")?;
    if a.input.len() > INPUT_MAX {
        return fail(Errno::EFBIG, format!("the changes have more than {INPUT_MAX} bytes"));
    }

    let changes: BTreeMap<String, Option<String>> = serde_json::from_slice(&a.input)
        .map_err(|_| (Errno::EINVAL, "the input is no JSON object of texts and nulls".to_owned()))?;
    if keys.get(&key).map(|value| &value[..]) != a.str("old").as_deref().map(str::as_bytes) {
        return fail(Errno::ECANCELED, format!("key '{key}' has another value"));
    }

    for (key, value) in changes {
        match value {
            Some(value) => keys.set(key, value.into()),
            None => keys.remove(&key),
        }
    }

    done("")
}

fn key_rm(_: &View, keys: &mut state::Keys<'_>, a: &CommandRequest) -> Answer {
    let key = need(a, "key")?;
    keys.remove(&key);
    done("key deleted")
}

fn key_exists(v: &View, a: &CommandRequest) -> Answer {
    let key = need(a, "key")?;
    if v.config_key.get(&key).is_some() {
        return command::text_outs("", format!("key '{key}' exists"));
    }
    fail(Errno::ENOENT, format!("key '{key}' doesn't exist"))
}

fn key_ls(v: &View, a: &CommandRequest) -> Answer {
    let keys: Vec<&String> = v.config_key.iter().map(|(k, _)| k).collect();
    as_json(a, &json!(keys))
}

fn key_dump(v: &View, a: &CommandRequest) -> Answer {
    let under = a.text("key");
    let mut m = Map::new();
    for (k, v) in v.config_key.iter().filter(|(k, _)| k.starts_with(&under)) {
        let shown = match std::str::from_utf8(v) {
            Ok(s) if !s.chars().any(|c| c.is_control() && c != '\n' && c != '\t') => s.to_owned(),
            _ => format!("<<< binary blob of length {} >>>", v.len()),
        };
        m.insert(k.clone(), shown.into());
    }

    let mut o = as_json(a, &Value::Object(m))?;
    if a.format() == Format::Plain {
        o.outs = String::new();
    }

    Ok(o)
}
