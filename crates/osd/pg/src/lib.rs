//! One placement group (PG), as a pure state machine: peering, log, replication or erasure coding,
//! recovery, order of operations.
//!
//! Ring 2. [`Pg::handle`] takes a [`PgEvent`] and borrows what it needs in a [`PgCtx`]. It asks
//! for everything outside by [`PgEffect`]s. The rules are Ceph's (`PeeringState`, `PGLog`, `PrimaryLogPG`);
//! the messages between OSDs are our own.
//!
//! Invariants:
//! - A client's write is answered only when every member of the acting set has it durably. A read is answered
//!   only when every write that it saw is durable in the same way.
//! - A copy tells others about its log only when that part of the log is durable.
//! - A primary answers clients only while all other acting members have granted it a read lease, and only
//!   after every older primary has stopped ([`lease`]).
//! - At most one interval is live. Messages and requests of an older one are dropped, and clients send theirs
//!   again.
//!
//! Not here, on purpose: sockets, the bytes of maps, caps (osd-core), the meaning of operations (osd-ops).

/// True when the named bug is planted (tests only; nothing in any other build).
macro_rules! planted {
    ($cfg:expr, $bug:ident) => {{
        #[cfg(feature = "planted")]
        {
            $cfg.planted == Some(crate::api::Planted::$bug)
        }
        #[cfg(not(feature = "planted"))]
        {
            false
        }
    }};
}

pub mod absent;
mod acks;
mod activation;
pub mod api;
mod backend;
mod backfill_fallback;
mod blocked;
mod budget;
pub mod dirty;
mod engine;
mod erasure;
mod exec;
mod fast_read;
pub mod fullness;
pub mod fuzz;
mod growth;
mod hash_range;
pub mod info;
mod jobs;
pub mod kept;
pub mod lease;
mod lease_wait;
pub mod log;
mod log_space;
pub mod lost;
pub mod map;
pub mod merge;
mod message_size;
pub mod missing;
pub mod msg;
pub mod offline;
mod pacing;
mod peering;
mod persist;
mod pg;
mod primary;
mod primary_state;
mod prior_set;
mod replica;
mod replica_reads;
mod replication;
mod report;
mod request_index;
mod reservations;
mod resize;
mod sendable;
mod space;
mod stalled;
pub mod status;
mod strays;
mod wait_state;
mod waiting;

pub use acks::{MSG_LOLIGO_ACKS, PgAck, PgAcks};
pub use api::*;
pub use budget::{Budget, BudgetRequest, Job};
pub use erasure::ErasurePool;
pub use fast_read::FastRead;
pub use fullness::{Fullness, Ratios};
pub use hash_range::{Resize, descendants};
pub use info::{PastInterval, PgCounters, PgHistory, PgInfo};
pub use jobs::scrub::messages as scrub_msg;
pub use jobs::scrub::{DueScrub, HostSample, ScrubConfig, ScrubEvent, ScrubKind, ScrubPolicy, Scrubs};
pub use lease::Leases;
pub use log::{EntryKind, LogEntry, PgLog};
pub use map::{ClusterMap, Member, Placement, PoolView, members};
pub use msg::{MSG_LOLIGO_PG, PgMessage, PgMsg};
pub use pacing::{ByDevice, Pacing};
pub use persist::{PgError, meta_object, stored_epoch, stored_pgs};
pub use pg::{Pg, PgInit, PgState};
pub use reservations::{Reservations, Reserver};
pub use resize::{MergeReadiness, ReadyToMerge};
pub use space::{MSG_LOLIGO_SPACE, SpaceMessage, SpaceReservations};
pub use status::{PgStatus, state};
