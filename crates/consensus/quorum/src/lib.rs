//! One replicated log among a few members, and leases under which each member may answer reads. loligo's
//! monitors (one, three or five) are such members.
//!
//! [`Quorum`] is one member as a pure machine: `handle(now, event)` gives effects. It wraps the `raft` crate
//! and adds the things that a member needs around it:
//! - an encoding of its own ([`decode_envelope`]),
//! - checks that keep a peer's nonsense from the library,
//! - promises and leases on clocks that are never compared,
//! - changes of membership, one at a time,
//! - the view that Ceph's commands show ([`QuorumView`]).
//!
//! The machine does not know what its log holds: encoded `replica::Proposal`s, where `replica::Member` drives
//! the machine. Not here, on purpose: sockets, disks, ranks, addresses, rights, and the forwarding of
//! clients' requests. Parts of stock's Paxos that Raft does not need are not here either: collect, accept
//! timeouts, trimming of `paxos` by version.
//!
//! # Guarantees
//!
//! 1. *One history.* Every member gives out the same entries in the same order ([`Effect::Committed`]), each
//!    once per incarnation.
//! 2. *Nothing acknowledged is lost* while a majority of the voters' disks survive. A message that promises
//!    something durable leaves after [`Event::Persisted`].
//! 3. *A tagged [`Effect::Committed`] is the acknowledgement*: the proposal is in the history, once.
//!    [`Effect::Refused`] says that it is not and never will be. [`Effect::Orphaned`] says that nobody knows:
//!    the member lost leadership meanwhile, and the client asks again.
//! 4. *Reads are never stale.* While [`Quorum::readable`] says yes, the state machine holds everything that
//!    any member has given out by then. `lease.rs` has the argument.
//! 5. *It goes on* when a majority can talk. With the default timing, in simulation, writes pause for a lease
//!    (0.85 s) when a follower dies, and for one and a half seconds (two at most) when the leader dies.
//!    A follower whose disk hangs costs two leases, and such a leader steps down after five seconds.
//!
//! # Why `NodeId`s are random
//!
//! A member is known by a random number that is drawn with its store ([`joiner_meta`], [`bootstrap_meta`]).
//! Ranks would not do: they shift when a member is removed. Names would not do: a wiped member comes back
//! with its old name, and has forgotten its votes and its entries. So a wiped member comes as a stranger. The
//! leader removes the former identity, if it hears nothing from it any more, and lets the new one in.
//!
//! Somebody may restore an old copy of a store under its old identity. [`Fault::LogLost`] tells that, as soon
//! as the leader counts on an entry that is missing. The member then takes no part until it restarts. A
//! later leader does not know what was acknowledged, and sends it the missing entries.
//!
//! # How a shell stores it
//!
//! The shell stores a meta record ([`Persist::meta`]) and one record per entry under its index
//! ([`Persist::put`], `delete_from`, `delete_to`). The state holds the index of the last applied entry,
//! written in **the same transaction that applies the entry's batch**. (`docs/design/formats/mon-store.md`
//! shows the monitor's store.)
//!
//! Contract:
//! - One [`Effect::Persist`] is one transaction. These transactions, and those that apply entries, become
//!   durable in the order of the effects. Several may share one sync. Then the shell sends
//!   [`Event::Persisted`] with the last token, and [`Event::Applied`] with the last index.
//! - The applied index is never durable without the state, nor the state without it. After a crash, entries
//!   above that index are given out again, and must not be applied twice.
//! - A [`Persist::snapshot`] replaces all keys of the state machine in that same transaction. The keys above
//!   stay.
//! - States travel between the shells, in whatever way they like. The machine says when one is needed and by
//!   whom ([`Effect::NeedSnapshot`], [`Effect::Fetch`]), and is told when it lies ready on disk
//!   ([`Event::Fetched`]). Only then does Raft hear of it.
//! - [`Effect::Committed`] is applied in memory before anything else is asked of the machine: `readable`
//!   counts on it.
//! - After a failed write or sync the process ends.
//!
//! `replica::Member` drives the machine, and crate `raft-group` is the shell. See
//! `docs/design/consensus.md`.
//!
//! # Tests
//!
//! - `tests/sim.rs` (properties in `tests/sim/check.rs`): seeds with every fault, six planted bugs that they
//!   find, failover times.
//! - `tests/it/member.rs`: single steps.
//! - `tests/it/hostile.rs`: a peer that says anything.

mod codec;
mod config;
mod disk;
mod event;
mod forced;
mod guard;
mod lease;
mod log;
mod machine;
mod members;
mod probation;
mod snapshot;
mod stall;
mod view;

pub use codec::{
    ENTRY_BYTES_MAX, Echo, Envelope, MEMBERS_MAX, NAME_BYTES_MAX, OFFER_BYTES_MAX, decode_entry,
    decode_envelope, entry_data,
};
#[cfg(any(test, feature = "planted"))]
pub use config::Planted;
pub use config::{Config, Limits, Moment, NodeId, Timing, TimingError};
pub use disk::{LoadError, Loaded, bootstrap_meta, joiner_meta, meta_id, meta_name};
pub use event::{Commit, Effect, Event, Member, Payload, Persist, Refusal};
pub use forced::{ForcedMembers, force_members};
pub use guard::Fault;
pub use machine::Quorum;
pub use view::QuorumView;
