//! [`Planner`]: the moves that rebalance the hosts. Pure: the records, the loads and the time give the plan.
//!
//! It plays each move on a copy of the records, so the scheduler judges every later one as it will find it.
//! It works in slices, because its caller must go on serving the cloud.
//!
//! Invariant: a move either lowers the load above [`BUSY`], or adds none and lowers the fuller of its two
//! hosts. So under a steady load no series of moves leads back to an earlier placement.

use super::eligibility;
use super::model::{Demand, HostIndex, Model, ModelHost, PERCENT};
use super::plan::MoveReason::{Cpu, Memory};
use super::plan::{HostShares, MoveReason, Obstacle, PlannedMove, RebalancePlan};
use crate::hosts::overcommit;
use crate::hosts::scheduler::{self, Conditions};
use cloud_state::compute::{Loads, Server, ServersBy};
use cloud_state::{Owned, State, Timestamp};
use host_state::Power;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// A host whose processors are busier gives servers away.
const BUSY: u64 = 80 * PERCENT;
/// No move makes a host busier. The gap to [`BUSY`] keeps a load that wavers from moving anything.
const TARGET_BUSY_MAX: u64 = 70 * PERCENT;
/// A move that relieves a busy host by less is not worth a migration.
const RELIEF_MIN: u64 = PERCENT;
/// A server is offered to so many hosts, the emptiest that pass its filters.
const TARGETS_MAX: usize = 64;

/// Busy hosts come first, and then the fullest.
type Urgency = (bool, u64);

fn urgency(host: &ModelHost) -> Urgency {
    let is_busy = host.share(Cpu) > BUSY;
    (is_busy, host.share(if is_busy { Cpu } else { Memory }))
}

#[derive(Debug)]
pub struct Planner {
    /// The records as the moves so far will leave them.
    state: State,
    /// The hosts' available memory is as the moves so far may leave it.
    loads: Loads,
    now: Timestamp,
    threshold: u64,
    model: Model,
    /// The share of memory that each host would have if all were even.
    mean_memory: u64,
    /// The share of memory of the emptiest target, at most.
    least_memory: u64,
    /// The hosts that this pass has yet to look at.
    sources: BTreeSet<(Urgency, HostIndex)>,
    /// A move may make room for a server that has found none, so another pass follows.
    has_pass_moved: bool,
    moved: BTreeSet<String>,
    plan: RebalancePlan,
    /// Servers and hosts that the present slice has looked at.
    work: usize,
}

impl Planner {
    /// `threshold` is in percentage points. A host takes servers once it has been up and enabled for
    /// `settling`.
    pub fn new(state: &State, loads: Loads, now: Timestamp, threshold: u8, settling: Duration) -> Planner {
        let all = &state.compute;
        let mut plan = RebalancePlan::default();
        let mut hosts = Vec::new();
        for host in all.hosts.iter() {
            match eligibility::host_obstacle(all, host) {
                Some(why) => drop(plan.hosts_left_out.insert(host.name.clone(), why.to_owned())),
                None => hosts.push(ModelHost::new(all, host, now.since(host.since) >= settling)),
            }
        }

        let positions: BTreeMap<String, HostIndex> =
            hosts.iter().enumerate().map(|(index, host)| (host.name.clone(), index)).collect();
        for server in loads.millicores.keys().filter_map(|id| all.servers.get(id)) {
            if let Some(index) = server.host.as_ref().and_then(|host| positions.get(host)) {
                hosts[*index].used.millicores += demand(&loads, server).millicores;
            }
        }

        for host in &hosts {
            plan.hosts.push(HostShares {
                host: host.name.clone(),
                before: host.shares(),
                after: host.shares(),
            });
        }

        let used_mib: u64 = hosts.iter().map(|host| host.used.ram_mib).sum();
        let capacity_mib: u64 = hosts.iter().map(|host| host.capacity.ram_mib).sum();
        let mut planner = Planner {
            state: state.clone(),
            loads,
            now,
            threshold: u64::from(threshold) * PERCENT,
            model: Model::new(hosts),
            mean_memory: used_mib.saturating_mul(100 * PERCENT) / capacity_mib.max(1),
            least_memory: 0,
            sources: BTreeSet::new(),
            has_pass_moved: false,
            moved: BTreeSet::new(),
            plan,
            work: 0,
        };
        planner.begin_pass();
        planner
    }

    /// Looks at about so many servers and hosts. True when the plan is complete.
    pub fn advance(&mut self, work: usize) -> bool {
        self.work = 0;
        while self.work < work {
            match self.sources.pop_last() {
                Some((_, source)) => self.relieve(source),
                None if self.has_pass_moved => self.begin_pass(),
                None => return true,
            }
        }

        false
    }

    pub fn moves(&self) -> &[PlannedMove] {
        &self.plan.moves
    }

    /// The plan so far.
    pub fn into_plan(mut self) -> RebalancePlan {
        for (shown, host) in self.plan.hosts.iter_mut().zip(&self.model.hosts) {
            shown.after = host.shares();
        }
        self.plan
    }

    fn begin_pass(&mut self) {
        let hosts = &self.model.hosts;
        let targets = hosts.iter().filter(|host| host.is_target);
        self.least_memory = targets.map(|host| host.share(Memory)).min().unwrap_or(u64::MAX);
        self.sources = hosts.iter().enumerate().map(|(index, host)| (urgency(host), index)).collect();
        self.has_pass_moved = false;
        self.plan.staying.clear();
    }

    /// Moves one server off a host that is too busy or too full, if there is a better place for one.
    fn relieve(&mut self, source: HostIndex) {
        let host = &self.model.hosts[source];
        let mut reasons = Vec::new();
        if host.share(Cpu) > BUSY {
            reasons.push(Cpu);
        }
        if host.share(Memory).saturating_sub(self.threshold) > self.least_memory {
            reasons.push(Memory);
        }

        let mut staying = BTreeMap::new();
        for reason in reasons {
            for id in self.candidates(source, reason) {
                match self.find_target(&id, source, reason) {
                    Ok(target) => return self.add_move(&id, source, target, reason),
                    Err(obstacle) => drop(staying.insert(id, obstacle)),
                }
            }
        }

        for obstacle in staying.into_values() {
            *self.plan.staying.entry(obstacle).or_default() += 1;
        }
    }

    /// A host's servers: first the one that comes closest to what the host has too much, which needs the
    /// fewest migrations.
    fn candidates(&self, source: HostIndex, reason: MoveReason) -> Vec<String> {
        let host = &self.model.hosts[source];
        let goal = if reason == Cpu { TARGET_BUSY_MAX } else { self.mean_memory };
        let excess = host.share(reason).saturating_sub(goal);

        let mut ranked = Vec::new();
        for server in self.state.compute.servers.by(ServersBy::Host(&host.name)) {
            let share = host.share_of(reason, demand(&self.loads, server));
            let relief_min = if reason == Cpu { RELIEF_MIN } else { 1 };
            if share >= relief_min && !self.moved.contains(&server.id) {
                ranked.push((share.abs_diff(excess), server.size.ram_mib, &server.id));
            }
        }

        ranked.sort_unstable();
        ranked.into_iter().map(|(_, _, id)| id.clone()).collect()
    }

    fn find_target(
        &mut self,
        id: &str,
        source: HostIndex,
        reason: MoveReason,
    ) -> Result<HostIndex, Obstacle> {
        self.work += 1;
        let all = &self.state.compute;
        let server = all.servers.get(id).ok_or(Obstacle::NotActive)?;
        let spec = eligibility::spec(&self.state, server, self.now)?;
        let (pool, hosts_read) = self.model.pool_for(all, &spec);
        self.work += hosts_read;

        let source = &self.model.hosts[source];
        let demand = demand(&self.loads, server);
        let (before_max, memory_after_max) = match reason {
            Cpu => (TARGET_BUSY_MAX, u64::MAX),
            // Without the margin a large server would only carry the imbalance to the other host.
            Memory => {
                let full = source.share(Memory);
                (full - self.threshold, full - self.threshold / 2)
            }
        };

        let mut conditions = None;
        for index in self.model.below(pool, reason, before_max).take(TARGETS_MAX) {
            let target = &self.model.hosts[index];
            let is_better = target.share_with(Cpu, demand) <= TARGET_BUSY_MAX
                && target.share_with(Memory, demand) <= memory_after_max;
            if !is_better || !scheduler::keeps_group(&spec, &source.name, &target.name) {
                continue;
            }

            let conditions = conditions.get_or_insert_with(|| Conditions::new(all, &spec));
            let available_mib = self.loads.available_mib.get(&target.name).copied();
            let Some(host) = all.hosts.get(&target.name) else { continue };
            if conditions.admits(host) && overcommit::is_safe(all, host, demand.ram_mib, available_mib) {
                return Ok(index);
            }
        }

        Err(Obstacle::NoTarget)
    }

    fn add_move(&mut self, id: &str, source: HostIndex, target: HostIndex, reason: MoveReason) {
        let Some(mut server) = self.state.compute.servers.get(id).map(Owned::for_cloud) else { return };
        let planned = PlannedMove {
            server: server.id.clone(),
            name: server.name.clone(),
            source: self.model.hosts[source].name.clone(),
            target: self.model.hosts[target].name.clone(),
            reason,
        };

        self.sources.remove(&(urgency(&self.model.hosts[target]), target));
        self.model.move_server(demand(&self.loads, &server), source, target);
        for index in [source, target] {
            self.sources.insert((urgency(&self.model.hosts[index]), index));
        }

        if let Some(mib) = self.loads.available_mib.get_mut(&planned.target) {
            *mib = mib.saturating_sub(server.size.ram_mib);
        }

        server.host = Some(planned.target.clone());
        self.state.compute.servers.put(server);
        self.moved.insert(planned.server.clone());
        self.plan.moves.push(planned);
        self.has_pass_moved = true;
    }
}

/// A guest that has not been measured counts as idle.
fn demand(loads: &Loads, server: &Server) -> Demand {
    let measured = loads.millicores.get(&server.id).filter(|_| server.power == Power::Running);
    Demand { ram_mib: server.used().ram_mib, millicores: measured.copied().unwrap_or(0).into() }
}
