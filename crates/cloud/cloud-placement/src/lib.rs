//! Placement: what hosts have, and what servers take of it (Placement's API v1).
//!
//! Ring 2. All of it is a view of compute's tables. Nothing is stored here, so it is never out of step; what
//! stock's services would write is refused (501).
//!
//! - `providers`: hosts as resource providers. `candidates`: hosts that have capacity for something.
//! - `resources`: classes, amounts, and how queries name them.

mod candidates;
mod filters;
mod providers;
pub mod resources;
mod routes;

use cloud_state::Service;
use cloud_state::service::{no_jobs, none_finished};
use http_core::{Form, Microversion, Microversions};

/// Zed has 1.39. Nobody asks for more than 1.36, not even nova.
const VERSIONS: Microversions = Microversions {
    service: "placement",
    old_header: None,
    min: Microversion(1, 0),
    max: Microversion(1, 36),
};

/// Placement, as the catalogue and the paths know it.
pub const SERVICE: Service = Service {
    kind: "placement",
    name: "placement",
    endpoint: "",
    prefix: "/placement",
    port: 8778,
    form: Form::Placement,
    microversions: Some(VERSIONS),
    routes: routes::ROUTES,
    absent: routes::ABSENT,
    jobs: no_jobs,
    finished: none_finished,
};
