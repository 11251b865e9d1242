//! The steward: it watches the cluster, tells the operator, and runs schedules (`docs/design/steward.md`).
//!
//! Ring 4, around `steward-core`. One runs beside each monitor (`daemon`). This crate also has the commands
//! `loligo notify`, `schedule`, `backup`, `acme`, `steward` and `support-bundle`.

mod accounts;
mod acme;
mod api;
pub mod bundle;
mod check;
pub mod cli;
mod cloud;
mod cluster;
mod contents;
mod daemon;
mod deliver;
mod disk_health;
mod drill;
mod file_systems;
mod full_pools;
mod jobs;
mod join;
mod key_pair;
mod lost_snapshots;
mod nfs_exports;
mod notifier;
mod other_clusters;
mod pause;
mod probes;
mod quorum;
mod requests;
mod restore;
mod saved;
mod settings_copy;
mod smtp;
mod stalls;
mod verification;
mod webhook_queues;

pub use cluster::{Cluster, ClusterArgs};
pub use join::join_cloud;
pub use restore::Report;
pub use steward_core::keys::REBUILT as REBUILT_KEY;

/// True for a config-key that a running steward, or its joining a cloud, writes anew. A saved value is
/// outdated.
pub fn is_renewed_key(key: &str) -> bool {
    use steward_core::restorable::{Validity, validity};
    use steward_core::verification::Verification;
    use steward_core::{CloudLink, Entry};

    validity(key) == Some(Validity::Now)
        || key.starts_with(&Verification::key(""))
        || key == CloudLink::key(CloudLink::NAME)
        || key.starts_with(steward_core::certificates::PREFIX)
        || key == tls_core::acme::S3_CONFIG_KEY
}

/// The folder of a steward of the Debian package.
pub const PACKAGE_FOLDER: &str = "/var/lib/loligo/steward";
