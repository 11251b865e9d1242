//! [`HostFault`]: what is wrong with a host, where the next leader finds it.
//!
//! Invariant: no report of a host is acknowledged while the committed state calls it silent.

use crate::table::Row;
use crate::timestamp::Timestamp;
use levels::CloudLevel;
use serde::{Deserialize, Serialize};

types::string_enum! {
    /// The kinds of a [`HostFault`].
    HostFaultKind {
        /// Its agent had been silent for [`super::SUSPICION`] when this was written.
        Silent = "silent",
        /// Most hosts have booted, and this one has not been heard yet.
        Booting = "booting",
        /// Its agent says that the storage does not answer.
        NoStorage = "no storage",
    }
}

/// A host's present fault. Its next report replaces or removes it.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct HostFault {
    pub host: String,
    pub kind: HostFaultKind,
    pub since: Timestamp,
}

impl Row for HostFault {
    const PREFIX: &'static str = "compute/host-fault/";
    const SINCE: CloudLevel = CloudLevel::V5;

    fn key(&self) -> String {
        self.host.clone()
    }
}
