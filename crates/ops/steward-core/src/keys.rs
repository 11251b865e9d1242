//! The keys in the monitors' store (`docs/design/formats/backups.md`).

/// Of all of them.
pub const PREFIX: &str = "steward/";
/// The [`Lease`](crate::Lease).
pub const LEASE: &str = "steward/lease";
/// The [`State`](crate::State).
pub const STATE: &str = "steward/state";
/// With a schedule's name: it shall run now. The value tells the requests apart.
pub const RUN: &str = "steward/run/";
/// The disks' health shall be read now.
pub const SCRAPE: &str = "steward/scrape";
