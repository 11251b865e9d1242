//! Central configuration: `config set|get|rm|dump|log`, and what each session is sent as `MConfig`.

pub(crate) mod commands;
mod help;
mod place;
mod state;
mod who;

pub use place::Place;
pub use state::{Draft, State, Work};
pub use who::Who;
