//! Swift's accounts, containers and objects: users, their buckets, and the same objects.
//!
//! Requests are turned into S3's where the two differ only in names, so the same code checks rights, locks
//! and quotas. `inputs` has refused what Swift has beyond these modules.

pub mod accounts;
pub mod containers;
pub mod delete;
pub mod info;
mod listing;
pub mod manifest;
mod metadata;
pub mod objects;
pub mod temp_url;
pub mod wire;
