//! The journal and the purge queue of rank 0: reading them, and writing them to another pool. Also the
//! sessions and snapshots that its tables have.

use super::translation::Translation;
use crate::objects::CopyError;
use bytes::{Bytes, BytesMut};
use denc::{Decode, Decoder, Encode, Encoder, Features};
use fs_types::event::Event;
use fs_types::stored::{
    JournalHeader, JournalPointer, SessionMapHeader, SessionRecord, SnapTable, StreamFormat, read_entry,
    write_entry,
};
use fs_types::{ClientId, Ino};
use rados_core::{Op, Pool, Rados};
use std::collections::{BTreeMap, BTreeSet};
use types::{Errno, SnapId};

fn refused(name: &str, why: impl ToString) -> CopyError {
    CopyError::Refused { object: format!("the object {name}"), why: why.to_string() }
}

fn unreadable<R>(pool: &Pool<R>, name: &str, errno: Errno) -> CopyError {
    CopyError::Read { pool: pool.id, object: format!("the object {name}"), errno }
}

fn decoded<T: Decode>(name: &str, bytes: &Bytes) -> Result<T, CopyError> {
    denc::from_bytes(bytes).map_err(|e| refused(name, format!("cannot be decoded ({e}).")))
}

async fn read_whole<R: Rados, T: Decode>(pool: &Pool<R>, name: &str) -> Result<T, CopyError> {
    let bytes = pool.read(name.to_owned(), 0, 0).await.map_err(|errno| unreadable(pool, name, errno))?;
    decoded(name, &bytes)
}

/// Reads a log's entries that have not expired, an object at a time.
pub(super) struct LogReader<'a, R> {
    pool: &'a Pool<R>,
    ino: Ino,
    header: JournalHeader,
    /// Where the next entry begins.
    position: u64,
    /// The bytes from there on.
    buffer: Bytes,
    is_at_end: bool,
}

impl<'a, R: Rados> LogReader<'a, R> {
    pub async fn journal(pool: &'a Pool<R>) -> Result<Self, CopyError> {
        let pointer: JournalPointer = read_whole(pool, &Ino::JOURNAL_POINTER.object(0)).await?;
        LogReader::open(pool, pointer.front).await
    }

    pub async fn open(pool: &'a Pool<R>, ino: Ino) -> Result<Self, CopyError> {
        let name = ino.object(0);
        let header: JournalHeader = read_whole(pool, &name).await?;
        let layout = &header.layout;
        if header.stream_format != StreamFormat::Resilient || !layout.is_valid() || layout.stripe_count != 1 {
            return Err(refused(
                &name,
                "begins a journal that is striped, or has the format of Ceph before 0.81.",
            ));
        }
        Ok(LogReader {
            pool,
            ino,
            position: header.expire_pos,
            header,
            buffer: Bytes::new(),
            is_at_end: false,
        })
    }

    /// The object in which the reader stands.
    fn object(&self) -> String {
        self.ino.object(self.position / self.header.layout.period())
    }

    pub fn refused(&self, why: impl ToString) -> CopyError {
        refused(&self.object(), why)
    }

    /// A torn entry at the end is left out, as a replay would.
    pub async fn next(&mut self) -> Result<Option<Bytes>, CopyError> {
        loop {
            let mut d = Decoder::new(&self.buffer);
            let entry =
                read_entry(&mut d, self.position).map_err(|e| self.refused(format!("is damaged ({e}).")))?;
            if entry.is_some() {
                let length = d.position();
                self.buffer = self.buffer.slice(length..);
                self.position += length as u64;
                return Ok(entry);
            }

            if !self.is_at_end {
                self.read_on().await?;
            } else if self.position < self.header.write_pos {
                // A running MDS may have trimmed it since the header was read.
                return Err(unreadable(self.pool, &self.object(), Errno::ENOENT));
            } else {
                return Ok(None);
            }
        }
    }

    async fn read_on(&mut self) -> Result<(), CopyError> {
        let object_size = self.header.layout.period();
        let from = self.position + self.buffer.len() as u64;
        let name = self.ino.object(from / object_size);
        let length = object_size - from % object_size;
        let bytes = match self.pool.read(name.clone(), from % object_size, length).await {
            Err(Errno::ENOENT) => Bytes::new(),
            bytes => bytes.map_err(|errno| unreadable(self.pool, &name, errno))?,
        };

        self.is_at_end = (bytes.len() as u64) < length;
        self.buffer = [&self.buffer[..], &bytes].concat().into();
        Ok(())
    }
}

/// An entry that is encoded already.
struct Encoded(Bytes);

impl Encode for Encoded {
    fn encode(&self, e: &mut Encoder) {
        e.raw(&self.0);
    }
}

/// Writes bytes into an object, and reads them back.
async fn store<R: Rados>(pool: &Pool<R>, name: String, offset: u64, bytes: Bytes) -> Result<(), CopyError> {
    let object = format!("the object {name}");
    let written = pool.write(name.clone(), offset, bytes.clone()).await;
    written.map_err(|errno| CopyError::Write { pool: pool.id, object: object.clone(), errno })?;

    let stored = pool.read(name.clone(), offset, 0).await.map_err(|errno| unreadable(pool, &name, errno))?;
    if stored != bytes {
        return Err(CopyError::Differs { pool: pool.id, object });
    }
    Ok(())
}

async fn rewrite_log<R: Rados>(
    mut reader: LogReader<'_, R>,
    target: &Pool<R>,
    translate: impl Fn(Bytes) -> Result<Bytes, String>,
) -> Result<(), CopyError> {
    let ino = reader.ino;
    let mut header = reader.header.clone();
    let object_size = header.layout.period();
    let mut stored_to = header.expire_pos;
    let mut pending = BytesMut::new();

    while let Some(entry) = reader.next().await? {
        let entry = translate(entry).map_err(|why| reader.refused(why))?;
        let mut e = Encoder::new(Features::ALL);
        write_entry(&mut e, stored_to + pending.len() as u64, &Encoded(entry));
        pending.extend_from_slice(&e.finish());

        while stored_to % object_size + pending.len() as u64 >= object_size {
            let offset = stored_to % object_size;
            let bytes = pending.split_to((object_size - offset) as usize).freeze();
            store(target, ino.object(stored_to / object_size), offset, bytes).await?;
            stored_to += object_size - offset;
        }
    }

    header.write_pos = stored_to + pending.len() as u64;
    header.trimmed_pos = header.expire_pos - header.expire_pos % object_size;
    header.layout.pool = target.id;
    store(target, ino.object(stored_to / object_size), stored_to % object_size, pending.freeze()).await?;
    store(target, ino.object(0), 0, denc::to_bytes(&header, Features::ALL)).await
}

/// Gives `target` the journal and the purge queue of `source`, whose MDS is fenced. A pass under
/// [`super::MetadataRules`] must come right before: it removes what an earlier attempt wrote.
pub async fn rewrite_logs<R: Rados>(
    source: &Pool<R>,
    target: &Pool<R>,
    translation: &Translation,
) -> Result<(), CopyError> {
    rewrite_log(LogReader::journal(source).await?, target, |entry| translation.event(entry)).await?;
    let purge_queue = LogReader::open(source, Ino::PURGE_QUEUE).await?;
    rewrite_log(purge_queue, target, |entry| translation.purge_item(&entry)).await
}

/// The snapshots that existed when the MDS last stored their table.
pub async fn stored_snaps<R: Rados>(pool: &Pool<R>) -> Result<BTreeSet<SnapId>, CopyError> {
    let table: SnapTable = read_whole(pool, SnapTable::OBJECT).await?;
    Ok(table.state.snaps.into_keys().collect())
}

/// The open sessions, as a replay would find them. One that is only in the journal lacks its key's name.
pub async fn sessions<R: Rados>(pool: &Pool<R>) -> Result<Vec<SessionRecord>, CopyError> {
    // The journal's header is read first, so the table is at least as new as the first event.
    let mut journal = LogReader::journal(pool).await?;
    let name = SessionMapHeader::OBJECT;
    let header = pool.operate(name, Op::read().omap_get_header()).await;
    let header = header.map_err(|errno| unreadable(pool, name, errno))?.output(0);
    let stored_version = decoded::<SessionMapHeader>(name, &header)?.version;

    let mut sessions = BTreeMap::new();
    for value in pool.omap(name, b"").await.map_err(|errno| unreadable(pool, name, errno))?.values() {
        let session: SessionRecord = decoded(name, value)?;
        sessions.insert(ClientId::of(session.inst.name), session);
    }

    while let Some(entry) = journal.next().await? {
        let Event::Session(event) = decoded(&journal.object(), &entry)? else { continue };
        if event.sessionmap_version <= stored_version {
            continue;
        }

        let client = ClientId::of(event.inst.name);
        if event.open {
            let session =
                SessionRecord { inst: event.inst, metadata: event.metadata, ..SessionRecord::default() };
            sessions.entry(client).or_insert(session);
        } else {
            sessions.remove(&client);
        }
    }
    Ok(sessions.into_values().collect())
}
