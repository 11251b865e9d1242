//! The health check that a host's servers would fit on the others. It plays the host's failure on a copy of
//! the records, by the rules of a real one.

use super::scheduler::{self, Conditions, select_host};
use crate::migration::evacuate;
use cloud_api::compute::operator::HealthCheck;
use cloud_state::compute::{Host, Server, ServersBy};
use cloud_state::{HostFailure, Owned, State};
use host_state::Power;
use host_state::restart::RestartPolicy;
use std::cmp::Reverse;

/// The check runs at the leader, and ends when it may have compared so many servers with hosts. That is
/// enough for 30 hosts with 50 servers each. In a larger cloud it covers the fullest hosts.
const COMPARISONS_MAX: usize = 45_000;

/// The servers that would find no room if a host failed now.
fn stranded(state: &State, host: &Host) -> Vec<Server> {
    let mut state = state.clone();
    state.compute.hosts.put(Host { up: false, ..host.clone() });

    let servers = state.compute.servers.by(ServersBy::Host(&host.name));
    let should_run = |server: &&Server| server.desired.power != Power::Off;
    let mut servers: Vec<Server> = servers
        .filter(|server| should_run(server) && evacuate::restarts_by_itself(server, &host.name))
        .map(Owned::for_cloud)
        .collect();
    servers.sort_by_cached_key(|server| RestartPolicy::of(&server.metadata).priority);

    let mut stranded = Vec::new();
    for mut server in servers {
        let need = evacuate::need(&state, &server);
        if let Ok(target) = select_host(&state.compute, &need, server.number.into()) {
            server.host = Some(target);
            state.compute.save(server);
            continue;
        }

        // No room would help a server that no other host may take. Its owner has chosen that, by its zone or
        // its group, and must not raise the operator's alarm by it.
        let conditions = Conditions::new(&state.compute, &need);
        if state.compute.hosts.iter().any(|other| conditions.passes_filters(other)) {
            stranded.push(server);
        }
    }

    stranded
}

/// One line for each host whose failure would leave servers down for lack of room.
pub fn health_checks(state: &State, options: HostFailure) -> Vec<HealthCheck> {
    let all = &state.compute;
    if !options.enabled {
        return Vec::new();
    }

    let hosts = all.hosts.iter().filter(|host| host.is_up() && !all.is_fencing(&host.name));
    let mut hosts: Vec<_> = hosts.map(|host| (scheduler::used(all, &host.name), host)).collect();
    hosts.sort_by_key(|(used, _)| Reverse(used.ram_mib));

    let mut checks = Vec::new();
    let mut comparisons = 0;
    for (used, host) in hosts {
        if comparisons >= COMPARISONS_MAX || used.servers == 0 {
            break;
        }
        comparisons += used.servers * all.hosts.len();

        let stranded = stranded(state, host);
        if stranded.is_empty() {
            continue;
        }

        let ram_mib: u64 = stranded.iter().map(|server| server.size.ram_mib).sum();
        let vcpus: u64 = stranded.iter().map(|server| u64::from(server.size.vcpus)).sum();
        let message = format!(
            "{} (compute host) has {} server(s) with {ram_mib} MiB and {vcpus} vCPUs that would find no room on \
             the other hosts if it failed",
            host.name,
            stranded.len()
        );
        checks.push(HealthCheck { code: "CLOUD_FAILOVER_NO_ROOM".into(), message });
    }

    checks
}
