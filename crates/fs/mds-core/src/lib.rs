//! CephFS's metadata server as a pure machine: [`Rank`] takes time and events, and gives effects.
//!
//! Ring 2 (cores): no sockets or clocks. It does the work of stock's `Server` and `Locker` for one rank, over
//! the namespace of `mds-store`. `docs/design/mds.md` has the reasons for its shape.
//!
//! - `dispatch`, `session` and `recovery` take clients' messages, through all states of the rank.
//! - `requests` runs the handlers of `ops`, which see caps and the journal through `context`.
//! - `caps` decides what each client may cache, and `undurable` which messages must wait for the journal.
//! - `quiesce` pauses the changes below directories, for consistent snapshots.
//! - [`daemon`] is the process's life around a rank, and `commands` what operators can tell it.
//!
//! Absent: several ranks, and caps for asynchronous creates and unlinks.

#![forbid(unsafe_code)]

/// True when the named bug is planted (tests only; nothing in any other build).
macro_rules! planted {
    ($state:expr, $bug:ident) => {{
        #[cfg(feature = "planted")]
        {
            $state.settings.planted == Some(crate::settings::Planted::$bug)
        }
        #[cfg(not(feature = "planted"))]
        {
            false
        }
    }};
}

mod access;
mod blocked;
mod caps;
mod commands;
mod context;
pub mod daemon;
mod dispatch;
mod event;
mod file_locks;
mod health;
mod lock_grace;
mod namespace;
mod ops;
mod quiesce;
mod quotas;
mod rank;
mod realm_tree;
mod realms;
mod recovery;
mod requests;
mod session;
mod settings;
mod snap_acks;
mod state;
mod strays;
mod trace;
mod undurable;

pub use event::{ClientPeer, RankEffect, RankEvent};
pub use rank::Rank;
#[cfg(feature = "planted")]
pub use settings::Planted;
pub use settings::Settings;
pub use state::Counters;
