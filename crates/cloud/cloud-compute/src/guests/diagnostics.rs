//! Looks into a running guest: its counters, and its crash dump.

use crate::actions::action_steps::check;
use crate::common::{self, find};
use crate::other_services;
use crate::servers::history;
use cloud_api::compute::actions::NoArguments;
use cloud_api::compute::diagnostics::{
    CpuDetails, Details, Diagnostics, DiskDetails, MemoryDetails, NicDetails,
};
use cloud_api::{Accepted, Success};
use cloud_state::compute::{Server, VmState};
use cloud_state::{Ctx, Halt, State, Timestamp};
use host_state::diagnostics::{Counters, Figures};
use host_state::{Power, QuestionKind};
use http_core::Fault;
use levels::CloudLevel;
use std::collections::BTreeMap;

/// Nova's suffixes before 2.48, each with libvirt's name.
const DISK_FIGURES: &[(&str, &str)] =
    &[("read_req", "rd.reqs"), ("read", "rd.bytes"), ("write_req", "wr.reqs"), ("write", "wr.bytes")];
const INTERFACE_FIGURES: &[(&str, &str)] = &[
    ("rx", "rx.bytes"),
    ("rx_packets", "rx.pkts"),
    ("rx_errors", "rx.errs"),
    ("rx_drop", "rx.drop"),
    ("tx", "tx.bytes"),
    ("tx_packets", "tx.pkts"),
    ("tx_errors", "tx.errs"),
    ("tx_drop", "tx.drop"),
];

fn flat(counters: &Counters) -> BTreeMap<String, u64> {
    let mut all = BTreeMap::new();
    let mut add = |device: &str, figures: &Figures, names: &[(&str, &str)]| {
        all.extend(
            names
                .iter()
                .filter_map(|(suffix, name)| Some((format!("{device}_{suffix}"), *figures.get(*name)?))),
        );
    };

    counters.cpus.iter().enumerate().for_each(|(n, cpu)| add(&format!("cpu{n}"), cpu, &[("time", "time")]));
    counters.disks.iter().for_each(|(target, disk)| add(target, disk, DISK_FIGURES));
    counters.interfaces.iter().for_each(|(tap, interface)| add(tap, interface, INTERFACE_FIGURES));
    all.extend(counters.memory.iter().map(|(name, kib)| match name.as_str() {
        "maximum" => ("memory".to_owned(), *kib),
        "current" => ("memory-actual".to_owned(), *kib),
        name => (format!("memory-{}", name.replace('-', "_")), *kib),
    }));

    all
}

fn nic(mac_address: String, figures: &Figures) -> NicDetails {
    let get = |name| figures.get(name).copied();
    NicDetails {
        mac_address,
        rx_octets: get("rx.bytes"),
        rx_errors: get("rx.errs"),
        rx_drop: get("rx.drop"),
        rx_packets: get("rx.pkts"),
        rx_rate: None,
        tx_octets: get("tx.bytes"),
        tx_errors: get("tx.errs"),
        tx_drop: get("tx.drop"),
        tx_packets: get("tx.pkts"),
        tx_rate: None,
    }
}

fn disk(figures: &Figures) -> DiskDetails {
    let get = |name| figures.get(name).copied();
    DiskDetails {
        read_bytes: get("rd.bytes"),
        read_requests: get("rd.reqs"),
        write_bytes: get("wr.bytes"),
        write_requests: get("wr.reqs"),
        errors_count: get("errors"),
    }
}

fn details(ctx: &Ctx<'_>, state: &State, s: &Server, counters: &Counters) -> Details {
    let facts = s.host.as_ref().and_then(|host| state.compute.hosts.get(host)?.facts.as_ref());
    let has_kvm = facts.is_some_and(|facts| facts.cpu_features.contains("kvm"));
    let cpu =
        |(id, cpu): (u64, &Figures)| CpuDetails { id, time: cpu.get("time").copied(), utilisation: None };
    let ports = other_services::ports(state, s).into_iter();
    let nics: Vec<_> =
        ports.filter_map(|port| Some(nic(port.mac, counters.interfaces.get(&port.tap)?))).collect();

    let mib = |name| counters.memory.get(name).map(|kib| kib / 1024);
    Details {
        state: "running".to_owned(),
        driver: "libvirt".to_owned(),
        hypervisor: if has_kvm { "kvm" } else { "qemu" }.to_owned(),
        hypervisor_os: "linux".to_owned(),
        uptime: s.launched.map(|at| Timestamp::from(ctx.now).since(at).as_secs()),
        config_drive: s.config_drive,
        num_cpus: counters.cpus.len() as u64,
        num_nics: nics.len() as u64,
        num_disks: counters.disks.len() as u64,
        memory_details: MemoryDetails { maximum: mib("maximum"), used: mib("current") },
        cpu_details: (0..).zip(&counters.cpus).map(cpu).collect(),
        nic_details: nics,
        disk_details: counters.disks.values().map(disk).collect(),
    }
}

/// `GET /servers/{server_id}/diagnostics`.
pub fn show(ctx: &Ctx<'_>, state: &mut State) -> Result<Success<Diagnostics>, Halt> {
    let s = find(ctx, state)?;
    let Some(host) = s.host.as_deref().filter(|_| s.power == Power::Running) else {
        return Err(Fault::conflict(format!("Instance {} is not running.", s.id)).into());
    };

    let reply = common::query_host(ctx, host, &s.id, QuestionKind::Diagnostics)?;
    let counters: Counters = serde_json::from_value(reply)
        .map_err(|e| Fault::conflict(format!("The counters of host {host} cannot be read: {e}")))?;
    Ok(Success::new(Diagnostics { counters: flat(&counters), details: details(ctx, state, s, &counters) }))
}

/// `trigger_crash_dump`: a non-maskable interrupt. What follows from it is the guest's choice.
pub fn crash_dump(ctx: &Ctx<'_>, state: &mut State, s: Server, _: NoArguments) -> Result<Accepted, Halt> {
    use VmState::{Active, Error, Paused, Rescued, Resized};
    const ACTION: &str = "trigger_crash_dump";

    check(&s, ACTION, &[Active, Paused, Rescued, Resized, Error])?;
    state.check_level(CloudLevel::V2, "a crash dump")?;
    common::query_host(ctx, s.host.as_deref().unwrap_or_default(), &s.id, QuestionKind::CrashDump)?;

    history::note(ctx, state, &s, ACTION);
    Ok(Accepted::EMPTY)
}
