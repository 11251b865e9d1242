//! PCI passthrough. `docs/cloud/passthrough.md` is the manual, and `cloud_state::compute` keeps the claims.
//!
//! - `offers`: the devices that the operator lets servers have. `api`: the routes for that.
//! - `requests`: what a flavor asks for. `moves`: what a server with devices cannot do.

pub mod api;
pub mod moves;
pub mod offers;
pub mod requests;
