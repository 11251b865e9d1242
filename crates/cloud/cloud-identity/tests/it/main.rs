//! What needs only identity's records. Its API is tested in `cloud-core`.

mod mirror;
