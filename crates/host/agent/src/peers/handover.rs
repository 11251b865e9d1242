//! [`Handover`]: the target's durable note that a guest may have run here.
//!
//! libvirt defines the domain before it starts the guest, but does not sync the folder of definitions. After
//! a power cut the domain may be missing although the guest has written to its disks. The source must not
//! resume then: its memory is older than the disks.

use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind, Write};
use std::path::PathBuf;

const BOOT_ID: &str = "/proc/sys/kernel/random/boot_id";

/// The note of one migration.
#[derive(Debug)]
pub struct Handover {
    pub file: PathBuf,
    pub migration: String,
}

impl Handover {
    /// Makes the note empty, and its file durable.
    pub fn clear(&self) -> io::Result<()> {
        File::create(&self.file)?.sync_all()?;
        self.file.ancestors().skip(1).take(2).try_for_each(|folder| File::open(folder)?.sync_all())
    }

    /// Before Finish. It lies in the guest's pause, so the file is there already.
    pub fn record(&self) -> io::Result<()> {
        let mut file = OpenOptions::new().write(true).open(&self.file)?;
        file.write_all(format!("{} {}", self.migration, fs::read_to_string(BOOT_ID)?).as_bytes())?;
        file.sync_data()
    }

    /// Takes the note back. Without one it writes nothing, so a full disk does not hold up the source.
    pub fn withdraw(&self) -> io::Result<()> {
        match fs::metadata(&self.file) {
            Ok(file) if file.len() > 0 => self.clear(),
            Err(e) if e.kind() != ErrorKind::NotFound => Err(e),
            _ => Ok(()),
        }
    }

    /// True if it was recorded before the host's last start. Otherwise libvirt knows what has happened.
    pub fn is_from_earlier_boot(&self) -> io::Result<bool> {
        let note = match fs::read_to_string(&self.file) {
            Err(e) if e.kind() == ErrorKind::NotFound => return Ok(false),
            other => other?,
        };
        let now = fs::read_to_string(BOOT_ID)?;
        Ok(note.split_once(' ').is_some_and(|(migration, boot)| migration == self.migration && boot != now))
    }
}
