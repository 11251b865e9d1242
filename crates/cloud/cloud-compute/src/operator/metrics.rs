//! The metrics of servers and hosts, and the route of all metrics.

use crate::common::host_id;
use crate::hosts::{hypervisors, scheduler};
use crate::servers::view;
use cloud_api::compute::hosts::Load;
use cloud_state::compute::{Aggregate, AggregatesBy, Fence, Host, MeasuredUsage, Server, ServersBy, Tables};
use cloud_state::metrics::{Gauge, Sample, Samples, Snapshot, count, sample};
use cloud_state::{Ctx, Reply, State};
use host_state::Power;
use host_state::usage::HostStatus;
use http_core::Answer;
use serde_json::json;
use std::collections::BTreeMap;

const MIB: f64 = (1 << 20) as f64;
const GIB: f64 = (1 << 30) as f64;
const HOST: &[&str] = &["hostname", "availability_zone", "aggregates"];

/// The exporter's number of a status is its position here.
const STATUSES: &str = "ACTIVE BUILD BUILD(spawning) DELETED ERROR HARD_REBOOT PASSWORD REBOOT REBUILD RESCUE \
    RESIZE SHUTOFF SUSPENDED UNKNOWN VERIFY_RESIZE MIGRATING PAUSED REVERT_RESIZE SHELVED SHELVED_OFFLOADED";

const fn of_hosts(name: &'static str, help: &'static str, samples: fn(&Snapshot) -> Samples<'_>) -> Gauge {
    Gauge { name, help, labels: HOST, samples }
}

const fn of_guests(name: &'static str, help: &'static str, samples: fn(&Snapshot) -> Samples<'_>) -> Gauge {
    Gauge { name, help, labels: &["id", "name", "tenant_id", "hypervisor_hostname"], samples }
}

const fn of_agents(name: &'static str, help: &'static str, samples: fn(&Snapshot) -> Samples<'_>) -> Gauge {
    Gauge { name, help, labels: &["hostname"], samples }
}

/// Those named `openstack_nova_*`.
pub const GAUGES: &[Gauge] = &[
    Gauge::total("nova_up", "Always 1: the service answers", |_| count(1)),
    Gauge::total("nova_total_vms", "Servers", |s| count(servers(&s.state.compute).count())),
    Gauge::total("nova_flavors", "Flavors", |s| count(s.state.compute.flavors.len())),
    of_hosts("nova_vcpus_available", "Processors of a host", |s| loads(s, |load| load.vcpus, 1.0)),
    of_hosts("nova_vcpus_used", "Processors of its servers", |s| loads(s, |load| load.vcpus_used, 1.0)),
    of_hosts("nova_memory_available_bytes", "Memory of a host", |s| loads(s, |load| load.memory_mib, MIB)),
    of_hosts("nova_memory_used_bytes", "Memory of its servers, and its reserve", |s| {
        loads(s, |load| load.memory_mib_used, MIB)
    }),
    of_hosts("nova_local_storage_available_bytes", "Capacity for its disks", |s| {
        loads(s, |load| load.disk_gib, GIB)
    }),
    of_hosts("nova_local_storage_used_bytes", "Disks of its servers", |s| {
        loads(s, |load| load.disk_gib_used, GIB)
    }),
    of_hosts("nova_free_disk_bytes", "Free space for its disks", |s| {
        loads(s, |load| load.disk_gib_free, GIB)
    }),
    // The exporter has none of these. The numbers are positions in a `host_state::usage::Point`.
    of_guests("nova_server_cpu_percent", "How busy a server's processors are", |s| guests(s, 1)),
    of_guests("nova_server_memory_bytes", "A server's memory on its host", |s| guests(s, 2)),
    of_guests("nova_server_disk_read_bytes_per_second", "Reads of a server's disks", |s| guests(s, 3)),
    of_guests("nova_server_disk_write_bytes_per_second", "Writes to its disks", |s| guests(s, 4)),
    of_guests("nova_server_network_receive_bytes_per_second", "What its cards receive", |s| guests(s, 5)),
    of_guests("nova_server_network_transmit_bytes_per_second", "What its cards send", |s| guests(s, 6)),
    of_agents("nova_host_cpu_percent", "How busy a host's processors are", |s| agents(s, |a| a.cpu_percent)),
    of_agents("nova_host_memory_bytes", "Its memory in use", |s| agents(s, |a| Some(a.memory_used))),
    of_agents("nova_host_pending_updates", "Packages that apt would upgrade", |s| agents(s, |a| a.updates)),
    Gauge {
        name: "nova_agent_state",
        help: "1 if a host's agent is up",
        labels: &["id", "hostname", "service", "adminState", "zone", "disabledReason"],
        samples: |s| Box::new(hosts(&s.state.compute).map(|host| agent(&s.state.compute, host))),
    },
    Gauge {
        name: "nova_host_fence",
        help: "1 for a host that is fenced, or about to be (loligo's own)",
        labels: &["hostname", "phase", "trouble"],
        samples: |s| Box::new(s.state.compute.fences.iter().map(fence)),
    },
    Gauge {
        name: "nova_running_vms",
        help: "Active servers of a project on a host",
        labels: &["hostname", "availability_zone", "aggregates", "tenant_id"],
        samples: |s| Box::new(hosts(&s.state.compute).flat_map(|host| running(&s.state.compute, host))),
    },
    Gauge {
        name: "nova_server_status",
        help: "A server's status as a number; 0 is ACTIVE",
        labels: &[
            "id",
            "status",
            "name",
            "tenant_id",
            "user_id",
            "address_ipv4",
            "address_ipv6",
            "host_id",
            "hypervisor_hostname",
            "uuid",
            "availability_zone",
            "flavor_id",
            "instance_libvirt",
        ],
        samples: |s| Box::new(servers(&s.state.compute).map(|server| status(&s.state.compute, server))),
    },
];

/// `GET /metrics` admits the caller, and gives the shell a page of what only the leader knows. The shell
/// writes the metrics, piece by piece.
pub fn admit(ctx: &Ctx<'_>, _: &State) -> Reply {
    let loads = &ctx.local.loads;
    let marker = ctx.request.query(MeasuredUsage::MARKER).unwrap_or_default();

    let servers = loads.usage.after(ctx.now, &marker, MeasuredUsage::PAGE);
    let is_last = servers.len() < MeasuredUsage::PAGE;
    let hosts = if is_last { loads.statuses.recent(ctx.now) } else { BTreeMap::new() };
    Ok(Answer::json(200, &json!(MeasuredUsage { servers, hosts })))
}

/// One figure of each running server that its host has measured lately.
fn guests(snapshot: &Snapshot, position: usize) -> Samples<'_> {
    Box::new(snapshot.usage.servers.iter().filter_map(move |(id, point)| {
        let server =
            snapshot.state.compute.servers.get(id).filter(|server| server.power == Power::Running)?;
        Some(sample(&[id, &server.name, &server.project, server.host.as_ref()?], point[position] as f64))
    }))
}

/// One figure of each host that is up.
fn agents(snapshot: &Snapshot, figure: fn(&HostStatus) -> Option<u64>) -> Samples<'_> {
    Box::new(snapshot.usage.hosts.iter().filter_map(move |(name, status)| {
        snapshot.state.compute.hosts.get(name).filter(|host| host.is_up())?;
        Some(sample(&[name], figure(status)? as f64))
    }))
}

fn servers(all: &Tables) -> impl Iterator<Item = &Server> {
    all.servers.by(ServersBy::All)
}

fn hosts(all: &Tables) -> impl Iterator<Item = &Host> {
    all.hosts.iter().filter(|host| host.facts.is_some())
}

/// One of the numbers of `os-hypervisors`, for each host.
fn loads(snapshot: &Snapshot, number: fn(&Load) -> i64, unit: f64) -> Samples<'_> {
    let all = &snapshot.state.compute;
    Box::new(hosts(all).map(move |host| {
        let value = number(&hypervisors::load(all, host));
        let is_only_a_zone = |a: &Aggregate| a.metadata.len() == 1 && a.zone().is_some();
        let own = || all.aggregates.by(AggregatesBy::Host(&host.name));
        let mut aggregates: Vec<&str> = own().filter(|a| !is_only_a_zone(a)).map(|a| &*a.name).collect();
        aggregates.sort_unstable();
        let zone = own().find_map(Aggregate::zone).unwrap_or_default();
        sample(&[&host.name, zone, &aggregates.join(",")], value as f64 * unit)
    }))
}

fn agent(all: &Tables, host: &Host) -> Sample {
    let state = if host.enabled { "enabled" } else { "disabled" };
    let zone = scheduler::zone(all, &host.name);
    let reason = host.disabled_reason.as_deref().unwrap_or_default();
    sample(&[&host.service, &host.name, "nova-compute", state, &zone, reason], host.is_up())
}

fn fence(fence: &Fence) -> Sample {
    sample(&[&fence.host, fence.phase.word(), fence.last_error.as_deref().unwrap_or_default()], 1)
}

fn running(all: &Tables, host: &Host) -> Vec<Sample> {
    let mut projects = BTreeMap::<&str, u32>::new();
    let zone = scheduler::zone(all, &host.name);
    let is_running =
        |s: &&Server| s.host.as_ref() == Some(&host.name) && view::status(s).as_str() == "ACTIVE";
    for server in all.servers.by(ServersBy::Host(&host.name)).filter(is_running) {
        *projects.entry(&server.project).or_default() += 1;
    }

    projects.into_iter().map(|(project, n)| sample(&[&host.name, &zone, "", project], n)).collect()
}

fn status(all: &Tables, s: &Server) -> Sample {
    let status = view::status(s).as_str();
    let host = s.host.as_deref();
    let number = STATUSES.split(' ').position(|known| known == status).map_or(-1.0, |n| n as f64);
    let zone = host.map(|host| scheduler::zone(all, host)).or_else(|| s.zone.clone()).unwrap_or_default();
    let hashed = host_id(&s.project, host);
    let host = host.unwrap_or_default();
    let own: [&str; 7] = [&s.id, status, &s.name, &s.project, &s.user, &s.access_v4, &s.access_v6];
    sample(&[&own[..], &[&hashed, host, &s.id, &zone, &s.size.flavor, &s.domain()]].concat(), number)
}
