//! Live migration of an image to another pool, layout or set of features, in librbd's stored format.
//!
//! [`prepare`] moves the *source* to the trash, and makes an empty *target* with the same snapshots. The
//! target is usable at once: reads fall through to the source, and a write first pulls its object over.
//! [`execute`] pulls all other objects. Then [`commit`] removes the source. Until that begins, [`abort`]
//! writes the target's present bytes back to the source, and removes the target.
//!
//! Each step takes the name of either image, and may be repeated after a crash at any point.
//!
//! Not here: imports from files, URLs or other clusters; sources of format 1; mirrored images.

mod clones;
mod end;
mod execute;
mod pair;
mod prepare;
mod pull;
mod read;
pub(crate) mod spec;
mod turn;

pub use crate::error::Error;
pub use end::{abort, commit};
pub use execute::execute;
pub use pair::{Location, Status, status};
pub use prepare::{like, prepare};
pub use spec::{Role, Spec, State};
