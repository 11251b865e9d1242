//! The places of an OSD's data and journal, and the rules that say whether a place may be written.
//!
//! The planner applies these rules before the first change. The host applies them again just before it
//! writes.

use crate::failure::Failure;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

/// The least size of a device for data.
const DATA_BYTES_MIN: u64 = 2 << 30;
/// The least size of a device for a journal.
const JOURNAL_BYTES_MIN: u64 = 128 << 20;
/// The OSD's unit hides these folders, or shows them for reading only.
const CLOSED: [&str; 8] = ["/tmp/", "/var/tmp/", "/home/", "/root/", "/usr/", "/etc/", "/boot/", "/run/"];

/// `DATA[:JOURNAL]`, as absolute paths.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Disks {
    /// A disk, a partition or a folder.
    pub data: String,
    /// A disk that gets one more partition, a partition, or a new file. `None`: beside the data.
    pub journal: Option<String>,
}

/// True for several devices in one word. A folder may have any name.
fn is_list(name: &str) -> bool {
    let is_device = name.starts_with("/dev/") || !name.starts_with('/');
    // udev's names have no spaces, but some have a comma.
    let has_comma = name.contains(",/") || (name.contains(',') && !name.starts_with("/dev/disk/"));
    is_device && (has_comma || name.contains(char::is_whitespace))
}

/// The path that a disk's name means: `sdb` is `/dev/sdb`.
pub fn path(name: &str) -> Result<String, String> {
    match name.trim_end_matches('/') {
        n if n.is_empty() || n.contains(char::is_control) => Err(format!("{name:?} is no disk")),
        n if is_list(n) => {
            Err(format!("{name:?} is no disk: name each one by itself, as in \"sdb\", \"sdc\""))
        }
        n if n.starts_with('/') => Ok(n.into()),
        n => Ok(format!("/dev/{n}")),
    }
}

impl Disks {
    /// The data's path, then the journal's.
    pub fn paths(&self) -> impl Iterator<Item = &String> {
        [&self.data].into_iter().chain(&self.journal)
    }
}

impl FromStr for Disks {
    type Err = String;

    fn from_str(text: &str) -> Result<Disks, String> {
        // Names below /dev/disk have colons of their own.
        let colon = if text.starts_with("/dev/disk/") { text.find(":/") } else { text.find(':') };
        let data = path(&text[..colon.unwrap_or(text.len())])?;
        let journal = colon.map(|at| path(&text[at + 1..])).transpose()?;
        Ok(Disks { journal: journal.filter(|j| *j != data), data })
    }
}

impl fmt::Display for Disks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.data)?;
        self.journal.iter().try_for_each(|j| write!(f, ":{j}"))
    }
}

/// A host's record of one OSD. It is durable before the first byte goes to a disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    /// The OSD's uuid. Its file system has the same.
    pub uuid: String,
    /// Its number, once the monitors gave one.
    pub id: Option<u32>,
    /// Its store is whole. Until then it has never run, and its places may be written again.
    pub is_ready: bool,
    /// The names that the operator gave. They may mean other disks after a boot.
    pub asked: Disks,
    /// Its folder, or its file system below `/dev/disk/by-partuuid`.
    pub home: String,
    /// The raw partition for data, if it has a whole disk.
    pub block: Option<String>,
    /// The journal's partition or file, unless that is a file in `home`.
    pub journal: Option<String>,
}

impl Record {
    /// The lasting names of all its places.
    pub fn parts(&self) -> impl Iterator<Item = &String> {
        [&self.home].into_iter().chain(&self.block).chain(&self.journal)
    }

    /// Its number, if it is ready.
    pub fn ready(&self) -> Option<u32> {
        self.id.filter(|_| self.is_ready)
    }
}

/// The kind of thing that a path leads to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Kind {
    /// Nothing.
    #[default]
    Missing,
    /// Nothing, but a file can be made there.
    NewFile,
    /// A whole disk.
    Disk,
    /// A partition.
    Partition,
    /// A folder.
    Folder,
    /// A file, a logical volume, or anything else.
    Other,
}

/// The findings at one path of a host.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Place {
    /// The path that was asked for.
    pub path: String,
    /// The same without links.
    pub real: String,
    /// See [`Kind`].
    pub kind: Kind,
    /// A device's size.
    pub bytes: u64,
    /// Its user at this moment, in words: `mounted on /`.
    pub user: Option<String>,
    /// Its content in words, unless it is blank: `Has a FileSystem`.
    pub content: Option<String>,
    /// It is a disk with a GPT that has no partitions but journals.
    pub is_for_journals: bool,
    /// The ids of its partitions; a partition's own.
    pub guids: Vec<String>,
    /// The OSD whose home is here.
    pub osd: Option<Record>,
    /// All OSDs with a part here.
    pub owners: Vec<Record>,
}

impl Place {
    /// True for disks and partitions.
    pub fn is_device(&self) -> bool {
        matches!(self.kind, Kind::Disk | Kind::Partition)
    }

    fn wrong(&self, why: &str) -> Result<(), Failure> {
        Err(Failure::new(format!("{} {why}", self.path), format!("ceph-deploy disk list {}", Failure::HOST)))
    }

    fn check_unused(&self) -> Result<(), Failure> {
        if let Some(id) = self.owners.iter().find_map(Record::ready) {
            let next = format!("take another disk, or: ceph-deploy osd remove {id}");
            return Err(Failure::new(format!("{} is in use by osd.{id}", self.path), next));
        }
        self.user.as_ref().map_or(Ok(()), |user| self.wrong(&format!("is in use: {user}")))
    }

    fn check_blank(&self, bytes_min: u64) -> Result<(), Failure> {
        self.check_unused()?;
        let path = &self.path;
        if self.is_device() && self.bytes < bytes_min {
            return self.wrong(&format!("has insufficient space (<{} MiB)", bytes_min >> 20));
        }
        if let Some(closed) = CLOSED.iter().find(|c| format!("{}/", self.real).starts_with(**c)) {
            return Err(Failure::new(
                format!("{path}: an OSD cannot write in {closed}"),
                "take a path in /srv",
            ));
        }
        let begun = self.owners.first().map(|r| format!("an OSD on {} is half made", r.asked));
        let Some(content) = begun.or(self.content.clone()) else { return Ok(()) };
        let next = match self.is_device() {
            true => format!("if its data may go: ceph-deploy disk zap {}:{path}", Failure::HOST),
            false => "empty it, or take another path".into(),
        };
        Err(Failure::new(format!("{path} is not empty: {content}"), next))
    }

    /// Refuses to wipe anything but an idle device.
    pub fn check_zap(&self) -> Result<(), Failure> {
        if self.is_device() { self.check_unused() } else { self.wrong("is no disk and no partition") }
    }

    /// The place as it will be after a zap.
    pub fn zapped(&self) -> Place {
        let Place { path, real, kind, bytes, .. } = self.clone();
        Place { path, real, kind, bytes, ..Place::default() }
    }
}

/// Refuses to make an OSD, or to finish one, where that would overwrite anything but its own beginnings.
pub fn check_new(asked: &Disks, data: &Place, journal: Option<&Place>) -> Result<(), Failure> {
    let is_same =
        |r: &&Record| r.asked.journal == asked.journal && r.block.is_some() == (data.kind == Kind::Disk);
    let begun = data.osd.as_ref().filter(|r| !r.is_ready).filter(is_same);
    match data.kind {
        Kind::Missing | Kind::NewFile => data.wrong("does not exist")?,
        Kind::Other => data.wrong("is no disk, no partition and no folder")?,
        _ if begun.is_some() => {}
        _ => data.check_blank(DATA_BYTES_MIN)?,
    }
    let Some(journal) = journal else { return Ok(()) };
    match journal.kind {
        _ if journal.real == data.real => journal.wrong("is the place of the data, too"),
        _ if begun.is_some_and(|r| journal.owners.contains(r)) || journal.is_for_journals => Ok(()),
        Kind::Missing => journal.wrong("does not exist"),
        Kind::Folder | Kind::Other => journal.wrong("is no disk, no partition and no new file"),
        _ => journal.check_blank(JOURNAL_BYTES_MIN),
    }
}
