//! Statistics of directories, and quotas.

use crate::macros::{open, record};
use denc::{Decode, Decoder, DencError, Encode, Encoder};
use types::{SnapId, Utime};

record! {
    /// What a directory or one of its fragments holds directly (`frag_info_t`).
    #[derive(Copy)]
    FragStat = "frag_info_t", 3/2 {
        /// Rises when the directory takes in its fragments' changes.
        version: u64,
        /// The last change of a name.
        mtime: Utime,
        /// Names of all but directories.
        files: i64,
        /// Names of directories.
        subdirs: i64,
        /// Rises with each change of a name.
        change_attr: u64 = since 3,
    }

    /// A directory's limits; 0 is none (`quota_info_t`).
    #[derive(Copy)]
    Quota = "quota_info_t", 1/1 {
        /// Bytes below it.
        max_bytes: i64,
        /// Inodes below it.
        max_files: i64,
    }

    /// The header of a fragment's object (`fnode_t`).
    #[derive(Copy)]
    Fnode = "fnode_t", 4/3 {
        /// The newest version of its names.
        version: u64,
        /// Names that only snapshots up to this one had are removed.
        snap_purged_thru: SnapId,
        /// What it holds.
        fragstat: FragStat,
        /// The part of that which the directory's inode counts.
        accounted_fragstat: FragStat,
        /// All below it.
        rstat: NestStat,
        /// The part of that which the directory's inode counts.
        accounted_rstat: NestStat,
        /// What a repair tool could not restore.
        damage_flags: u32,
        /// Its version at the last recursive scrub.
        recursive_scrub_version: u64 = since 4,
        /// The time of that scrub.
        recursive_scrub_stamp: Utime = since 4,
        /// Its version at the last scrub of itself.
        localized_scrub_version: u64 = since 4,
        /// The time of that scrub.
        localized_scrub_stamp: Utime = since 4,
    }
}

impl FragStat {
    /// Number of names.
    pub fn entries(&self) -> i64 {
        self.files.wrapping_add(self.subdirs)
    }

    /// Adds `current - accounted`, and takes the later time. Sums of damaged records wrap.
    pub fn add_delta(&mut self, current: &FragStat, accounted: &FragStat) {
        self.mtime = self.mtime.max(current.mtime);
        self.change_attr = self.change_attr.max(current.change_attr);
        add_delta(&mut self.files, current.files, accounted.files);
        add_delta(&mut self.subdirs, current.subdirs, accounted.subdirs);
    }
}

impl Quota {
    /// No limits.
    pub const NONE: Quota = Quota { max_bytes: 0, max_files: 0 };

    /// True when it has a limit.
    pub fn is_set(&self) -> bool {
        *self != Quota::NONE
    }
}

/// Recursive statistics: of an inode with all below it, or of all below a fragment (`nest_info_t`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NestStat {
    /// Rises when the directory takes in its fragments' changes.
    pub version: u64,
    /// The sum of the files' sizes.
    pub rbytes: i64,
    /// Inodes that are no directories.
    pub rfiles: i64,
    /// Directories; a directory's inode counts itself.
    pub rsubdirs: i64,
    /// Snapshots.
    pub rsnaps: i64,
    /// The latest ctime.
    pub rctime: Utime,
}

impl NestStat {
    /// Number of inodes.
    pub fn entries(&self) -> i64 {
        self.rfiles.wrapping_add(self.rsubdirs)
    }

    /// Adds `current - accounted`, and takes the later time. Sums of damaged records wrap.
    pub fn add_delta(&mut self, current: &NestStat, accounted: &NestStat) {
        self.rctime = self.rctime.max(current.rctime);
        add_delta(&mut self.rbytes, current.rbytes, accounted.rbytes);
        add_delta(&mut self.rfiles, current.rfiles, accounted.rfiles);
        add_delta(&mut self.rsubdirs, current.rsubdirs, accounted.rsubdirs);
        add_delta(&mut self.rsnaps, current.rsnaps, accounted.rsnaps);
    }
}

fn add_delta(sum: &mut i64, current: i64, accounted: i64) {
    *sum = sum.wrapping_add(current.wrapping_sub(accounted));
}

impl Encode for NestStat {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(3, 2, |e| {
            e.u64(self.version);
            e.i64(self.rbytes);
            e.i64(self.rfiles);
            e.i64(self.rsubdirs);
            e.i64(0); // anchors, which no longer exist
            e.i64(self.rsnaps);
            e.put(&self.rctime);
        });
    }
}

impl Decode for NestStat {
    const MIN_SIZE: usize = 62;

    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = open(d, "nest_info_t", 2, 3)?;
        let version = d.u64()?;
        let rbytes = d.i64()?;
        let rfiles = d.i64()?;
        let rsubdirs = d.i64()?;
        d.skip(8)?;
        Ok(NestStat { version, rbytes, rfiles, rsubdirs, rsnaps: d.i64()?, rctime: d.get()? })
    }
}
