//! [`HostSettings`]: the operator's commands about what compute hosts offer to servers.

use super::cpu;
use crate::hosts::scheduler;
use crate::pci::offers::{PciCommand, PciListing};
use cloud_state::State;
use cloud_state::compute::{AllocationRatios, Host, Reserved};
use host_state::cpu::{CpuChoice, CpuReport};
use host_state::ratio::Ratio;
use http_core::Fault;
use levels::CloudLevel;
use serde::{Deserialize, Serialize};

/// A command about hosts. Each can be repeated.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub enum HostSettings {
    /// Changes nothing.
    ShowCpu,
    /// Sets the cloud's CPU model.
    ChooseCpu(CpuChoice),
    /// Sets what a host keeps for itself. A part without a value stays as it is.
    Reserve {
        host: String,
        /// Nova's `reserved_host_memory_mb`.
        memory_mib: Option<u64>,
        /// Nova's `reserved_host_cpus`.
        cpus: Option<u32>,
    },
    /// Sets a host's allocation ratios. One without a value stays as it is.
    Overcommit {
        host: String,
        cpu: Option<Ratio>,
        ram: Option<Ratio>,
    },
    Pci(PciCommand),
}

/// The result of [`HostSettings`].
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub enum HostsReport {
    /// Of the commands about CPU models.
    Cpu(CpuReport),
    /// Of [`HostSettings::Reserve`].
    Reserved {
        /// What the host keeps now.
        reserved: Reserved,
        /// Its servers take more than is left. They stay, and it gets no more.
        is_overcommitted: bool,
    },
    /// Of [`HostSettings::Overcommit`].
    Ratios {
        ratios: AllocationRatios,
        /// What the host offers with them.
        vcpus: u32,
        memory_mib: u64,
        /// Its servers take more than that. They stay, and it gets no more.
        is_overfull: bool,
    },
    Pci(Vec<PciListing>),
}

impl HostSettings {
    /// Carries it out.
    pub fn apply(self, state: &mut State) -> Result<HostsReport, Fault> {
        if let HostSettings::Reserve { host, memory_mib, cpus } = self {
            return reserve(state, &host, memory_mib, cpus);
        }
        if let HostSettings::Overcommit { host, cpu, ram } = self {
            return overcommit(state, &host, cpu, ram);
        }
        if let HostSettings::Pci(command) = self {
            return command.apply(state).map(HostsReport::Pci);
        }

        state.check_level(CloudLevel::V3, cpu::FEATURE)?;
        if let HostSettings::ChooseCpu(choice) = self {
            cpu::choose(&mut state.compute, choice)?;
        }

        Ok(HostsReport::Cpu(cpu::report(&state.compute)))
    }
}

fn reserve(
    state: &mut State,
    name: &str,
    memory_mib: Option<u64>,
    cpus: Option<u32>,
) -> Result<HostsReport, Fault> {
    let old = find(state, name)?;
    let reserved = Reserved {
        memory_mib: memory_mib.unwrap_or(old.reserved.memory_mib),
        cpus: cpus.unwrap_or(old.reserved.cpus),
    };
    let host = Host { reserved, generation: old.generation + 1, ..old.clone() };

    if reserved != old.reserved {
        state.check_level(CloudLevel::V3, "a host's reserved memory and processors")?;
        if let Some(facts) = &host.facts
            && (reserved.memory_mib > facts.memory_mib || reserved.cpus > facts.vcpus)
        {
            let memory = facts.memory_mib;
            let cpus = facts.vcpus;
            return Err(Fault::bad_request(format!(
                "Host {name} has only {memory} MiB and {cpus} processors."
            )));
        }

        state.compute.hosts.put(host.clone());
    }

    Ok(HostsReport::Reserved { reserved, is_overcommitted: is_overfull(state, &host) })
}

fn overcommit(
    state: &mut State,
    name: &str,
    cpu: Option<Ratio>,
    ram: Option<Ratio>,
) -> Result<HostsReport, Fault> {
    let mut host = find(state, name)?;
    let ratios = AllocationRatios {
        cpu_allocation_ratio: cpu.unwrap_or(host.ratios.cpu_allocation_ratio),
        ram_allocation_ratio: ram.unwrap_or(host.ratios.ram_allocation_ratio),
    };

    if ratios != host.ratios {
        state.check_level(CloudLevel::V5, "allocation ratios")?;
        host.ratios = ratios;
        host.generation += 1;
        state.compute.hosts.put(host.clone());
    }

    let capacity = scheduler::capacity(&host);
    Ok(HostsReport::Ratios {
        ratios,
        vcpus: capacity.vcpus,
        memory_mib: capacity.ram_mib,
        is_overfull: is_overfull(state, &host),
    })
}

fn find(state: &State, name: &str) -> Result<Host, Fault> {
    let host = state.compute.hosts.get(name).cloned();
    host.ok_or_else(|| Fault::not_found(format!("There is no host {name}.")))
}

fn is_overfull(state: &State, host: &Host) -> bool {
    let capacity = scheduler::capacity(host);
    let used = scheduler::used(&state.compute, &host.name);
    used.ram_mib > capacity.ram_mib || used.vcpus > capacity.vcpus
}
