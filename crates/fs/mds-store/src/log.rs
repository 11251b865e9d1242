//! [`Log`]: entries in a row of objects, as stock's `Journaler` keeps them. Journal and purge queue are logs.
//!
//! One write of entries is in flight at a time, and takes all that came meanwhile. So a crash leaves no hole,
//! and at most the last entry torn. A reader goes on until an object is short: the next object is therefore
//! removed before the present one gets its last byte.

use crate::io::{Io, LogId, LogWrite, Purpose, request};
use crate::output::Failure;
use bytes::Bytes;
use denc::{Decoder, DencError, Encode, Encoder, Features};
use fs_types::stored::{JournalHeader, MAGIC, StreamFormat, read_entry, write_entry};
use fs_types::{Ino, Layout};
use rados_core::{Object, Op};
use types::PoolId;

pub(crate) struct Log {
    id: LogId,
    pub ino: Ino,
    /// As it is stored.
    pub header: JournalHeader,
    /// The end of the entries.
    pub write_pos: u64,
    /// The end of the durable ones.
    pub safe_pos: u64,
    /// The bytes from `safe_pos` on are `sending`, then `appended`.
    sending: Bytes,
    appended: Encoder,
    flush_to: u64,
    writing: bool,
    /// A former writer may have left a torn entry at `safe_pos`.
    torn: bool,
    /// The index of the last object that was removed ahead.
    cleared: u64,
    /// The next header's `expire_pos`, and how far the log must be durable for it.
    expire: (u64, u64),
    header_wanted: bool,
    writing_header: bool,
    trimmed_pos: u64,
    trimming: bool,
}

impl Log {
    /// An empty log, which is not stored yet.
    pub fn new(id: LogId, ino: Ino, pool: PoolId) -> Log {
        let layout = Layout::in_pool(pool);
        let start = layout.period();
        let header = JournalHeader {
            magic: Bytes::from_static(MAGIC.as_bytes()),
            trimmed_pos: start,
            expire_pos: start,
            unused_field: start,
            write_pos: start,
            layout,
            stream_format: StreamFormat::Resilient,
        };

        Log {
            id,
            ino,
            header,
            write_pos: start,
            safe_pos: start,
            sending: Bytes::new(),
            appended: Encoder::new(Features::ALL),
            flush_to: start,
            writing: false,
            torn: true,
            cleared: 0,
            expire: (start, start),
            header_wanted: true,
            writing_header: false,
            trimmed_pos: start,
            trimming: false,
        }
    }

    pub fn name(&self) -> &'static str {
        match self.id {
            LogId::Journal => "the journal",
            LogId::PurgeQueue => "the purge queue",
        }
    }

    /// Takes the stored header.
    pub fn set_header(&mut self, bytes: &Bytes) -> Result<(), Failure> {
        let name = self.name();
        let header: JournalHeader = denc::from_bytes(bytes)
            .map_err(|e| Failure::undecodable(format_args!("the header of {name}"), e))?;
        let layout = &header.layout;
        let positions =
            [layout.object_size.into(), header.trimmed_pos, header.expire_pos, header.write_pos, 1 << 62];
        if header.magic != MAGIC || !positions.is_sorted() || layout.pool != self.header.layout.pool {
            return Err(Failure::Damaged(format!("the header of {name} is damaged: {header:?}")));
        }

        if header.stream_format != StreamFormat::Resilient || !layout.is_valid() || layout.stripe_count != 1 {
            return Err(Failure::Unsupported(format!(
                "{name} is striped, or has the format of Ceph before 0.81"
            )));
        }

        (self.expire, self.trimmed_pos) = ((header.expire_pos, 0), header.trimmed_pos);
        (self.header, self.header_wanted) = (header, false);
        Ok(())
    }

    /// Sets where the last whole entry ends.
    pub fn set_end(&mut self, end: u64) -> Result<(), Failure> {
        if end < self.header.write_pos {
            let name = self.name();
            let object = self.ino.object(end / self.object_size());
            let write_pos = self.header.write_pos;
            return Err(Failure::Damaged(format!(
                "{name} ends at {end} in {object}, its header says {write_pos}"
            )));
        }

        (self.write_pos, self.safe_pos, self.flush_to) = (end, end, end);
        Ok(())
    }

    pub fn object_size(&self) -> u64 {
        self.header.layout.period()
    }

    pub fn object(&self, index: u64) -> Object {
        Object::new(self.header.layout.pool, self.ino.object(index))
    }

    pub fn append(&mut self, entry: &impl Encode) {
        let before = self.appended.len();
        write_entry(&mut self.appended, self.write_pos, entry);
        self.write_pos += (self.appended.len() - before) as u64;
    }

    /// Has all entries written, from the next step on.
    pub fn flush(&mut self) {
        self.flush_to = self.write_pos;
    }

    /// Gives up the entries before `pos`, once all that were appended so far are durable.
    pub fn expire(&mut self, pos: u64) {
        self.expire = (pos, self.write_pos);
        self.header_wanted = true;
        self.flush();
    }

    /// Has the header written if it is out of date. `expire_pos` must be durable.
    pub fn refresh_header(&mut self, expire_pos: Option<u64>) {
        self.expire.0 = expire_pos.unwrap_or(self.expire.0);
        let header = &self.header;
        self.header_wanted |= (header.trimmed_pos, header.expire_pos, header.write_pos)
            != (self.trimmed_pos, self.expire.0, self.safe_pos);
    }

    pub fn is_header_current(&self) -> bool {
        !self.header_wanted && !self.writing_header
    }

    pub fn step(&mut self, io: &mut Io) {
        if !self.writing && self.safe_pos < self.flush_to {
            self.write_entries(io);
        }

        if self.header_wanted && !self.writing_header && self.expire.1 <= self.safe_pos {
            (self.header_wanted, self.writing_header) = (false, true);
            let trimmed_pos = self.trimmed_pos;
            let expire_pos = self.expire.0;
            let write_pos = self.safe_pos;
            let header = JournalHeader {
                trimmed_pos,
                expire_pos,
                unused_field: expire_pos,
                write_pos,
                ..self.header.clone()
            };

            let op = Op::write().write_full(denc::to_bytes(&header, Features::ALL));
            self.send(io, LogWrite::Header(header), 0, op);
        }

        let oldest = self.trimmed_pos / self.object_size();
        if !self.trimming && oldest < self.header.expire_pos / self.object_size() {
            self.trimming = true;
            self.send(io, LogWrite::Trim, oldest, Op::write().remove());
        }
    }

    fn write_entries(&mut self, io: &mut Io) {
        if self.sending.is_empty() {
            self.sending = std::mem::replace(&mut self.appended, Encoder::new(Features::ALL)).finish();
        }
        self.writing = true;

        let index = self.safe_pos / self.object_size();
        let offset = self.safe_pos % self.object_size();
        let remaining = self.object_size() - offset;
        let len = remaining.min(self.sending.len() as u64);
        if len == remaining && self.cleared <= index {
            return self.send(io, LogWrite::Clear(index + 1), index + 1, Op::write().remove());
        }

        let bytes = self.sending.split_to(len as usize);
        let op = match (offset, std::mem::take(&mut self.torn)) {
            (0, _) => Op::write().write_full(bytes),
            (_, true) => Op::write().truncate(offset).write_at(offset, bytes),
            (_, false) => Op::write().write_at(offset, bytes),
        };
        self.send(io, LogWrite::Entries(len), index, op);
    }

    fn send(&self, io: &mut Io, write: LogWrite, index: u64, op: Op) {
        let purpose = Purpose::LogWrite(self.id, write);
        let op_request = request(self.object(index), op);
        match self.id {
            LogId::Journal => io.send(purpose, op_request),
            // An inode's objects may go only when its unlink cannot be undone.
            LogId::PurgeQueue => io.send_when_durable(purpose, op_request),
        }
    }

    pub fn written(&mut self, write: LogWrite) {
        match write {
            LogWrite::Entries(len) => (self.safe_pos, self.writing) = (self.safe_pos + len, false),
            LogWrite::Clear(index) => (self.cleared, self.writing) = (index, false),
            LogWrite::Header(header) => (self.header, self.writing_header) = (header, false),
            LogWrite::Trim => {
                self.trimmed_pos = (self.trimmed_pos / self.object_size() + 1) * self.object_size();
                self.trimming = false;
            }
        }
    }
}

/// Reads a log's entries in order, an object at a time.
#[derive(Default)]
pub(crate) struct Reader {
    /// Where the next entry begins.
    pub pos: u64,
    /// The bytes from there on.
    buffer: Bytes,
    /// The length of the read in flight.
    requested: Option<u64>,
}

impl Reader {
    pub fn at(pos: u64) -> Reader {
        Reader { pos, ..Reader::default() }
    }

    /// Reads on, but not beyond `limit`.
    pub fn request(&mut self, log: &Log, io: &mut Io, limit: u64) {
        let from = self.pos + self.buffer.len() as u64;
        if self.requested.is_none() && from < limit {
            let index = from / log.object_size();
            let offset = from % log.object_size();
            let len = (log.object_size() - offset).min(limit - from);
            self.requested = Some(len);
            io.send(Purpose::LogRead(log.id), request(log.object(index), Op::read().read_at(offset, len)));
        }
    }

    /// Takes a read's bytes. False if they are fewer than were asked for: the log ends there.
    pub fn receive(&mut self, bytes: Bytes) -> bool {
        let whole = self.requested.take() == Some(bytes.len() as u64);
        self.buffer = if self.buffer.is_empty() { bytes } else { [&self.buffer[..], &bytes].concat().into() };
        whole
    }

    /// The next entry with its position, if it has been read whole.
    pub fn next(&mut self) -> Result<Option<(u64, Bytes)>, DencError> {
        let mut d = Decoder::new(&self.buffer);
        let Some(entry) = read_entry(&mut d, self.pos)? else { return Ok(None) };
        let pos = self.pos;
        let len = d.position();
        self.buffer = self.buffer.slice(len..);
        self.pos += len as u64;
        Ok(Some((pos, entry)))
    }
}
