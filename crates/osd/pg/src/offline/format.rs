//! The file that holds an exported PG (docs/design/formats/export.md): a magic, a version, and checksummed
//! records.
//!
//! [`ExportReader`] gives out only records that are whole, in their order, and consistent with the header.

use crate::erasure::undo;
use crate::info::{PastInterval, PgInfo, record};
use crate::log::{LogDup, LogEntry};
use crate::missing::MissingItem;
use bytes::Bytes;
use denc::{Decode, Decoder, DencError, Encode, Encoder, Features};
use std::io::{self, Read, Write};
use thiserror::Error;
use types::pool::{stable_mask, stable_mod};
use types::{EVersion, Epoch, Fsid, HObject, OsdId, ShardId, SnapId};

const MAGIC: [u8; 16] = *b"loligo pg export";
/// How the exports of stock's tool begin.
const STOCK_MAGIC: [u8; 4] = [0xce, 0xff, 0xce, 0xff];
const VERSION: u32 = 1;

/// Why an export cannot be read.
#[derive(Debug, Error)]
pub enum FormatError {
    /// Some other file.
    #[error("it is no export of loligo")]
    Foreign,
    /// An export of `ceph-objectstore-tool`.
    #[error("it is an export of stock Ceph, whose PGs loligo cannot take in")]
    Stock,
    /// A later program wrote it.
    #[error("its format is version {0}, and this program reads version {VERSION}")]
    Version(u32),
    /// It ends before its last record.
    #[error("it is cut: it ends after {0} bytes, before its last record")]
    Cut(u64),
    /// A checksum is wrong.
    #[error("it is damaged: the checksum of the record at byte {0} is wrong")]
    Checksum(u64),
    /// The checksums are right, and the contents are not.
    #[error("it is malformed: the record at byte {offset}: {why}")]
    Malformed {
        /// Where the record begins.
        offset: u64,
        /// What is wrong with it.
        why: String,
    },
    /// Reading failed.
    #[error(transparent)]
    Io(#[from] io::Error),
}

record! {
    /// Where an export is from, and what the copy knew of itself.
    Header, "export header" {
        cluster: Fsid,
        /// The OSD that held the copy.
        osd: OsdId,
        /// The format level of its store.
        level: u16,
        /// The map epoch that the copy had taken in.
        epoch: Epoch,
        /// The pool's number of PGs in that epoch.
        pg_num: u32,
        /// The copy's info.
        info: PgInfo,
        past: Vec<PastInterval>,
        /// The up set in that epoch.
        up: Vec<OsdId>,
        acting: Vec<OsdId>,
        up_primary: Option<OsdId>,
        acting_primary: Option<OsdId>,
    }
}

impl Header {
    fn contains(&self, oid: &HObject) -> bool {
        let pg = self.info.pgid.pg;
        let seed = stable_mod(oid.hash, self.pg_num, stable_mask(self.pg_num));
        let is_undo = oid.pool == undo::POOL && self.info.pgid.shard != ShardId::NO_SHARD;
        (oid.pool == pg.pool || is_undo) && seed == pg.seed && !oid.max && !oid.name.is_empty()
    }
}

record! {
    /// The beginning of an object. Its data and omap follow.
    ObjectStart, "exported object" {
        oid: HObject,
        /// Its size. What no data record covers is a hole.
        size: u64,
        /// Its xattrs, as they are stored.
        attrs: Vec<(Bytes, Bytes)>,
        /// Its omap's header.
        omap_header: Bytes,
        /// The snapshots that hold it, if it is a clone.
        snaps: Vec<SnapId>,
    }
}

/// A record behind the header.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Record {
    /// The next object begins.
    Object(ObjectStart),
    /// Bytes of that object, at an offset.
    Data(u64, Bytes),
    /// Pairs of its omap.
    Omap(Vec<(Bytes, Bytes)>),
    /// The rest of that object cannot be read: what came of it is void.
    Abandon,
    /// The next entries of the log.
    Log(Vec<LogEntry>),
    /// The next remembered requests.
    Dups(Vec<LogDup>),
    /// An object that the copy lacks.
    Missing(HObject, MissingItem),
    /// The export is whole.
    End,
}

impl Encode for Record {
    fn encode(&self, e: &mut Encoder) {
        fn tagged(e: &mut Encoder, tag: u8, body: &impl Encode) {
            e.u8(tag);
            e.put(body);
        }

        match self {
            Record::Object(start) => tagged(e, 1, start),
            Record::Data(offset, data) => {
                tagged(e, 2, offset);
                e.put(data);
            }
            Record::Omap(pairs) => tagged(e, 3, pairs),
            Record::Abandon => e.u8(4),
            Record::Log(entries) => tagged(e, 5, entries),
            Record::Dups(dups) => tagged(e, 6, dups),
            Record::Missing(oid, item) => {
                tagged(e, 7, oid);
                e.put(item);
            }
            Record::End => e.u8(8),
        }
    }
}

impl Decode for Record {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        Ok(match d.u8()? {
            1 => Record::Object(d.get()?),
            2 => Record::Data(d.u64()?, d.get()?),
            3 => Record::Omap(d.get()?),
            4 => Record::Abandon,
            5 => Record::Log(d.get()?),
            6 => Record::Dups(d.get()?),
            7 => Record::Missing(d.get()?, d.get()?),
            8 => Record::End,
            other => return Err(DencError::Invalid { what: "export record", value: other.into() }),
        })
    }
}

/// Writes an export.
pub struct ExportWriter<W> {
    out: W,
    /// CRC-32C of all bodies so far.
    crc: u32,
}

impl<W: Write> ExportWriter<W> {
    /// Begins the file.
    pub fn new(out: W, header: &Header) -> io::Result<Self> {
        let mut writer = Self::without_header(out)?;
        writer.frame(&denc::to_bytes(header, Features::ALL))?;
        Ok(writer)
    }

    pub(crate) fn without_header(mut out: W) -> io::Result<Self> {
        out.write_all(&MAGIC)?;
        out.write_all(&VERSION.to_le_bytes())?;
        Ok(ExportWriter { out, crc: 0 })
    }

    /// Appends a record.
    pub fn write(&mut self, record: &Record) -> io::Result<()> {
        self.frame(&denc::to_bytes(record, Features::ALL))
    }

    pub(crate) fn frame(&mut self, body: &[u8]) -> io::Result<()> {
        let len = u32::try_from(body.len()).map_err(io::Error::other)?.to_le_bytes();
        self.crc = crc32c::crc32c_append(self.crc, body);
        let parts = [&len[..], &crc32c::crc32c(&len).to_le_bytes(), body, &self.crc.to_le_bytes()];
        parts.iter().try_for_each(|part| self.out.write_all(part))
    }
}

/// Reads and checks an export.
pub struct ExportReader<R> {
    frames: Frames<R>,
    header: Header,
    /// The last object, and its size while it may get data.
    object: Option<(HObject, Option<u64>)>,
    log_head: EVersion,
}

impl<R: Read> ExportReader<R> {
    /// Reads up to the header.
    pub fn new(input: R) -> Result<Self, FormatError> {
        let mut frames = Frames { input, offset: 0, start: 0, crc: 0 };
        let magic = frames.up_to(MAGIC.len() as u64)?;
        if magic.starts_with(&STOCK_MAGIC) {
            return Err(FormatError::Stock);
        }
        if !MAGIC.starts_with(&magic) {
            return Err(FormatError::Foreign);
        }

        match frames.u32()? {
            VERSION => {}
            other => return Err(FormatError::Version(other)),
        }

        let header: Header = frames.next()?;
        let pg = header.info.pgid.pg;
        if pg.pool.0 < 0 || pg.seed >= header.pg_num || header.info.dne() {
            return Err(frames.malformed(format!("pg {pg} does not exist")));
        }

        Ok(ExportReader { frames, log_head: header.info.log_tail, header, object: None })
    }

    pub fn header(&self) -> &Header {
        &self.header
    }

    /// The next record. [`Record::End`] is the last.
    pub fn read(&mut self) -> Result<Record, FormatError> {
        let record = self.frames.next()?;
        self.check(&record).map_err(|why| self.frames.malformed(why.to_owned()))?;
        if record == Record::End && !self.frames.up_to(1)?.is_empty() {
            return Err(self.frames.malformed("bytes follow the last record".to_owned()));
        }
        Ok(record)
    }

    fn check(&mut self, record: &Record) -> Result<(), &'static str> {
        let require = |holds: bool, why| if holds { Ok(()) } else { Err(why) };
        let open_size = self.object.as_ref().and_then(|(_, size)| *size);
        match record {
            Record::Object(ObjectStart { oid, size, .. }) => {
                require(self.header.contains(oid), "an object of another pg")?;
                require(self.object.as_ref().is_none_or(|(last, _)| last < oid), "objects out of order")?;
                self.object = Some((oid.clone(), Some(*size)));
                Ok(())
            }
            Record::Data(offset, data) => {
                let end = offset.checked_add(data.len() as u64);
                require(end.is_some() && end <= open_size, "data outside an object")
            }
            Record::Omap(_) => require(open_size.is_some(), "omap outside an object"),
            Record::Abandon => {
                self.object.iter_mut().for_each(|(_, size)| *size = None);
                require(open_size.is_some(), "no object to abandon")
            }
            Record::Log(entries) => entries.iter().try_for_each(|entry| {
                let before = std::mem::replace(&mut self.log_head, entry.version);
                require(before < entry.version, "log entries out of order")
            }),
            Record::Dups(_) => Ok(()),
            Record::Missing(oid, _) => require(self.header.contains(oid), "a missing object of another pg"),
            Record::End => require(self.log_head == self.header.info.last_update, "the log is incomplete"),
        }
    }
}

/// The checksummed frames of a file.
struct Frames<R> {
    input: R,
    offset: u64,
    /// Where the last frame began.
    start: u64,
    crc: u32,
}

impl<R: Read> Frames<R> {
    /// Memory grows with the bytes that come, not with the length that is claimed.
    fn up_to(&mut self, len: u64) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        self.offset += self.input.by_ref().take(len).read_to_end(&mut bytes)? as u64;
        Ok(bytes)
    }

    fn u32(&mut self) -> Result<u32, FormatError> {
        let bytes = self.up_to(4)?.try_into().map_err(|_| FormatError::Cut(self.offset))?;
        Ok(u32::from_le_bytes(bytes))
    }

    fn next<T: Decode>(&mut self) -> Result<T, FormatError> {
        self.start = self.offset;
        let len = self.u32()?;
        if self.u32()? != crc32c::crc32c(&len.to_le_bytes()) {
            return Err(FormatError::Checksum(self.start));
        }

        let body = self.up_to(len.into())?;
        self.crc = crc32c::crc32c_append(self.crc, &body);
        if self.u32()? != self.crc {
            return Err(FormatError::Checksum(self.start));
        }

        denc::from_bytes_exact(&Bytes::from(body)).map_err(|e| self.malformed(e.to_string()))
    }

    fn malformed(&self, why: String) -> FormatError {
        FormatError::Malformed { offset: self.start, why }
    }
}
