//! What projects and users have beside servers.
//!
//! - `flavors`, `keys`, `groups`: a file for each kind. `public_keys`: the check of an imported key.
//! - `quotas`: what a project may have. `usage`: what its servers have used.

pub mod flavors;
pub mod groups;
pub mod keys;
pub mod public_keys;
pub mod quotas;
pub mod usage;
