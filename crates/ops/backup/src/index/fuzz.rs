//! The fuzz target for the files of the index's cache.

use super::segment::{self, Batch, Segment};
use super::table::{self, RECORD_BYTES, Table};
use backup_core::{Blob, BlobKind, Id, Pack};
use rustix::fs::{MemfdFlags, memfd_create};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Write};

/// What follows an input's first byte: records, which get sound checksums, or else a whole file.
const RECORDS: u8 = 0;
const FILE: u8 = 1;

fn exercise(input: &[u8]) -> io::Result<()> {
    let Some((form, bytes)) = input.split_first() else { return Ok(()) };
    let mut file = File::from(memfd_create("fuzz", MemfdFlags::CLOEXEC)?);
    if form % 2 == RECORDS {
        table::write(&file, &mut bytes.as_chunks::<RECORD_BYTES>().0.iter().copied().map(Ok))?;
    } else {
        file.write_all(bytes)?;
    }

    let mut segment = Segment::open(Table::open(file, None)?)?;
    let mut listed = BTreeMap::from_iter(segment.files().skip(1).map(|(id, file)| (id, file.file_bytes)));
    segment.claim(&mut listed);
    assert!(segment.weight() <= segment.length());

    let segments = [segment];
    for pack in segment::packs_above(&segments, &BTreeMap::new()) {
        segments[0].locations(BlobKind::Data, pack?.0).try_for_each(|location| location.map(drop))?;
    }
    Segment::merge(&segments, None).map(drop)
}

/// Opens, searches and merges a segment.
pub fn fuzz_cache(input: &[u8]) {
    // Only a panic is a finding.
    drop(exercise(input));
}

/// A segment of three index files, as records and as a file.
pub fn fuzz_cache_samples() -> Vec<Vec<u8>> {
    let pack = |n: u8| {
        let id = Id::of(&[n]);
        let blob = Blob { id, kind: BlobKind::Data, offset: 0, length: 100, uncompressed_length: Some(200) };
        Pack { id, blobs: vec![blob] }
    };
    let mut batch = Batch::default();
    for file in 0..3 {
        batch.add(Id([file; 32]), 1000, (10 * file..10 * file + 10).map(pack).collect());
    }

    let records = batch.sorted();
    let mut file = vec![FILE];
    table::write(&mut file, &mut records.iter().copied().map(Ok)).expect("memory takes it");
    vec![[&[RECORDS], records.as_flattened()].concat(), file]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_samples_are_sound_and_no_changed_field_panics() {
        for sample in fuzz_cache_samples() {
            exercise(&sample).unwrap();

            for at in 1..5 * RECORD_BYTES {
                let mut changed = sample.clone();
                changed[at..at + 8].fill(0xff);
                fuzz_cache(&changed);
            }
        }
    }
}
