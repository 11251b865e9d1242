//! What the steward decides: who leads, which work is due, and who is notified of what
//! (`docs/design/steward.md`).
//!
//! Ring 2. The operator's [`Settings`] and the steward's [`State`] lie in the monitors' key store. One
//! steward holds the [`Lease`], and each of its writes renews that. Not here: probes, jobs and mail
//! (`steward`).

#![forbid(unsafe_code)]

pub mod acme;
pub mod advice;
pub mod alerts;
pub mod catalog;
pub mod certificates;
mod described;
pub mod devices;
pub mod differences;
pub mod disk_jobs;
pub mod disk_services;
pub mod drills;
mod entry;
pub mod expiry;
pub mod fs_schedules;
pub mod keys;
mod lease;
pub mod mirrors;
pub mod notice;
pub mod on_request;
mod origin;
pub mod ownership;
pub mod pause;
mod rate;
pub mod requests;
pub mod restorable;
pub mod restores;
mod runs;
mod selector;
mod settings;
#[cfg(test)]
mod simulation;
pub mod standby;
mod state;
pub mod text;
pub mod verification;
pub mod webhook;

pub use described::{Described, Fields, Table};
pub use entry::Entry;
pub use lease::{Election, Lease};
pub use origin::Origin;
pub use rate::Rate;
pub use runs::{INTERRUPTED, Outcome, Runs, STALLED};
pub use selector::Selector;
pub use settings::{
    CloudLink, ClusterName, Damping, Gateway, Job, LOCAL_STORE, MANUAL, PACKAGE_USER, Schedule, Settings,
    StoreSettings, Target, check_name, check_package_folder,
};
pub use state::{Check, State};

/// For a request that nobody would execute.
pub const NO_STEWARD: &str =
    "no steward runs: `loligo deploy apply cluster.toml` and `loligo up --steward` start one";
