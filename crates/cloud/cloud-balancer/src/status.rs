//! Statuses and statistics. None is stored: they follow from what a balancer's host has reported.

use crate::kind::{ResourceKind, children, monitor_of, of_path, pools_of};
use cloud_api::Success;
use cloud_api::balancer::{self as api, Operating, Provisioning, Status};
use cloud_state::balancer::{
    Balancer, Listener, Member, Monitor, Observed, Placement, Pool, Resource, Tables,
};
use cloud_state::{Ctx, Halt, State};

/// The statuses of one balancer and its parts.
pub struct Statuses<'s> {
    pub all: &'s Tables,
    balancer: Option<&'s Resource<Balancer>>,
    placement: Option<&'s Placement>,
    observed: Option<&'s Observed>,
    is_host_alive: bool,
}

/// The status of a whole: `ERROR` if all its parts have failed, `DEGRADED` if some have.
pub fn summary(parts: impl Iterator<Item = Operating>) -> Operating {
    let parts: Vec<_> = parts.filter(|part| *part != Operating::Offline).collect();
    match parts.iter().filter(|part| **part == Operating::Error).count() {
        0 if !parts.contains(&Operating::Degraded) => Operating::Online,
        failed if failed == parts.len() => Operating::Error,
        _ => Operating::Degraded,
    }
}

impl<'s> Statuses<'s> {
    pub fn of(state: &'s State, id: &str) -> Statuses<'s> {
        let all = &state.balancer;
        let placement = all.placements.get(id);
        let is_host_alive = placement.and_then(|p| state.network.hosts.get(&p.host)).is_some_and(|h| h.alive);
        Statuses {
            all,
            balancer: all.balancers.get(id),
            placement,
            observed: all.observed.get(id),
            is_host_alive,
        }
    }

    /// Whether a member passes its monitor, if it has been probed.
    pub fn health(&self, member: &str) -> Option<bool> {
        self.observed?.health.get(member).copied()
    }

    /// False: no part needs a check to know that none has failed.
    pub fn has_failed_members(&self) -> bool {
        self.observed.is_some_and(|observed| observed.health.values().any(|is_up| !is_up))
    }

    fn applied(&self) -> u64 {
        self.observed.map_or(0, |observed| observed.revision)
    }

    /// Why the balancer is not as it should be, and will not become so by waiting.
    pub fn fault(&self) -> Option<&'s str> {
        let placement = self.placement?;
        match self.applied() >= placement.revision {
            _ if placement.host.is_empty() => Some("No living host has the load balancer's networks."),
            true => self.observed?.fault.as_deref(),
            false => (!self.is_host_alive).then_some("The load balancer's host is down."),
        }
    }

    pub fn operating<T: ResourceKind>(&self, row: &Resource<T>) -> Operating {
        let is_running =
            self.applied() >= row.revisions[0] && self.placement.is_some_and(|p| !p.host.is_empty());
        match row.is_up && is_running && self.balancer.is_some_and(|balancer| balancer.is_up) {
            true => T::operating(self, row),
            false => Operating::Offline,
        }
    }

    pub fn status<T: ResourceKind>(&self, row: &Resource<T>) -> Status {
        let needed = self.placement.filter(|p| p.id == row.id).map_or(row.revisions[1], |p| p.revision);
        let provisioning_status = match self.applied() {
            applied if applied <= needed && self.fault().is_some() => Provisioning::Error,
            applied if applied >= needed => Provisioning::Active,
            applied if applied < row.revisions[0] => Provisioning::PendingCreate,
            _ => Provisioning::PendingUpdate,
        };

        let id = row.id.clone();
        let name = row.name.clone();
        Status { id, name, provisioning_status, operating_status: self.operating(row) }
    }
}

/// `GET .../loadbalancers/{id}/status`.
pub fn tree(ctx: &Ctx<'_>, state: &State) -> Result<Success<api::StatusResponse>, Halt> {
    let balancer = of_path::<Balancer>(ctx, state)?;
    let all = &state.balancer;
    let statuses = Statuses::of(state, &balancer.id);
    let member = |m: &Resource<Member>| api::MemberStatus {
        status: statuses.status(m),
        address: m.settings.address.to_string(),
        protocol_port: m.settings.port,
    };

    let monitor =
        |m: &Resource<Monitor>| api::MonitorStatus { status: statuses.status(m), kind: m.settings.kind };
    let pool = |p: &Resource<Pool>| api::PoolStatus {
        status: statuses.status(p),
        health_monitor: monitor_of(all, &p.id).map(monitor),
        members: children(all, &p.id).map(member).collect(),
    };

    let listener = |l: &Resource<Listener>| api::ListenerStatus {
        status: statuses.status(l),
        pools: pools_of(all, l).map(pool).collect(),
    };
    let listeners = children(all, &balancer.id).map(listener).collect();
    let loadbalancer = api::BalancerStatus { status: statuses.status(balancer), listeners };
    Ok(Success::new(api::StatusResponse { statuses: api::StatusTree { loadbalancer } }))
}

/// `GET .../{id}/stats` of a balancer or a listener.
pub fn stats<T: ResourceKind>(ctx: &Ctx<'_>, state: &State) -> Result<Success<api::StatsResponse>, Halt> {
    let row = of_path::<T>(ctx, state)?;
    let all = state.balancer.observed.get(&row.balancer).into_iter().flat_map(|observed| &observed.stats);
    let own: Vec<_> =
        all.filter(|(id, _)| row.id == row.balancer || row.id == **id).map(|(_, s)| s).collect();
    let [total_connections, bytes_in, bytes_out, request_errors] =
        [0, 1, 2, 3].map(|n| own.iter().map(|stats| stats.totals[n]).fold(0, u64::saturating_add));
    let active_connections = own.iter().map(|stats| stats.active).fold(0, u64::saturating_add);
    let stats = api::Stats { active_connections, total_connections, bytes_in, bytes_out, request_errors };
    Ok(Success::new(api::StatsResponse { stats }))
}
