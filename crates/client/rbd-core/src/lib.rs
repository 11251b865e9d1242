//! Images of RBD, as librbd keeps them: safe while librbd has the same image open.
//!
//! Ring 2 (cores): no sockets, clocks or threads. Everything is written over [`rados_core::Host`], so the
//! same code runs in programs and in the simulation. One thread drives an image; its futures may run side by
//! side.
//!
//! [`Image`] is an open image; [`directory`] has the images of a pool.
//!
//! Not here: journals. Each write is durable when it is answered, unless the image is opened
//! with a cache.

#![forbid(unsafe_code)]
#![warn(missing_docs)]

/// True when the simulation has planted this bug. Without the feature, it is a constant.
macro_rules! planted {
    ($bug:ident) => {{
        #[cfg(feature = "planted")]
        let is_planted = crate::planted::is_planted(crate::planted::Planted::$bug);
        #[cfg(not(feature = "planted"))]
        let is_planted = false;
        is_planted
    }};
}

mod builder;
mod cache;
mod changes;
mod clone;
mod copy;
mod copy_ups;
mod defend;
pub mod diff;
pub mod directory;
mod dirty;
mod encryption;
mod error;
pub mod family;
mod fast_path;
pub mod fuzz;
pub mod group;
pub mod header;
pub mod holders;
mod ids;
mod image;
mod instantiate;
pub mod layout;
mod lease;
mod lock;
mod locks;
pub mod metadata;
pub mod migration;
pub mod mirror;
pub mod names;
pub mod notify;
mod object_map;
mod options;
mod overlay;
pub mod overrides;
#[cfg(feature = "planted")]
pub mod planted;
mod quiesce;
pub mod read;
mod rebuild;
pub mod removal;
mod resize;
mod settings;
mod snaps;
mod sparsify;
mod state;
pub mod stats;
pub mod stream;
pub mod sync;
mod turns;
mod unwatched;
mod watch;
mod work;
mod write;
mod writers;

pub use builder::ImageBuilder;
pub use changes::{MapSeal, MapTrust};
pub use directory::Create;
pub use header::{Header, Snap};
pub use instantiate::instantiate;
pub use lock::{blocklist_name, shut_out};
pub use mirror::Mirror;
pub use quiesce::Quiesce;
pub use read::Piece;
pub use settings::Settings;
pub use state::{Image, Open};
