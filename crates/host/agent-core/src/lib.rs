//! The agent of a host of the cloud: what the host should have, beside what its hypervisor says, gives the
//! next commands.
//!
//! Ring 2. [`Agent`] takes the cloud's desired state ([`host_state::DesiredHostState`]) and the hypervisor's
//! reports, and gives orders to the hypervisor and reports to the cloud. Crate `agent` is the shell, with the
//! sockets and the clock. Not here: networks (the plan in `DesiredHostState::network` goes to their own
//! machine).
//!
//! - `next` compares one server with its domain, and says what comes next. It is a pure function, and
//!   each of its commands can be given again.
//! - `describe` turns a server into libvirt's description of it. `secrets` gives libvirt its disks' keys.
//! - `disk_copy` moves a disk to another image while its guest runs.
//! - `supervision` tells a crash from a shutdown, and paces the restarts of a guest that crashes.
//! - `outgoing` and `incoming` are the two sides of a live migration. They talk through the shells.
//! - [`Isolation`] says when a host that is cut off closes itself, and [`Renewals`] when it has lost the
//!   storage.

mod agent;
mod describe;
mod disk_copy;
mod incoming;
mod isolation;
mod migration;
mod next;
mod outgoing;
mod renewals;
mod secrets;
mod supervision;
mod transfer;

pub use agent::Agent;
pub use describe::{CONSOLE, Storage, domain, domain_name};
pub use disk_copy::PivotMark;
pub use isolation::{Closing, Contact, Isolation};
pub use next::{Known, Next, Plugged, next};
pub use renewals::{RenewalOutcome, Renewals};
pub use supervision::{RestartTimes, RunRecord};
