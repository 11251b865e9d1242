//! Another cloud's records become ours, with their ids, and with their disks where they are.
//!
//! Ring 2. `loligo import` is its client, and `docs/design/import.md` gives the reasons.
//! - `routes`: the paths below `/import`. `batch`: a list of records, for good or as a dry run.
//!   `review`: how a record that has come before differs from the source's.
//! - `record`: reads one in the form of stock's API. `leftovers`: reports the fields that nobody took.
//! - `identity`, `image`, `network`, `balancer`, `volume`, `compute`: each service's kinds. [`hashes`]:
//!   the bounds of imported hashes.
//! - `handover`: when servers, routers and balancers begin to run here. [`check_change`]: what must wait
//!   for the commit.

mod balancer;
mod batch;
mod compute;
mod guard;
mod handover;
pub mod hashes;
mod identity;
mod image;
mod leftovers;
mod network;
mod record;
mod review;
mod routes;
mod volume;

pub use guard::check_change;
pub use routes::SERVICE;
