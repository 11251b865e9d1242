//! What would keep the daemons from being replaced, and what is different afterwards.

use super::inventory::{Inventory, NOT_FOUND};
use super::modules::MgrMap;
use super::osds::path_of;
use super::sessions::Sessions;
use super::{options, orchestrator};
use crate::cluster::Cluster;
use deploy_core::Failure;
use deploy_core::disks::Disks;
use deploy_core::path_info::{OsdPaths, PathInfo};
use deploy_core::takeover::{Kind, MonStore, Survey, Task};
use futures_util::future::join_all;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use takeover_core::{Finding, NewOsd};

fn refusal(subject: impl Into<String>, failure: &Failure) -> Finding {
    Finding::refusal(subject, format!("{}. Next: {}.", failure.why.trim_end(), failure.next))
}

pub async fn survey(
    cluster: &Cluster,
    sessions: &Sessions,
    osds: &mut [NewOsd],
) -> anyhow::Result<Vec<Finding>> {
    let inventory = Inventory::of(cluster).await?;
    let mut hosts = inventory.hosts();
    hosts.extend(osds.iter().map(|osd| osd.host.clone()));

    let mut calls = Vec::new();
    for host in &hosts {
        let paths =
            osds.iter().filter(|osd| osd.host == *host).map(path_of).collect::<anyhow::Result<_>>()?;
        calls.push(sessions.perform::<Survey>(host, Task::Survey { fsid: inventory.fsid.clone(), paths }));
    }

    let mut findings = Vec::new();
    let mut confs = BTreeMap::new();
    for (host, survey) in hosts.iter().zip(join_all(calls).await) {
        match survey {
            Ok(survey) => {
                findings.extend(of_host(host, &survey, &inventory));
                findings.extend(of_new_osds(host, &survey, osds));
                findings.extend(of_stores(sessions, host, &survey, &inventory).await);
                confs.extend(survey.conf.map(|text| (host.clone(), text)));
            }
            Err(failure) => findings.push(refusal(format!("host {host}"), &failure)),
        }
    }

    for member in inventory.members.iter().filter(|member| member.host.is_none()) {
        let subject = format!("{}.{}", member.kind.name(), member.id);
        findings.push(Finding::refusal(subject, "It has reported no host. Start it, or remove it."));
    }

    let managers = MgrMap::of(cluster).await?;
    findings.extend(of_cluster(cluster, &managers).await?);
    // A daemon that is down would not answer for minutes.
    if !findings.iter().any(Finding::is_refusal) {
        findings.extend(options::compare(cluster, &inventory, &managers, &confs).await?);
    }

    // Each monitor's store names the same options.
    Ok(Vec::from_iter(BTreeSet::from_iter(findings)))
}

fn of_host(host: &str, survey: &Survey, inventory: &Inventory) -> Vec<Finding> {
    let subject = format!("host {host}");
    let mut findings: Vec<Finding> =
        survey.obstacles.iter().map(|failure| refusal(&subject, failure)).collect();
    if survey.hostname != host {
        let name = &survey.hostname;
        let text = format!("ssh reaches a machine whose `hostname -s` is {name}. The names must agree.");
        findings.push(Finding::refusal(&subject, text));
    }
    if survey.has_proxmox_conf {
        let text = "Its ceph.conf is Proxmox's. Proxmox's guests keep their disks, but its pages and `pveceph` can \
                    no longer make monitors or OSDs, or show an OSD's volumes. `loligo deploy config push` \
                    replaces the link /etc/ceph/ceph.conf with a file, so make each later change of the \
                    monitors in /etc/pve/ceph.conf, too.";
        findings.push(Finding::note(&subject, text));
    }
    if survey.package.is_none() {
        let text =
            "It has no dpkg. It gets loligo's program and units, but `loligo deploy` cannot manage it.";
        findings.push(Finding::note(&subject, text));
    }

    for member in inventory.members.iter().filter(|member| member.host.as_deref() == Some(host)) {
        let subject = format!("{}.{}", member.kind.name(), member.id);
        if survey.daemons.iter().filter(|daemon| member.is(host, daemon)).count() != 1 {
            findings.push(Finding::refusal(subject, format!("On {host} it {NOT_FOUND}.")));
        } else if member.kind == Kind::Mon && member.id != host {
            let text =
                format!("`loligo deploy` manages only monitors that have their host's name, here {host}.");
            findings.push(Finding::note(subject, text));
        }
    }
    findings
}

fn check_blank(path: &PathInfo) -> Result<(), Failure> {
    // Unlike a deployment, a takeover goes on with no OSD that it finds: a roll-back would wipe it.
    if let Some(record) = path.osds.first() {
        let why = format!("{} has an OSD of loligo ({})", path.path, record.uuid);
        return Err(Failure::new(why, "take another disk"));
    }
    let paths = OsdPaths { data: path.clone(), journal: None, db: None };
    paths.check_new(&Disks::on(path.path.clone()), 0)
}

fn of_new_osds(host: &str, survey: &Survey, osds: &mut [NewOsd]) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut taken = BTreeSet::new();
    for (osd, path) in osds.iter_mut().filter(|osd| osd.host == host).zip(&survey.paths) {
        osd.size = path.bytes;
        osd.class.get_or_insert_with(|| path.device_class().to_owned());

        let subject = format!("{host}:{}", osd.device);
        if let Err(failure) = check_blank(path) {
            findings.push(refusal(subject, &failure.on(host)));
        } else if !taken.insert(&path.real) {
            findings.push(Finding::refusal(subject, format!("{} is named for two OSDs.", path.real)));
        }
    }
    findings
}

/// Converts the stores of the host's monitors on trial.
async fn of_stores(sessions: &Sessions, host: &str, survey: &Survey, inventory: &Inventory) -> Vec<Finding> {
    let mut findings = Vec::new();
    for mon in survey.daemons.iter().filter(|daemon| daemon.kind == Kind::Mon) {
        if !inventory.members.iter().any(|member| member.is(host, mon)) {
            continue;
        }

        match sessions.perform::<MonStore>(host, Task::InspectStore(mon.clone())).await {
            Ok(store) if store.ignored_options.is_empty() => {}
            Ok(store) => {
                let names = store.ignored_options.join(", ");
                let text = format!("These options are kept, but only Ceph's programs read them: {names}.");
                findings.push(Finding::note("configuration", text));
            }
            Err(failure) => findings.push(refusal(mon.to_string(), &failure)),
        }
    }
    findings
}

async fn of_cluster(cluster: &Cluster, managers: &MgrMap) -> anyhow::Result<Vec<Finding>> {
    let mut findings = Vec::new();
    if managers.modules.iter().any(|module| module == orchestrator::MODULE) {
        let text = "Its module is disabled first, so `ceph orch` stops working. Its other containers run on.";
        findings.push(Finding::note("cephadm", text));
    }
    findings.extend(managers.finding());

    let health: Value = cluster.mon_json(json!({"prefix": "health"})).await?;
    let has = |check: &str| health["checks"].get(check).is_some();
    if has("MON_DOWN") {
        findings.push(Finding::refusal("monitors", "One is out of the quorum. Start it, or remove it."));
    }
    if has("AUTH_INSECURE_GLOBAL_ID_RECLAIM") {
        let text = "Some reclaim their global_id insecurely, which loligo's monitors refuse. Upgrade those \
                    that `ceph health detail` names.";
        findings.push(Finding::refusal("clients", text));
    }
    if health["mutes"].as_array().is_some_and(|mutes| !mutes.is_empty()) {
        findings
            .push(Finding::note("health", "Muted checks are not carried over. Mute them again afterwards."));
    }
    Ok(findings)
}
