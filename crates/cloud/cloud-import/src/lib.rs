//! Another cloud's records become ours, with their ids, and with their disks where they are.
//!
//! Ring 2. `loligo import` is its client, and `docs/design/import.md` gives the reasons.
//! - `routes`: the paths below `/import`. `batch`: a list of records, for good or as a dry run.
//! - `record`: reads one in the form of stock's API.
//! - `identity`, `image`, `network`, `balancer`, `volume`, `compute`: each service's kinds.
//! - `handover`: when servers, routers and balancers begin to run here. [`check_change`]: what must wait
//!   for the commit.

mod balancer;
mod batch;
mod compute;
mod guard;
mod handover;
mod identity;
mod image;
mod network;
mod record;
mod routes;
mod volume;

pub use guard::check_change;
pub use routes::SERVICE;
