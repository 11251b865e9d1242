//! Health: every check is computed from the maps and reports of the moment, so what it says is true. Mutes
//! are replicated.

mod checks;
pub(crate) mod commands;
mod state;
pub(crate) mod status;

pub(crate) use checks::{checks, overall};
pub use state::{Mute, Pending, State, Work};
