//! The settings that both a command and a step of `apply` write, and a warning for each undone change.
//!
//! They are read before and after the step. The host notes what the step has left, so that an edit of the
//! file is not taken for somebody's command.

use super::cluster::Ceph;
use super::members::query;
use super::replicas::{self, DEFAULT_RULE};
use super::system::{exists, in_memory, put, read_trimmed, say};
use super::{compute, gateways};
use crate::blocking::block_on;
use crate::operator_user;
use crate::wire::{Files, Level};
use anyhow::Context;
use cloud_api::identity::{Endpoint, Service};
use cloud_client::Openrc;
use deploy_core::cpu::CpuChoice;
use deploy_core::facts::SINGLE_HOST_RULE;
use deploy_core::reserved::Reservation;
use deploy_core::{Step, files};
use serde_json::Value;
use std::collections::BTreeMap;

/// Each setting's value as the last step on this host has left it.
const NOTES: &str = "/var/lib/loligo/applied.json";
const NONE: &str = "none";

/// By their names in warnings.
type Settings = BTreeMap<String, Setting>;

struct Setting {
    value: String,
    /// A new cluster has this value. Without a note, any other may be a command's.
    is_initial: bool,
}

impl Setting {
    fn new(value: &str, initial: &str) -> Setting {
        Setting { value: value.to_owned(), is_initial: value == initial }
    }

    fn optional(value: Option<&str>) -> Setting {
        Setting::new(value.unwrap_or(NONE), NONE)
    }
}

fn ask_member(words: &[&str]) -> anyhow::Result<Value> {
    Ok(serde_json::from_str(&query(&[words, &["--json"]].concat())?)?)
}

/// The first object of a list that has a name under a key.
fn find<'a>(list: &'a Value, key: &str, name: &str) -> Option<&'a Value> {
    list.as_array()?.iter().find(|item| item[key] == name)
}

fn reserves(all: &[Reservation]) -> anyhow::Result<Settings> {
    let mut settings = Settings::new();
    for reservation in all {
        let host = &reservation.host;
        let mut add = |key: &str, value: &Value, initial: &str| {
            let value = value.as_f64().unwrap_or_default().to_string();
            settings.insert(format!("{key} of {host}"), Setting::new(&value, initial));
        };

        let shown = ask_member(&["host", "reserve", host])?;
        add("reserved_host_memory_mb", &shown["reserved"]["memory_mib"], "512");
        add("reserved_host_cpus", &shown["reserved"]["cpus"], "0");

        if !reservation.ratio_flags().is_empty() {
            let shown = ask_member(&["host", "overcommit", host])?;
            add("cpu_allocation_ratio", &shown["cpu_allocation_ratio"], "4");
            add("ram_allocation_ratio", &shown["ram_allocation_ratio"], "1");
        }
    }
    Ok(settings)
}

fn cpu_model() -> anyhow::Result<Settings> {
    let choice = compute::cpu_report()?.choice;
    let setting = Setting::new(&choice.to_string(), &CpuChoice::default().to_string());
    Ok([("the guests' CPU model".to_owned(), setting)].into())
}

fn shared_address() -> anyhow::Result<Settings> {
    let shown = ask_member(&["member", "list"])?;
    Ok([("cloud_address".to_owned(), Setting::optional(shown["shared_address"].as_str()))].into())
}

/// The list lacks most options, but tells who has set them last.
fn backends(names: &[&str]) -> anyhow::Result<Settings> {
    let all = ask_member(&["backend", "list"])?;

    let mut settings = Settings::new();
    for name in names {
        let backend = find(&all, "name", name).filter(|backend| backend["owner"] != "default");
        let value = backend.map(|backend| format!("pool {} (by {})", backend["pool"], backend["owner"]));
        let value = value.map(|value| value.replace('"', ""));
        settings.insert(format!("the backend {name}"), Setting::optional(value.as_deref()));
    }
    Ok(settings)
}

fn directories<'a>(domains: impl Iterator<Item = &'a String>) -> anyhow::Result<Settings> {
    let all = ask_member(&["directory", "list"])?;

    let mut settings = Settings::new();
    for domain in domains {
        let directory = find(&all, "domain", domain);
        let value = directory.map(|found| format!("{} (digest {})", found["servers"], found["digest"]));
        let value = value.map(|value| value.replace('"', ""));
        settings.insert(format!("the directory of {domain}"), Setting::optional(value.as_deref()));
    }
    Ok(settings)
}

fn caps(user: &str) -> anyhow::Result<Settings> {
    let all = Ceph::admin()?.json(&["auth", "ls"])?;
    let value = find(&all["auth_dump"], "entity", user).map(|found| found["caps"].to_string());
    Ok([(format!("the access of {user}"), Setting::optional(value.as_deref()))].into())
}

fn data_pool(pool: &str) -> anyhow::Result<Settings> {
    const OPTION: &str = "rbd_default_data_pool";
    let all = Ceph::admin()?.query_tool("rbd", &["config", "pool", "list", pool, "--format=json"])?;
    let all = serde_json::from_str(&all)?;

    let option = find(&all, "name", OPTION).filter(|option| option["source"] == "pool");
    let value = option.and_then(|option| option["value"].as_str());
    Ok([(format!("{OPTION} of {pool}"), Setting::optional(value))].into())
}

fn rules() -> anyhow::Result<Settings> {
    let ceph = Ceph::admin()?;

    let mut settings = Settings::new();
    for rule in [DEFAULT_RULE, SINGLE_HOST_RULE] {
        for pool in replicas::pool_names(&ceph, rule)? {
            settings.insert(format!("crush_rule of {pool}"), Setting::new(rule, DEFAULT_RULE));
        }
    }
    Ok(settings)
}

fn s3_endpoints(openrc: &str) -> anyhow::Result<Settings> {
    let openrc = in_memory(openrc)?;
    let read = async {
        let api = Openrc::read(openrc.path())?.open().await?;

        let mut settings = Settings::new();
        for kind in ["s3", "object-store"] {
            let services = api.list::<Service>(&[("type", kind)]).await?;
            let Some(service) = services.first() else { continue };
            for endpoint in api.list::<Endpoint>(&[("service_id", &service.id)]).await? {
                let name = format!("the {} endpoint of {kind}", endpoint.interface);
                settings.entry(name).or_insert_with(|| Setting::optional(Some(&endpoint.url)));
            }
        }
        anyhow::Ok(settings)
    };

    block_on(read)
}

/// The steward's settings and S3's limits are not here: the cluster has notes of its own for those.
fn in_force(step: &Step, files: &Files) -> anyhow::Result<Settings> {
    match step {
        Step::Reserve(all) => reserves(all),
        Step::ChooseCpu(Some(_), _) => cpu_model(),
        Step::ShareAddress(_) => shared_address(),
        Step::ApplyBackends(all) => backends(&all.names()),
        Step::ApplyDirectories(all) => directories(all.0.keys()),
        Step::IscsiUser(_) => caps(gateways::ISCSI_USER),
        Step::OperatorUser(_) => caps(operator_user::NAME),
        Step::DataPool(pool, ..) => data_pool(pool),
        Step::AllowSingleHost => rules(),
        Step::JoinS3(_) => s3_endpoints(files.get(files::OPENRC).context("no login was sent")?),
        _ => Ok(Settings::new()),
    }
}

fn compare(before: &Settings, after: Settings, is_done: bool) -> anyhow::Result<()> {
    let old_notes: BTreeMap<String, String> =
        if exists(NOTES) { serde_json::from_str(&read_trimmed(NOTES)?)? } else { BTreeMap::new() };

    let mut notes = old_notes.clone();
    for (name, Setting { value, .. }) in after {
        let replaced = before.get(&name).filter(|old| old.value != value);
        if let Some(old) = replaced
            && notes.get(&name).map_or(!old.is_initial, |noted| *noted != old.value)
        {
            let change = format!("{name} was set to {}, and this file makes it {value}", old.value);
            say(Level::Warning, &format!("{change}; to keep it so, change the file and apply again"));
        }

        // A step that has failed may have left a command's value, of which the next one must warn.
        if is_done || replaced.is_some() {
            notes.insert(name, value);
        }
    }

    if notes != old_notes {
        put(NOTES, &serde_json::to_string(&notes)?, 0o600, "root")?;
    }
    Ok(())
}

/// Takes a step by `take`, and names what that has undone.
pub fn watch(
    step: &Step,
    files: &Files,
    take: impl FnOnce() -> anyhow::Result<Files>,
) -> anyhow::Result<Files> {
    // What cannot be read is not there yet, or is refused by the step with a better reason.
    let before = in_force(step, files).unwrap_or_default();
    let outcome = take();
    let after = in_force(step, files).unwrap_or_default();

    if !after.is_empty()
        && let Err(e) = compare(&before, after, outcome.is_ok())
    {
        say(Level::Warning, &format!("cannot tell whether this file undoes a command: {NOTES}: {e:#}"));
    }
    outcome
}
