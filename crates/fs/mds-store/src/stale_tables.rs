//! Guards against a stored table that has gone back to an older version, as after `mark_unfound_lost revert`.
//!
//! Such a table would give out the numbers of existing inodes and snapshots again. So the journal always has
//! a copy of the tables, and a replay corrects them by it. The copy is the padding of a `NoOp` event, which
//! stock's MDS and tools skip.
//!
//! A journal that stock wrote or a tool has reset has no copy. Therefore each inode that enters the cache is
//! also checked against the unused numbers.

use crate::output::{Failure, Output};
use crate::overtaking::Overtaking;
use crate::state::Store;
use crate::tables::Session;
use bytes::Bytes;
use denc::{Decoder, DencError, Encoder, Features};
use fs_types::event::{Event, NoOp};
use fs_types::stored::{InoTable, SessionMapHeader, SessionRecord, SnapTable};
use fs_types::{ClientId, Ino};
use std::collections::BTreeMap;

/// What the padding of a copy begins with.
const MAGIC: &[u8] = b"loligo tables v1";

struct TablesCopy {
    inos: InoTable,
    snaps: SnapTable,
    sessions_version: u64,
    sessions: Vec<SessionRecord>,
    overtaking: BTreeMap<(Ino, ClientId), Overtaking>,
}

impl TablesCopy {
    fn decode(bytes: &[u8]) -> Result<TablesCopy, DencError> {
        // Its own buffer, since the tables would keep a whole object of the journal alive.
        let bytes = Bytes::copy_from_slice(bytes);
        let mut d = Decoder::new(&bytes);
        Ok(TablesCopy {
            inos: d.get()?,
            snaps: d.get()?,
            sessions_version: d.get()?,
            sessions: d.get()?,
            overtaking: d.get()?,
        })
    }
}

impl Store {
    /// Journals a copy of the tables. It comes before each write of a table and each trimming of the journal.
    pub(crate) fn journal_tables(&mut self) {
        let tables = &self.tables;
        let mut e = Encoder::new(Features::ALL);
        e.raw(MAGIC);
        e.put(&tables.inos);
        e.put(&tables.snaps);
        e.u64(tables.sessions_version);
        e.count(tables.sessions.len());
        for session in tables.sessions.values() {
            e.put(&session.record);
        }
        e.put(&tables.overtaking);

        self.submit(&Event::NoOp(NoOp { padding: e.finish() }));
    }

    /// Corrects the tables by a copy, if the padding is one. A table that is ahead of the copy stays.
    pub(crate) fn replay_tables(&mut self, padding: &[u8]) -> Result<(), Failure> {
        let Some(bytes) = padding.strip_prefix(MAGIC) else { return Ok(()) };
        let copy = TablesCopy::decode(bytes);
        let copy = copy.map_err(|e| Failure::undecodable("the journal's copy of the tables", e))?;

        if self.tables.inos.version <= copy.inos.version && !self.trusts_inode_table() {
            self.correct_inos(&copy.inos);
        }

        let has_failed = self.replay.snap_table_failure.take().is_some();
        if has_failed || self.tables.snaps.version < copy.snaps.version {
            self.tables.snaps = copy.snaps;
            self.replay.stale_tables.insert(SnapTable::OBJECT);
        }

        if self.tables.sessions_version <= copy.sessions_version {
            self.tables.sessions_version = copy.sessions_version;
            self.correct_sessions(copy.sessions);
        }

        self.tables.overtaking = copy.overtaking;
        Ok(())
    }

    /// No number becomes free, since an operator may have taken some out of the stored table.
    fn correct_inos(&mut self, copy: &InoTable) {
        let table = &mut self.tables.inos;
        let mut used = table.state.free.clone();
        used.subtract(&copy.state.free);

        table.version = copy.version;
        if !used.is_empty() {
            table.state.free.subtract(&used);
            self.replay.stale_tables.insert(InoTable::OBJECT);
        }
    }

    fn correct_sessions(&mut self, records: Vec<SessionRecord>) {
        let tables = &mut self.tables;
        let mut replayed = std::mem::take(&mut tables.sessions);
        let mut is_stale = false;
        for record in records {
            let client = ClientId::of(record.inst.name);
            let old = replayed.remove(&client).map(|session| session.record);

            // The other fields also change without an event.
            is_stale |= old.as_ref().is_none_or(|old| old.preallocated != record.preallocated);
            if old.as_ref() != Some(&record) {
                tables.dirty_sessions.insert(client);
            }
            tables.sessions.insert(client, Session { record, ..Session::default() });
        }

        if is_stale || !replayed.is_empty() {
            tables.dirty_sessions.extend(replayed.into_keys());
            self.replay.stale_tables.insert(SessionMapHeader::OBJECT);
        }
    }

    /// After a replay: stores the tables that it has corrected, and checks the inodes that it has cached.
    pub(crate) fn recover_tables(&mut self) {
        self.tables.collect_preallocated();
        self.journal_tables();

        let stale = std::mem::take(&mut self.replay.stale_tables);
        if !stale.is_empty() {
            self.save_tables();
        }
        for object in stale {
            self.output(Output::Repaired(format!(
                "{object} was out of date, and is restored from the journal"
            )));
        }

        let old_versions = self.cache.snapped.keys().map(|(ino, _)| *ino);
        let cached = self.cache.nodes.keys_from(Ino::NONE).chain(old_versions);
        for ino in cached.filter(|ino| self.tables.is_unused(*ino)).collect::<Vec<_>>() {
            self.check_number(ino);
        }
    }

    /// Repairs the tables if they have an existing inode's number as unused, and then looks for further ones.
    pub(crate) fn check_number(&mut self, ino: Ino) {
        if !self.tables.is_unused(ino) || self.trusts_inode_table() {
            return;
        }

        self.tables.retire_numbers_near(ino);
        self.journal_tables();
        self.save_tables();
        self.scrub.wants_number_check = true;
        self.output(Output::Repaired(format!(
            "inode {ino} was wrongly marked free: the table of inode numbers is repaired"
        )));
    }

    /// Puts a bug in on purpose: the stored table of inode numbers is never corrected.
    #[cfg(feature = "planted")]
    pub fn plant_trust_in_inode_table(&mut self) {
        self.tables.is_trusted = true;
    }

    fn trusts_inode_table(&self) -> bool {
        #[cfg(feature = "planted")]
        return self.tables.is_trusted;
        #[cfg(not(feature = "planted"))]
        false
    }
}
