//! Reads the RocksDB of one of Ceph's monitors.
//!
//! RocksDB's own library is large, and Ceph's tools write to a store when they open it. This reader opens
//! files only for reading. It knows what monitors write with their default options, and refuses the rest.

mod cursor;
mod log;
mod manifest;
mod table;

use anyhow::{Context, bail};
use bytes::Bytes;
use log::Write;
use manifest::Manifest;
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

/// A running monitor may replace files under the reader.
const ATTEMPTS: usize = 5;

/// The latest write to each key, with its sequence number. Writes may come in any order.
#[derive(Default)]
struct Latest {
    points: BTreeMap<Vec<u8>, (u64, Option<Bytes>)>,
    ranges: Vec<(Vec<u8>, Vec<u8>, u64)>,
}

impl Latest {
    fn add(&mut self, sequence: u64, key: &[u8], write: Write<'_>) {
        let value = match write {
            Write::Put(value) => Some(value),
            Write::Delete => None,
            Write::DeleteUpTo(end) => return self.ranges.push((key.to_vec(), end.to_vec(), sequence)),
        };
        if self.points.get(key).is_none_or(|(known, _)| *known < sequence) {
            self.points.insert(key.to_vec(), (sequence, value.map(Bytes::copy_from_slice)));
        }
    }

    fn into_values(mut self) -> BTreeMap<Vec<u8>, Bytes> {
        for (start, end, sequence) in self.ranges.into_iter().filter(|(start, end, _)| start < end) {
            for (_, (written, value)) in self.points.range_mut(start..end) {
                if *written < sequence {
                    *value = None;
                }
            }
        }
        self.points.into_iter().filter_map(|(key, (_, value))| Some((key, value?))).collect()
    }
}

/// The keys and values of the database in `folder`. Keys that `is_wanted` rejects take no memory.
pub fn read(folder: &Path, is_wanted: impl Fn(&[u8]) -> bool) -> anyhow::Result<BTreeMap<Vec<u8>, Bytes>> {
    for _ in 0..ATTEMPTS {
        let manifest = read_manifest(folder)?;
        let values = read_files(folder, &manifest, &is_wanted);
        if read_manifest(folder)? == manifest {
            return values;
        }
    }
    bail!("it changes faster than it can be read")
}

fn with_file<T>(
    folder: &Path,
    name: &str,
    parse: impl FnOnce(&[u8]) -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    let path = folder.join(name);
    let parsed = fs::read(&path).map_err(anyhow::Error::from).and_then(|bytes| parse(&bytes));
    parsed.with_context(|| format!("cannot read {}", path.display()))
}

fn read_manifest(folder: &Path) -> anyhow::Result<Manifest> {
    let name = with_file(folder, "CURRENT", |bytes| Ok(str::from_utf8(bytes)?.trim_end().to_owned()))?;
    with_file(folder, &name, Manifest::parse)
}

fn read_files(
    folder: &Path,
    manifest: &Manifest,
    is_wanted: &impl Fn(&[u8]) -> bool,
) -> anyhow::Result<BTreeMap<Vec<u8>, Bytes>> {
    let mut latest = Latest::default();
    let mut add = |sequence: u64, key: &[u8], write: Write<'_>| {
        if is_wanted(key) || matches!(write, Write::DeleteUpTo(_)) {
            latest.add(sequence, key, write);
        }
    };

    for (_, number) in &manifest.tables {
        with_file(folder, &format!("{number:06}.sst"), |bytes| table::read(bytes, &mut add))?;
    }

    for entry in fs::read_dir(folder)? {
        let name = entry?.file_name().to_string_lossy().into_owned();
        let number = name.strip_suffix(".log").and_then(|number| number.parse::<u64>().ok());
        if number.is_some_and(|number| number >= manifest.first_log) {
            with_file(folder, &name, |bytes| log::read_writes(bytes, &mut add))?;
        }
    }

    Ok(latest.into_values())
}

#[cfg(test)]
mod tests;
