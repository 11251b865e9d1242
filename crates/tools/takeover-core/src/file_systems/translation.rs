//! [`Translation`]: replaces the ids of pools in a file system's stored records.

use crate::objects::{Part, Rules, Scope};
use bytes::Bytes;
use denc::{Decode, Decoder, DencError, Encode, Features};
use fs_types::event::{Event, MetaBlob, TableOp};
use fs_types::stored::{Backtrace, BaseInode, Dentry, Linkage, PurgeItem, SnapTable, parse_dentry_key};
use fs_types::{Ino, Inode, InodeRecord, Layout};
use rados_core::op::Listed;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use types::{PoolId, SnapId};

/// Each rank has one journal, one spare journal, one pointer and one purge queue, numbered from rank 0's on.
const RANKS_MAX: u64 = 0x100;

pub struct Translation {
    /// Each pool of the file system, with the one that takes its place.
    pub pools: BTreeMap<PoolId, PoolId>,
    /// With the snapshots that exist, it refuses what loligo's MDS cannot serve in them or in the head.
    /// What only removed snapshots see stays stored for an unknown time, and is no obstacle.
    pub checked_snaps: Option<BTreeSet<SnapId>>,
}

fn decoded<T: Decode>(what: &str, bytes: &Bytes) -> Result<T, String> {
    denc::from_bytes(bytes).map_err(|e| format!("has {what} that cannot be decoded ({e})."))
}

fn encoded(value: &impl Encode) -> Bytes {
    denc::to_bytes(value, Features::ALL)
}

/// Ceph 19.2.3 added optional metadata to inodes. Its only kind says how a directory's names are compared.
fn has_charmap(inode: &Inode) -> Result<bool, DencError> {
    let Some((20.., newer)) = inode.rare.newer.get() else { return Ok(false) };
    let newer = Bytes::copy_from_slice(newer);
    let mut d = Decoder::new(&newer);
    let _fscrypt: (Bytes, (Bytes, Bytes)) = d.get()?;
    Ok(d.open("optmetadata", 1)?.1.u32()? > 0)
}

impl Translation {
    /// The ids of other pools stay: an inode may remember one that has left the file system.
    pub(super) fn pool(&self, pool: &mut PoolId) {
        *pool = self.pools.get(pool).copied().unwrap_or(*pool);
    }

    fn by_pool<T>(&self, values: BTreeMap<i32, T>) -> BTreeMap<i32, T> {
        let translated = values.into_iter().map(|(id, value)| {
            let mut pool = PoolId(id.into());
            self.pool(&mut pool);
            (pool.0 as i32, value)
        });
        translated.collect()
    }

    /// True for a version of an inode that a client can reach, if there is a check at all.
    fn is_checked(&self, inode: &Inode, first: SnapId, last: SnapId) -> bool {
        let Some(snaps) = &self.checked_snaps else { return false };
        let is_linked = last == SnapId::HEAD && inode.nlink > 0;
        is_linked || snaps.range(first..).next().is_some_and(|snap| *snap <= last)
    }

    /// Why an inode cannot come.
    fn obstacle(&self, inode: &Inode) -> Option<String> {
        let pool = inode.layout.pool;
        if inode.rare.fscrypt {
            Some(
                "is encrypted by fscrypt, which loligo's MDS lacks. Decrypt or remove it, and its snapshots."
                    .into(),
            )
        } else if has_charmap(inode) != Ok(false) {
            Some(
                "is a directory with case-insensitive or normalized names (ceph.dir.charmap), which loligo's \
                 MDS lacks. Copy its files to a plain directory, and remove it and its snapshots."
                    .into(),
            )
        } else if !inode.rare.inline_data.is_empty() {
            Some(
                "has inline data, which loligo's MDS lacks. Turn inline_data off, and rewrite the file."
                    .into(),
            )
        } else if inode.mode.is_file() && inode.size > 0 && !self.pools.contains_key(&pool) {
            Some(format!(
                "has its data in pool {pool}, which is not one of the file system. Add the pool with `ceph fs \
                 add_data_pool`, or remove the file and its snapshots."
            ))
        } else {
            None
        }
    }

    fn inode(&self, inode: &mut Inode, first: SnapId, last: SnapId) -> Result<(), String> {
        if self.is_checked(inode, first, last)
            && let Some(obstacle) = self.obstacle(inode)
        {
            return Err(format!("holds the inode {:#x}, which {obstacle}", inode.ino.0));
        }

        self.pool(&mut Arc::make_mut(&mut inode.layout).pool);
        if !inode.rare.old_pools.is_empty() {
            // The MDS keeps them as a set.
            inode.rare.old_pools.iter_mut().for_each(|pool| self.pool(pool));
            inode.rare.old_pools.sort_unstable();
        }
        Ok(())
    }

    fn record(&self, record: &mut InodeRecord, first: SnapId, last: SnapId) -> Result<(), String> {
        self.inode(&mut record.inode, first, last)?;
        if !record.rare.old_inodes.is_empty() {
            for (last, old) in &mut record.rare.old_inodes {
                self.inode(&mut old.inode, old.first, *last)?;
            }
        }
        Ok(())
    }

    fn dentry(&self, key: &[u8], value: Bytes) -> Result<Bytes, String> {
        let name = key.escape_ascii();
        let mut dentry: Dentry = decoded(&format!("the entry {name}"), &value)?;
        let Linkage::Primary(record) = &mut dentry.linkage else { return Ok(value) };
        let last = parse_dentry_key(key).map_or(SnapId::HEAD, |(_, last)| last);
        self.record(record, dentry.first, last).map_err(|why| format!("under the key {name} {why}"))?;
        Ok(encoded(&dentry))
    }

    fn base_inode(&self, value: &Bytes) -> Result<Bytes, String> {
        let mut base: BaseInode = decoded("an inode", value)?;
        self.record(&mut base.0, SnapId(0), SnapId::HEAD)?;
        Ok(encoded(&base))
    }

    fn snap_table(&self, value: &Bytes) -> Result<Bytes, String> {
        let mut table: SnapTable = decoded("a table", value)?;
        let state = &mut table.state;
        let has_old_realms = state.snaps.keys().next().is_some_and(|oldest| *oldest < state.realms_v2_since);
        if has_old_realms && self.checked_snaps.is_some() {
            return Err("has snapshots from before Ceph 13.2. Remove them, or scrub / and ~mdsdir with \
                        `force,recursive,repair`."
                .into());
        }

        state.need_to_purge = self.by_pool(std::mem::take(&mut state.need_to_purge));
        Ok(encoded(&table))
    }

    /// A damaged backtrace is copied as it is. A scrub rewrites it, here as there.
    fn xattr(&self, name: &[u8], value: Bytes) -> Bytes {
        if name == Backtrace::XATTR.as_bytes()
            && let Ok(mut backtrace) = denc::from_bytes::<Backtrace>(&value)
        {
            self.pool(&mut backtrace.pool);
            backtrace.old_pools.iter_mut().for_each(|pool| self.pool(pool));
            return encoded(&backtrace);
        }

        if name == Backtrace::LAYOUT_XATTR.as_bytes()
            && let Ok(mut layout) = denc::from_bytes::<Layout>(&value)
        {
            self.pool(&mut layout.pool);
            return encoded(&layout);
        }
        value
    }

    fn blob(&self, blob: &mut MetaBlob) -> Result<(), String> {
        let named = blob.lumps.iter_mut().flat_map(|(_, lump)| &mut lump.full);
        blob.roots
            .iter_mut()
            .chain(named)
            .try_for_each(|bit| self.record(&mut bit.record, bit.first, bit.last))
    }

    /// An entry of the journal.
    pub(super) fn event(&self, entry: Bytes) -> Result<Bytes, String> {
        let mut event: Event = decoded("an event", &entry)?;
        match &mut event {
            Event::SubtreeMap(map) => {
                // A position in the former journal. With zero, a replay goes by the journal's header.
                map.expire_pos = 0;
                self.blob(&mut map.blob)?;
            }
            Event::SubtreeMapTest(map) => self.blob(&mut map.blob)?,
            Event::Update(update) => self.blob(&mut update.blob)?,
            Event::Open(open) => self.blob(&mut open.blob)?,
            Event::Fragment(fragment) => self.blob(&mut fragment.blob)?,
            Event::TableServer(step) if step.op == TableOp::ServerUpdate => {
                let purged: BTreeMap<i32, Vec<SnapId>> = decoded("an event", &step.mutation)?;
                step.mutation = encoded(&self.by_pool(purged));
            }
            Event::Other { code, .. } => {
                return Err(format!(
                    "has an event of the type {code}, which is unknown or about several ranks."
                ));
            }
            _ => return Ok(entry),
        }
        Ok(encoded(&event))
    }

    /// An entry of the purge queue.
    pub(super) fn purge_item(&self, entry: &Bytes) -> Result<Bytes, String> {
        let mut item: PurgeItem = decoded("an item", entry)?;
        self.pool(&mut item.layout.pool);
        item.old_pools.iter_mut().for_each(|pool| self.pool(pool));
        Ok(encoded(&item))
    }
}

/// The inode's number and the index or fragment in a name such as `10000000002.00000000`.
fn parse_name(name: &[u8]) -> Option<(Ino, u64)> {
    let (ino, index) = str::from_utf8(name).ok()?.split_once('.')?;
    let ino = Ino(u64::from_str_radix(ino, 16).ok()?);
    let index = u64::from_str_radix(index, 16).ok()?;
    (ino.object(index).as_bytes() == name).then_some((ino, index))
}

/// The rules for a data pool, in which only the backtraces name pools.
pub struct DataRules<'a>(pub &'a Translation);

impl Rules for DataRules<'_> {
    fn scope(&self, _object: &Listed) -> Scope {
        Scope::Copied
    }

    fn rewrite(&self, object: &Listed, part: Part<'_>, value: Bytes) -> Result<Bytes, String> {
        Ok(match (part, parse_name(&object.name)) {
            (Part::Xattr(name), Some((_, 0))) => self.0.xattr(name, value),
            _ => value,
        })
    }
}

/// The rules for the metadata pool. Other programs keep objects there too, such as ceph-csi in its namespace.
pub struct MetadataRules<'a>(pub &'a Translation);

#[derive(PartialEq, Eq)]
enum MetadataObject {
    Fragment,
    BaseInode,
    SnapTable,
    Log,
    Other,
}

impl MetadataObject {
    fn of(object: &Listed) -> MetadataObject {
        if !object.nspace.is_empty() {
            return MetadataObject::Other;
        }
        if object.name == SnapTable::OBJECT {
            return MetadataObject::SnapTable;
        }
        if object.name.strip_suffix(b".inode").and_then(parse_name).is_some() {
            return MetadataObject::BaseInode;
        }

        let Some((ino, _)) = parse_name(&object.name) else { return MetadataObject::Other };
        match Ino(ino.0 - ino.0 % RANKS_MAX) {
            Ino::JOURNAL | Ino::JOURNAL_BACKUP | Ino::PURGE_QUEUE => MetadataObject::Log,
            Ino::JOURNAL_POINTER => MetadataObject::Other,
            _ => MetadataObject::Fragment,
        }
    }
}

impl Rules for MetadataRules<'_> {
    fn scope(&self, object: &Listed) -> Scope {
        if MetadataObject::of(object) == MetadataObject::Log { Scope::Dropped } else { Scope::Copied }
    }

    fn rewrites_data(&self, object: &Listed) -> bool {
        matches!(MetadataObject::of(object), MetadataObject::BaseInode | MetadataObject::SnapTable)
    }

    fn rewrite(&self, object: &Listed, part: Part<'_>, value: Bytes) -> Result<Bytes, String> {
        match (MetadataObject::of(object), part) {
            (MetadataObject::Fragment, Part::OmapValue(key)) => self.0.dentry(key, value),
            (MetadataObject::Fragment | MetadataObject::BaseInode, Part::Xattr(name)) => {
                Ok(self.0.xattr(name, value))
            }
            (MetadataObject::BaseInode, Part::Data) => self.0.base_inode(&value),
            (MetadataObject::SnapTable, Part::Data) => self.0.snap_table(&value),
            _ => Ok(value),
        }
    }
}
