//! The auth service's state: principals, rotating secrets, and the global ids that are reserved.

use super::ciphers::Ciphers;
use super::keys::{caps_of, key_name};
use crate::mkfs::check_cap;
use cephx::keyserver::{EntityAuth, RotatingSecrets};
use cephx::proto::AuthName;
use denc::Decoder;
use replica::{Batch, PendingChanges, Stored, Table, encoded};
use std::collections::BTreeMap;

const ENTITY: &str = "auth/entity/";
const GID_KEY: &str = "auth/max_global_id";
/// Behind it a monitor's name: the range that was reserved for it last.
pub(super) const GID_RANGE: &str = "auth/gid_range/";
/// Ids reserved at once.
const GID_BATCH: u64 = 4096;
/// Ids left out after an injected monitor map.
const GID_SKIP: u64 = 1 << 24;
/// First id of a new cluster.
const GID_FIRST: u64 = 4096;

/// The committed state.
pub struct State {
    /// Principals by name (`client.admin`).
    pub entities: Table<EntityAuth>,
    /// Rotating secrets by service bit, as a decimal key.
    pub rotating: Table<RotatingSecrets>,
    pub(super) ciphers: Table<Ciphers>,
    /// Everything up to here is reserved for someone.
    gid_max: u64,
    /// What is wrong with the caps of principals, by name.
    pub bad_caps: BTreeMap<String, Vec<String>>,
}

fn wrong_caps(e: &EntityAuth) -> Vec<String> {
    caps_of(e).iter().filter_map(|(s, c)| check_cap(s, c).err()).collect()
}

impl State {
    /// From the store.
    pub fn load(stored: &mut Stored) -> State {
        let entities: Table<EntityAuth> = Table::take(ENTITY, stored);
        let bad =
            |(n, e): (&String, &EntityAuth)| Some((n.clone(), wrong_caps(e))).filter(|x| !x.1.is_empty());
        State {
            bad_caps: entities.iter().filter_map(bad).collect(),
            entities,
            rotating: Table::take("auth/rotating/", stored),
            ciphers: Table::take("auth/ciphers/", stored),
            gid_max: stored.get(GID_KEY).and_then(|b| Decoder::new(b).u64().ok()).unwrap_or(GID_FIRST),
        }
    }

    /// Takes over a committed batch; true when logins may see something else now.
    pub fn commit(&mut self, batch: &Batch) -> bool {
        let entities = self.entities.commit(batch);
        for k in batch.changes.range(ENTITY.to_owned()..).map(|(k, _)| k) {
            let Some(name) = k.strip_prefix(ENTITY) else { break };
            match self.entities.get(name).map(wrong_caps).filter(|w| !w.is_empty()) {
                Some(w) => drop(self.bad_caps.insert(name.to_owned(), w)),
                None => drop(self.bad_caps.remove(name)),
            }
        }

        self.ciphers.commit(batch);
        let rotating = self.rotating.commit(batch);
        if let Some(Some(v)) = batch.changes.get(GID_KEY)
            && let Ok(max) = Decoder::new(v).u64()
        {
            self.gid_max = max;
        }

        entities || rotating
    }

    /// The next state: this one with the pending changes of `work`.
    pub fn pending_auth<'a>(&'a self, work: &'a mut Work) -> Pending<'a> {
        Pending {
            gid_max: self.gid_max,
            entities: replica::PendingTable::new(&self.entities, &mut work.entities),
            rotating: replica::PendingTable::new(&self.rotating, &mut work.rotating),
            ciphers: replica::PendingTable::new(&self.ciphers, &mut work.ciphers),
            id_requests: &mut work.id_requests,
            skipped_ids: &mut work.skipped_ids,
        }
    }

    /// A principal.
    pub fn entity(&self, name: &AuthName) -> Option<EntityAuth> {
        self.entities.get(&key_name(name)).cloned()
    }

    /// A service's secrets.
    pub fn rotating(&self, service: u32) -> Option<RotatingSecrets> {
        self.rotating.get(&service.to_string()).cloned()
    }

    /// Principals in stock's order: by type's number (mon, mds, osd, client, mgr), then by id.
    pub fn sorted(&self) -> Vec<(String, EntityAuth)> {
        let mut v: Vec<(AuthName, String, EntityAuth)> = self
            .entities
            .iter()
            .filter_map(|(k, e)| AuthName::parse(k).map(|n| (n, k.clone(), e.clone())))
            .collect();
        v.sort_by(|a, b| (a.0.kind, &a.0.id).cmp(&(b.0.kind, &b.0.id)));
        v.into_iter().map(|(_, k, e)| (k, e)).collect()
    }
}

/// The leader's: changes that no commit holds yet.
#[derive(Default)]
pub struct Work {
    entities: PendingChanges<EntityAuth>,
    rotating: PendingChanges<RotatingSecrets>,
    ciphers: PendingChanges<Ciphers>,
    /// Monitors that ids are to be reserved for, with their incarnations.
    id_requests: BTreeMap<String, u64>,
    /// Ids to leave out before the next range.
    skipped_ids: u64,
}

impl Work {
    /// True when something is pending.
    pub fn is_dirty(&self) -> bool {
        !self.entities.is_empty()
            || !self.rotating.is_empty()
            || !self.ciphers.is_empty()
            || !self.id_requests.is_empty()
    }
}

/// The state as it will be after the next commit, to read and to change.
pub struct Pending<'a> {
    /// See [`State::entities`].
    pub entities: replica::PendingTable<'a, EntityAuth>,
    /// See [`State::rotating`].
    pub rotating: replica::PendingTable<'a, RotatingSecrets>,
    pub(super) ciphers: replica::PendingTable<'a, Ciphers>,
    gid_max: u64,
    id_requests: &'a mut BTreeMap<String, u64>,
    skipped_ids: &'a mut u64,
}

impl Pending<'_> {
    /// Reserves ids for a monitor in one of its incarnations.
    pub fn reserve_global_ids(&mut self, name: &str, incarnation: u64) {
        self.id_requests.insert(name.to_owned(), incarnation);
    }

    /// Leaves out the ids that lost monitors may have reserved without our knowledge. With a reused id, an
    /// OSD would take a new client's write for a repeat.
    pub fn skip_global_ids(&mut self) {
        *self.skipped_ids = GID_SKIP;
    }

    /// A principal's pending key was used, and replaces its key.
    pub fn take_pending(&mut self, name: &str, proof: &[u8; 32]) {
        if let Some(mut e) = self.entities.get(name).cloned()
            && e.take_pending(proof)
        {
            self.entities.set(name.to_owned(), e);
        }
    }

    /// Moves what is pending into `batch`.
    pub fn encode_auth(&mut self, batch: &mut Batch) {
        self.entities.encode_pending(batch);
        self.rotating.encode_pending(batch);
        self.ciphers.encode_pending(batch);
        let mut max = self.gid_max + std::mem::take(self.skipped_ids);
        for (name, incarnation) in std::mem::take(self.id_requests) {
            batch.put(format!("{GID_RANGE}{name}"), encoded(&((max, max + GID_BATCH), incarnation)));
            max += GID_BATCH;
        }

        if max != self.gid_max {
            batch.put(GID_KEY, encoded(&max));
        }
    }
}
