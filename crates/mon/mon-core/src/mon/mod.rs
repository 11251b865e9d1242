//! The monitors' own service: the monitor map, and how the members see each other.

pub(crate) mod commands;
mod health;
pub(crate) mod injection;
pub(crate) mod level;
pub(crate) mod looks;
mod state;
pub(crate) mod told;

pub(crate) use health::checks;
pub use state::{Draft, State, Work};

use crate::session::Session;
use crate::state::View;
use messages::{MMonMap, Message};

/// The monitor map for a session.
pub(crate) fn map_message(v: &View, s: &Session) -> Message {
    let f = s.features();
    Message::new(&MMonMap::new(v.monmap(), f), f)
}
