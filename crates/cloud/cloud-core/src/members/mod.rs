//! Membership: the log's members follow the records, which the operator changes by a [`Command`].
//!
//! - **Joining.** The operator adds a record. The first store that asks under its name is written into it,
//!   and only then let into the log.
//! - **Repair.** A member whose store was damaged asks with a blank one. That takes the place of the former
//!   store, which is retired, unless the leader still hears it.
//! - **Leaving.** The operator marks the record. The leader takes the member out of the log, and then retires
//!   its store. Not earlier: its vote may be needed for its own removal.
//!
//! Each step follows from committed state, so the next leader goes on where the last one stopped.

mod commands;
pub mod ownership;
pub mod pool_record;
pub(crate) mod secret;
mod storage;

pub use cloud_state::members::{Incarnation, JobClient, Member, MemberId, Replacement, owner_object};
pub use cloud_state::secrets::{Secrets, Stage};
pub(crate) use commands::SERVICE;
pub use commands::{Command, Response, loads_request};

pub(crate) use storage::lacks_storage;

use cloud_identity::administrators::{self, AdminLogin, AdminReset};
use cloud_state::State;
use cloud_state::members::{Retired, Tables, View};
use cloud_state::table::Row;
use cloud_state::vault::{Vault, mac};
use core::net::SocketAddr;
use data_encoding::HEXLOWER;
use levels::{CloudLevel, Level};
use replica::{Batch, Stored};
use types::Utime;

/// What a member's program needs to know of the records.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Membership {
    /// All members; none in a cloud that has never had a second one.
    pub members: Vec<Member>,
    /// The address at which the leader listens besides its own.
    pub shared_address: Option<SocketAddr>,
    /// The last replacement of the secret.
    pub replacement: Option<Replacement>,
}

impl Membership {
    pub(crate) fn of(tables: &Tables) -> Membership {
        Membership {
            members: tables.members.iter().cloned().collect(),
            shared_address: tables.shared_address(),
            replacement: tables.replacement().cloned(),
        }
    }
}

/// The key that members prove to each other.
pub fn key(secret: &[u8; 32]) -> [u8; 32] {
    mac(secret, &[b"members"])
}

/// A store asks the leader to be let in. True when it may enter the log.
pub(crate) fn admit(view: &View, committed: &Tables, next: &mut Tables, name: &str, node: u64) -> bool {
    let Some(member) = next.members.get(name).filter(|m| !m.is_leaving) else { return false };
    let is_away = view.in_log.contains(&member.name) && !view.in_quorum.contains(&member.name);
    let former = member.node;
    if former.is_none() || (former != Some(node) && is_away) {
        next.members.put(Member { node: Some(node), ..member.clone() });
        if let Some(node) = former {
            next.retired.put(Retired { node });
        }
        return false;
    }

    [committed, next].iter().all(|tables| tables.members.get(name).is_some_and(|m| m.node == Some(node)))
}

/// The leader's next step for the members that go. Gives those that must leave the log.
pub(crate) fn reconcile(view: &View, committed: &Tables, next: &mut Tables) -> Vec<String> {
    let own = &view.own;

    // A member that was forced to go on alone has a new identity, and has retired all others.
    if let Some(record) = next.members.get(&own.name).filter(|m| m.node != Some(own.node)) {
        next.members.put(Member { node: Some(own.node), ..record.clone() });
    }

    let is_retired = |m: &Member| m.name != own.name && m.node.is_some_and(|node| committed.is_retired(node));
    let goes = |m: &Member| m.is_leaving || is_retired(m);
    for gone in committed.members.iter().filter(|m| goes(m) && !view.in_log.contains(&m.name)) {
        if next.members.get(&gone.name) == Some(gone) {
            next.members.remove(&gone.name);
            gone.node.into_iter().for_each(|node| next.retired.put(Retired { node }));
        }
    }

    // One without a record was removed while it entered the log.
    let is_stray = |name: &String| *name != own.name && !committed.members.is_empty();
    let must_leave = |name: &&String| committed.members.get(name).map_or_else(|| is_stray(name), goes);
    view.in_log.iter().filter(must_leave).cloned().collect()
}

/// The change of a stopped member's store that retires these stores, and removes their members but for `own`.
pub fn retire(secret: impl Into<Secrets>, keys: &Stored, own: &str, nodes: &[u64]) -> Batch {
    let vault = Vault::new(secret);
    let mut batch = Batch::default();
    let mut tables = Tables::take(&vault, &mut keys.clone());
    nodes.iter().for_each(|&node| tables.retired.put(Retired { node }));
    tables.members.remove_all(|m| m.name != own && m.node.is_some_and(|node| nodes.contains(&node)));
    tables.stage(&vault, CloudLevel::V2, &mut batch);
    batch
}

/// Makes the keys of a backup those of a cloud with one new member. Gives what they had before.
pub fn forget_members(secret: impl Into<Secrets>, keys: &mut Stored) -> Membership {
    let vault = Vault::new(secret);
    let mut tables = Tables::take(&vault, &mut keys.clone());
    let before = Membership::of(&tables);
    before.members.iter().filter_map(|m| m.node).for_each(|node| tables.retired.put(Retired { node }));
    tables.members.remove_all(|_| true);
    tables.shared.remove_all(|_| true);

    let mut batch = Batch::default();
    tables.stage(&vault, CloudLevel::V2, &mut batch);
    apply(keys, batch);
    before
}

/// Makes these keys those of a new [`Incarnation`], which supersedes the one that they had, and takes its
/// records to be older than the storage and the hosts. Gives that change. Nothing if their format level has
/// no incarnations.
pub fn reincarnate(
    secret: impl Into<Secrets>,
    keys: &mut Stored,
    now: Utime,
    random: [u8; 32],
) -> Option<Batch> {
    let level = CloudLevel::from_number(replica::level::of_state(keys)).ok();
    let level = level.filter(|level| *level >= Incarnation::SINCE)?;
    let vault = Vault::new(secret);
    let mut state = State::take(&vault, &mut keys.clone());

    let mut new = Incarnation::first(random);
    if let Some(old) = state.members.incarnation() {
        new.supersede(old);
    }
    state.members.incarnation.put(new);

    if level >= CloudLevel::V5 {
        cloud_volume::doubt_free_volumes(&mut state.volume);
    }
    cloud_compute::doubt_all_servers(&mut state);
    cloud_compute::break_off_work(&mut state, now.into());
    cloud_volume::break_off_work(&mut state, now.into());
    cloud_image::break_off_work(&mut state, now.into());

    let mut batch = Batch::default();
    state.stage(&vault, &mut batch);
    apply(keys, batch.clone());
    Some(batch)
}

/// The key that seals a backup on its way to the steward. An administrator of the API cannot get it.
pub fn records_key(secret: &[u8; 32]) -> String {
    HEXLOWER.encode(&mac(secret, &[b"records"]))
}

/// The state that the keys of a backup hold.
pub fn state_of(secret: impl Into<Secrets>, mut keys: Stored) -> State {
    State::take(&Vault::new(secret), &mut keys)
}

/// Does [`administrators::reset`] in the keys of a backup. Gives the state that they have then.
pub fn reset_admin(
    secret: impl Into<Secrets>,
    keys: &mut Stored,
    reset: AdminReset<'_>,
) -> (State, AdminLogin) {
    let vault = Vault::new(secret);
    let mut state = State::take(&vault, &mut keys.clone());
    let login = administrators::reset(&mut state, reset);

    let mut batch = Batch::default();
    state.stage(&vault, &mut batch);
    apply(keys, batch);
    (state, login)
}

fn apply(keys: &mut Stored, batch: Batch) {
    for (key, value) in batch.changes {
        match value {
            Some(value) => keys.insert(key, value),
            None => keys.remove(&key),
        };
    }
}
