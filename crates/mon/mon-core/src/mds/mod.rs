//! The MDS service: the FSMap with its history, which daemon serves which rank, and what the daemons report
//! of themselves.

mod beacon;
pub(crate) mod commands;
mod health;
mod publish;
mod roles;
mod state;
mod tick;

pub(crate) use health::checks;
pub(crate) use publish::{file_systems, is_ours, subscribed};
pub(crate) use roles::{available_standby, beyond_loligo, erase, human, is_loligo, promote};
pub use state::{Pending, State, Work};
