//! `osd erasure-code-profile *`. Profiles of all stock's plugins are kept and checked as stock does. Which
//! of them a new pool may use is up to `pool_erasure`.

use crate::osd;
use crate::run::Run::{self, Osd, Read};
use crate::state::View;
use command::{Answer, CommandRequest, done, fail, need, render, text_outs};
use serde_json::json;
use std::collections::BTreeMap;
use std::sync::Arc;
use types::Errno;
use types::osdmap::OsdMap;

pub(crate) const COMMANDS: &[(&str, Run)] = &[
    ("osd erasure-code-profile ls", Read(ls)),
    ("osd erasure-code-profile get", Read(get)),
    ("osd erasure-code-profile set", Osd(set)),
    ("osd erasure-code-profile rm", Osd(rm)),
];

type Profile = BTreeMap<String, String>;

const JERASURE_TECHNIQUES: [&str; 7] = [
    "reed_sol_van",
    "reed_sol_r6_op",
    "cauchy_orig",
    "cauchy_good",
    "liberation",
    "blaum_roth",
    "liber8tion",
];

/// The profile of a new pool or rule.
pub(super) fn profile_named<'a>(map: &'a OsdMap, name: &str) -> Result<&'a Profile, (Errno, String)> {
    // Stock's words for a profile that does not exist.
    let unknown = "cannot determine the erasure code plugin because there is no 'plugin' entry in the \
                   erasure_code_profile {}";
    map.erasure_code_profiles.get(name).ok_or_else(|| (Errno::EINVAL, unknown.to_owned()))
}

/// The stripe unit, if the profile names one.
pub(super) fn stripe_unit(p: &Profile) -> Result<Option<u64>, (Errno, String)> {
    let parse = |text: &String| {
        crate::options::parse_si(text, true).map_err(|e| {
            let why = e.strip_prefix("error parsing value: ").unwrap_or(&e);
            (Errno::EINVAL, format!("could not parse stripe_unit '{text}': {why}"))
        })
    };
    p.get("stripe_unit").map(parse).transpose()
}

/// A stripe unit, rounded up to the alignment of stock's Reed-Solomon codes.
pub(super) fn chunk_size(p: &Profile, stripe_unit: u64) -> u64 {
    let per_chunk = p.get("jerasure-per-chunk-alignment").is_some_and(|on| on == "true" || on == "yes");
    stripe_unit.checked_next_multiple_of(if per_chunk { 128 } else { 32 }).unwrap_or(stripe_unit)
}

fn check_stripe_unit(p: &Profile, force: bool) -> Result<(), (Errno, String)> {
    let Some(unit) = stripe_unit(p)? else { return Ok(()) };
    let padded = chunk_size(p, unit);
    let text = if padded != unit {
        format!("stripe_unit {unit} does not match ec profile alignment. Would be padded to {padded}")
    } else if unit % 4096 != 0 && !force {
        "stripe_unit should be a multiple of 4096 bytes for best performance.use --force to override this \
         check"
            .to_owned()
    } else {
        return Ok(());
    };
    Err((Errno::EINVAL, text))
}

/// Says which pools use a profile, if any do.
fn in_use(map: &OsdMap, name: &str) -> Option<String> {
    let users = map.pools.iter().filter(|(_, p)| p.is_erasure() && p.erasure_code_profile == name);
    let users: Vec<&str> = users.filter_map(|(id, _)| map.pool_name(*id)).collect();
    (!users.is_empty())
        .then(|| format!("{} pool(s) are using the erasure code profile '{name}'", users.join(" ")))
}

fn ls(v: &View, a: &CommandRequest) -> Answer {
    let names: Vec<&String> = v.osd.map.erasure_code_profiles.keys().collect();
    render(a, &json!(names), || names.iter().map(|n| format!("{n}\n")).collect())
}

fn get(v: &View, a: &CommandRequest) -> Answer {
    let n = need(a, "name")?;
    let Some(p) = v.osd.map.erasure_code_profiles.get(&n) else {
        return fail(Errno::ENOENT, format!("unknown erasure code profile '{n}'"));
    };
    render(a, &json!(p), || p.iter().map(|(k, v)| format!("{k}={v}\n")).collect())
}

/// Defaults of a plugin, beside those of every profile.
fn defaults(plugin: &str, p: &Profile) -> &'static [(&'static str, &'static str)] {
    match plugin {
        "jerasure"
            if p.get("technique")
                .is_some_and(|t| t.starts_with("cauchy") || t == "liberation" || t == "blaum_roth") =>
        {
            &[
                ("k", "7"),
                ("m", "3"),
                ("packetsize", "2048"),
                ("w", "8"),
                ("jerasure-per-chunk-alignment", "false"),
            ]
        }
        "jerasure" => &[
            ("k", "7"),
            ("m", "3"),
            ("technique", "reed_sol_van"),
            ("w", "8"),
            ("jerasure-per-chunk-alignment", "false"),
        ],
        "isa" => &[("k", "7"), ("m", "3"), ("technique", "reed_sol_van")],
        "shec" => &[("k", "4"), ("m", "3"), ("c", "2"), ("technique", "multiple")],
        "clay" => &[("k", "4"), ("m", "2")],
        _ => &[],
    }
}

fn int(p: &Profile, key: &str, default: i64) -> Result<i64, (Errno, String)> {
    let Some(v) = p.get(key) else { return Ok(default) };
    v.parse().map_err(|_| {
        let text = format!(
            "could not convert {key}={v} to int because Expected option value to be integer, got '{v}', set to default {default}"
        );
        (Errno::EINVAL, text)
    })
}

/// How a profile spreads its shards over failure domains.
pub(super) struct Spread {
    /// 0 for as many as there are shards.
    pub domains: u8,
    pub osds_per_domain: u8,
}

impl Spread {
    /// Refuses numbers that leave a shard without a place.
    pub(super) fn of(p: &Profile) -> Result<Spread, (Errno, String)> {
        let count = |key: &str| {
            u8::try_from(int(p, key, 0)?).map_err(|_| (Errno::EINVAL, format!("{key} must be 0 to 255")))
        };
        let domains = count("crush-num-failure-domains")?;
        let osds_per_domain = count("crush-osds-per-failure-domain")?.max(1);

        let shards = int(p, "k", 0)?.saturating_add(int(p, "m", 0)?);
        let places = i64::from(domains) * i64::from(osds_per_domain);
        if (domains > 0 || osds_per_domain > 1) && places < shards {
            let text = format!(
                "crush-num-failure-domains {domains} times crush-osds-per-failure-domain {osds_per_domain} \
                 must be at least k+m={shards}"
            );
            return Err((Errno::EINVAL, text));
        }

        if osds_per_domain > 1 && p.get("crush-failure-domain").is_some_and(|domain| domain == "osd") {
            let text = "crush-osds-per-failure-domain needs a crush-failure-domain above osd";
            return Err((Errno::EINVAL, text.to_owned()));
        }

        Ok(Spread { domains, osds_per_domain })
    }
}

/// Fills in what was left out and refuses what no code can do.
fn normalize(p: &mut Profile) -> Result<(), (Errno, String)> {
    let bad = |t: String| Err((Errno::EINVAL, t));
    let plugin = p.entry("plugin".into()).or_insert_with(|| "jerasure".into()).clone();
    for (k, v) in [("crush-device-class", ""), ("crush-failure-domain", "host"), ("crush-root", "default")] {
        p.entry(k.into()).or_insert_with(|| v.into());
    }

    for (k, v) in defaults(&plugin, p) {
        p.entry((*k).into()).or_insert_with(|| (*v).into());
    }

    if let Some(other) =
        p.get("technique").filter(|t| plugin == "jerasure" && !JERASURE_TECHNIQUES.contains(&t.as_str()))
    {
        let known = JERASURE_TECHNIQUES.join(", ");
        let text = format!(
            "technique={other} is not a valid coding technique.  Choose one of the following: {known}"
        );
        return Err((Errno::ENOENT, text));
    }

    let k = int(p, "k", 7)?;
    let m = int(p, "m", 3)?;
    match plugin.as_str() {
        "jerasure" | "isa" | "shec" | "clay" => {
            if k < 2 {
                return bad(format!("k={k} must be >= 2"));
            }
            if m < 1 {
                return bad(format!("m={m} must be >= 1"));
            }
            if k + m > 255 {
                return bad(format!("k+m={} must be <= 255", k + m));
            }
        }
        "lrc" => {
            let l = int(p, "l", 0)?;
            if !p.contains_key("layers") && (l < 1 || (k + m) % l != 0) {
                return bad(format!("k + m must be a multiple of l in {p:?}"));
            }
        }
        other => {
            let at = format!("/usr/lib/ceph/erasure-code/libec_{other}.so");
            let text =
                format!("load dlopen({at}): {at}: cannot open shared object file: No such file or directory");
            return Err((Errno::EIO, text));
        }
    }

    if plugin == "clay" {
        let d = int(p, "d", k + m - 1)?;
        if d < k || d > k + m - 1 {
            return bad(format!("value of d {d} must be within [ {k},{}]", k + m - 1));
        }
        p.insert("d".into(), d.to_string());
    }

    if plugin == "shec" {
        let c = int(p, "c", 2)?;
        if c < 1 || m < c {
            return bad(format!("c={c} must be less than or equal to m={m}"));
        }
    }

    Ok(())
}

fn show(p: &Profile) -> String {
    let list: Vec<String> = p.iter().map(|(k, v)| format!("{k}={v}")).collect();
    format!("{{{}}}", list.join(","))
}

fn set(v: &View, osd: &mut osd::Pending<'_>, a: &CommandRequest) -> Answer {
    let name = need(a, "name")?;
    let mut words = a.list("profile");
    let mut force = a.flag("force");

    // Older clients send the switch as the last word.
    if words.last().is_some_and(|w| w == "--force") {
        words.pop();
        force = true;
    }

    let mut p: Profile = v
        .cfg
        .settings
        .text("osd_pool_default_erasure_code_profile")
        .split_whitespace()
        .filter_map(|w| w.split_once('=').map(|(k, v)| (k.to_owned(), v.to_owned())))
        .collect();

    let given: Profile = words
        .iter()
        .map(|w| w.split_once('=').map_or((w.clone(), String::new()), |(k, v)| (k.to_owned(), v.to_owned())))
        .collect();

    // A plugin of one's own begins without the default's parameters.
    if given.get("plugin").is_some_and(|g| p.get("plugin") != Some(g)) {
        p.clear();
    }

    p.extend(given);
    if p.keys().any(|k| k.starts_with("ruleset-")) && !force {
        return fail(
            Errno::EINVAL,
            "property names beginning with 'ruleset-' are no longer supported; use 'crush-' instead",
        );
    }

    normalize(&mut p)?;
    Spread::of(&p)?;
    check_stripe_unit(&p, force)?;
    if let Some(have) = osd.peek().erasure_code_profiles.get(&name) {
        if *have == p {
            return text_outs("", "");
        }

        if !force {
            return fail(
                Errno::EPERM,
                format!(
                    "will not override erasure code profile {name} because the existing profile {} is different from the proposed profile {}",
                    show(have),
                    show(&p)
                ),
            );
        }

        // OSDs read the code from the map, and would decode the pools' shards with the wrong one.
        let keeps_code = ec::Profile::parse(have).is_ok_and(|code| ec::Profile::parse(&p) == Ok(code));
        if let Some(users) = in_use(osd.peek(), &name).filter(|_| !keeps_code) {
            return fail(Errno::EBUSY, format!("{users}: its plugin, technique, k and m cannot change"));
        }
    }

    Arc::make_mut(&mut osd.next().erasure_code_profiles).insert(name, p);
    done("")
}

fn rm(_: &View, osd: &mut osd::Pending<'_>, a: &CommandRequest) -> Answer {
    let name = need(a, "name")?;
    let m = osd.peek();
    if let Some(text) = in_use(m, &name) {
        return fail(Errno::EBUSY, text);
    }
    if !m.erasure_code_profiles.contains_key(&name) {
        return text_outs("", format!("erasure-code-profile {name} does not exist"));
    }

    Arc::make_mut(&mut osd.next().erasure_code_profiles).remove(&name);
    done("")
}
