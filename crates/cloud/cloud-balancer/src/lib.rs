//! Load balancers (Octavia's API v2). Each is a namespace on one host, and needs no guest.
//!
//! Ring 2. Its records are in [`cloud_state::balancer`]. The network service chooses their hosts.
//! - `routes`: paths. `policy`: rights. `lists`: filters, order and pages.
//! - `kind`: finding and showing a resource of any kind. `resource`: making and storing one.
//! - `balancers`, `listeners`, `pools`, `members`, `monitors`, `l7_policies`, `l7_rules`, `quotas`, `about`:
//!   a file for each kind.
//! - `tls`: the TLS of listeners and pools. `files`: a balancer's copies of keys and certificates.
//!   `ciphers`: whether those keys can be served.
//! - `tree`: the end of each change, with the checks of a whole balancer. `status`: its statuses.
//! - `hosts`: what a host gets, and what it reports.
//!
//! Unlike Octavia's, a pending balancer takes further changes: its host applies the newest revision.

mod about;
mod balancers;
mod ciphers;
mod files;
mod hosts;
mod kind;
mod l7_policies;
mod l7_rules;
mod listeners;
mod lists;
mod members;
mod monitors;
mod policy;
mod pools;
mod quotas;
mod resource;
mod routes;
mod status;
mod tls;
mod tree;

pub use files::expiring;
pub use hosts::{handle_reports, parts};

use cloud_state::Service;
use cloud_state::service::{no_jobs, none_finished};
use http_core::Form;

/// Its names in the catalogue and in paths.
pub const SERVICE: Service = Service {
    kind: "load-balancer",
    name: "octavia",
    endpoint: "",
    prefix: "/load-balancer",
    port: 9876,
    form: Form::Balancer,
    microversions: None,
    routes: &routes::ROUTES,
    absent: routes::ABSENT,
    jobs: no_jobs,
    finished: none_finished,
};
