//! Scrub, deep scrub and repair: the primary compares all copies of a clean PG, chunk by chunk.
//!
//! [`events`] has the job's entry points and a member's part, and [`run`] the primary's.
//!
//! Invariants:
//! - An object is judged only by a round during which it neither changed nor was recovered.
//! - A copy is replaced only by recovery, and only when a good one is known, or when it lacks the newest
//!   version altogether. Nothing is ever removed.
//! - An object that a scrub has seen at any member is not answered as absent.
//! - A scrub ends with its interval, and has changed no stamp then.

mod compare;
mod config;
mod events;
mod findings;
pub mod messages;
mod repair;
mod result;
mod run;
mod scan;
mod schedule;
mod shared;
mod state;

pub use config::{ScrubConfig, ScrubPolicy};
pub use schedule::{DueScrub, ScrubEvent, ScrubKind};
pub use shared::{HostSample, Scrubs};
pub(crate) use state::Scrub;
