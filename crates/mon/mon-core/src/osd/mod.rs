//! The OSD service: the OSDMap with its history, and what OSDs say about themselves and about each other.

mod beacons;
mod blocklist;
mod boot;
pub(crate) mod commands;
mod creating;
mod diff;
mod failure;
mod flags;
mod fullness;
pub(crate) mod health;
mod history;
mod merge;
mod mixed;
mod pending;
mod poolop;
pub(crate) mod publish;
mod purge_snaps;
pub(crate) mod purged;
pub(crate) mod releases;
mod remove_snaps;
mod reports;
mod stalls;
mod state;
mod temps;
mod tick;
mod trim;

pub(crate) use creating::Creating;
pub(crate) use diff::diff;
pub(crate) use flags::{flag_names, set_state, set_weight};
pub(crate) use history::{FULL_EVERY, GAP};
pub(crate) use mixed::OURS;
pub(crate) use publish::MapMessageCache;
pub(crate) use stalls::Stalls;
pub use state::{Pending, State, Work};
