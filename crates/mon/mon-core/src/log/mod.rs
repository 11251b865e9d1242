//! The cluster's log as a service.

mod state;

pub use state::{Draft, State, Work, line, parse_level};
