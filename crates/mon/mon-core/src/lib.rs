//! The monitor as a pure machine: [`MonCore`] takes events and gives effects.
//!
//! Ring 2 (cores): no sockets, files or clocks. The services have a folder each (`osd`, `mds`, `auth`, ...):
//! its committed state, its next state, its commands. `dispatch` and `core` join them, and know the whole
//! machine; nobody else does.

#![recursion_limit = "512"]

/// True when the named bug is planted (tests only; nothing in any other build).
macro_rules! planted {
    ($view:expr, $bug:ident) => {{
        #[cfg(feature = "planted")]
        {
            $view.planted == Some(crate::Planted::$bug)
        }
        #[cfg(not(feature = "planted"))]
        {
            let _ = $view;
            false
        }
    }};
}

mod adopt;
mod after_commit;
mod auth;
pub mod authz;
mod config;
mod convert;
mod core;
mod deferred;
mod dispatch;
pub mod event;
pub mod fuzz;
pub mod fuzz_manager;
mod health;
mod log;
mod machine;
mod mds;
mod mgr;
mod mkfs;
mod mon;
mod osd;
mod periodic;
mod rebuild;
mod rejoin;
mod response;
mod run;
mod session;
mod staleness;
mod state;
pub mod testing;
mod volatile;
pub mod wire;

pub use adopt::{AdoptError, adopt};
pub use auth::{keyring_text, parse_keyring};
pub use convert::{CephStore, ConvertError, Converted, convert};
pub use core::MonCore;
pub use dispatch::{VOLUMES_WORKER, WORKER, of_process, rights, table};
pub use event::{
    LogLevel, MemberReport, MonEffect, MonEvent, OldClient, Peer, QuorumInfo, Role, SessionId, StoreState,
    Unproposed,
};
pub use mgr::commands::BUILT_IN_MODULES;
pub use mkfs::{MkfsConfig, mkfs, mkfs_at};
pub use mon::DAMAGED_STORES_KEY;
pub use mon::injection::{InjectError, StoredMonMap};
pub use rebuild::{MapSegment, RebuildConfig, RebuildError, Rebuilt, rebuild, stock_caps};
pub use rejoin::Rejoin;
pub use replica::{Batch, Proposal};
#[cfg(feature = "planted")]
pub use state::Planted;
pub use state::{MonConfig, View};
pub use types::options;
