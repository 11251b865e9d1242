//! [`Table`]: sorted records in a file that never changes. A search reads one page.
//!
//! The file has pages of records, then each page's first bytes, and then the number of records. Each page,
//! and all that follows the pages, ends with a checksum. All functions block.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::fs::{self, File};
use std::io::{self, BufWriter, ErrorKind, Write};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::Arc;
use types::rbd::bitvector::crc;

pub const RECORD_BYTES: usize = 82;
pub type Record = [u8; RECORD_BYTES];

const PAGE_RECORDS: usize = 48;
const PAGE_BYTES: usize = PAGE_RECORDS * RECORD_BYTES + CHECKSUM_BYTES;
const FENCE_BYTES: usize = 8;
const COUNT_BYTES: usize = 8;
const CHECKSUM_BYTES: usize = 4;

/// It covers the place, so that neither a hole nor a misplaced page passes.
fn checksum(bytes: &[u8], page: usize) -> [u8; CHECKSUM_BYTES] {
    (crc(bytes) ^ !(page as u32)).to_le_bytes()
}

pub fn damaged() -> io::Error {
    io::Error::new(ErrorKind::InvalidData, "a file of the index's cache is damaged")
}

pub fn is_damage(error: &io::Error) -> bool {
    error.kind() == ErrorKind::InvalidData
}

/// Writes records that are sorted.
pub fn write(file: impl Write, records: &mut dyn Iterator<Item = io::Result<Record>>) -> io::Result<()> {
    let mut output = BufWriter::with_capacity(64 * PAGE_BYTES, file);
    let mut trailer = Vec::new();
    let mut page = Vec::with_capacity(PAGE_BYTES);
    let mut count = 0;

    loop {
        page.clear();
        for record in (&mut *records).take(PAGE_RECORDS) {
            page.extend_from_slice(&record?);
        }
        if page.is_empty() {
            break;
        }

        count += page.len() / RECORD_BYTES;
        page.resize(PAGE_BYTES - CHECKSUM_BYTES, 0);
        output.write_all(&page)?;
        output.write_all(&checksum(&page, trailer.len() / FENCE_BYTES))?;
        trailer.extend_from_slice(&page[..FENCE_BYTES]);
    }

    let pages = trailer.len() / FENCE_BYTES;
    trailer.extend((count as u64).to_le_bytes());
    output.write_all(&trailer)?;
    output.write_all(&checksum(&trailer, pages))?;
    output.flush()
}

pub struct Table {
    file: File,
    /// `None` for one in memory.
    pub path: Option<PathBuf>,
    /// Of its records.
    pub count: usize,
    fences: Vec<u8>,
}

impl Table {
    pub fn open(file: File, path: Option<PathBuf>) -> io::Result<Table> {
        let length = file.metadata()?.len() as usize;
        let pages = length / (PAGE_BYTES + FENCE_BYTES);
        let mut table = Table { file, path, count: 0, fences: Vec::new() };

        let mut trailer = table.read(pages, pages * FENCE_BYTES + COUNT_BYTES)?;
        let count = trailer.split_off(pages * FENCE_BYTES);
        table.count = u64::from_le_bytes(count.try_into().map_err(|_| damaged())?) as usize;
        table.fences = trailer;

        if table.count.div_ceil(PAGE_RECORDS) != pages {
            table.discard();
            return Err(damaged());
        }
        Ok(table)
    }

    /// Removes its name. Those who have it open read on.
    pub fn discard(&self) {
        if let Some(path) = &self.path {
            drop(fs::remove_file(path));
        }
    }

    /// So many bytes from a page's start. A table that fails is discarded, so that it is made anew.
    fn read(&self, page: usize, length: usize) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; length + CHECKSUM_BYTES];
        let is_read = self.file.read_exact_at(&mut bytes, (page * PAGE_BYTES) as u64).is_ok();
        if !is_read || bytes[length..] != checksum(&bytes[..length], page) {
            self.discard();
            return Err(damaged());
        }

        bytes.truncate(length);
        Ok(bytes)
    }

    /// The records from the first one on that is not below `key`.
    pub fn from(self: &Arc<Self>, key: Record) -> Cursor {
        let fences = self.fences.as_chunks::<FENCE_BYTES>().0;
        let page = fences.partition_point(|fence| fence[..] < key[..FENCE_BYTES]).saturating_sub(1);
        Cursor { table: self.clone(), key, next_page: page, page: Vec::new(), position: 0 }
    }
}

/// It ends after an error.
pub struct Cursor {
    table: Arc<Table>,
    key: Record,
    next_page: usize,
    page: Vec<u8>,
    position: usize,
}

impl Iterator for Cursor {
    type Item = io::Result<Record>;

    fn next(&mut self) -> Option<io::Result<Record>> {
        while self.position * RECORD_BYTES == self.page.len() {
            let left = self.table.count.saturating_sub(self.next_page * PAGE_RECORDS);
            if left == 0 {
                return None;
            }

            self.page = match self.table.read(self.next_page, PAGE_BYTES - CHECKSUM_BYTES) {
                Ok(page) => page,
                Err(error) => {
                    self.next_page = self.table.count;
                    return Some(Err(error));
                }
            };
            self.next_page += 1;
            self.page.truncate(left * RECORD_BYTES);
            self.position = self.page.as_chunks().0.partition_point(|record: &Record| *record < self.key);
        }

        self.position += 1;
        Some(Ok(self.page.as_chunks().0[self.position - 1]))
    }
}

/// The records of sorted sources, sorted.
pub fn merge<I: Iterator<Item = io::Result<Record>>>(
    mut sources: Vec<I>,
) -> impl Iterator<Item = io::Result<Record>> {
    let mut heads = BinaryHeap::new();
    let mut to_advance = Vec::from_iter(0..sources.len());

    std::iter::from_fn(move || {
        while let Some(source) = to_advance.pop() {
            match sources[source].next() {
                Some(Ok(record)) => heads.push(Reverse((record, source))),
                Some(Err(error)) => return Some(Err(error)),
                None => {}
            }
        }

        let Reverse((record, source)) = heads.pop()?;
        to_advance.push(source);
        Some(Ok(record))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use rng::Rng;

    fn table(records: &[Record]) -> File {
        let file = tempfile::tempfile().unwrap();
        write(&file, &mut records.iter().copied().map(Ok)).unwrap();
        file
    }

    fn read(file: &File, key: Record) -> io::Result<Vec<Record>> {
        Arc::new(Table::open(file.try_clone()?, None)?).from(key).collect()
    }

    /// Few prefixes, so that several pages begin alike.
    fn record(rng: &mut Rng) -> Record {
        let mut record = [0; RECORD_BYTES];
        record[0] = rng.below(3) as u8;
        record[20] = rng.below(100) as u8;
        record
    }

    #[test]
    fn a_search_finds_all_records_from_its_key_on() {
        let mut rng = Rng::new(1);
        for count in [0, 1, PAGE_RECORDS - 1, PAGE_RECORDS, PAGE_RECORDS + 1, 10 * PAGE_RECORDS] {
            let mut records = Vec::from_iter((0..count).map(|_| record(&mut rng)));
            records.sort_unstable();
            let file = table(&records);

            for key in (0..50).map(|_| record(&mut rng)) {
                let expected = &records[records.partition_point(|record| *record < key)..];
                assert_eq!(read(&file, key).unwrap(), expected);
            }
        }
    }

    #[test]
    fn no_flipped_or_missing_byte_passes() {
        let file = table(&[[7; RECORD_BYTES]; PAGE_RECORDS + 1]);
        let length = file.metadata().unwrap().len();

        for at in (0..length).rev().filter(|at| at % 97 == 0 || length - at < 40) {
            let mut byte = [0];
            file.read_exact_at(&mut byte, at).unwrap();
            file.write_all_at(&[byte[0] ^ 1], at).unwrap();
            assert!(read(&file, [0; RECORD_BYTES]).is_err(), "flipped at {at}");
            file.write_all_at(&byte, at).unwrap();
        }
        for at in (0..length).rev().step_by(7) {
            file.set_len(at).unwrap();
            assert!(read(&file, [0; RECORD_BYTES]).is_err(), "cut at {at}");
        }
    }
}
