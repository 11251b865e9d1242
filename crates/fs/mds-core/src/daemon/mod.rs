//! [`Daemon`]: the life of an MDS process around its [`crate::Rank`], as a pure machine.
//!
//! It boots, stands by, and takes the rank that the monitors give it. It owns the RADOS client, whose
//! requests come from the daemon's own address. So the blocklist entry by which the monitors replace a daemon
//! stops all its writes.
//!
//! Invariants:
//! - The rank reads nothing before the OSD map has come that fences its last daemon.
//! - Without the monitors' answer for a whole grace, the rank hears of no client and of no time: another
//!   daemon may serve by then.
//! - A daemon never returns to standby. It ends, and the shell starts a new one with another identity.

mod admin;
mod beacon;
mod dispatch;
mod event;
mod monitor;
mod options;
mod osd_contact;
mod state;
#[cfg(test)]
mod tests;

pub use admin::{COMMANDS, Counter};
pub use dispatch::TICK;
pub use event::{Effect, Event, Exit, Identity};
pub use options::Options;
pub use state::Daemon;
