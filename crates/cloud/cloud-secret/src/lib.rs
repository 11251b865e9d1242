//! The key manager (Barbican's API v1): users' secrets, and containers of them.
//!
//! Ring 2. Its records are in [`cloud_state::key_manager`], and are sealed as all others are.
//! - `routes`: paths. `policy`: rights. `pages`: the parts of lists. `about`: versions.
//! - `entity`: what secrets and containers share. `acls`, `consumers`: parts of both.
//! - `secrets`, `payloads`, `metadata`, `containers`, `quotas`: a file for each kind.
//! - `bundles`: keys and certificates for load balancers.
//!
//! Not here, on purpose: making keys (orders), and any other store than the cloud's.

mod about;
mod acls;
mod bundles;
mod consumers;
mod containers;
mod entity;
mod metadata;
mod pages;
mod payloads;
mod policy;
mod quotas;
mod routes;
mod secrets;

pub use bundles::{Purpose, bundle};
pub use entity::{follow_projects, follow_users, housekeeping};
pub use payloads::takes_bytes;

use cloud_state::Service;
use cloud_state::service::{no_jobs, none_finished};
use http_core::{Form, Microversion, Microversions};

const VERSIONS: Microversions = Microversions {
    service: "key-manager",
    old_header: None,
    min: Microversion(1, 0),
    max: Microversion(1, 1),
};

/// Its names in the catalogue and in paths.
pub const SERVICE: Service = Service {
    kind: "key-manager",
    name: "barbican",
    endpoint: "",
    prefix: "/key-manager",
    port: 9311,
    form: Form::KeyManager,
    microversions: Some(VERSIONS),
    routes: routes::ROUTES,
    absent: routes::ABSENT,
    jobs: no_jobs,
    finished: none_finished,
};
