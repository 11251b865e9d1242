//! [`Model`]: the hosts as the planner sees them, ordered so that it finds the emptiest that fits quickly.

use super::plan::{MoveReason, Shares};
use crate::hosts::scheduler::{self, Conditions, RequestSpec};
use cloud_state::compute::{Host, Tables};
use std::collections::{BTreeMap, BTreeSet};

/// Shares of a host are counted in millionths.
pub const PERCENT: u64 = 10_000;

/// The position of a host in [`Model::hosts`].
pub type HostIndex = usize;

/// What a server takes, or all servers of a host.
#[derive(Clone, Copy, Debug, Default)]
pub struct Demand {
    pub ram_mib: u64,
    pub millicores: u64,
}

impl Demand {
    pub fn of(self, resource: MoveReason) -> u64 {
        match resource {
            MoveReason::Memory => self.ram_mib,
            MoveReason::Cpu => self.millicores,
        }
    }
}

#[derive(Clone, Debug)]
pub struct ModelHost {
    pub name: String,
    /// Neither part is zero.
    pub capacity: Demand,
    pub used: Demand,
    pub servers: usize,
    /// It may get servers.
    pub is_target: bool,
    /// The positions of its pools in [`Model::pools`].
    pools: Vec<usize>,
}

impl ModelHost {
    /// With no load on its processors yet.
    pub fn new(all: &Tables, host: &Host, is_target: bool) -> ModelHost {
        let used = scheduler::used(all, &host.name);
        let millicores = u64::from(scheduler::processors(host)) * 1000;
        ModelHost {
            name: host.name.clone(),
            capacity: Demand { ram_mib: scheduler::capacity(host).ram_mib, millicores },
            used: Demand { ram_mib: used.ram_mib, millicores: 0 },
            servers: used.servers,
            is_target,
            pools: Vec::new(),
        }
    }

    /// The share of this host that a demand is.
    pub fn share_of(&self, resource: MoveReason, demand: Demand) -> u64 {
        demand.of(resource).saturating_mul(100 * PERCENT) / self.capacity.of(resource)
    }

    pub fn share(&self, resource: MoveReason) -> u64 {
        self.share_of(resource, self.used)
    }

    /// Its share if it had one more server.
    pub fn share_with(&self, resource: MoveReason, server: Demand) -> u64 {
        self.share(resource) + self.share_of(resource, server)
    }

    pub fn shares(&self) -> Shares {
        let percent = |resource| (self.share(resource) + PERCENT / 2) / PERCENT;
        Shares {
            servers: self.servers,
            memory_percent: percent(MoveReason::Memory),
            cpu_percent: percent(MoveReason::Cpu),
        }
    }
}

/// The targets that pass the same filters of the scheduler, such as those of one zone.
#[derive(Debug, Default)]
struct Pool {
    by_memory: BTreeSet<(u64, HostIndex)>,
    by_cpu: BTreeSet<(u64, HostIndex)>,
}

impl Pool {
    fn insert(&mut self, index: HostIndex, host: &ModelHost) {
        self.by_memory.insert((host.share(MoveReason::Memory), index));
        self.by_cpu.insert((host.share(MoveReason::Cpu), index));
    }

    fn remove(&mut self, index: HostIndex, host: &ModelHost) {
        self.by_memory.remove(&(host.share(MoveReason::Memory), index));
        self.by_cpu.remove(&(host.share(MoveReason::Cpu), index));
    }
}

#[derive(Debug, Default)]
pub struct Model {
    pub hosts: Vec<ModelHost>,
    pools: Vec<Pool>,
    pool_of_members: BTreeMap<Vec<HostIndex>, usize>,
    pool_of_spec: BTreeMap<RequestSpec, usize>,
}

impl Model {
    pub fn new(hosts: Vec<ModelHost>) -> Model {
        Model { hosts, ..Model::default() }
    }

    /// The pool of a server, and how many hosts were read to find it. Few servers need one of their own.
    pub fn pool_for(&mut self, all: &Tables, spec: &RequestSpec) -> (usize, usize) {
        let lasting = spec.without_placement();
        if let Some(pool) = self.pool_of_spec.get(&lasting) {
            return (*pool, 0);
        }

        let conditions = Conditions::new(all, &lasting);
        let passes = |host: &ModelHost| {
            host.is_target && all.hosts.get(&host.name).is_some_and(|host| conditions.passes_filters(host))
        };
        let members: Vec<HostIndex> = (0..self.hosts.len()).filter(|n| passes(&self.hosts[*n])).collect();
        drop(conditions);

        let pool = self.pool_of_members.get(&members).copied().unwrap_or_else(|| self.add_pool(members));
        self.pool_of_spec.insert(lasting, pool);
        (pool, self.hosts.len())
    }

    fn add_pool(&mut self, members: Vec<HostIndex>) -> usize {
        let position = self.pools.len();
        let mut pool = Pool::default();
        for &index in &members {
            self.hosts[index].pools.push(position);
            pool.insert(index, &self.hosts[index]);
        }

        self.pools.push(pool);
        self.pool_of_members.insert(members, position);
        position
    }

    /// The hosts of a pool whose share of a resource is below a bound, the emptiest first.
    pub fn below(&self, pool: usize, resource: MoveReason, bound: u64) -> impl Iterator<Item = HostIndex> {
        let ordered = match resource {
            MoveReason::Memory => &self.pools[pool].by_memory,
            MoveReason::Cpu => &self.pools[pool].by_cpu,
        };
        ordered.range(..(bound, 0)).map(|(_, index)| *index)
    }

    pub fn move_server(&mut self, server: Demand, source: HostIndex, target: HostIndex) {
        self.change(source, |host| {
            host.used.ram_mib -= server.ram_mib;
            host.used.millicores -= server.millicores;
            host.servers -= 1;
        });
        self.change(target, |host| {
            host.used.ram_mib += server.ram_mib;
            host.used.millicores += server.millicores;
            host.servers += 1;
        });
    }

    fn change(&mut self, index: HostIndex, change: impl FnOnce(&mut ModelHost)) {
        let host = &mut self.hosts[index];
        for &pool in &host.pools {
            self.pools[pool].remove(index, host);
        }

        change(host);
        for &pool in &host.pools {
            self.pools[pool].insert(index, host);
        }
    }
}
