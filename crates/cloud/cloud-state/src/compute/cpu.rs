//! The records about CPU models: the cloud's choice, and each host's processor.

use crate::table::Row;
use host_state::cpu::{CpuChoice, Processor};
use levels::CloudLevel;
use serde::{Deserialize, Serialize};

/// The choice for all hosts whose aggregates have none. There is at most one such record.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct CloudCpu {
    pub choice: CpuChoice,
    /// The last choice that was taken from a `cloud.conf`. So a restart does not take back a command.
    pub from_file: Option<CpuChoice>,
}

impl CloudCpu {
    pub const KEY: &'static str = "choice";
}

impl Row for CloudCpu {
    const PREFIX: &'static str = "compute/cloud-cpu/";
    const SINCE: CloudLevel = CloudLevel::V3;

    fn key(&self) -> String {
        CloudCpu::KEY.to_owned()
    }
}

/// A host's processor, as its agent has last reported it. It is no part of the host's facts, which lack the
/// processor for a moment after each start of the agent: just when guests start.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct HostCpu {
    pub host: String,
    pub processor: Processor,
}

impl Row for HostCpu {
    const PREFIX: &'static str = "compute/host-cpu/";
    const SINCE: CloudLevel = CloudLevel::V3;

    fn key(&self) -> String {
        self.host.clone()
    }
}
