//! The options that are in force in Ceph's daemons, beside those that loligo's will have.
//!
//! Each daemon tells all its values with their sources. So this needs no list of the options that matter, and
//! finds those of a later Ceph, too.

use crate::Finding;
use std::collections::{BTreeMap, BTreeSet};
use types::options::{self, Opt};

const NAMED_DAEMONS_MAX: usize = 3;
/// The methods that monitors and services accept. loligo's OSDs and MDSs always demand cephx.
const AUTH_OPTIONS: [&str; 3] = ["auth_cluster_required", "auth_service_required", "auth_supported"];
/// How a process is launched, which loligo's units decide for themselves. The takeover places the keyrings.
const LAUNCH_OPTIONS: [&str; 6] =
    ["daemonize", "keyring", "no_config_file", "setgroup", "setuser", "setuser_match_path"];
/// Where a daemon lives, which the takeover decides. One value for all daemons would keep them from starting.
const PLACE_OPTIONS: [&str; 4] = ["host", "mds_data", "mon_data", "osd_data"];

/// Where a value in force comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Source {
    Default,
    /// The monitors' database.
    Central,
    File,
    /// The environment or the command line.
    Launch,
    /// `injectargs`, or `config set` at the daemon.
    Override,
}

impl Source {
    /// The highest of the sources that `config diff` names for an option.
    pub fn highest<'a>(names: impl Iterator<Item = &'a str>) -> Source {
        let of = |name| match name {
            "mon" => Source::Central,
            "file" => Source::File,
            "env" | "cmdline" => Source::Launch,
            "override" => Source::Override,
            _ => Source::Default,
        };
        names.map(of).max().unwrap_or(Source::Default)
    }

    fn cause(self) -> &'static str {
        match self {
            Source::Default => "It was set after the daemon had started.",
            Source::Central => "It is set for the manager, or for the number of an OSD that is retired.",
            Source::File => {
                "It is from a file or a section that loligo's daemon does not read, or the file has changed."
            }
            Source::Launch => "It is from the daemon's command line or environment.",
            Source::Override => "It was set in the running daemon.",
        }
    }
}

/// One option of one daemon.
#[derive(Clone, Debug)]
pub struct InForce {
    pub name: String,
    pub value: String,
    pub source: Source,
}

/// The value that a daemon's successor will have.
pub enum Planned {
    Default(String),
    Set(String),
}

/// Collects the differences of all daemons, and names each once.
#[derive(Default)]
pub struct Comparison {
    /// By option, source, Ceph's value and loligo's: the daemons.
    changed: BTreeMap<(String, Source, String, String), BTreeSet<String>>,
    /// The defaults that differ, in words.
    defaults: BTreeSet<String>,
    /// Options that somebody has set, and that loligo does not read.
    unread: BTreeSet<String>,
    /// By option and value: the daemons.
    without_cephx: BTreeMap<(String, String), BTreeSet<String>>,
}

/// True if two texts are spellings of one value.
pub fn is_same(option: &Opt, a: &str, b: &str) -> bool {
    let words = |text: &str| -> Vec<String> {
        text.split([',', ';', ' ']).filter(|word| !word.is_empty()).map(str::to_owned).collect()
    };
    let number = |text: &str| match option.kind {
        "bool" => options::check(option, text).ok().map(|stored| f64::from(u8::from(stored == "true"))),
        "str" | "uuid" | "addr" | "addrvec" => None,
        kind => text.parse().ok().or_else(|| options::parse_si(text, kind == "size").ok().map(|n| n as f64)),
    };

    match (number(a), number(b)) {
        // Ceph prints six decimals.
        (Some(a), Some(b)) => (a - b).abs() < 1e-6,
        _ if option.kind == "addr" => address(a) == address(b),
        _ if option.kind == "uuid" => a.trim_matches(['0', '-']) == b.trim_matches(['0', '-']),
        // A monitor's address may be written with its nonce, which is always 0.
        _ if option.name == "mon_host" => words(&a.replace("/0", "")) == words(&b.replace("/0", "")),
        _ => words(a) == words(b),
    }
}

/// An address without what Ceph adds when it prints one, as in `v2:192.0.2.1:0/0`.
fn address(text: &str) -> &str {
    let text = text.trim_start_matches("v1:").trim_start_matches("v2:").trim_start_matches('-');
    let text = text.strip_suffix("/0").unwrap_or(text);
    text.strip_suffix(":0").unwrap_or(text).trim_matches(['[', ']'])
}

fn listed(daemons: &BTreeSet<String>) -> String {
    let named = Vec::from_iter(daemons.iter().take(NAMED_DAEMONS_MAX).map(String::as_str)).join(", ");
    match daemons.len().saturating_sub(NAMED_DAEMONS_MAX) {
        0 => named,
        more => format!("{named} and {more} more"),
    }
}

fn shown<'a>(name: &str, value: &'a str) -> &'a str {
    match value {
        "" => "empty",
        _ if options::is_secret(name) => "***",
        _ => value,
    }
}

impl Comparison {
    pub fn add(&mut self, daemon: &str, in_force: &[InForce], planned: impl Fn(&Opt) -> Planned) {
        for InForce { name, value, source } in in_force {
            if AUTH_OPTIONS.contains(&name.as_str()) && value.contains("none") {
                self.without_cephx.entry((name.clone(), value.clone())).or_default().insert(daemon.into());
            }

            let is_decided =
                LAUNCH_OPTIONS.contains(&name.as_str()) || PLACE_OPTIONS.contains(&name.as_str());
            if is_decided || name.starts_with("debug_") {
                continue;
            }

            let Some(option) = options::find(name).filter(|option| !option.is_ignored()) else {
                // The trial conversion of the monitors' store names those of the database.
                if *source > Source::Central {
                    self.unread.insert(name.clone());
                }
                continue;
            };

            // Clients keep their libraries and their files.
            let is_of_clients = matches!(option.services, "rbd" | "mds_client");
            let planned = planned(&option);
            let (Planned::Default(ours) | Planned::Set(ours)) = &planned;
            if is_of_clients || is_same(&option, value, ours) {
                continue;
            }

            let theirs = shown(name, value).to_owned();
            let ours = shown(name, ours).to_owned();
            if *source == Source::Default && matches!(planned, Planned::Default(_)) {
                self.defaults.insert(format!("{name} from {theirs} to {ours}"));
            } else {
                let key = (name.clone(), *source, theirs, ours);
                self.changed.entry(key).or_default().insert(daemon.into());
            }
        }
    }

    pub fn findings(&self) -> Vec<Finding> {
        let mut findings = Vec::new();
        for ((name, value), daemons) in &self.without_cephx {
            let text = format!(
                "It is {value} in {}, but loligo lets nobody in without a key. Give all clients keys, set it \
                 to cephx, and restart the daemons.",
                listed(daemons)
            );
            findings.push(Finding::refusal(format!("option {name}"), text));
        }

        for ((name, source, theirs, ours), daemons) in &self.changed {
            let text = format!(
                "It is {theirs} in {}, and will be {ours}. {} To keep it, set it for all daemons of the kind, \
                 with `ceph config set` or in /etc/ceph/ceph.conf.",
                listed(daemons),
                source.cause()
            );
            findings.push(Finding::note(format!("option {name}"), text));
        }

        if !self.defaults.is_empty() {
            let changes = Vec::from_iter(self.defaults.iter().map(String::as_str)).join("; ");
            let text =
                format!("These options change, unless you set them with `ceph config set`: {changes}.");
            findings.push(Finding::note("defaults", text));
        }
        if !self.unread.is_empty() {
            let names = Vec::from_iter(self.unread.iter().map(String::as_str)).join(", ");
            let text = format!(
                "Ceph's daemons have these options from files or flags, and loligo ignores them: {names}."
            );
            findings.push(Finding::note("configuration", text));
        }
        findings
    }
}
