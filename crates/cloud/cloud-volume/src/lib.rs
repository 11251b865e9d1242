//! Volumes: disks that outlive servers, with their snapshots and backups (Cinder's API v3).
//!
//! Ring 2. Its records are in [`cloud_state::volume`].
//! - `routes`: paths with their rules. `policy`: the rules.
//! - `volumes`, `actions`, `snapshots`, `backups`, `attachments`, `transfers`, `volume_types`, `qos`,
//!   `quotas`: a file for each kind of resource. `metadata` is common to volumes and snapshots; `about` tells
//!   of the service itself.
//! - `connections`: the actions by which older clients attach volumes. `upload`: a volume becomes an image.
//! - [`settings`]: changes of backends and pools. [`scheduler`]: the backend for a volume. `hints`:
//!   the volumes that it shall be with, or apart from. `services`: backends as Cinder shows them.
//! - `retype`, [`moves`]: a volume goes to another type or backend. `swaps`: another takes its place at a
//!   server. `manage`: foreign images.
//! - `groups`, with their types and snapshots. `encryption`: encrypted types, and keys. `default_types`.
//! - `reimage`: an image replaces what a volume holds. `records`: export and import of backups.
//! - [`restores`]: a volume is held while a backup of the steward replaces it.
//!   [`rollbacks`]: and while its server goes back to a snapshot.
//! - `find`: resources by their ids.
//! - `filters` (with `literal`): what lists are filtered by. `messages`: those for users.
//! - `work`: the jobs of the records, and their ends ([`cloud_state::jobs`]).
//! - [`half_written`]: volumes whose overwriting in place has not ended.
//! - `unchecked`: volumes that may be open although a restored cloud takes them for free.
//! - `old_records`: the work that such a cloud must not do again.
//! - [`identity`]: which volume an imported image belongs to.
//! - `sharing`: the RBD features of volumes that several servers may have.
//! - [`exports`]: attachments by iSCSI.
//! - `servers`: what the compute service does with volumes, in its own changes.
//!
//! In Ceph everything has the names and shapes that Cinder gives: `volume-<id>`, its snapshots
//! `snapshot-<id>`, its backups `volume-<id>.backup.<id>`.

mod about;
mod actions;
mod attachments;
mod backup_metadata;
mod backups;
mod common;
mod connections;
mod default_types;
mod dependents;
mod encryption;
pub mod exports;
mod filters;
mod find;
mod groups;
pub mod half_written;
mod hints;
pub mod identity;
pub mod literal;
mod manage;
mod messages;
mod metadata;
mod metrics;
pub mod move_status;
pub mod moves;
mod old_records;
mod policy;
mod qos;
mod quotas;
mod records;
mod reimage;
pub mod reservations;
mod reset;
pub mod restores;
mod retype;
pub mod rollbacks;
pub mod routes;
pub mod scheduler;
pub mod sealed;
mod server_snapshots;
mod servers;
mod services;
pub mod settings;
mod sharing;
mod snapshot_sets;
mod snapshots;
mod swap_end;
mod swaps;
mod transfers;
mod unchecked;
mod upload;
mod volume_types;
mod volumes;
mod work;
mod writers;

pub use cloud_state::volume::Origin;
pub use cloud_state::volume::{
    Content, CopyPurpose, FoundImage, Login, RestoreKeys, Saved, VolumeJob, is_internal_snapshot, target_name,
};
pub use cloud_state::volume::{
    HEADER_BYTES, SnapshotJob, SnapshotStage, VolumeKey, image_bytes, is_reusable_name,
};
pub use encryption::passphrase;
pub use groups::progress::follow_groups;
pub use manage::{directory, inventory};
pub use metrics::GAUGES;
pub use old_records::break_off_work;
pub use reimage::{begin_reimage, check_reimage};
pub use routes::with_project;
pub use server_snapshots::{delete_snapshot_of, end_snapshot, snapshot_for};
pub use servers::{
    Access, Disk, Readiness, access, attached, begin_detaching, connect, create_for, detach, of_server,
    readiness, reserve, set_device,
};
pub use swaps::begin_swap;
pub use unchecked::{doubt_free_volumes, doubt_volume};
pub use volume_types::begin;
pub use volumes::{VolumeSpec, check_planned};
pub use writers::check_settled;

use cloud_state::Service;
use http_core::{Form, Microversion, Microversions};

/// The names in the catalogue and in the paths, with all parts.
pub const SERVICE: Service = Service {
    kind: "volumev3",
    name: "cinderv3",
    endpoint: "/v3/$(project_id)s",
    prefix: "/volume",
    port: 8776,
    form: Form::Keyed,
    microversions: Some(Microversions {
        service: "volume",
        old_header: None,
        min: Microversion(3, 0),
        max: Microversion(3, 70),
    }),
    routes: routes::ROUTES,
    absent: routes::ABSENT,
    jobs: work::jobs,
    finished: work::finished,
};
