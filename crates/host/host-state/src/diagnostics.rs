//! [`Counters`]: what the hypervisor has counted of a running guest.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Figures by libvirt's names for them, such as `rd.bytes`.
pub type Figures = BTreeMap<String, u64>;

/// The reply to [`crate::QuestionKind::Diagnostics`].
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// Of each processor.
    pub cpus: Vec<Figures>,
    /// In KiB.
    pub memory: Figures,
    /// By the disks' targets.
    pub disks: BTreeMap<String, Figures>,
    /// By the taps of the network cards.
    pub interfaces: BTreeMap<String, Figures>,
}
