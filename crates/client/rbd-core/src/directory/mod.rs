//! A pool's images: their names and ids, making, renaming and removing them, the trash, namespaces.
//!
//! Each step of a change leaves something that can be continued.

mod create;
mod entries;
mod namespaces;
mod partial;
mod remove;
mod trash;
mod unfinished;

pub use crate::ids::{id_of, name_of};
pub use create::{Create, DEFAULT_FEATURES, create, validate};
pub use entries::{list, rename};
pub use namespaces::{namespace_create, namespace_exists, namespace_remove, namespaces};
pub use partial::create_filled;
pub use remove::{remove, remove_image, trash_purge, trash_remove};
pub use trash::{is_being_restored, trash, trash_entry, trash_move, trash_move_as, trash_restore};

pub(crate) use create::{create_as, create_unnamed, data_prefix, finish, new_id, plan, size_map};
pub(crate) use entries::{ignore, link, listed, remove_parts};
pub(crate) use namespaces::namespace_name;
pub(crate) use partial::create_unfinished;
pub(crate) use remove::{find_for_removal, is_half_removed, remove_from};
pub(crate) use trash::{
    TRASHED_BY_MIGRATION, TRASHED_BY_MIRRORING, begin_removal, cancel_move, id_to_remove, is_being_removed,
    restore, state, trash_move_by,
};
