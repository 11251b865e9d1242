//! Opening a file system: its tables and journal are read, and what its last daemon left unfinished is taken
//! up.
//!
//! The journal's header is read before the tables, so those are at least as new as the first event.

use crate::config::Config;
use crate::io::{Io, LogId, Opening, Purpose, request};
use crate::log::Reader;
use crate::output::{Failure, Miss, Output, Seq};
use crate::state::{Phase, Store};
use crate::tables::{FREE_INOS_MIN, Session};
use bytes::Bytes;
use denc::Decode;
use fs_types::stored::{BaseInode, InoTable, JournalPointer, SessionMapHeader, SessionRecord, SnapTable};
use fs_types::{ClientId, DirFrag, Ino};
use rados_core::{Answer, Op, op};
use types::Errno;

/// Sessions in one read.
const SESSIONS_PER_READ: u64 = 1024;

fn decoded<T: Decode>(what: &str, bytes: &Bytes) -> Result<T, Failure> {
    denc::from_bytes(bytes).map_err(|e| Failure::undecodable(what, e))
}

impl Store {
    /// Takes over a file system whose last daemon is fenced. [`Output::Opened`] follows.
    pub fn open(config: Config) -> Store {
        Store::start(config, false, Io::default())
    }

    /// Follows the journal that another daemon writes, until [`Store::take_over`]. It writes nothing.
    pub fn follow(config: Config) -> Store {
        Store::start(config, true, Io::default())
    }

    /// Makes a follower read the journal's end once more, now that its writer is fenced. [`Output::Opened`]
    /// follows.
    pub fn take_over(&mut self) {
        self.replay.following = false;
        if self.phase == Phase::Following {
            self.start_pass();
        }
    }

    fn start(config: Config, following: bool, io: Io) -> Store {
        let mut store = Store::new(config, Phase::Replaying, io);
        store.replay.following = following;
        store.read(Opening::Pointer, Ino::JOURNAL_POINTER.object(0));
        store
    }

    fn read(&mut self, what: Opening, name: impl Into<Bytes>) {
        self.io.send(Purpose::Opening(what), request(self.metadata_object(name), Op::read().read_at(0, 0)));
    }

    fn read_sessions(&mut self, after: &[u8]) {
        let op = Op::read().omap_get_header().omap_get(after, b"", SESSIONS_PER_READ);
        self.io.send(
            Purpose::Opening(Opening::Sessions),
            request(self.metadata_object(SessionMapHeader::OBJECT), op),
        );
    }

    /// Reads the journal's header, and then its events as far as they go.
    pub(crate) fn start_pass(&mut self) {
        (self.phase, self.replay.last_pass) = (Phase::Replaying, !self.replay.following);
        self.read(Opening::Header(LogId::Journal), self.journal.log.ino.object(0));
    }

    pub(crate) fn opening_read(&mut self, what: Opening, answer: Answer) -> Result<(), Failure> {
        let bytes = answer.output(0);
        match what {
            Opening::Pointer => {
                self.journal.log.ino = decoded::<JournalPointer>("the journal's pointer", &bytes)?.front;
                self.start_pass();
                return Ok(());
            }
            Opening::Header(LogId::PurgeQueue) => {
                self.purge.log.set_header(&bytes)?;
                self.purge.reader = Reader::at(self.purge.log.header.write_pos);
                self.purge.reader.request(&self.purge.log, &mut self.io, u64::MAX);
                return Ok(());
            }
            Opening::Header(LogId::Journal) => {
                self.journal.log.set_header(&bytes)?;
                self.replay.reads += 1;
                if !std::mem::replace(&mut self.replay.started, true) {
                    self.read_tables();
                }
            }
            Opening::Inos => {
                self.tables.inos = decoded("the table of inode numbers", &bytes)?;
                self.tables.saved.inos = self.tables.inos.version;
            }
            Opening::Snaps => {
                self.tables.snaps = decoded("the table of snapshots", &bytes)?;
                self.tables.saved.snaps = self.tables.snaps.version;
            }
            Opening::Sessions => self.take_sessions(&answer)?,
            Opening::Base(ino) => {
                let BaseInode(record) = decoded::<BaseInode>(&ino.base_object(), &bytes)?;
                if record.inode.ino != ino || !record.inode.mode.is_dir() {
                    return Err(Failure::Damaged(format!("{} holds another inode", ino.base_object())));
                }
                self.cache.insert_base(record);
            }
        }

        self.replay.reads -= 1;
        if self.replay.reads == 0 {
            self.replay.reader.request(&self.journal.log, &mut self.io, u64::MAX);
        }

        Ok(())
    }

    fn read_tables(&mut self) {
        self.replay.reader = Reader::at(self.journal.log.header.expire_pos);
        self.read_sessions(b"");
        self.read(Opening::Inos, InoTable::OBJECT);
        self.read(Opening::Snaps, SnapTable::OBJECT);
        for ino in [Ino::ROOT, Ino::MDS_DIR] {
            self.read(Opening::Base(ino), ino.base_object());
        }

        self.replay.reads += 5;
    }

    fn take_sessions(&mut self, answer: &Answer) -> Result<(), Failure> {
        if answer.output(0).is_empty() {
            return Err(Failure::Unsupported(
                "the table of sessions has the format of Ceph before 9.0".into(),
            ));
        }

        // A later page may be newer. The events since the first one's version bring both to the same state.
        if self.tables.sessions.is_empty() {
            let header: SessionMapHeader = decoded("the table of sessions", &answer.output(0))?;
            (self.tables.sessions_version, self.tables.saved.sessions) = (header.version, header.version);
        }

        let page = op::omap_pairs(&answer.output(1));
        let (sessions, more) =
            page.map_err(|_| Failure::Damaged("the table of sessions cannot be listed".into()))?;
        for value in sessions.values() {
            let record: SessionRecord = decoded("a session", &Bytes::copy_from_slice(value))?;
            self.tables
                .sessions
                .insert(ClientId::of(record.inst.name), Session { record, ..Session::default() });
        }

        if let Some(last) = sessions.keys().next_back().filter(|_| more) {
            self.replay.reads += 1;
            self.read_sessions(last);
        }

        Ok(())
    }

    /// An object that opening needs cannot be read.
    pub(crate) fn opening_failed(
        &mut self,
        what: Opening,
        object: &str,
        errno: Errno,
    ) -> Result<(), Failure> {
        match (what, errno) {
            // Ceph before 12.2 had none.
            (Opening::Header(LogId::PurgeQueue), Errno::ENOENT) => {
                self.purge_queue_ends_at(self.purge.log.write_pos)
            }
            (_, Errno::ENOENT) => Err(Failure::Damaged(format!("the object {object} is missing"))),
            _ => Err(Failure::Io { object: object.into(), errno }),
        }
    }

    pub(crate) fn journal_read(&mut self, bytes: Bytes) -> Result<(), Failure> {
        let more = self.replay.reader.receive(bytes);
        loop {
            let pos = self.replay.reader.pos;
            let entry = self.replay.reader.next();
            match entry.map_err(|e| Failure::undecodable(format_args!("the journal's entry at {pos}"), e))? {
                Some((pos, entry)) => self.replay_entry(pos, &entry)?,
                None => break,
            }
        }

        if more {
            self.replay.reader.request(&self.journal.log, &mut self.io, u64::MAX);
            return Ok(());
        }

        // A torn entry is dropped. A follower reads it again, since a new writer puts another one there.
        let end = self.replay.reader.pos;
        self.replay.reader = Reader::at(end);
        if end < self.journal.log.header.expire_pos {
            // The writer has trimmed what this follower had not read.
            *self = Store::start(self.config.clone(), self.replay.following, self.io.successor());
            return Ok(());
        }

        self.follow_expiry();
        match (self.replay.last_pass, self.replay.following) {
            (true, _) => return self.journal_replayed(end),
            (false, true) => self.phase = Phase::Following,
            (false, false) => self.start_pass(),
        }

        Ok(())
    }

    fn journal_replayed(&mut self, end: u64) -> Result<(), Failure> {
        if let Some(failure) = self.replay.snap_table_failure.take() {
            return Err(failure);
        }

        self.journal.log.set_end(end)?;
        if self.journal.segments.is_empty() {
            (self.io.last, self.io.durable) = (Seq(end), Seq(end));
        }

        let snaps = self.snap_table();
        if snaps.snaps.keys().next().is_some_and(|oldest| *oldest < snaps.realms_v2_since) {
            let advice = "remove them, or scrub / and ~mdsdir with `force,recursive,repair` on Ceph's MDS";
            return Err(Failure::Unsupported(format!("there are snapshots of Ceph before 13.2: {advice}")));
        }
        if self.tables.inos.state.free.len() < FREE_INOS_MIN {
            return Err(Failure::Damaged("the table of inode numbers has hardly any left".into()));
        }

        self.phase = Phase::OpeningPurgeQueue;
        self.read(Opening::Header(LogId::PurgeQueue), Ino::PURGE_QUEUE.object(0));
        Ok(())
    }

    pub(crate) fn purge_queue_read(&mut self, bytes: Bytes) -> Result<(), Failure> {
        let reader = &mut self.purge.reader;
        let more = reader.receive(bytes);
        if self.phase != Phase::OpeningPurgeQueue {
            return if more {
                Ok(())
            } else {
                Err(Failure::Damaged("the purge queue lacks an object".into()))
            };
        }

        while reader.next().map_err(|e| Failure::undecodable("the purge queue", e))?.is_some() {}
        if more {
            reader.request(&self.purge.log, &mut self.io, u64::MAX);
            return Ok(());
        }

        self.purge_queue_ends_at(self.purge.reader.pos)
    }

    fn purge_queue_ends_at(&mut self, end: u64) -> Result<(), Failure> {
        self.purge.reader = Reader::at(self.purge.log.header.expire_pos);
        self.phase = Phase::OpeningDirectories;
        self.purge.log.set_end(end)
    }

    /// Loads what a transaction may need at any time: the headers of the root and of the stray directories.
    pub(crate) fn step_opening(&mut self) -> Result<(), Failure> {
        let mut misses = vec![self.load_fragment(Ino::MDS_DIR, 0).err()];
        if misses[0].is_none() {
            for ino in (0..Ino::STRAY_DIRS).map(Ino::stray_dir).chain([Ino::ROOT]) {
                let dir = self.cache.node(ino).filter(|node| node.inode().mode.is_dir());
                let dir =
                    dir.ok_or_else(|| Failure::Damaged(format!("the stray directory {ino} is missing")))?;
                for frag in dir.frag_tree().leaves().collect::<Vec<_>>() {
                    misses.push(self.load_header(DirFrag { ino, frag }).err());
                }
            }
        }

        if let Some(at) = self.loads.damaged.first().filter(|_| misses.contains(&Some(Miss::Damaged))) {
            return Err(Failure::Damaged(format!("the object {} cannot be read", at.object())));
        }

        if misses.iter().all(Option::is_none) {
            self.phase = Phase::Active;
            self.start_segment();
            self.recover_tables();
            self.recover_splits();
            self.recover_snap_changes();
            self.resume_truncations();
            self.purge_delegated();
            self.recover_lost_creates();
            self.propagate_stats();
            self.output(Output::Opened);
        }

        Ok(())
    }
}
