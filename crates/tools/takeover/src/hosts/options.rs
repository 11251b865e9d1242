//! Asks each of Ceph's daemons for its options, and works out those of its successor.

use super::inventory::{Inventory, Member, minimal_conf};
use super::modules::MgrMap;
use crate::cluster::Cluster;
use deploy_core::facts::ConfigEntry;
use deploy_core::takeover::Kind;
use futures_util::future::join_all;
use runtime::{Config, Identity};
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use takeover_core::Finding;
use takeover_core::options::{Comparison, InForce, Planned, Source};
use types::conf::ConfFile;
use types::options::Opt;

/// So many daemons are asked at once.
const BATCH: usize = 32;

/// The answer to `config diff`: by option, the value of each source.
#[derive(Deserialize)]
struct Diff {
    diff: BTreeMap<String, BTreeMap<String, Value>>,
}

struct Report {
    in_force: Vec<InForce>,
    /// What the monitors' database gives this daemon, with masks resolved.
    central: BTreeMap<String, String>,
}

fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

async fn ask(cluster: &Cluster, member: &Member) -> anyhow::Result<Report> {
    let values: BTreeMap<String, Value> = cluster.tell_json(member.kind, &member.id, "config show").await?;
    let Diff { diff } = cluster.tell_json(member.kind, &member.id, "config diff").await?;

    let in_force = values.into_iter().map(|(name, value)| {
        let sources = diff.get(&name).into_iter().flat_map(BTreeMap::keys);
        let source = Source::highest(sources.map(String::as_str));
        InForce { name, value: text(&value), source }
    });
    let central = diff.iter().filter_map(|(name, layers)| Some((name.clone(), text(layers.get("mon")?))));
    Ok(Report { in_force: in_force.collect(), central: central.collect() })
}

/// The configuration of the daemon that takes a member's place on its host.
fn successor(
    member: &Member,
    report: &Report,
    conf: &str,
    database: &[ConfigEntry],
) -> anyhow::Result<Config> {
    // A monitor does the manager's work, and a new OSD has another number.
    let kind = if member.kind == Kind::Mgr { Kind::Mon } else { member.kind }.name();
    let own_section = format!("{}.{}", member.kind.name(), member.id);
    let is_lost = |section: &str| match member.kind {
        Kind::Mgr => section == "mgr" || section == own_section,
        Kind::Osd => section == own_section,
        Kind::Mon | Kind::Mds => false,
    };

    let mut central = report.central.clone();
    for lost in database.iter().filter(|entry| is_lost(&entry.section)) {
        central.remove(&lost.name);
    }
    for section in [kind, "global"] {
        for entry in database.iter().filter(|entry| entry.section == section && entry.mask.is_empty()) {
            central.entry(entry.name.clone()).or_insert_with(|| entry.value.clone());
        }
    }

    let mut file = ConfFile::parse(conf)?;
    file.sections.retain(|section, _| !is_lost(section));

    let host = member.host.clone().unwrap_or_default();
    let mut config = Config::new(Identity { host, ..Identity::new(kind, &member.id) });
    config.set_mon_values(&central);
    // A value that loligo's daemon cannot read is left out, and so shows as a difference.
    config.load_file(&file);
    Ok(config)
}

fn planned(config: &Config, option: &Opt) -> Planned {
    let value = config.get(option.name).unwrap_or_else(|| config.expand(option.default));
    match config.source(option.name) {
        None | Some(runtime::Source::Default) => Planned::Default(value),
        Some(_) => Planned::Set(value),
    }
}

/// Of the manager's options, those that somebody has set and that do not describe its process.
fn is_of_managers_work(option: &InForce) -> bool {
    let is_fixed = |known: Opt| !known.runtime || known.flags.contains("no_mon_update");
    option.source > Source::Default && !types::options::find(&option.name).is_some_and(is_fixed)
}

/// `confs` has the text of each host's `ceph.conf`. A host without one will get the minimal one.
pub async fn compare(
    cluster: &Cluster,
    inventory: &Inventory,
    managers: &MgrMap,
    confs: &BTreeMap<String, String>,
) -> anyhow::Result<Vec<Finding>> {
    let database: Vec<ConfigEntry> = cluster.mon_json(json!({"prefix": "config dump"})).await?;
    let minimal = minimal_conf(cluster).await?;
    let is_asked = |member: &&Member| member.kind != Kind::Mgr || member.id == managers.active_name;
    let members: Vec<&Member> = inventory.members.iter().filter(is_asked).collect();

    let mut comparison = Comparison::default();
    let mut findings = Vec::new();
    for batch in members.chunks(BATCH) {
        let reports = join_all(batch.iter().map(|member| ask(cluster, member))).await;
        for (member, report) in batch.iter().zip(reports) {
            let name = format!("{}.{}", member.kind.name(), member.id);
            let conf = member.host.as_ref().and_then(|host| confs.get(host)).unwrap_or(&minimal);
            let both = report.and_then(|report| Ok((successor(member, &report, conf, &database)?, report)));
            let (config, mut report) = match both {
                Ok(both) => both,
                Err(e) => {
                    findings.push(Finding::note(name, format!("Its options could not be compared: {e:#}.")));
                    continue;
                }
            };

            if member.kind == Kind::Mgr {
                report.in_force.retain(is_of_managers_work);
            }
            comparison.add(&name, &report.in_force, |option| planned(&config, option));
        }
    }

    let mut defaults = managers.defaults();
    defaults.retain(|option| database.iter().all(|entry| entry.name != option.name));
    comparison.add("mgr", &defaults, |option| Planned::Default(option.default.to_owned()));

    findings.extend(comparison.findings());
    Ok(findings)
}
