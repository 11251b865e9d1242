//! CPU models: the operator's choice for a host, and what a running guest demands of another host.
//!
//! The choice is that of the host's aggregates, else the cloud's. As in Nova it belongs to the host, so a
//! guest gets it at each start, and keeps what it started with through live migrations.

use cloud_state::State;
use cloud_state::compute::{Aggregate, AggregatesBy, CloudCpu, GuestRecord, HostCpu, Server, Tables};
use cloud_state::table::Row;
use host_state::cpu::{
    BadCpuChoice, CPU_KEYS, CpuChoice, CpuProposal, CpuReport, CustomCpu, Processor, best_common,
    is_cpu_name, is_vmx_detail,
};
use host_state::hardware::{CpuModel, Hardware};
use host_state::{AgentReport, Facts};
use http_core::Fault;
use levels::CloudLevel;
use std::collections::{BTreeMap, BTreeSet};

/// Stands before [`CPU_KEYS`] in an aggregate's metadata, where the bare names are common labels.
const AGGREGATE_PREFIX: &str = "libvirt:";
/// Of a host's CPU features, those that say whether it emulates. They matter to every guest.
const ACCELERATORS: [&str; 2] = ["kvm", "tcg"];
/// What needs format level 3.
pub const FEATURE: &str = "CPU models";

fn of_aggregate(aggregate: &Aggregate) -> Option<Result<CpuChoice, BadCpuChoice>> {
    let values = CPU_KEYS.map(|key| {
        let mut metadata = aggregate.metadata.iter();
        metadata.find(|(name, _)| name.strip_prefix(AGGREGATE_PREFIX) == Some(key)).map(|(_, v)| v.as_str())
    });
    values.iter().any(Option::is_some).then(|| CpuChoice::parse(values.map(Option::unwrap_or_default)))
}

/// The choice of a host's aggregates. They agree: see [`check_aggregate`].
fn of_aggregates(all: &Tables, host: &str) -> Option<CpuChoice> {
    all.aggregates.by(AggregatesBy::Host(host)).find_map(|aggregate| of_aggregate(aggregate)?.ok())
}

fn of_cloud(all: &Tables) -> CloudCpu {
    all.cloud_cpu.get(CloudCpu::KEY).cloned().unwrap_or_default()
}

fn choice(all: &Tables, host: &str) -> CpuChoice {
    of_aggregates(all, host).unwrap_or_else(|| of_cloud(all).choice)
}

fn processor<'a>(all: &'a Tables, host: &str) -> Option<&'a Processor> {
    all.host_cpus.get(host).map(|row| &row.processor)
}

/// True if a host can run the model that is chosen for it.
pub fn is_usable(all: &Tables, host: &str) -> bool {
    let choice = choice(all, host);
    choice == CpuChoice::default() || processor(all, host).is_some_and(|p| p.resolve(&choice).is_some())
}

/// The processor with which a host starts its guests, unless that is simply its own.
///
/// A host that cannot run its choice gets no more servers. Those that it has must still start.
pub fn of_host(all: &Tables, host: &str) -> Option<CustomCpu> {
    let choice = choice(all, host);
    let processor = processor(all, host)?;
    let cpu = processor.resolve(&choice).unwrap_or_else(|| processor.own_model(&choice));
    (cpu != CustomCpu::default()).then_some(cpu)
}

/// Gives a machine its host's processor. One of format level 1 keeps qemu64.
pub fn customize(machine: &mut Hardware, cpu: Option<&CustomCpu>) {
    machine.custom_cpu = cpu.filter(|_| machine.cpu == CpuModel::Host).cloned();
}

/// Refuses a choice that none of its hosts can run, as after a slip in a name.
fn check_runs<'a>(
    all: &Tables,
    choice: &CpuChoice,
    hosts: impl Iterator<Item = &'a String>,
) -> Result<(), Fault> {
    let mut processors = hosts.filter_map(|host| processor(all, host)).peekable();
    if processors.peek().is_none() || processors.any(|p| p.resolve(choice).is_some()) {
        return Ok(());
    }

    Err(Fault::bad_request(format!(
        "None of the hosts can run the CPU model {choice}. `loligo cloud cpu show` proposes one, and \
         `virsh domcapabilities` lists those of a host."
    )))
}

/// Checks the next version of an aggregate. Its hosts learn of a change of their model.
pub fn check_aggregate(state: &mut State, new: &Aggregate) -> Result<(), Fault> {
    let old = state.compute.aggregates.get(&new.key()).cloned();
    let before = old.as_ref().and_then(of_aggregate);
    let after = of_aggregate(new);
    if let Some(after) = after.as_ref().filter(|_| before != after) {
        state.check_level(CloudLevel::V3, FEATURE)?;
        let choice = after.as_ref().map_err(|e| Fault::bad_request(format!("The aggregate's {e}.")))?;
        check_runs(&state.compute, choice, new.hosts.iter())?;
    }

    if before.is_none() && after.is_none() {
        return Ok(());
    }

    for host in new.hosts.iter().filter(|_| after.is_some()) {
        let mut others =
            state.compute.aggregates.by(AggregatesBy::Host(host)).filter(|a| a.number != new.number);
        if let Some(other) = others.find(|other| of_aggregate(other).is_some_and(|own| Some(own) != after)) {
            let name = &other.name;
            return Err(Fault::conflict(format!("Host {host} has another CPU model from aggregate {name}.")));
        }
    }

    let hosts: BTreeSet<&String> = old.iter().chain([new]).flat_map(|aggregate| &aggregate.hosts).collect();
    hosts.into_iter().for_each(|host| state.compute.touch(host));
    Ok(())
}

/// The hosts that follow the cloud's choice.
fn followers(all: &Tables) -> impl Iterator<Item = &String> {
    all.hosts.iter().map(|host| &host.name).filter(|host| of_aggregates(all, host).is_none())
}

fn store(all: &mut Tables, new: CloudCpu) {
    if of_cloud(all) != new {
        followers(all).cloned().collect::<Vec<_>>().iter().for_each(|host| all.touch(host));
        all.cloud_cpu.put(new);
    }
}

/// Sets the cloud's choice.
pub fn choose(all: &mut Tables, choice: CpuChoice) -> Result<(), Fault> {
    check_runs(all, &choice, followers(all))?;
    store(all, CloudCpu { choice, ..of_cloud(all) });
    Ok(())
}

/// Takes the choice of the leader's `cloud.conf`, if that is not the one that was taken last.
pub fn follow_cloud_conf(state: &mut State, of_file: Option<&CpuChoice>) {
    if let Some(choice) = of_file
        && state.level() >= CloudCpu::SINCE
        && of_cloud(&state.compute).from_file.as_ref() != of_file
    {
        store(&mut state.compute, CloudCpu { choice: choice.clone(), from_file: Some(choice.clone()) });
    }
}

/// Stores what a host reports of its own processor, and of its guests'.
pub fn handle_report(state: &mut State, host: &str, report: &AgentReport) {
    if state.level() < HostCpu::SINCE {
        return;
    }

    let all = &mut state.compute;
    if let Some(mut reported) = report.processor.clone() {
        // The names reach the operator's terminal and files.
        reported.models.retain(|name, _| is_cpu_name(name));
        if processor(all, host) != Some(&reported) {
            let before = of_host(all, host);
            all.host_cpus.put(HostCpu { host: host.to_owned(), processor: reported });
            if of_host(all, host) != before {
                all.touch(host);
            }
        }
    }

    for (server, features) in &report.guest_cpus {
        let is_on_host = |s: &Server| s.ended.is_none() && s.host.as_deref() == Some(host);
        let features = Some(features.iter().map(String::as_str).collect::<Vec<_>>().join(" "));
        let record = all.guest_record(server);
        if all.servers.get(server).is_some_and(is_on_host) && record.cpu_features != features {
            all.guests.put(GuestRecord { cpu_features: features, ..record });
        }
    }
}

/// What a running guest demands of the processor of the host that takes it over.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct GuestCpu {
    /// The features that it may use.
    pub features: Vec<String>,
    /// The vendor that it has seen, if that is its host's.
    pub vendor: Option<String>,
}

impl GuestCpu {
    /// That of a server on the host with these facts. A guest that its host has not reported may use all of
    /// the host's features. One that the host does not list, although its guest has it, is not demanded: an
    /// equal host would not list it either.
    pub fn of(all: &Tables, s: &Server, source: &Facts) -> GuestCpu {
        let follows_host = s.hardware.profile.machine.cpu == CpuModel::Host;
        let reported = all.guests.get(&s.id).and_then(|record| record.cpu_features.as_deref());
        let reported: Option<BTreeSet<&str>> = reported.map(|features| features.split(' ').collect());
        let has = |feature: &str| follows_host && reported.as_ref().is_none_or(|own| own.contains(feature));
        let is_used = |feature: &&String| {
            ACCELERATORS.contains(&feature.as_str())
                || has(feature) && (has("vmx") || !is_vmx_detail(feature))
        };
        let vendor = s.host.as_ref().filter(|_| follows_host).and_then(|h| processor(all, h)?.vendor.clone());
        GuestCpu { features: source.cpu_features.iter().filter(is_used).cloned().collect(), vendor }
    }
}

/// True unless a host is known to lack a feature. An older libvirt lists `vmx`, but none of its details.
pub fn has_feature(host: &Facts, feature: &str) -> bool {
    let features = &host.cpu_features;
    features.contains(feature) || is_vmx_detail(feature) && !features.iter().any(|own| is_vmx_detail(own))
}

/// True unless a host is known to have a processor of another vendor.
pub fn has_vendor(all: &Tables, host: &str, vendor: &str) -> bool {
    processor(all, host).and_then(|p| p.vendor.as_deref()).is_none_or(|own| own == vendor)
}

fn proposals(all: &Tables) -> Vec<CpuProposal> {
    let mut by_vendor = BTreeMap::<_, (Vec<String>, Vec<&Processor>)>::new();
    for host in followers(all) {
        if let Some(processor) = processor(all, host).filter(|p| !p.is_fake()) {
            let (hosts, processors) = by_vendor.entry(&processor.vendor).or_default();
            hosts.push(host.clone());
            processors.push(processor);
        }
    }

    let are_alike = |a: &Processor, b: &Processor| {
        a.features.symmetric_difference(&b.features).all(|feature| is_vmx_detail(feature))
    };
    let propose = |(hosts, processors): (Vec<String>, Vec<&Processor>)| {
        let hosts_differ = processors.iter().any(|other| !are_alike(processors[0], other));
        Some(CpuProposal { hosts, choice: best_common(&processors)?, hosts_differ })
    };
    by_vendor.into_values().filter_map(propose).collect()
}

/// The models in use, and the best that the hosts have in common.
pub fn report(all: &Tables) -> CpuReport {
    let mut report =
        CpuReport { choice: of_cloud(all).choice, proposals: proposals(all), ..CpuReport::default() };
    let mut chosen_flags = BTreeSet::new();
    let mut used_flags = BTreeSet::new();
    for host in all.hosts.iter().map(|host| &host.name) {
        if processor(all, host).is_none() {
            report.unreported.push(host.clone());
            continue;
        }

        let choice = choice(all, host);
        let cpu = of_host(all, host).unwrap_or_default();
        if !is_usable(all, host) {
            report.warnings.push(format!("{host} cannot run {choice}, and takes no servers"));
        }

        report.in_use.entry(cpu.to_string()).or_default().push(host.clone());
        chosen_flags.extend(choice.flags.into_keys());
        used_flags.extend(cpu.flags.into_keys());
    }

    let unused = chosen_flags.difference(&used_flags);
    report.warnings.extend(unused.map(|flag| format!("no host has the CPU feature {flag}")));
    report
}
