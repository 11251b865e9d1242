//! Certificates by ACME (`docs/design/tls.md`).
//!
//! The leading steward orders them (`leader`, `order`), and gives the cloud its own (`delivery`). Every
//! steward answers HTTP challenges, and gives the web page on its host the certificate (`host`).

mod delivery;
mod dns_hook;
mod host;
mod leader;
mod order;
mod transport;

pub use host::{AcmeHost, HostArgs};
pub use leader::AcmeLeader;

use crate::Cluster;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;
use steward_core::acme::Acme;
use steward_core::{Entry, Settings};

/// What the leader knows in one of its rounds.
pub struct Round {
    pub cluster: Cluster,
    pub settings: Settings,
    /// The steward's own folder.
    pub dir: PathBuf,
    /// The time between two rounds.
    pub interval: Duration,
    /// The names of all stewards that should run.
    pub stewards: BTreeSet<String>,
}

/// Settings that cannot be read raise `STEWARD_SETTINGS`. They must not count as removed, which would
/// withdraw the certificates.
fn has_unreadable_settings(settings: &Settings) -> bool {
    settings.refused.contains_key(&Acme::key(Acme::NAME))
}
