//! A server's move to another host.
//!
//! - `moves`: how one begins. `live_migration`: the phases of a live one.
//! - `migrations`: their records. `migration_api`: how administrators see them.
//! - `drain`: all moves that empty a host. `evacuate`: the moves from a host that has failed.

pub mod drain;
pub mod evacuate;
pub mod live_migration;
pub mod migration_api;
pub mod migrations;
pub mod moves;
