//! `ceph fs volume`, `subvolumegroup`, `subvolume`, `clone` and `quiesce`: the work of stock's manager module
//! `volumes`, with its layout in the file system, its outputs and its error texts.
//!
//! Ring 2, written over [`fs_client::Mount`]. All state is in the file system, so any manager, stock's too,
//! goes on where another one ended. Every change is ordered so that a crash leaves it undone, done, or
//! recorded for the next manager to finish.
//!
//! | Path below `/volumes` | Holds |
//! |---|---|
//! | `GROUP/NAME/.meta` | a subvolume's state; the default group is `_nogroup` |
//! | `GROUP/NAME/UUID` | its data |
//! | `GROUP/NAME/.trash` | its former data, while snapshots keep the subvolume |
//! | `_deleting` | what is to be purged, or a link to it |
//! | `_index/clone` | a link to each unfinished clone |
//! | `_legacy` | the state of subvolumes from before `.meta` |
//! | `$USER.meta`, `_GROUP:NAME.meta` | who was authorized for what |

#![forbid(unsafe_code)]

mod access;
mod attrs;
mod background;
mod clones;
mod commands;
mod copy;
mod failure;
pub mod fuzz;
pub mod grants;
mod groups;
pub mod ini;
mod jobs;
mod locks;
pub mod names;
pub mod pools;
mod quiesce;
mod snapshots;
mod subvolume;
mod subvolumes;
mod trash;
mod volume;

pub use jobs::{CloneEvent, Settings};
pub use volume::Volume;
