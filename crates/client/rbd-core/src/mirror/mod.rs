//! Mirroring by snapshots, in librbd's stored format (`docs/design/mirroring.md`).
//!
//! [`pool`] has a pool's mode, peers and statuses, and [`site`] what the monitors keep. The methods
//! `Image::mirror_*` enable, promote and demote an image. A [`Link`] brings a copy up to date.
//!
//! Not here: mirroring by the journal.

mod handover;
mod history;
mod image;
mod kept;
mod link;
pub mod pool;
mod resync;
mod settings;
pub mod site;
mod transfer;
mod trash;

pub use crate::error::Error;
pub use history::MirrorSnap;
pub use image::{Info, NEEDS_LOCK};
pub use link::{Link, Report};
pub use types::rbd::mirror::*;

pub(crate) use history::is_promoted_since;
