//! Live migration: a host's part in one, what it reports of it, and the messages between the two agents.
//!
//! The target decides the outcome. Once the guest may have run there, the migration only goes forward.

use serde::{Deserialize, Serialize};

/// Where an agent takes migrations. It changes with each start of the agent.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct Endpoint {
    /// `IP:PORT`.
    pub address: String,
    /// The fingerprint of the certificate that it shows.
    pub certificate: String,
}

/// A host's part in a live migration. While it has one, it neither starts nor resumes the guest by itself.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Migration {
    /// A UUID.
    pub id: String,
    /// Which of the two hosts this is.
    pub role: Role,
    /// How far the cloud lets it go.
    pub phase: Phase,
    /// The other host's agent.
    pub peer: Endpoint,
    /// The source proves itself to the target with it.
    pub secret: String,
    /// The source pauses the guest, so that the copy comes to an end.
    pub force_complete: bool,
}

/// One of the two hosts.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// The guest leaves it.
    Source,
    /// The guest comes to it.
    Target,
}

/// What the cloud has committed.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    /// Both hosts get ready, and say so.
    Preparing,
    /// The source copies the memory, and the target may start the guest.
    Running,
    /// Both hosts give up, unless the guest has been handed over.
    Aborting,
}

/// What a host says of its part.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// As [`Migration::id`].
    pub id: String,
    /// How far it is.
    pub status: Status,
}

/// How far a host is with its part.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum Status {
    /// The copy can begin.
    Ready,
    /// Of the source: it copies.
    Copying(Progress),
    /// Of the source: the guest may have been handed over, and only the target knows. With the reason.
    InDoubt(String),
    /// Of the target: the guest may have run here. This is final.
    Arrived,
    /// The guest has not run on the target, and never will. With the reason. This is final.
    Failed(String),
}

/// Bytes of the guest's memory.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// All of them.
    pub total: u64,
    /// Those that were sent. A page that the guest writes is sent again.
    pub processed: u64,
    /// Those that are still to send.
    pub remaining: u64,
}

/// A request of the source's agent to the target's.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct PeerRequest {
    /// As [`Migration::id`].
    pub migration: String,
    /// What the target shall do.
    pub step: PeerStep,
}

/// The target's two steps, with the cookies of the source's libvirt.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum PeerStep {
    /// Start a QEMU that waits for the memory.
    Prepare {
        /// The running domain.
        xml: String,
        /// Of Begin.
        cookie: String,
    },
    /// All memory is sent: run the guest. It may be asked again.
    Finish {
        /// Of Perform.
        cookie: String,
    },
}

/// The response to a [`PeerRequest`].
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum PeerResponse {
    /// QEMU waits. With the cookie for Perform.
    Prepared(String),
    /// As [`Status::Arrived`].
    Arrived,
    /// As [`Status::Failed`].
    Failed(String),
    /// The target has no part in this migration, or none any more. That says nothing about the outcome.
    Unknown,
}
