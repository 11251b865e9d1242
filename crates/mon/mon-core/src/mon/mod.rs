//! The monitors' own service: the monitor map, and how the members see each other.

pub(crate) mod commands;
mod health;
pub(crate) mod injection;
pub(crate) mod last_scrub;
pub(crate) mod level;
pub(crate) mod probes;
pub(crate) mod scrub;
mod state;
pub(crate) mod tell;

pub use health::DAMAGED_STORES_KEY;
pub(crate) use health::checks;
pub use state::{Pending, State, Work};

use crate::session::Session;
use crate::state::View;
use messages::{MMonMap, Message};

/// The monitor map for a session.
pub(crate) fn map_message(v: &View, s: &Session) -> Message {
    let f = s.features();
    Message::new(&MMonMap::new(v.monmap(), f), f)
}
