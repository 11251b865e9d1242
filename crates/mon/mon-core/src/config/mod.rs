//! Central configuration: `config set|get|rm|dump|log`, and what each session is sent as `MConfig`.

pub(crate) mod commands;
mod effect;
mod help;
mod location;
mod state;
mod who;

pub use location::ConfigLocation;
pub use state::{Pending, State, Work};
pub use who::Who;
