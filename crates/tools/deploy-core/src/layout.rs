//! [`Layout`]: the sizes and offsets of a new OSD's partitions.

use crate::conf::Conf;
use crate::disks::Disks;
use crate::failure::Failure;
use crate::path_info::{OsdPaths, PathKind};
use std::ops::Range;

/// The least that an OSD takes as `block.db`.
pub(crate) const DB_MIB_MIN: u64 = 4;
/// The file system of a whole disk holds only small files and links. mkfs.xfs wants 300 MiB.
const HOME_MIB: u64 = 320;
/// A new journal partition, unless `osd_journal_size` is set.
const JOURNAL_MIB: u64 = 1024;
/// A new partition for the index has a hundredth of the data's size, and at least this.
const DB_MIB: u64 = 256;
/// A journal must leave so much of a share for data.
const BLOCK_MIB_MIN: u64 = 256;

/// The header of LUKS2 comes before an encrypted partition's content.
pub(crate) fn header_mib(is_encrypted: bool) -> u64 {
    if is_encrypted { 16 } else { 0 }
}

/// The MiB of one of a disk's equal shares. The GPT has the first MiB and the last.
pub fn share_mib(disk_bytes: u64, count: u32, share: u32) -> Range<u64> {
    let size = (disk_bytes >> 20).saturating_sub(2) / u64::from(count.max(1));
    let start = 1 + size * u64::from(share);
    start..start + size
}

/// Where a new partition lies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Extent {
    /// `None`: in the next free space.
    pub start_mib: Option<u64>,
    /// `None`: the rest of the disk.
    pub mib: Option<u64>,
}

/// The extent of each part, for the case that it needs a new partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Layout {
    /// The small file system.
    pub home: Extent,
    /// The journal, beside the data or on another disk.
    pub journal: Extent,
    /// The data.
    pub block: Extent,
    /// The index, if its path is a whole disk.
    pub db: Option<Extent>,
}

/// A new partition for the index of an OSD with so much data.
pub fn db_extent(conf: &Conf, data_mib: u64, is_encrypted: bool) -> Result<Extent, Failure> {
    let text = conf.get("osd", "bluestore_block_db_size").unwrap_or("0");
    let mib = match types::options::parse_si(text, true) {
        Ok(0) => DB_MIB.max(data_mib / 100),
        Ok(bytes) if bytes >= DB_MIB_MIN << 20 => bytes.div_ceil(1 << 20),
        _ => {
            let why = format!("bluestore_block_db_size = {text} is no size of at least {DB_MIB_MIN} MiB");
            return Err(Failure::new(why, "in ceph.conf, give it in bytes, or as in 30G"));
        }
    };
    Ok(Extent { start_mib: None, mib: Some(mib + header_mib(is_encrypted)) })
}

impl Layout {
    /// The layout of the OSD in one share. The sizes that `ceph.conf` sets count without LUKS's header.
    pub fn new(conf: &Conf, requested: &Disks, osd_paths: &OsdPaths, share: u32) -> Result<Layout, Failure> {
        let header = header_mib(requested.is_encrypted);
        let own = share_mib(osd_paths.data.bytes, requested.osds_per_device, share);
        let journal = conf.get("osd", "osd_journal_size").map(str::parse::<u32>).transpose();
        let journal =
            journal.map_err(|_| Failure::new("osd_journal_size is no number of MiB", Failure::AGAIN))?;
        let journal = journal.map_or(JOURNAL_MIB, u64::from) + header;

        let db = osd_paths.db.as_ref().filter(|db| db.kind == PathKind::Disk);
        let db = db.map(|_| db_extent(conf, own.end - own.start, requested.is_encrypted)).transpose()?;
        let anywhere = |mib| Extent { start_mib: None, mib: Some(mib) };
        let mut layout = Layout {
            home: anywhere(HOME_MIB + header),
            journal: anywhere(journal),
            block: Extent { start_mib: None, mib: None },
            db,
        };

        if requested.osds_per_device == 1 {
            return Ok(layout);
        }

        // Each share has a fixed offset, so that a successor fits between the OSDs that stay.
        layout.home.start_mib = Some(own.start);
        let mut next = own.start + HOME_MIB + header;
        if requested.journal.is_none() {
            layout.journal.start_mib = Some(next);
            next += journal;
        }

        if next + BLOCK_MIB_MIN > own.end {
            let why = format!("a share of {} has no room beside a journal of {journal} MiB", requested.data);
            return Err(Failure::new(why, "ask for fewer OSDs, or lower osd_journal_size"));
        }

        layout.block = Extent { start_mib: Some(next), mib: Some(own.end - next) };
        Ok(layout)
    }
}
