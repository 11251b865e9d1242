//! [`Tables`]: free inode numbers, sessions and snapshots.
//!
//! Each table has a version, which every event that changes it raises by stock's rules. A stored table may be
//! ahead of where a replay begins, so an event applies only if its version is newer. Live changes take the
//! same path.

use crate::output::{Failure, Seq};
use crate::overtaking::Overtaking;
use bytes::Bytes;
use fs_types::event::{self, MetaBlob, TableOp};
use fs_types::stored::{InoTable, PendingChange, SessionRecord, SnapMutation, SnapTable};
use fs_types::{ClientId, Ino, RequestId, SnapInfo};
use std::collections::{BTreeMap, BTreeSet};
use types::{EntityType, IntervalSet, PoolId, SnapId};

/// The table of sessions is written in one operation, so it is saved early when so much has changed.
const DIRTY_SESSIONS_MAX: usize = 1024;
const UNSAVED_REQUESTS_MAX: usize = 1 << 20;

/// The numbers that stock leaves out after a reset of the journal, since lost events may have used them.
const SKIPPED_AT_RESET: u64 = 10_000_000;
/// A table with fewer free numbers is not that of a file system: each begins with 2^40.
pub(crate) const FREE_INOS_MIN: u64 = 1 << 32;

#[derive(Default)]
pub(crate) struct Session {
    pub record: SessionRecord,
    /// The last event that gave it numbers, and the lowest of all that may not be durable.
    pub refill: (Seq, Ino),
}

#[derive(Default)]
pub(crate) struct Tables {
    pub inos: InoTable,
    pub snaps: SnapTable,
    pub sessions: BTreeMap<ClientId, Session>,
    pub sessions_version: u64,
    /// The numbers that all sessions have, once the store is open.
    preallocated: IntervalSet,
    /// Only the journal has these.
    pub overtaking: BTreeMap<(Ino, ClientId), Overtaking>,
    /// The last event that changed the table of snapshots.
    pub last_snap_change: Seq,
    /// The versions that were last read or written.
    pub saved: Versions,
    /// The sessions that changed or closed since then.
    pub dirty_sessions: BTreeSet<ClientId>,
    /// At most so many finished requests are in those.
    pub unsaved_requests: usize,
    #[cfg(feature = "planted")]
    pub is_trusted: bool,
}

#[derive(Default)]
pub(crate) struct Versions {
    pub inos: u64,
    pub snaps: u64,
    pub sessions: u64,
}

/// The lowest `count` numbers of a set, without `except`.
pub(crate) fn lowest(numbers: &IntervalSet, count: u64, except: Ino) -> IntervalSet {
    let mut taken = IntervalSet::new();
    let mut missing = count + u64::from(numbers.contains(except.0));
    for (start, len) in numbers.iter() {
        if missing == 0 {
            break;
        }
        taken.insert_range(start, len.min(missing));
        missing -= len.min(missing);
    }

    taken.remove(except.0);
    taken
}

fn advance(version: &mut u64, to: u64) -> bool {
    std::mem::replace(version, to.max(*version)) < to
}

impl Tables {
    pub fn newest_snap(&self) -> SnapId {
        self.snaps.state.last_created.max(self.snaps.state.last_destroyed)
    }

    pub fn must_save_sessions(&self) -> bool {
        self.dirty_sessions.len() >= DIRTY_SESSIONS_MAX || self.unsaved_requests >= UNSAVED_REQUESTS_MAX
    }

    pub fn collect_preallocated(&mut self) {
        self.preallocated = IntervalSet::new();
        for session in self.sessions.values() {
            self.preallocated.union_with(&session.record.preallocated);
        }
    }

    /// True when a new inode may get this number.
    pub fn is_unused(&self, ino: Ino) -> bool {
        self.inos.state.free.contains(ino.0) || self.preallocated.contains(ino.0)
    }

    /// An inode has this number, although it counts as unused. Numbers are given out in ascending order, so
    /// all lower ones and many higher ones may be in use too, and the sessions may have got some of those.
    pub fn retire_numbers_near(&mut self, ino: Ino) {
        let free = &mut self.inos.state.free;
        free.remove(ino.0);

        // A damaged inode can have any number, which must not empty the table.
        let mut higher = free.clone();
        higher.remove_range(0, ino.0.saturating_add(SKIPPED_AT_RESET));
        if higher.len() >= 2 * FREE_INOS_MIN {
            *free = higher;
        }

        for (client, session) in &mut self.sessions {
            session.record.preallocated = IntervalSet::new();
            self.dirty_sessions.insert(*client);
        }
        self.preallocated = IntervalSet::new();
        self.inos.version = self.inos.version.wrapping_add(1);
        self.sessions_version = self.sessions_version.wrapping_add(1);
    }

    /// An open session, for a change that is to be stored.
    pub fn session_mut(&mut self, client: ClientId) -> Option<&mut Session> {
        let session = self.sessions.get_mut(&client)?;
        if self.dirty_sessions.insert(client) {
            self.unsaved_requests +=
                session.record.completed_requests.len() + session.record.completed_flushes.len();
        }
        self.unsaved_requests += 1;
        Some(session)
    }

    fn sender(&mut self, id: &RequestId) -> Option<&mut SessionRecord> {
        let client = (id.name.kind == EntityType::CLIENT).then(|| ClientId::of(id.name))?;
        self.session_mut(client).map(|session| &mut session.record)
    }

    pub fn apply_blob(&mut self, blob: &MetaBlob) {
        if advance(&mut self.inos.version, blob.inotable_version) {
            self.inos.state.free.remove(blob.allocated_ino.0);
            self.inos.state.free.subtract(&blob.preallocated_inos);
        }

        if advance(&mut self.sessions_version, blob.sessionmap_version)
            && let Some(session) = self.session_mut(ClientId::of(blob.client_name))
        {
            session.record.preallocated.remove(blob.used_preallocated_ino.0);
            session.record.preallocated.union_with(&blob.preallocated_inos);
            self.preallocated.remove(blob.used_preallocated_ino.0);
            self.preallocated.union_with(&blob.preallocated_inos);
        }

        let created =
            if blob.allocated_ino == Ino::NONE { blob.used_preallocated_ino } else { blob.allocated_ino };
        for (id, oldest) in &blob.client_requests {
            if let Some(session) = self.sender(id) {
                session.completed_requests.insert(id.tid, created);
                trim_requests(session, *oldest);
            }
        }

        for (id, oldest) in &blob.client_flushes {
            if let Some(session) = self.sender(id) {
                session.completed_flushes.insert(id.tid);
                trim_flushes(session, *oldest);
            }
        }
    }

    pub fn apply_session(&mut self, event: &event::Session) {
        let client = ClientId::of(event.inst.name);
        if advance(&mut self.sessions_version, event.sessionmap_version) {
            self.dirty_sessions.insert(client);
            if event.open {
                let record = &mut self.sessions.entry(client).or_default().record;
                (record.inst, record.metadata) = (event.inst.clone(), event.metadata.clone());
            } else if let Some(session) = self.sessions.remove(&client) {
                self.preallocated.subtract(&session.record.preallocated);
            }
        }

        self.free_inos(&event.inos_to_free, event.inotable_version);
    }

    pub fn apply_sessions(&mut self, mut event: event::Sessions) {
        if advance(&mut self.sessions_version, event.sessionmap_version) {
            for (client, inst) in event.clients {
                self.dirty_sessions.insert(client);
                let record = &mut self.sessions.entry(client).or_default().record;
                record.inst = inst;
                if let Some(metadata) = event.metadata.remove(&client) {
                    record.metadata = metadata;
                }
            }
        }
    }

    pub fn free_inos(&mut self, inos: &IntervalSet, version: u64) {
        if !inos.is_empty() && advance(&mut self.inos.version, version) {
            self.inos.state.free.union_with(inos);
        }
    }

    /// A repair tool has emptied the journal.
    pub fn reset(&mut self) {
        self.dirty_sessions.extend(std::mem::take(&mut self.sessions).into_keys());
        self.sessions_version = self.sessions_version.wrapping_add(1);
        let skipped = lowest(&self.inos.state.free, SKIPPED_AT_RESET, Ino::NONE);
        self.inos.state.free.subtract(&skipped);
        self.inos.version = self.inos.version.wrapping_add(1);
    }

    /// One step of a two-phase change of the table of snapshots.
    pub fn apply_snaps(&mut self, event: &event::TableServer, data_pools: &[PoolId]) -> Result<(), Failure> {
        let table = &mut self.snaps;
        if event.version <= table.version {
            return Ok(());
        }

        if event.version - 1 != table.version {
            let stored = table.version;
            let next = event.version;
            return Err(Failure::Damaged(format!(
                "the table of snapshots has version {stored}, the journal goes on with {next}"
            )));
        }

        table.version = event.version;
        let undecodable = |e| Failure::undecodable("a change of the table of snapshots", e);
        match event.op {
            TableOp::Prepare => {
                // Its own buffer, since a snapshot's name would keep a whole object of the journal alive.
                let mutation =
                    denc::from_bytes(&Bytes::copy_from_slice(&event.mutation)).map_err(undecodable)?;
                let tid = event.version;
                table.pending.insert(tid, PendingChange { request: event.request, rank: event.rank, tid });
                prepare(table, tid, mutation);
            }
            TableOp::Commit => commit(table, event.tid, data_pools),
            TableOp::ServerUpdate => {
                let purged: BTreeMap<i32, Vec<SnapId>> =
                    denc::from_bytes(&event.mutation).map_err(undecodable)?;
                table.state.need_to_purge.retain(|pool, ids| {
                    purged.get(pool).into_iter().flatten().for_each(|id| _ = ids.remove(id));
                    !ids.is_empty()
                });
            }
            _ => {}
        }

        if matches!(event.op, TableOp::Commit | TableOp::Rollback) {
            table.pending.remove(&event.tid);
            table.state.pending_update.remove(&event.tid);
            table.state.pending_destroy.remove(&event.tid);
            table.state.pending_noop.remove(&event.tid);
        }

        Ok(())
    }
}

fn prepare(table: &mut SnapTable, tid: u64, mutation: SnapMutation) {
    let state = &mut table.state;
    let next = SnapId(state.last_snap.0.wrapping_add(1));
    match mutation {
        SnapMutation::Create { ino, name, stamp } => {
            state.last_snap = next;
            state.pending_update.insert(tid, SnapInfo { id: next, ino, stamp, name, ..SnapInfo::default() });
        }
        SnapMutation::Update { ino, id, name, stamp } => {
            state.pending_update.insert(tid, SnapInfo { id, ino, stamp, name, ..SnapInfo::default() });
        }
        SnapMutation::Destroy { id, .. } => {
            state.last_snap = next;
            state.pending_destroy.insert(tid, (id, next));
        }
        SnapMutation::CreateRealm { .. } => _ = state.pending_noop.insert(tid),
    }
}

fn commit(table: &mut SnapTable, tid: u64, data_pools: &[PoolId]) {
    let state = &mut table.state;
    if let Some(mut info) = state.pending_update.remove(&tid) {
        match state.snaps.get(&info.id) {
            Some(old) if info.stamp.is_zero() => info.stamp = old.stamp,
            Some(_) => {}
            None => state.last_created = state.last_created.max(info.id),
        }
        state.snaps.insert(info.id, info);
    } else if let Some((id, seq)) = state.pending_destroy.remove(&tid) {
        state.snaps.remove(&id);
        state.last_destroyed = state.last_destroyed.max(seq);
        for pool in data_pools {
            state.need_to_purge.entry(pool.0 as i32).or_default().extend([id, seq]);
        }
    }
}

pub(crate) fn trim_requests(session: &mut SessionRecord, oldest: u64) {
    while let Some(request) =
        session.completed_requests.first_entry().filter(|request| *request.key() < oldest)
    {
        request.remove();
    }
}

pub(crate) fn trim_flushes(session: &mut SessionRecord, oldest: u64) {
    while session.completed_flushes.first().is_some_and(|tid| *tid < oldest) {
        session.completed_flushes.pop_first();
    }
}
