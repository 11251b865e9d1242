//! A process's session with the monitors: [`MonLink`] for daemons, [`Commander`] for tools that send
//! commands.
//!
//! Ring 3. Mirrors stock's `MonClient` in what the monitors see: hunting over the monitor list, one lossy
//! session, ticket renewal and rotating keys by `auth` messages inside it.

mod commander;
pub mod conf;
mod hunt;
mod link;
mod maps;
mod service;
mod tell;

pub use commander::{Answer, Commander, CommanderError, Login, Request};
pub use link::{LinkEvent, Modes, MonLink};
pub use maps::Maps;
pub use service::Service;
pub use tell::{TellClient, failed};
