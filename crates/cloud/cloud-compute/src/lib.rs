//! Compute: virtual machines, and the hosts that run them (Nova's API v2.1, microversions to 2.96).
//!
//! Ring 2. Its records are in [`cloud_state::compute`].
//! - `routes`: paths with their rules. `policy`: the rules. `input`, `query`: how requests are read.
//! - `servers`: their creation, and how clients see them. `actions`: all that can be done to one.
//! - `hardware`: the machine that image, flavor and volumes give a server. `guests`: its inside.
//! - `snapshots`: copies of its disks. `migration`: its move to another host.
//! - `rebalance`: the moves that even the hosts out. `pci`: devices that are passed through.
//! - `hosts`: their agents, the scheduler, and fencing.
//! - `resources`: flavors, key pairs, server groups and quotas.
//! - `operator`: loligo's own calls for operators and the steward.
//! - `other_services`: all that compute needs from other services. The calls that only pass a request on to
//!   them are in [`cloud_proxies`].

mod actions;
mod common;
mod guests;
mod hardware;
mod hosts;
mod housekeeping;
mod input;
mod migration;
mod operator;
mod other_services;
mod pci;
mod policy;
mod query;
pub mod rebalance;
mod resources;
mod routes;
mod servers;
mod snapshots;
mod versions;

pub use actions::old_records::break_off_work;
pub use cloud_api::compute::snapshots::UNDO_SNAPSHOT;
pub use cloud_state::compute::{BEFORE_RESIZE, DiskJob, FenceJob, FileSystem, NewDisk};
pub use cloud_state::compute::{FenceTarget, HostProbe, HostSigns, RecordSign, WatchSign};
pub use cloud_state::compute::{RebalanceSettings, Server as ServerRecord, TlsSettings};
pub use guests::unchecked::doubt_all_servers;
pub use hardware::cpu::follow_cloud_conf;
pub use hardware::{HostSettings, HostsReport};
pub use hosts::failure::check as check_hosts;
pub use hosts::logins::follow as follow_logins;
pub use hosts::reserved_volumes::follow as follow_reserved_volumes;
pub use hosts::scheduler::used;
pub use housekeeping::housekeeping;
pub use migration::drain::{DrainProgress, DrainReport, drain, enable, is_back_from_drain};
pub use operator::images;
pub use operator::level::finalize;
pub use operator::metrics::GAUGES;
pub use pci::offers::{PciCommand, PciListing, PciStatus, PciTerms};
pub use resources::public_keys;
pub use servers::adopt;
pub use snapshots::guest_state::follow_snapshots;
pub use versions::Alias;

use actions::tasks;
use cloud_state::compute::Hosts;
use cloud_state::feed::Changes;
use cloud_state::jobs::{Job, JobOutcome, JobUpdate};
use cloud_state::{Service, State};
use hosts::fence;
use http_core::Form;
use snapshots::{restores, snapshot_steps};
use types::Utime;

/// Leads on the steps that wait for a guest or for another server. The leader calls this after each event.
pub fn follow_guests(state: &mut State, hosts: &Hosts, now: Utime) {
    snapshot_steps::follow_guests(state, hosts, now);
    servers::clones::follow(state, now.into());
}

fn jobs(state: &State, _: Utime, changes: &Changes) -> JobUpdate {
    let mut update = tasks::jobs(state, changes);
    fence::add_jobs(state, changes, &mut update);
    guests::unchecked::add_jobs(state, changes, &mut update);
    update
}

fn finished(state: &mut State, now: Utime, job: &Job, outcome: &JobOutcome) {
    tasks::finished(state, now, job, outcome);
    snapshot_steps::finished(state, now.into(), job, outcome);
    snapshots::frozen_image_steps::finished(state, now.into(), job, outcome);
    fence::finished(state, now.into(), job, outcome);
    restores::finished(state, now.into(), job, outcome);
    guests::unchecked::finished(state, job, outcome);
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
    jobs,
    finished,
};
