//! [`Fence`]: keeps programs from a member's store whose format level they do not read.
//!
//! At the first level the database is `store.db/kv.redb`. From the second on it is `store.db/state.redb`, and
//! `kv.redb` is a small marker that names the level. It is read before the database is opened, because redb
//! writes to a file that it opens.
//!
//! Releases that know no levels open the marker as their database. Since it exists, they do not take the
//! folder for an empty one. It begins like a redb file of a later version, so they stop with "Expected file
//! format version <= 3, found 102", and write nothing.

use anyhow::Context;
use levels::Unsupported;
use runtime::output::OutputFile;
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

pub(crate) const FIRST_FILE: &str = "kv.redb";
pub(crate) const LATER_FILE: &str = "state.redb";

/// The marker's text follows redb's header.
const TEXT_AT: usize = 320;
const TEXT: &str = "\nloligo format level ";
const MARKER_BYTES: usize = 4096;

fn marker(level: u16) -> Vec<u8> {
    let mut bytes = vec![0; TEXT_AT];
    // As much as redb checks before the version: magic, "needs recovery", page size and pages of a region.
    bytes[..10].copy_from_slice(b"redb\x1a\n\xa9\r\n\x02");
    bytes[12..16].copy_from_slice(&4096u32.to_le_bytes());
    bytes[20] = 1;
    bytes[64] = u8::try_from(level).unwrap_or(u8::MAX).saturating_add(100);
    bytes.extend(format!("{TEXT}{level}\nThe store is {LATER_FILE}. Keep both files.\n").bytes());
    bytes.resize(MARKER_BYTES, 0);
    bytes
}

fn marked_level(file: &Path) -> io::Result<Option<u16>> {
    let mut head = Vec::new();
    File::open(file)?.take(MARKER_BYTES as u64).read_to_end(&mut head)?;
    let text = head.get(TEXT_AT..).and_then(|rest| rest.strip_prefix(TEXT.as_bytes()));
    Ok(text.and_then(|t| String::from_utf8_lossy(t).lines().next()?.parse().ok()))
}

/// The file that every store has: the database, or the marker.
pub(crate) fn first_file(data: &Path) -> PathBuf {
    data.join("store.db").join(FIRST_FILE)
}

/// The format level of a store's folder, beside the newest that this program reads.
#[derive(Debug)]
pub(crate) struct Fence {
    dir: PathBuf,
    level: u16,
    newest: u16,
}

impl Fence {
    /// Reads the level of the store in a member's folder, and refuses one above `newest`. Writes nothing.
    pub fn read(data: &Path, newest: u16) -> anyhow::Result<Fence> {
        let file = first_file(data);
        let level = marked_level(&file).with_context(|| format!("store {}", file.display()))?;
        let fence = Fence { dir: data.join("store.db"), level: level.unwrap_or(levels::FIRST), newest };
        fence.check(fence.level)?;
        Ok(fence)
    }

    fn check(&self, found: u16) -> anyhow::Result<()> {
        if found <= self.newest {
            return Ok(());
        }
        Err(Unsupported { found, newest: self.newest }).context(format!("store {}", self.dir.display()))
    }

    /// The folder `store.db`.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// The database's file.
    pub fn database(&self) -> PathBuf {
        self.dir.join(if self.level == levels::FIRST { FIRST_FILE } else { LATER_FILE })
    }

    /// Locks out programs that do not read `level`, durably. The database may be open. A crash leaves the old
    /// level or the new one.
    pub fn raise(&mut self, level: u16) -> anyhow::Result<()> {
        if level > self.level {
            self.check(level)?;
            let what = || format!("cannot raise {} to format level {level}", self.dir.display());
            self.write_marker(level).with_context(what)?;
            self.level = level;
        }

        Ok(())
    }

    fn write_marker(&self, level: u16) -> io::Result<()> {
        let first = self.dir.join(FIRST_FILE);
        let later = self.dir.join(LATER_FILE);
        if self.level == levels::FIRST {
            // A raise that was cut short has left a link, or after a copy of the folder an outdated file.
            if later.exists() {
                fs::remove_file(&later)?;
            }
            fs::hard_link(&first, &later)?;
            File::open(&self.dir)?.sync_all()?;
        }

        let mut file = OutputFile::staged(&first, 0o600)?;
        file.write_all(&marker(level))?;
        file.commit()
    }
}
