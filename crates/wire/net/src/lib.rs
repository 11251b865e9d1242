//! The network shell: listeners, sockets, timers and sessions of one daemon, on one thread.
//!
//! Ring 3. [`Messenger`] drives the pure sessions of `msgr` on a tokio current-thread runtime inside a
//! `LocalSet`. Everything here is `!Send` and reference-counted: there are no locks and no hand-offs between
//! threads.
//!
//! The owner implements [`Dispatcher`]. The reading task calls its methods directly, for all frames of one
//! read. Everything that they send is written once, at the end of that batch.
//!
//! Not here, on purpose: authentication (behind `msgr::auth`), message bodies, and rules about rights.

mod config;
mod connection;
mod dispatcher;
mod driver;
mod low_water;
mod messenger;
mod shared;
mod spares;
mod throttle;

pub use config::{MessengerConfig, Timeouts};
pub use connection::{Connection, ConnectionStats};
pub use dispatcher::{AcceptInfo, Dispatcher};
pub use messenger::Messenger;
pub use msgr::Policy;
pub use shared::MessengerStats;
pub use throttle::{MsgHold, Throttle};
