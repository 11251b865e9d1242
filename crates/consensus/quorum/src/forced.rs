//! Removes members from a stopped member's store, without the majority that this needs otherwise.
//!
//! The log stays, so the members that remain elect the one that knows most, and it commits what is in its
//! log. The removed members may come back with their stores, and may even elect a leader among themselves. So
//! the two groups must never count each other's votes or take each other's entries:
//! - Those that remain get new identities. [`crate::Fault::NotForUs`] stops all that is meant for an old one.
//! - The term jumps, so that no later entry has the index and term of one that the others made.

use crate::codec::Conf;
use crate::config::NodeId;
use crate::disk::{self, LoadError, Loaded, Meta};
use bytes::Bytes;
use denc::Features;
use rng::Rng;
use std::collections::{BTreeMap, BTreeSet};

/// More elections than the removed members can have held without us.
const TERM_JUMP: u64 = 1 << 20;

/// The outcome of [`force_members`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ForcedMembers {
    /// Replaces [`Loaded::meta`].
    pub meta: Bytes,
    /// The members that were removed, with their names.
    pub removed: BTreeMap<NodeId, String>,
}

/// Keeps the store's own member, named `own`, and those of the others that `keep` names. `None` if that
/// removes nobody. `random` is a fresh random number.
///
/// If several members remain, each one's store needs this with the same `keep`.
pub fn force_members(
    loaded: &Loaded,
    own: &str,
    keep: &BTreeSet<String>,
    random: u64,
) -> Result<Option<ForcedMembers>, LoadError> {
    let (id, log, _) = disk::open(loaded)?;
    let others = log.conf.names.iter().filter(|(other, _)| **other != id);
    let (mut kept, removed): (BTreeMap<u64, String>, BTreeMap<u64, String>) = others
        .map(|(id, name)| (*id, name.clone()))
        .partition(|(_, name)| name != own && keep.contains(name));
    if removed.is_empty() {
        return Ok(None);
    }
    kept.insert(id, own.to_owned());

    // Several survivors must arrive at the same identities without talking. A lone one draws its own, so that
    // two copies of its store never become the same member.
    let seed = match kept.len() {
        1 => random,
        _ => kept.keys().fold(0, |seed, id| Rng::new(seed ^ id).next_u64()),
    };
    let renamed = |old: u64| Rng::stream(seed, old).next_u64() | 1;
    let names: BTreeMap<u64, String> = kept.into_iter().map(|(old, name)| (renamed(old), name)).collect();

    // Changes of members that wait in the log are of the old group: this index passes over them.
    let conf = Conf { index: log.last(), voters: names.keys().copied().collect(), learners: vec![], names };
    let mut hard_state = log.hard_state.clone();
    hard_state.term += TERM_JUMP;
    hard_state.vote = 0;

    let meta = Meta { id: renamed(id), hard_state, start: log.start(), conf };
    let removed = removed.into_iter().map(|(id, name)| (NodeId(id), name)).collect();
    Ok(Some(ForcedMembers { meta: denc::to_bytes(&meta, Features::ALL), removed }))
}
