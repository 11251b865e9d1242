//! Appending to the journal: events, segments, sessions, and the bound at which writers must wait.

use crate::blob::BlobWriter;
use crate::cache::FILE_BYTES;
use crate::io::LogWrite;
use crate::output::{Output, Seq};
use crate::state::{Segment, Store};
use crate::tables::{trim_flushes, trim_requests};
use fs_types::event::{self, Event, MetaBlob, SubtreeMap};
use fs_types::stored::SessionRecord;
use fs_types::{ClientId, DirFrag, Ino};

/// So many bytes are written although nobody waits for them.
const BATCH_BYTES: u64 = 1 << 20;
/// With so many bytes that RADOS has not taken, the store is congested.
const UNDURABLE_BYTES_MAX: u64 = 32 << 20;

impl Store {
    /// The last event.
    pub fn last_seq(&self) -> Seq {
        self.io.last
    }

    /// The last event that survives a crash.
    pub fn durable(&self) -> Seq {
        self.io.durable
    }

    /// Has all events written from the next step on, since somebody waits. Else they wait for the next tick.
    pub fn flush(&mut self) {
        self.journal.log.flush();
    }

    /// True while changes come faster than they can be stored. [`Output::Uncongested`] follows.
    pub fn is_congested(&self) -> bool {
        let log = &self.journal.log;
        let limits = &self.config.limits;
        self.journal.segments.len() > limits.max_segments.saturating_mul(2)
            || log.write_pos - log.safe_pos > UNDURABLE_BYTES_MAX
            || self.checkpoint.boundary.is_some() && self.dirty_bytes() > limits.cache_bytes / 4 * 3
    }

    /// About how much of the cache cannot be evicted, because only the journal has it.
    pub(crate) fn dirty_bytes(&self) -> u64 {
        self.cache.counts.dirty_dentries.max(self.cache.dirty_backtraces.len() as u64) * FILE_BYTES
    }

    /// The open sessions.
    pub fn sessions(&self) -> impl Iterator<Item = (ClientId, &SessionRecord)> {
        self.tables.sessions.iter().map(|(client, session)| (*client, &session.record))
    }

    /// One open session.
    pub fn session(&self, client: ClientId) -> Option<&SessionRecord> {
        self.tables.sessions.get(&client).map(|session| &session.record)
    }

    /// Opens a session with this address, key and metadata, or gives them to an open one.
    pub fn open_session(&mut self, record: SessionRecord) -> Seq {
        let SessionRecord { inst, metadata, auth_name, .. } = record;
        let client = ClientId::of(inst.name);
        let seq = self.submit_session(event::Session { inst, metadata, open: true, ..Default::default() });
        if let Some(session) = self.tables.session_mut(client) {
            session.record.auth_name = auth_name;
        }

        seq
    }

    /// Closes a session, if it is open.
    ///
    /// Its unused inode numbers are not given back. The client may have written objects under one of them for
    /// a create that a crash undid, and the next file with that number would show those bytes.
    pub fn close_session(&mut self, client: ClientId) -> Seq {
        match self.session(client) {
            Some(record) => {
                self.submit_session(event::Session { inst: record.inst.clone(), ..Default::default() })
            }
            None => self.io.last,
        }
    }

    fn submit_session(&mut self, mut event: event::Session) -> Seq {
        self.roll_segment();
        (event.stamp, event.sessionmap_version) = (self.now, self.tables.sessions_version.wrapping_add(1));
        self.tables.apply_session(&event);
        self.submit(&Event::Session(event))
    }

    /// Forgets a session's finished requests before this one.
    pub fn trim_requests(&mut self, client: ClientId, oldest_tid: u64) {
        if let Some(session) = self.tables.sessions.get_mut(&client) {
            trim_requests(&mut session.record, oldest_tid);
        }
    }

    /// Forgets a session's finished flushes before this one.
    pub fn trim_flushes(&mut self, client: ClientId, oldest_tid: u64) {
        if let Some(session) = self.tables.sessions.get_mut(&client) {
            trim_flushes(&mut session.record, oldest_tid);
        }
    }

    /// The segment to which events are appended.
    pub(crate) fn segment(&self) -> Seq {
        self.journal.segments.back().map_or(Seq::NONE, |segment| segment.seq)
    }

    /// Begins a new segment if the present one is full. Never between events that belong together.
    pub(crate) fn roll_segment(&mut self) {
        let log = &self.journal.log;
        let segment = self.journal.segments.back().expect("the store is open");
        if segment.events > self.config.limits.events_per_segment
            || log.write_pos - segment.pos >= log.object_size()
        {
            self.start_segment();
        }
    }

    pub(crate) fn start_segment(&mut self) {
        let seq = self.io.last.next();
        self.journal.segments.push_back(Segment { seq, pos: self.journal.log.write_pos, events: 0 });

        let roots: Vec<DirFrag> = [Ino::ROOT, Ino::MDS_DIR]
            .into_iter()
            .flat_map(|ino| {
                self.cache.cached(ino).frag_tree().leaves().map(move |frag| DirFrag { ino, frag })
            })
            .collect();

        let mut blob = MetaBlob::default();
        let mut writer = BlobWriter::new(&mut self.cache, &mut blob, seq, seq);
        for root in &roots {
            writer.fragment(root.ino, root.frag.first());
        }

        self.submit(&Event::SubtreeMap(SubtreeMap {
            stamp: self.now,
            blob,
            subtrees: roots.into_iter().map(|root| (root, Vec::new())).collect(),
            expire_pos: self.journal.log.header.expire_pos,
            event_seq: seq.0,
            ..SubtreeMap::default()
        }));
    }

    pub(crate) fn submit(&mut self, event: &Event) -> Seq {
        let seq = self.io.last.next();
        let journal = &mut self.journal;
        self.io.last = seq;
        journal.log.append(event);
        journal.undurable.push_back((journal.log.write_pos, seq));
        journal.segments.back_mut().expect("the store is open").events += 1;
        self.journal.was_congested |= self.is_congested();
        seq
    }

    pub(crate) fn step_journal(&mut self) {
        let log = &mut self.journal.log;
        if self.io.waits_for_journal() || log.write_pos - log.safe_pos >= BATCH_BYTES {
            log.flush();
        }

        log.step(&mut self.io);
        let congested = self.is_congested();
        if std::mem::replace(&mut self.journal.was_congested, congested) && !congested {
            self.output(Output::Uncongested);
        }
    }

    pub(crate) fn journal_written(&mut self, write: LogWrite) {
        let journal = &mut self.journal;
        journal.log.written(write);
        let done = journal.undurable.partition_point(|(end, _)| *end <= journal.log.safe_pos);
        if let Some((_, seq)) = journal.undurable.drain(..done).next_back() {
            self.io.set_durable(seq);
        }
    }
}
