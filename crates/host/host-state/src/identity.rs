//! How a host comes to open its guests' disks under its [`HostIdentity`]. From format level 5 on.
//!
//! The host reports each stage, and acts on it only when the cloud has committed it. So no later agent can
//! start a guest without the identity after an earlier one has called it complete.

use serde::{Deserialize, Serialize};
pub use types::host_identity::HostIdentity;

/// How far a host is. It never goes back.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[serde(rename_all = "snake_case")]
pub enum IdentityStage {
    /// The agent finds out whether the monitors know identities.
    Offered,
    /// They do. Each guest that starts now has it.
    Accepted,
    /// No guest is left that started earlier, so it fences them all.
    Complete,
}

/// A host's identity in the cloud's own cluster.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub struct Identity {
    pub number: u32,
    pub stage: IdentityStage,
}

impl Identity {
    /// The identity, if the host has come as far as this.
    pub fn at(self, stage: IdentityStage) -> Option<HostIdentity> {
        (self.stage >= stage).then(|| HostIdentity::new(self.number))
    }
}
