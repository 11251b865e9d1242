//! The keys in the monitors' store (`docs/design/formats/backups.md`).

/// Of all of them.
pub const PREFIX: &str = "steward/";
/// The [`Lease`](crate::Lease).
pub const LEASE: &str = "steward/lease";
/// The [`State`](crate::State).
pub const STATE: &str = "steward/state";
/// The keys that `cluster.toml` has set. Only a cluster of `deploy apply` has it.
pub const DEPLOYED: &str = "steward/deployed";
/// With a schedule's name: it shall run now. The value tells the requests apart.
pub const RUN: &str = "steward/run/";
/// With a steward's name: its [`Heartbeat`](crate::standby::Heartbeat). Written from storage level 4 on.
pub const HEARTBEAT: &str = "steward/heartbeat/";
/// The disks' health shall be read now.
pub const SCRAPE: &str = "steward/scrape";
/// A whole cloud was restored into this cluster, and its records may still list the former snapshots.
/// Written from storage level 4 on.
pub const RESTORED: &str = "steward/restored";
/// The [`Pause`](crate::pause::Pause) of a restored cluster.
pub const PAUSE: &str = "steward/pause";
/// The monitors were rebuilt, and have not got the settings back. The value tells rebuilds apart.
pub const REBUILT: &str = "steward/rebuilt";
/// What the last restore of everything has left out, as a list of sentences. Written from storage level 5 on.
pub const INCOMPLETE_RESTORE: &str = "steward/incomplete-restore";
