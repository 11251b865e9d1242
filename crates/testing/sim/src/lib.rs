//! A whole cluster on one thread, from one seed: real monitor, OSD and store cores, simulated clients,
//! network, disks and operator, with faults; and a checker of everything that clients saw.
//!
//! Deliberately absent: bytes on sockets (crate `msgr` has its own tests), authentication.

pub mod client;
pub mod client_shell;
pub mod clock;
mod compression;
pub mod cruel;
pub mod event;
pub mod faults;
pub mod guard;
mod limp_timers;
mod limps;
pub mod links;
pub mod model;
pub mod mon;
pub mod mon_shell;
pub mod monitors;
pub mod nemesis;
pub mod net;
pub mod options;
pub mod oracle;
pub mod osd;
pub mod osd_shell;
pub mod outages;
mod pacing;
mod pools;
pub mod redundancy;
pub mod requests;
pub mod resize;
pub mod rot;
pub mod run;
pub mod scrubs;
pub mod show;
pub mod tight;
pub mod trace;
pub mod twins;
mod upgrade;
pub mod workload;
pub mod world;

pub use guard::{guard, quiet_panics};
pub use options::{Inject, Options};
pub use run::{Outcome, run};
