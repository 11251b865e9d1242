//! [`Host`]: a machine that runs servers, with an agent. Its free capacity is not here: that is summed up by
//! an index of its servers.

use crate::feed::{Generations, Topic};
use crate::index::{Entries, IndexKey};
use crate::table::{Migration, Row};
use crate::timestamp::Timestamp;
use host_state::Facts;
use host_state::hardware::is_default;
use host_state::ratio::Ratio;
use levels::CloudLevel;
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Host {
    pub name: String,
    /// Its id as a hypervisor, and as a resource provider.
    pub uuid: String,
    /// Its id as a service.
    pub service: String,
    pub number: u32,
    /// Keyed hash of the secret that its agent proves itself with.
    pub secret: String,
    /// As its agent reported; none before it came for the first time.
    pub facts: Option<Facts>,
    /// New servers may go there.
    pub enabled: bool,
    pub disabled_reason: Option<String>,
    /// An operator says that it is down, whatever the agent says.
    pub forced_down: bool,
    /// Its agent has sent a heartbeat lately. (When, only the leader knows: heartbeats are not in the log.)
    pub up: bool,
    pub since: Timestamp,
    /// Rises with the facts: placement's `generation`.
    pub generation: u64,
    #[serde(default, skip_serializing_if = "is_default")]
    pub reserved: Reserved,
    #[serde(default, skip_serializing_if = "is_default")]
    pub ratios: AllocationRatios,
}

/// How many times a host gives out what it has not reserved.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub struct AllocationRatios {
    pub cpu_allocation_ratio: Ratio,
    pub ram_allocation_ratio: Ratio,
}

impl Default for AllocationRatios {
    /// Nova's. Stored hosts rely on it.
    fn default() -> AllocationRatios {
        AllocationRatios { cpu_allocation_ratio: Ratio::FOUR, ram_allocation_ratio: Ratio::ONE }
    }
}

/// What a host keeps from its servers: for the system, and for other daemons.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reserved {
    /// Nova's `reserved_host_memory_mb`.
    pub memory_mib: u64,
    /// Nova's `reserved_host_cpus`.
    pub cpus: u32,
}

impl Default for Reserved {
    /// Nova's. Stored hosts rely on it.
    fn default() -> Reserved {
        Reserved { memory_mib: 512, cpus: 0 }
    }
}

impl Host {
    /// True when servers can be started there.
    pub fn is_up(&self) -> bool {
        self.up && !self.forced_down && self.facts.is_some()
    }
}

impl Row for Host {
    const PREFIX: &'static str = "compute/host/";
    const MIGRATIONS: &'static [Migration] = &[
        Migration {
            level: CloudLevel::V3,
            up: |_| {},
            down: |host| drop(host.as_object_mut().and_then(|fields| fields.shift_remove("reserved"))),
        },
        Migration {
            level: CloudLevel::V5,
            up: |_| {},
            down: |host| drop(host.as_object_mut().and_then(|fields| fields.shift_remove("ratios"))),
        },
    ];

    fn key(&self) -> String {
        self.name.clone()
    }

    fn index(&self, entries: &mut Entries<Host>) {
        entries.add(HostsBy::All).rank(self.number.into());
        entries.add(HostsBy::Uuid(&self.uuid));
        entries.add(HostsBy::Service(&self.service));
        entries.add(HostsBy::Number(&self.number.to_string()));
    }
}

/// The indexes of [`Host`].
#[derive(Hash)]
pub enum HostsBy<'a> {
    /// Ranked by number.
    All,
    Uuid(&'a str),
    Service(&'a str),
    /// In decimal, as paths have it.
    Number(&'a str),
}

impl IndexKey<Host> for HostsBy<'_> {}

/// How often something has changed for a host: its agent waits for the next number.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct Stamp {
    pub host: String,
    pub count: u64,
}

impl Row for Stamp {
    const PREFIX: &'static str = "compute/stamp/";

    fn key(&self) -> String {
        self.host.clone()
    }

    fn topics(&self, generations: &mut Generations) {
        generations.add(Topic::Host(&self.host), self);
    }
}

/// A domain that a host has to remove when it comes back: its server went on without it.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct Leftover {
    pub host: String,
    pub server: String,
    pub number: u32,
    /// It can never write: a live migration has given it up, or its host is fenced.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub is_inert: bool,
}

impl Leftover {
    pub fn key_of(host: &str, server: &str) -> String {
        format!("{host}/{server}")
    }
}

impl Row for Leftover {
    const PREFIX: &'static str = "compute/leftover/";

    fn key(&self) -> String {
        Leftover::key_of(&self.host, &self.server)
    }

    fn index(&self, entries: &mut Entries<Leftover>) {
        entries.extend((!self.is_inert).then_some(LeftoversBy::Server(&self.server)));
    }
}

/// The indexes of [`Leftover`].
#[derive(Hash)]
pub enum LeftoversBy<'a> {
    /// Those that may still write to its disks.
    Server(&'a str),
}

impl IndexKey<Leftover> for LeftoversBy<'_> {}
