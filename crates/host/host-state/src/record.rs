//! A host's record in RADOS: the storage's second opinion on whether the host lives.
//!
//! The agent renews the record whether or not it reaches the cloud. Only a change counts, so the two need no
//! common clock. From format level 5 on.

use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The RADOS namespace of the records. It keeps them out of the listings of their pool.
pub const NAMESPACE: &str = "loligo";
/// Holds the [`HostRecord`]. A full cluster still takes an xattr.
pub const XATTR: &[u8] = b"agent";
/// The pause between two renewals.
pub const RENEWAL_INTERVAL: Duration = Duration::from_secs(2);

/// An object in the cloud's own cluster.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct RadosObject {
    pub pool: String,
    pub name: String,
}

/// What an agent writes, as JSON.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub struct HostRecord {
    /// Differs from that of the renewal before.
    pub renewal: u64,
    pub state: AgentState,
}

/// What an agent says of itself in its [`HostRecord`].
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum AgentState {
    Running,
    /// The host reaches neither the cloud nor most hosts, and closes its routers and ports.
    CutOff,
    /// It was told to stop, so this is its last renewal.
    Stopped,
}
