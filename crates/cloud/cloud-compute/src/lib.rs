//! Compute: virtual machines, and the hosts that run them (Nova's API v2.1, microversions to 2.96).
//!
//! Ring 2. Its records are in [`cloud_state::compute`].
//! - `routes`: paths with their rules. `policy`: the rules. `input`: how bodies are read.
//! - `create`, `mapping`: from a request to servers. `scheduler`: their hosts. `view`, `lists`: how clients
//!   see them. `filters`, `query`: what a list is asked for. `usage`: what they have used.
//! - `actions`: all that can be done to a server. `action_steps`: how each begins. `tasks`: how it is done.
//! - `resize`: another size or host, and back. `local_disks`: what that does to disks. `reset`: how a task is
//!   broken off.
//! - `snapshots`: images and backups of a server. `image_volumes`: volumes from those. `diagnostics`:
//!   counters.
//! - `server_snapshots`: snapshots of all disks of a server, with rollback. `snapshot_steps`: how their tasks
//!   go on. `snapshot_disks`: the disks in them.
//! - `restores`: disks get their content back from a backup of the steward.
//! - `moves`: how a move to another host begins. `live_migration`: the phases of a live one. `migrations`:
//!   their records. `migration_api`: how administrators see them. `drain`: all moves that empty a host.
//! - `fence`: what happens to a host that fails. `evacuate`: and to its servers.
//! - `desired`: what a host should have. `agents`: what it reports.
//! - [`adopt`]: servers of another cloud. `tpm`: the state of guests' TPMs.
//! - `tls`: the settings of TLS, and what agents need of them.
//! - `hardware`: the machine that image, flavor and volumes give a server.
//! - `guest`, `password`: what a guest is told, and tells. `formats`: its local disks' file systems.
//! - `other_services`: all that compute needs from other services. `events`: what they may tell it. The calls
//!   that only pass a request on to them are in [`cloud_proxies`].
//! - `flavors`, `keys`, `quotas`, `aggregates`, `hypervisors`, `groups`: a file for each kind of resource.
//!   `public_keys`: the check of an imported key. `aggregate_specs`: which aggregates a flavor asks for.

mod action_steps;
mod actions;
pub mod adopt;
mod agents;
mod aggregate_specs;
mod aggregates;
mod attach;
mod common;
mod consoles;
mod create;
mod desired;
mod diagnostics;
mod drain;
mod evacuate;
mod events;
mod fence;
mod filters;
mod flavors;
mod formats;
mod groups;
mod guest;
mod hardware;
mod history;
mod housekeeping;
mod hypervisors;
mod image_volumes;
mod input;
mod keys;
mod level;
mod lists;
mod live_migration;
mod local_disks;
mod logins;
mod mapping;
mod metrics;
mod migration_api;
mod migrations;
mod moves;
mod operator;
mod other_services;
mod password;
mod policy;
pub mod public_keys;
mod query;
mod quotas;
mod reset;
mod resize;
mod restores;
mod routes;
mod scheduler;
mod server_snapshots;
mod servers;
mod snapshot_disks;
mod snapshot_steps;
mod snapshots;
mod steward;
mod tasks;
mod tls;
mod tpm;
mod usage;
mod versions;
mod view;

pub use cloud_api::compute::snapshots::UNDO_SNAPSHOT;
pub use cloud_state::compute::{BEFORE_RESIZE, DiskJob, FenceJob, FileSystem, NewDisk};
pub use cloud_state::compute::{Server as ServerRecord, TlsSettings};
pub use drain::{DrainProgress, DrainReport, drain, enable, is_back_from_drain};
pub use hardware::cpu::follow_cloud_conf;
pub use hardware::{HostSettings, HostsReport};
pub use housekeeping::housekeeping;
pub use level::finalize;
pub use logins::follow as follow_logins;
pub use metrics::GAUGES;
pub use operator::images;
pub use scheduler::{VCPU_RATIO, used};
pub use snapshot_steps::follow_guests;
pub use versions::Alias;

use cloud_state::feed::Changes;
use cloud_state::jobs::{Job, JobOutcome, JobUpdate};
use cloud_state::{Service, State};
use http_core::Form;
use types::Utime;

fn jobs(state: &State, _: Utime, changes: &Changes) -> JobUpdate {
    let mut update = tasks::jobs(state, changes);
    fence::add_jobs(state, changes, &mut update);
    update
}

fn finished(state: &mut State, now: Utime, job: &Job, outcome: &JobOutcome) {
    tasks::finished(state, now, job, outcome);
    snapshot_steps::finished(state, now.into(), job, outcome);
    fence::finished(state, now.into(), job, outcome);
    restores::finished(state, now.into(), job, outcome);
}

/// Compute, as the catalogue and the paths know it.
pub const SERVICE: Service = Service {
    kind: "compute",
    name: "nova",
    endpoint: "/v2.1",
    prefix: "/compute",
    port: 8774,
    form: Form::Keyed,
    microversions: Some(versions::VERSIONS),
    routes: routes::ROUTES,
    absent: routes::ABSENT,
    rules: policy::RULES,
    jobs,
    finished,
};
