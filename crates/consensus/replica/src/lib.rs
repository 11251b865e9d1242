//! Parts of a replicated state machine: everything between one replicated log and the services that keep
//! their state by it.
//!
//! Ring 2 (cores): no sockets, files or clocks. The members of a Raft group hold the same keys ([`Stored`])
//! and change them by the same [`Proposal`]s, which only the leader makes. A service keeps its records in a
//! [`Table`], or brings its own; a pending change becomes visible when the proposal that holds it is
//! committed.
//!
//! - [`Machine`]: a program's state machine. `crates/consensus/counters` is the smallest one.
//! - [`Member`]: one member of a Raft group, with the quorum's machine and the program's in it. Crate
//!   `raft-group` is its shell.
//! - [`Proposals`], [`Deferred`]: the proposal in flight, and the requests that wait for it.
//! - [`Answers`]: a request that is asked again, because a member went away, is not carried out twice.
//! - [`Offer`], [`Part`], [`Stage`]: the whole state on its way to a member that lacks too much of the log.
//! - [`ScrubReport`]: the members verify and compare their stores, and a faulty one is replaced.
//! - [`wire`]: messages between members. [`wire::Forward`] carries a client's message to the leader, with the
//!   identity that the client proved.
//!
//! Not here, on purpose: elections and the log itself (`quorum`), sockets, disks, and the meaning of the
//! keys.

mod answers;
mod deferred;
mod inbound;
mod kv;
pub mod level;
mod machine;
mod member;
#[cfg(feature = "testing")]
mod memory_store;
mod proposals;
mod proxies;
mod scrub;
mod table;
mod transfer;
pub mod wire;

pub use answers::{Answer, Answers, RequestId};
pub use deferred::{Deferred, Waits};
pub use kv::{Batch, Change, Proposal, Stored, VERSION_KEY, num_key, take, version};
pub use machine::{
    Effect, Event, Identity, LogLevel, Machine, QuorumInfo, SessionId, StoreState, Unproposed,
};
pub use member::{Input, Member, MemberConfig, Now, Output, Write, message};
#[cfg(feature = "testing")]
pub use memory_store::{MemoryStore, MemoryView};
pub use proposals::Proposals;
pub use scrub::{Checked, ScrubMessage, ScrubReport};
pub use table::{PendingChanges, PendingTable, Table, encoded};
pub use transfer::{Offer, PART_BYTES, Packer, Part, PartRequest, Stage, StateCursor, Sum};
