//! The cluster's log as a service.

mod state;

pub use state::{Pending, State, Work, line, parse_level};
