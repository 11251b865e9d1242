//! RBD images move by live migration, each to the successor of its pool.
//!
//! Nothing here has a record of its own. Each step reads the images' headers, and does what is left.
//! - `scan` reads the images, and `checks` judges them. `migrations` moves them, and `groups` their groups.
//! - `trash` lets images and snapshots that were removed, but are still there, come along.

mod checks;
mod groups;
mod migrations;
mod scan;
mod trash;

pub use checks::{
    check_empty, clients, notes, obstacles, outwait_fenced_clients, stale_readers, still_reading, stragglers,
};
pub use groups::move_groups;
pub use migrations::{commit, copy, copy_parents, prepare, take_back};
pub use scan::{Route, pools_of, scan};
