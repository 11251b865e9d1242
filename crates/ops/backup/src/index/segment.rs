//! [`Segment`]: the content of some index files, as a table. All functions block.
//!
//! Each record names the index file that it comes from, and counts only while the store has that file. So
//! a segment outlives a pruning that replaces some of its files.

use super::table::{self, RECORD_BYTES, Record, Table};
use crate::cache::unfinished_file;
use backup_core::{Blob, BlobKind, Id, Pack};
use rustix::fs::{MemfdFlags, memfd_create};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::sync::Arc;

/// The names of segments begin so. Another layout needs another name.
const PREFIX: &str = "index-1.";

/// A record's first byte. An id follows, then the fields that its kind has, and last its file's number.
#[derive(Clone, Copy)]
enum Tag {
    File,
    Pack,
    Data,
    Tree,
}

const FIELDS_AT: usize = 33;
const NUMBER_AT: usize = RECORD_BYTES - 4;

impl From<BlobKind> for Tag {
    fn from(kind: BlobKind) -> Tag {
        match kind {
            BlobKind::Data => Tag::Data,
            BlobKind::Tree => Tag::Tree,
        }
    }
}

fn record(tag: Tag, id: Id, fields: &[&[u8]], file: usize) -> Record {
    let mut record = [0; RECORD_BYTES];
    record[0] = tag as u8;
    record[1..FIELDS_AT].copy_from_slice(&id.0);

    let mut at = FIELDS_AT;
    for field in fields {
        record[at..at + field.len()].copy_from_slice(field);
        at += field.len();
    }
    renumbered(record, file)
}

fn renumbered(mut record: Record, file: usize) -> Record {
    record[NUMBER_AT..].copy_from_slice(&(file as u32).to_be_bytes());
    record
}

fn field<const N: usize>(record: &Record, at: usize) -> [u8; N] {
    *record[at..].first_chunk().expect("the field lies within its record")
}

fn id_of(record: &Record) -> Id {
    Id(field(record, 1))
}

fn number_of(record: &Record) -> usize {
    u32::from_be_bytes(field(record, NUMBER_AT)) as usize
}

/// The totals of an index file.
#[derive(Clone, Copy, Debug, Default)]
pub struct Totals {
    /// Its own length.
    pub file_bytes: u64,
    pub blobs: u64,
    pub packs: u64,
    pub pack_bytes: u64,
}

/// Where a blob lies.
#[derive(Clone, Copy, Debug)]
pub struct Location {
    pub pack: Id,
    pub blob: Blob,
    /// The pack has other blobs, too.
    pub is_shared: bool,
}

/// The records of a segment that is not written yet.
#[derive(Default)]
pub struct Batch {
    records: Vec<Record>,
    files: usize,
}

impl Batch {
    pub fn records(&self) -> usize {
        self.records.len()
    }

    pub fn add(&mut self, id: Id, file_bytes: u64, packs: Vec<Pack>) {
        let mut totals = Totals { file_bytes, packs: packs.len() as u64, ..Totals::default() };
        for pack in packs {
            let bytes = pack.file_bytes();
            totals.blobs += pack.blobs.len() as u64;
            totals.pack_bytes += bytes;
            self.records.push(record(Tag::Pack, pack.id, &[&bytes.to_be_bytes()], self.files));

            for blob in &pack.blobs {
                let flags =
                    u8::from(pack.blobs.len() > 1) | (u8::from(blob.uncompressed_length.is_some()) << 1);
                let numbers = [blob.offset, blob.length, blob.uncompressed_length.unwrap_or(0)];
                let numbers = numbers.map(u32::to_be_bytes);
                let fields = [&pack.id.0[..], numbers.as_flattened(), &[flags]];
                self.records.push(record(blob.kind.into(), blob.id, &fields, self.files));
            }
        }

        let numbers =
            [totals.file_bytes, totals.blobs, totals.packs, totals.pack_bytes].map(u64::to_be_bytes);
        self.records.push(record(Tag::File, id, &[numbers.as_flattened()], self.files));
        self.files += 1;
    }

    pub fn sorted(mut self) -> Vec<Record> {
        self.records.sort_unstable();
        self.records
    }

    pub fn write(self, folder: Option<&Path>) -> io::Result<Segment> {
        let records = self.sorted();
        Segment::write(folder, &|file| table::write(file, &mut records.iter().copied().map(Ok)))
    }
}

#[derive(Clone)]
pub struct Segment {
    table: Arc<Table>,
    /// By their numbers.
    files: Arc<BTreeMap<usize, (Id, Totals)>>,
    /// For each number, whether that file counts.
    is_live: Arc<[bool]>,
}

impl Segment {
    pub fn open(table: Table) -> io::Result<Segment> {
        let table = Arc::new(table);
        let mut files = BTreeMap::new();
        for record in table.from([0; RECORD_BYTES]) {
            let record = record?;
            if record[0] != Tag::File as u8 {
                break;
            }

            let [file_bytes, blobs, packs, pack_bytes] =
                [0, 8, 16, 24].map(|at| u64::from_be_bytes(field(&record, FIELDS_AT + at)));
            files.insert(
                number_of(&record),
                (id_of(&record), Totals { file_bytes, blobs, packs, pack_bytes }),
            );
        }

        // The sums of the totals must not overflow.
        let is_plausible = |totals: &Totals| totals.blobs.max(totals.packs) <= table.count as u64;
        if !files.values().all(|(_, totals)| is_plausible(totals))
            || !files.keys().copied().eq(0..files.len())
        {
            table.discard();
            return Err(table::damaged());
        }

        Ok(Segment { table, is_live: vec![true; files.len()].into(), files: Arc::new(files) })
    }

    /// The sound segments in a folder.
    pub fn open_all(folder: &Path) -> Vec<Segment> {
        let entries = fs::read_dir(folder).into_iter().flatten().flatten();
        let paths = entries.filter(|entry| entry.file_name().to_string_lossy().starts_with(PREFIX));
        let open = |path| Segment::open(Table::open(File::open(&path)?, Some(path))?);
        paths.map(|entry| entry.path()).flat_map(open).collect()
    }

    /// Without a folder that takes it, the segment lies in memory.
    fn write(folder: Option<&Path>, fill: &dyn Fn(&File) -> io::Result<()>) -> io::Result<Segment> {
        let write_into = |folder: &Path| -> io::Result<Table> {
            let file = unfinished_file(folder)?;
            fill(file.as_file())?;
            file.as_file().sync_data()?;

            let path = folder.join(format!("{PREFIX}{:016x}", runtime::System::random_u64()));
            Table::open(file.persist(&path)?, Some(path))
        };
        if let Some(Ok(table)) = folder.map(write_into) {
            return Segment::open(table);
        }

        let file = File::from(memfd_create("index", MemfdFlags::CLOEXEC)?);
        fill(&file)?;
        Segment::open(Table::open(file, None)?)
    }

    /// One segment with all that counts in these, which it replaces.
    pub fn merge(segments: &[Segment], folder: Option<&Path>) -> io::Result<Segment> {
        let fill = |file: &File| {
            let mut next_number = 0;
            let mut sources = Vec::new();
            for segment in segments {
                let mut numbers = Vec::new();
                for is_live in segment.is_live.iter() {
                    numbers.push(next_number);
                    next_number += usize::from(*is_live);
                }

                let renumber = move |record: Record| renumbered(record, numbers[number_of(&record)]);
                let records = segment.between([0; RECORD_BYTES], [0xff; FIELDS_AT]);
                sources.push(records.map(move |record| record.map(&renumber)));
            }
            table::write(file, &mut table::merge(sources))
        };

        let merged = Segment::write(folder, &fill)?;
        if !merged.is_in_memory() {
            segments.iter().for_each(Segment::discard);
        }
        Ok(merged)
    }

    pub fn is_in_memory(&self) -> bool {
        self.table.path.is_none()
    }

    pub fn discard(&self) {
        self.table.discard();
    }

    /// Lets only those files count that are `unclaimed`, with the same length, and takes them out of there.
    pub fn claim(&mut self, unclaimed: &mut BTreeMap<Id, u64>) {
        let claim = |(id, totals): &(Id, Totals)| {
            unclaimed.get(id) == Some(&totals.file_bytes) && unclaimed.remove(id).is_some()
        };
        self.is_live = self.files.values().map(claim).collect();
    }

    /// Those that count.
    pub fn files(&self) -> impl Iterator<Item = (Id, Totals)> {
        self.files.values().zip(self.is_live.iter()).filter(|(_, is_live)| **is_live).map(|(file, _)| *file)
    }

    /// The records that count.
    pub fn weight(&self) -> u64 {
        self.files().map(|(_, totals)| 1 + totals.blobs + totals.packs).sum()
    }

    /// The records that it has.
    pub fn length(&self) -> u64 {
        self.files.values().map(|(_, totals)| 1 + totals.blobs + totals.packs).sum()
    }

    /// The records that count, from `first` up to those that begin with `last`.
    fn between(
        &self,
        first: Record,
        last: [u8; FIELDS_AT],
    ) -> impl Iterator<Item = io::Result<Record>> + use<> {
        let is_live = self.is_live.clone();
        let is_within = move |record: &Record| record[..FIELDS_AT] <= last[..];
        let within = self.table.from(first).take_while(move |read| read.as_ref().map_or(true, is_within));

        let table = self.table.clone();
        let if_live = move |read: io::Result<Record>| {
            let record = read?;
            let Some(is_live) = is_live.get(number_of(&record)) else {
                table.discard();
                return Err(table::damaged());
            };
            Ok(is_live.then_some(record))
        };
        within.map(if_live).filter_map(Result::transpose)
    }

    fn packs(&self, first: Id, last: Id) -> impl Iterator<Item = io::Result<Record>> + use<> {
        self.between(record(Tag::Pack, first, &[], 0), field(&record(Tag::Pack, last, &[], 0), 0))
    }

    pub fn locations(&self, kind: BlobKind, id: Id) -> impl Iterator<Item = io::Result<Location>> + use<> {
        let location = move |record: Record| {
            let number = |at| u32::from_be_bytes(field(&record, FIELDS_AT + 32 + at));
            let flags = record[NUMBER_AT - 1];
            let uncompressed_length = (flags & 2 != 0).then(|| number(8));
            let blob = Blob { id, kind, offset: number(0), length: number(4), uncompressed_length };
            Location { pack: Id(field(&record, FIELDS_AT)), blob, is_shared: flags & 1 != 0 }
        };

        let key = record(kind.into(), id, &[], 0);
        self.between(key, field(&key, 0)).map(move |read| read.map(location))
    }
}

/// The packs of all segments from `first` to `last`, each once, with the lengths that their files must have.
pub fn packs(
    segments: &[Segment],
    first: Id,
    last: Id,
) -> impl Iterator<Item = io::Result<(Id, u64)>> + use<> {
    distinct_packs(segments.iter().map(|segment| segment.packs(first, last)).collect())
}

/// The same for the packs whose ids are above the mark of their index file. Without a mark, all of a file's.
pub fn packs_above(
    segments: &[Segment],
    marks: &BTreeMap<Id, Id>,
) -> impl Iterator<Item = io::Result<(Id, u64)>> + use<> {
    let above = |segment: &Segment| {
        let marks = Vec::from_iter(segment.files.values().map(|(file, _)| marks.get(file).copied()));
        let is_above = move |record: &Record| Some(id_of(record)) > marks[number_of(record)];
        segment.packs(Id::default(), Id([0xff; 32])).filter(move |read| read.as_ref().map_or(true, &is_above))
    };
    distinct_packs(segments.iter().map(above).collect())
}

fn distinct_packs<I: Iterator<Item = io::Result<Record>>>(
    sources: Vec<I>,
) -> impl Iterator<Item = io::Result<(Id, u64)>> {
    let pack = |record: Record| (id_of(&record), u64::from_be_bytes(field(&record, FIELDS_AT)));
    let mut previous = None;
    let packs = table::merge(sources).map(move |read| read.map(pack));
    packs.filter(move |read| read.as_ref().map_or(true, |(id, _)| previous.replace(*id) != Some(*id)))
}
