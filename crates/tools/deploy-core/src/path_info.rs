//! The findings at a host's paths, and the rules that say whether a path may be written.
//!
//! The planner applies these rules before the first change. The host applies them again just before it
//! writes.

use crate::disks::{Disks, Record};
use crate::failure::Failure;
use crate::layout::{self, DB_MIB_MIN};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::ops::Range;

/// The least size of an OSD's device for data, or of its share of that.
const DATA_BYTES_MIN: u64 = 2 << 30;
/// The least size of a device for a journal.
const JOURNAL_BYTES_MIN: u64 = 128 << 20;
/// The storage's format level from which a [`Record`] may name volumes.
const VOLUMES_LEVEL: u16 = 5;
/// The OSD's unit hides these folders, or shows them for reading only.
const CLOSED: [&str; 8] = ["/tmp/", "/var/tmp/", "/home/", "/root/", "/usr/", "/etc/", "/boot/", "/run/"];

/// The kind of file or device that a path leads to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum PathKind {
    /// Nothing.
    #[default]
    Missing,
    /// Nothing, but a file can be made there.
    NewFile,
    /// A whole disk.
    Disk,
    Partition,
    /// A logical volume, a multipath device, or a partition of one. It is used whole, as a partition is.
    Volume,
    Folder,
    /// A file, or anything else.
    Other,
}

/// A partition that belongs to no OSD, on a disk that several OSDs share. A removed OSD leaves such.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stray {
    /// Its node.
    pub path: String,
    /// Its extent on the disk.
    pub mib: Range<u64>,
    /// It was wiped, and nothing uses it.
    pub is_free: bool,
}

/// Content that belongs to no present or former OSD of the host.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnknownContent {
    /// The device or partition that has it.
    pub path: String,
    /// Its signature as `blkid` names it, or other words for it.
    pub kind: String,
    /// The uuids that it bears. It is the cluster's if the map has an OSD with one of them.
    pub uuids: BTreeSet<String>,
}

/// The findings at one path of a host.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PathInfo {
    /// The path that was asked for.
    pub path: String,
    /// The same without links.
    pub real: String,
    pub kind: PathKind,
    /// A device's size, or that of a folder's file system.
    pub bytes: u64,
    /// The node of a device's whole disk.
    #[serde(default)]
    pub drive: Option<String>,
    /// It is a hard disk, or a partition of one.
    #[serde(default)]
    pub is_rotational: bool,
    /// Its user at this moment, in words: `mounted on /`.
    pub user: Option<String>,
    /// Its content in words, unless it is blank: `Has a FileSystem`.
    pub content: Option<String>,
    /// It is a disk with a GPT that has no partitions but journals and indexes.
    pub is_for_journals: bool,
    /// The ids of its partitions; a partition's or a volume's own.
    pub guids: Vec<String>,
    /// The uuids that its content and that of its partitions bear. Any of them may be an OSD's.
    #[serde(default)]
    pub uuids: BTreeSet<String>,
    /// Its content is a part of an OSD beyond doubt.
    #[serde(default)]
    pub has_osd_marks: bool,
    /// It is or has a logical volume that Ceph made for the cluster in the host's `ceph.conf`.
    #[serde(default)]
    pub has_ceph_volumes: bool,
    #[serde(default)]
    pub unknown: Vec<UnknownContent>,
    /// The OSDs whose homes are here.
    #[serde(default)]
    pub osds: Vec<Record>,
    #[serde(default)]
    pub strays: Vec<Stray>,
    /// All OSDs with a part here.
    pub owners: Vec<Record>,
}

impl PathInfo {
    /// True for disks, partitions and volumes.
    pub fn is_device(&self) -> bool {
        self.kind == PathKind::Disk || self.is_undivided()
    }

    /// True for a device that gets no partitions.
    pub fn is_undivided(&self) -> bool {
        matches!(self.kind, PathKind::Partition | PathKind::Volume)
    }

    /// True if it holds a part of this OSD, of which the host has no record.
    pub fn has_unrecorded(&self, uuid: &str) -> bool {
        self.uuids.contains(uuid) && self.owners.iter().all(|record| record.uuid != uuid)
    }

    /// The CRUSH class that a new OSD gets here.
    pub fn device_class(&self) -> &'static str {
        if self.is_rotational { "hdd" } else { "ssd" }
    }

    /// The OSD that has its home in one share of this device.
    pub fn osd(&self, share: u32) -> Option<&Record> {
        self.osds.iter().find(|r| r.share == share)
    }

    /// The ready OSD in a share, with its number. It is an error if that cannot count as what is asked for.
    pub fn existing(&self, requested: &Disks, share: u32) -> Result<Option<(u32, &Record)>, Failure> {
        let path = &self.path;
        let mut counts = self.osds.iter().filter(|r| r.is_ready).map(|r| r.requested.osds_per_device);
        if let Some(count) = counts.find(|count| *count != requested.osds_per_device) {
            let next = redividing(Failure::HOST, path, self.osds.iter().filter_map(|r| r.id));
            return Err(Failure::new(format!("{path} is in use, with --osds-per-device {count}"), next));
        }

        match self.osd(share).and_then(|r| Some((r.ready()?, r))) {
            Some((id, record)) if requested.is_encrypted && !record.requested.is_encrypted => {
                let next = format!("ceph-deploy osd remove {id}, and zap the disk; or take another one");
                Err(Failure::new(format!("{path} has osd.{id}, which is not encrypted"), next))
            }
            found => Ok(found),
        }
    }

    /// The strays that lie in one of `count` shares.
    pub fn strays_in(&self, count: u32, share: u32) -> impl Iterator<Item = &Stray> {
        let own = layout::share_mib(self.bytes, count, share);
        self.strays.iter().filter(move |stray| stray.mib.start < own.end && own.start < stray.mib.end)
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

        let begun = self.owners.first().map(|r| format!("an OSD on {} is half made", r.requested));
        let Some(content) = begun.or(self.content.clone()) else { return Ok(()) };
        let host = Failure::HOST;
        let next = match self.is_device() {
            true if self.has_osd_marks && self.owners.is_empty() => format!(
                "to use the OSD on it again: ceph-deploy osd activate {host}:{path}; if its data may go: \
                 ceph-deploy disk zap {host}:{path}"
            ),
            true => format!("if its data may go: ceph-deploy disk zap {host}:{path}"),
            false => "take another path, or empty this one if nothing needs its files".into(),
        };
        Err(Failure::new(format!("{path} is not empty: {content}"), next))
    }

    fn check_share(&self, count: u32, share: u32) -> Result<(), Failure> {
        let used: Vec<&str> = self.strays_in(count, share).filter(|s| !s.is_free).map(|s| &*s.path).collect();
        if used.is_empty() {
            return Ok(());
        }

        let why = format!("share {} of {} is not empty: Has partitions", share + 1, self.path);
        let next = format!("if their data may go: ceph-deploy disk zap {} {}", Failure::HOST, used.join(" "));
        Err(Failure::new(why, next))
    }

    /// True if an OSD's index lies here.
    pub fn has_db_of(&self, record: &Record) -> bool {
        record.db.as_ref().is_some_and(|db| self.has_part(db))
    }

    /// True if it is one of an OSD's devices, or their disk.
    pub fn has_part_of(&self, record: &Record) -> bool {
        self.owners.contains(record) && record.parts().any(|part| self.has_part(part))
    }

    fn has_part(&self, lasting_name: &str) -> bool {
        self.guids.iter().any(|guid| lasting_name.rsplit('/').next() == Some(guid))
    }

    /// Refuses a path that cannot take an OSD's index.
    pub fn check_db(&self, is_encrypted: bool) -> Result<(), Failure> {
        match self.kind {
            _ if self.is_for_journals => Ok(()),
            PathKind::Missing => self.wrong("does not exist"),
            PathKind::Disk | PathKind::Partition | PathKind::Volume => {
                self.check_blank((DB_MIB_MIN + layout::header_mib(is_encrypted)) << 20)
            }
            _ => self.wrong("is no disk and no partition"),
        }
    }

    /// Refuses to wipe anything but an idle device.
    pub fn check_zap(&self) -> Result<(), Failure> {
        if self.is_device() { self.check_unused() } else { self.wrong("is no disk and no partition") }
    }

    /// Refuses to wipe content that is not this cluster's. `mapped` has the uuids of the OSDs in its map.
    pub fn check_not_foreign(&self, mapped: &BTreeSet<String>) -> Result<(), Failure> {
        let Some(foreign) = self.unknown.iter().find(|content| content.uuids.is_disjoint(mapped)) else {
            return Ok(());
        };

        let why =
            format!("{} has content that is not known as this cluster's: {}", foreign.path, foreign.kind);
        Err(Failure::last_copy(why, "take another disk"))
    }

    /// The path's state as it will be after a zap.
    pub fn zapped(&self) -> PathInfo {
        let PathInfo { path, real, kind, bytes, drive, is_rotational, .. } = self.clone();
        PathInfo { path, real, kind, bytes, drive, is_rotational, ..PathInfo::default() }
    }
}

/// How to get another number of OSDs on a disk.
pub(crate) fn redividing(host: &str, path: &str, ids: impl Iterator<Item = u32>) -> String {
    let ids = ids.map(|id| id.to_string()).collect::<Vec<_>>().join(" ");
    format!("to divide it anew: ceph-deploy osd remove {ids}; ceph-deploy disk zap {host}:{path}")
}

/// The findings at all paths of a [`Disks`].
#[derive(Clone, Debug)]
pub struct OsdPaths {
    /// At [`Disks::data`].
    pub data: PathInfo,
    /// At [`Disks::journal`].
    pub journal: Option<PathInfo>,
    /// At [`Disks::db`].
    pub db: Option<PathInfo>,
}

impl OsdPaths {
    /// Inspects each path.
    pub fn of(requested: &Disks, inspect: impl Fn(&str) -> PathInfo) -> OsdPaths {
        let journal = requested.journal.as_deref().map(&inspect);
        let db = requested.db.as_deref().map(&inspect);
        OsdPaths { data: inspect(&requested.data), journal, db }
    }

    /// The journal's path, then the index's.
    pub fn beside_data(&self) -> impl Iterator<Item = &PathInfo> {
        self.journal.iter().chain(&self.db)
    }

    /// Refuses volumes until the upgrade is finalized: release 0.5 could not start an OSD on one.
    pub fn check_level(&self, format_level: Option<u16>) -> Result<(), Failure> {
        let volume = [&self.data].into_iter().chain(self.beside_data()).find(|p| p.kind == PathKind::Volume);
        match volume {
            Some(volume) if format_level.is_some_and(|level| level < VOLUMES_LEVEL) => {
                let why = format!("{} is a volume, which needs format level {VOLUMES_LEVEL}", volume.path);
                Err(Failure::new(why, "loligo deploy finalize"))
            }
            _ => Ok(()),
        }
    }

    /// Refuses to make an OSD, or to finish one, where that would overwrite anything but its own beginnings.
    pub fn check_new(&self, requested: &Disks, share: u32) -> Result<(), Failure> {
        let OsdPaths { data, journal, db } = self;
        let count = requested.osds_per_device;
        let is_same = |r: &Record| {
            Disks { data: requested.data.clone(), ..r.requested.clone() } == *requested
                && r.block.is_some() == (data.kind == PathKind::Disk)
        };
        let begun: Vec<&Record> = data.osds.iter().filter(|r| !r.is_ready && is_same(r)).collect();
        let is_begun = |path_info: &PathInfo| begun.iter().any(|r| path_info.owners.contains(r));

        let is_divided =
            !data.osds.is_empty() && data.osds.iter().all(|r| r.requested.osds_per_device == count);
        match data.kind {
            PathKind::Other if data.real.starts_with("/dev/dm-") => data.wrong(
                "is mapped, but not by LVM or multipath: mount a file system on it, and name that folder",
            ),
            PathKind::Missing | PathKind::NewFile => data.wrong("does not exist"),
            PathKind::Other => data.wrong("is no disk, no partition and no folder"),
            _ => self.check_kinds(requested),
        }?;

        match data.osd(share) {
            Some(osd) if begun.contains(&osd) => {}
            None if is_divided => data.check_share(count, share)?,
            _ => data.check_blank(DATA_BYTES_MIN * u64::from(count))?,
        }

        if let Some(journal) = journal {
            match journal.kind {
                _ if journal.real == data.real => journal.wrong("is the place of the data, too"),
                _ if is_begun(journal) || journal.is_for_journals => Ok(()),
                PathKind::Missing => journal.wrong("does not exist"),
                PathKind::Folder | PathKind::Other => {
                    journal.wrong("is no disk, no partition and no new file")
                }
                _ => journal.check_blank(JOURNAL_BYTES_MIN),
            }?;
        }

        let Some(db) = db else { return Ok(()) };
        match db.kind {
            _ if db.real == data.real => db.wrong("is the place of the data, too"),
            _ if db.is_undivided() && journal.as_ref().is_some_and(|j| j.real == db.real) => {
                db.wrong("is the place of the journal, too")
            }
            _ if is_begun(db) => Ok(()),
            _ => db.check_db(requested.is_encrypted),
        }
    }

    /// Refuses paths that cannot be encrypted, or cannot serve several OSDs.
    fn check_kinds(&self, requested: &Disks) -> Result<(), Failure> {
        for path_info in [&self.data].into_iter().chain(self.beside_data()) {
            let is_file = matches!(path_info.kind, PathKind::Folder | PathKind::NewFile);
            if requested.is_encrypted && is_file {
                return path_info.wrong("cannot be encrypted: it is no disk and no partition");
            }
            if requested.osds_per_device > 1 && (is_file || path_info.is_undivided()) {
                return path_info.wrong("cannot serve several OSDs: it is no whole disk");
            }
        }

        Ok(())
    }
}
