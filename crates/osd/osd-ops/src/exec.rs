//! [`Exec`]: a request in the middle of its run. It holds the object's new state, and has the basic steps
//! that operations and class methods are made of (`PrimaryLogPG::OpContext` and the bodies of `do_osd_ops`).

use crate::api::{ObjectContext, OpEnv, StatsDelta, WatchEffect};
use crate::context::{load_object_context, resolve_snap};
use crate::info::{ObjectInfo, SnapSet, oi_flag};
use crate::interval::IntervalSet;
use crate::work::{ScanFrom, Work};
use bytes::Bytes;
use messages::Extent;
use std::borrow::Cow;
use std::collections::BTreeMap;
use types::{Errno, HObject, SnapId, Utime};

/// Kilobytes, rounded up, as the statistics count.
pub(crate) fn kib(n: u64) -> i64 {
    n.div_ceil(1024) as i64
}

/// The range that a read covers after clipping to the size and to a truncation that the object has not
/// seen yet.
pub(crate) fn clip_read(info: &ObjectInfo, extent: &Extent) -> (u64, u64) {
    let has_newer_truncation = info.truncate_seq < extent.truncate_seq;
    let reaches_beyond_it = extent.offset.saturating_add(extent.length) > extent.truncate_size;
    let size = if has_newer_truncation && reaches_beyond_it {
        info.size.min(extent.truncate_size)
    } else {
        info.size
    };

    // A length of zero means the whole object.
    let wanted = if extent.length == 0 { size } else { extent.length };
    (extent.offset, wanted.min(size.saturating_sub(extent.offset)))
}

pub(crate) struct Exec<'e, 'a> {
    pub(crate) env: &'e mut OpEnv<'a>,
    /// The state before.
    pub(crate) old: &'e ObjectContext,
    pub(crate) exists: bool,
    pub(crate) info: ObjectInfo,
    /// Borrowed until something changes it: reads of objects with many clones copy nothing.
    pub(crate) snapset: Cow<'e, SnapSet>,
    pub(crate) work: Work<'a>,
    /// Bytes of the head that changed: what its newest clone no longer shares.
    pub(crate) modified: IntervalSet,
    pub(crate) stats: StatsDelta,
    pub(crate) watch: Vec<WatchEffect>,
    /// Something changed that must be logged, even without changes of content.
    pub(crate) modify: bool,
    /// Something changed that clients see: the user version moves.
    pub(crate) user_modify: bool,
    /// The object is marked as not changed since it was flushed.
    pub(crate) undirty: bool,
    /// Set by copy-from: the user version to take over.
    pub(crate) user_version: Option<u64>,
    /// Keep the mtime that copy-from set.
    pub(crate) keep_mtime: bool,
    /// Ops that ran, with those that class methods are made of.
    pub(crate) subops: u32,
}

impl<'e, 'a> Exec<'e, 'a> {
    pub(crate) fn new(env: &'e mut OpEnv<'a>, old: &'e ObjectContext, track: bool) -> Self {
        let work = Work::new(env, old.oid.clone(), old.exists, track);
        Exec {
            work,
            env,
            old,
            exists: old.exists,
            info: old.info.clone(),
            snapset: Cow::Borrowed(&old.snapset),
            modified: IntervalSet::new(),
            stats: StatsDelta::default(),
            watch: Vec::new(),
            modify: false,
            user_modify: false,
            undirty: false,
            user_version: None,
            keep_mtime: false,
            subops: 0,
        }
    }

    /// The object as clients see it is there.
    pub(crate) fn visible(&self) -> bool {
        self.exists && !self.info.is_whiteout()
    }

    pub(crate) fn need_visible(&self) -> Result<(), Errno> {
        if self.visible() { Ok(()) } else { Err(Errno::ENOENT) }
    }

    /// `maybe_create_new_object`: any write makes the object, or brings a whiteout back.
    pub(crate) fn make_exist(&mut self) {
        if !self.exists {
            self.stats.num_objects += 1;
            self.exists = true;
            self.info.clear_data_digest();
            self.info.clear_omap_digest();
            self.work.touch();
        } else if self.info.is_whiteout() {
            self.info.set(oi_flag::WHITEOUT, false);
            self.stats.num_whiteouts -= 1;
        }

        self.modify = true;
    }

    pub(crate) fn check_range(&self, off: u64, len: u64) -> Result<(), Errno> {
        let max = self.env.limits.object_size_max;
        match off.checked_add(len) {
            Some(end) if off < max && len <= max && end <= max => Ok(()),
            _ => Err(Errno::EFBIG),
        }
    }

    /// Refuses what stock's erasure coded pools lack: omap, and reads that must not wait.
    pub(crate) fn need_replicated(&self) -> Result<(), Errno> {
        if self.env.erasure.is_none() { Ok(()) } else { Err(Errno::EOPNOTSUPP) }
    }

    /// The alignment of appends, in a pool that allows no other writes.
    fn append_alignment(&self) -> Option<u64> {
        self.env.erasure.map(|erasure| erasure.alignment).filter(|alignment| *alignment > 0)
    }

    fn need_overwrites(&self) -> Result<(), Errno> {
        if self.append_alignment().is_none() { Ok(()) } else { Err(Errno::EOPNOTSUPP) }
    }

    fn count_read(&mut self, bytes: u64) {
        self.stats.num_rd += 1;
        self.stats.num_rd_kb += kib(bytes);
    }

    // Data.

    pub(crate) fn stat(&mut self) -> Result<(u64, Utime), Errno> {
        self.stats.num_rd += 1;
        self.need_visible()?;
        Ok((self.info.size, self.info.mtime))
    }

    /// `CEPH_OSD_OP_READ`. A read beyond the end is short or empty, and no error.
    pub(crate) fn read(&mut self, extent: &Extent) -> Result<Bytes, Errno> {
        let (offset, length) = clip_read(&self.info, extent);
        self.count_read(length);

        if length == 0 {
            return Ok(Bytes::new());
        }
        self.work.read(offset, length)
    }

    pub(crate) fn extents(&mut self, off: u64, len: u64) -> Result<IntervalSet, Errno> {
        self.need_visible()?;
        let len = len.min(self.info.size.saturating_sub(off));
        if len == 0 { Ok(IntervalSet::new()) } else { self.work.extents(off, len) }
    }

    fn set_size(&mut self, size: u64) {
        self.stats.num_bytes += size as i64 - self.info.size as i64;
        self.info.size = size;
    }

    /// `CEPH_OSD_OP_WRITE`. CephFS's clients and its MDS reach an object in any order, so each extent carries
    /// the number of the file's last truncation that its sender knows.
    pub(crate) fn write(&mut self, extent: &Extent, data: &Bytes) -> Result<(), Errno> {
        self.user_modify = true;
        let offset = extent.offset;
        if extent.length != data.len() as u64 {
            return Err(Errno::EINVAL);
        }
        if let Some(alignment) = self.append_alignment()
            && (offset != self.info.size || !offset.is_multiple_of(alignment))
        {
            return Err(Errno::EOPNOTSUPP);
        }
        self.check_range(offset, extent.length)?;

        let mut data = data.clone();
        let object_seq = self.info.truncate_seq;
        let is_late = object_seq > extent.truncate_seq;
        if is_late && offset + extent.length > self.info.size {
            // The write is older than a truncation, so it must not grow the object again.
            data.truncate(self.info.size.saturating_sub(offset) as usize);
        }
        if extent.truncate_seq > object_seq {
            // The write has overtaken its truncation, so that is done first.
            if self.visible() && extent.truncate_size != self.info.size {
                self.check_range(0, extent.truncate_size)?;
                if self.info.size > extent.truncate_size {
                    self.modified.insert(extent.truncate_size, self.info.size - extent.truncate_size);
                }
                self.work.truncate(extent.truncate_size);
                self.set_size(extent.truncate_size);
                self.modify = true;
            }

            self.info.truncate_seq = extent.truncate_seq;
            self.info.truncate_size = extent.truncate_size;
        }

        self.make_exist();
        let length = data.len() as u64;
        if length > 0 {
            self.work.write(offset, data);
            self.modified.insert(offset, length);
            if offset + length > self.info.size {
                self.set_size(offset + length);
            }
        } else if offset > self.info.size && !is_late {
            // Even an empty write extends the object to its offset. A late one would make room for others.
            self.work.truncate(offset);
            self.set_size(offset);
        }

        self.info.clear_data_digest();
        self.stats.num_wr += 1;
        self.stats.num_wr_kb += kib(length);
        Ok(())
    }

    pub(crate) fn write_full(&mut self, data: Bytes) -> Result<(), Errno> {
        self.user_modify = true;
        let len = data.len() as u64;
        self.check_range(0, len)?;
        self.make_exist();
        if len < self.info.size {
            self.work.truncate(len);
        }

        if len > 0 {
            self.work.write(0, data);
        }

        if self.info.size > 0 {
            self.modified.insert(0, self.info.size);
        }

        self.set_size(len);
        self.info.clear_data_digest();
        self.stats.num_wr += 1;
        self.stats.num_wr_kb += kib(len);
        Ok(())
    }

    pub(crate) fn truncate(&mut self, x: &Extent) -> Result<(), Errno> {
        self.need_overwrites()?;
        if !self.visible() {
            return Ok(());
        }

        self.check_range(x.offset, x.length)?;
        if x.truncate_seq != 0 {
            if x.offset != x.truncate_size {
                return Err(Errno::EINVAL);
            }
            if x.truncate_seq <= self.info.truncate_seq {
                return Ok(());
            }
            self.info.truncate_seq = x.truncate_seq;
            self.info.truncate_size = x.truncate_size;
        }

        self.user_modify = true;
        self.make_exist();
        let size = x.offset;
        if self.info.size > size {
            self.modified.insert(size, self.info.size - size);
        }

        self.work.truncate(size);
        self.set_size(size);
        self.stats.num_wr += 1;
        self.info.clear_data_digest();
        Ok(())
    }

    pub(crate) fn zero(&mut self, off: u64, len: u64) -> Result<(), Errno> {
        // Stock lets a range behind the end of an object, or of a whiteout, pass in every pool.
        if len == 0 || !self.exists || off < self.info.size {
            self.need_overwrites()?;
        }

        self.check_range(off, len)?;
        if len == 0 || !self.visible() || off >= self.info.size {
            return Ok(());
        }
        if off + len >= self.info.size {
            // Stock makes this a truncation: the object gets shorter.
            return self.truncate(&Extent { offset: off, ..Extent::default() });
        }

        self.user_modify = true;
        self.modify = true;
        self.work.zero(off, len);
        self.modified.insert(off, len);
        self.stats.num_wr += 1;
        self.info.clear_data_digest();
        Ok(())
    }

    pub(crate) fn create(&mut self, exclusive: bool) -> Result<(), Errno> {
        if exclusive && self.visible() {
            return Err(Errno::EEXIST);
        }
        self.user_modify = true;
        self.make_exist();
        Ok(())
    }

    pub(crate) fn delete(&mut self) -> Result<(), Errno> {
        // A head with clones, or one that is about to get one, must leave something that holds the snap set.
        let whiteout = !self.snapset.clones.is_empty()
            || self.env.snapc.snaps.first().is_some_and(|s| *s > self.snapset.seq);
        if !self.exists || self.info.is_whiteout() {
            return Err(Errno::ENOENT);
        }

        self.user_modify = true;
        self.modify = true;
        self.work.remove();
        if self.info.size > 0 {
            self.modified.insert(0, self.info.size);
        }

        self.stats.num_wr += 1;
        self.set_size(0);
        self.info.clear_data_digest();
        self.info.clear_omap_digest();
        self.info.set(oi_flag::OMAP, false);
        for key in std::mem::take(&mut self.info.watchers).into_keys() {
            self.watch.push(WatchEffect::Disconnect { key, tell_client: true });
        }

        if whiteout {
            self.info.set(oi_flag::WHITEOUT, true);
            self.stats.num_whiteouts += 1;
            self.work.touch();
        } else {
            self.stats.num_objects -= 1;
            self.exists = false;
        }

        Ok(())
    }

    pub(crate) fn rollback(&mut self, snapid: SnapId) -> Result<(), Errno> {
        self.user_modify = true;
        let current = ObjectContext {
            oid: self.old.oid.clone(),
            exists: self.exists,
            info: self.info.clone(),
            snapset: self.snapset.clone().into_owned(),
        };

        let target = match resolve_snap(&current, snapid) {
            Ok(oid) if oid.is_head() => {
                if current.visible() {
                    // Not changed since the snapshot: nothing to do but keep a clone for newer ones.
                    self.modify = true;
                    return Ok(());
                }
                None
            }
            Ok(oid) => {
                let ctx = load_object_context(self.env.store, self.env.coll, &oid)?;
                if !ctx.exists {
                    return Err(Errno::EIO);
                }
                Some(ctx)
            }
            Err(Errno::ENOENT) => None,
            Err(e) => return Err(e),
        };

        let Some(clone) = target.filter(|c| !c.info.is_whiteout()) else {
            // It did not exist then: it goes.
            if !self.old.info.watchers.is_empty() {
                return Err(Errno::EBUSY);
            }
            return match self.delete() {
                Err(Errno::ENOENT) | Ok(()) => Ok(()),
                Err(e) => Err(e),
            };
        };

        let mut shared: Option<IntervalSet> = None;
        for (_, overlap) in self.snapset.clone_overlap.range(clone.oid.snap..) {
            shared = Some(match shared {
                None => overlap.clone(),
                Some(s) => s.intersection(overlap),
            });
        }

        if self.info.size > 0 {
            let mut changed = IntervalSet::of(0, self.info.size);
            // The parts that earlier ops of this request changed are not shared any more.
            let mut same = shared.unwrap_or_default();
            same.subtract(&self.modified);
            changed.subtract(&same);
            self.modified.union_with(&changed);
        }

        if !self.exists {
            self.stats.num_objects += 1;
            self.exists = true;
        } else if self.info.is_whiteout() {
            self.info.set(oi_flag::WHITEOUT, false);
            self.stats.num_whiteouts -= 1;
        }

        self.work.become_clone_of(clone.oid.clone());
        self.modify = true;
        self.set_size(clone.info.size);
        self.info.set(oi_flag::OMAP, clone.info.has(oi_flag::OMAP));
        self.info.clear_data_digest();
        self.info.clear_omap_digest();
        Ok(())
    }

    // Xattrs.

    pub(crate) fn getxattr(&mut self, name: &[u8]) -> Result<Bytes, Errno> {
        self.stats.num_rd += 1;
        if !self.exists {
            return Err(Errno::ENOENT);
        }

        let v = self.work.getattr(&stored_name(name))?.ok_or(Errno::ENODATA)?;
        self.stats.num_rd_kb += kib(v.len() as u64);
        Ok(v)
    }

    pub(crate) fn getxattrs(&mut self) -> Result<BTreeMap<Bytes, Bytes>, Errno> {
        if !self.exists {
            return Err(Errno::ENOENT);
        }
        let all = self.work.user_attrs()?;
        self.count_read(all.iter().map(|(k, v)| (k.len() + v.len() + 8) as u64).sum());
        Ok(all)
    }

    pub(crate) fn setxattr(&mut self, name: &[u8], value: Bytes) -> Result<(), Errno> {
        let l = self.env.limits;
        if l.attr_size_max > 0 && value.len() as u64 > l.attr_size_max {
            return Err(Errno::EFBIG);
        }
        if name.len() as u64 > l.attr_name_len_max {
            return Err(Errno::ENAMETOOLONG);
        }

        self.user_modify = true;
        self.make_exist();
        self.work.setattr(stored_name(name), value);
        self.stats.num_wr += 1;
        Ok(())
    }

    pub(crate) fn rmxattr(&mut self, name: &[u8]) -> Result<(), Errno> {
        self.need_visible()?;
        self.user_modify = true;
        self.modify = true;
        self.work.rmattr(stored_name(name));
        self.stats.num_wr += 1;
        Ok(())
    }

    // Omap.

    pub(crate) fn has_omap(&self) -> bool {
        self.exists && self.info.has(oi_flag::OMAP)
    }

    pub(crate) fn omap_scan(
        &mut self,
        from: ScanFrom<'_>,
        prefix: &[u8],
        max: u64,
    ) -> Result<(Vec<(Bytes, Bytes)>, bool), Errno> {
        let max = max.min(self.env.limits.omap_entries_per_request_max);
        let page = if self.has_omap() {
            let bytes_max = self.env.limits.omap_bytes_per_request_max;
            let page = self.work.omap_scan(from, prefix, max, bytes_max)?;
            // As in stock the empty key is in no listing, because every listing begins behind a key.
            let has_empty = page.0.first().is_some_and(|(k, _)| k.is_empty());
            if has_empty { self.work.omap_scan(ScanFrom::At(b"\0"), prefix, max, bytes_max)? } else { page }
        } else {
            (Vec::new(), false)
        };
        self.count_read(page.0.iter().map(|(k, v)| (k.len() + v.len() + 8) as u64).sum());
        Ok(page)
    }

    /// As the op and the class call both have it: a prefix that is beyond `start_after` is where the scan
    /// starts.
    pub(crate) fn omap_vals(
        &mut self,
        start_after: &[u8],
        prefix: &[u8],
        max: u64,
    ) -> Result<(Vec<(Bytes, Bytes)>, bool), Errno> {
        let from = if prefix > start_after { ScanFrom::At(prefix) } else { ScanFrom::After(start_after) };
        self.omap_scan(from, prefix, max)
    }

    pub(crate) fn omap_header(&mut self) -> Result<Bytes, Errno> {
        if !self.has_omap() {
            return Ok(Bytes::new());
        }
        let h = self.work.omap_header()?;
        self.count_read(h.len() as u64);
        Ok(h)
    }

    pub(crate) fn omap_get(&mut self, key: &[u8]) -> Result<Option<Bytes>, Errno> {
        if self.has_omap() { self.work.omap_get(key) } else { Ok(None) }
    }

    fn omap_changed(&mut self) {
        self.user_modify = true;
        self.modify = true;
        self.info.clear_omap_digest();
        self.stats.num_wr += 1;
    }

    pub(crate) fn omap_set(&mut self, pairs: Vec<(Bytes, Bytes)>) -> Result<(), Errno> {
        self.need_replicated()?;
        self.make_exist();
        self.stats.num_wr_kb += kib(pairs.iter().map(|(k, v)| (k.len() + v.len() + 8) as u64).sum());
        self.work.omap_set(pairs);
        self.info.set(oi_flag::OMAP, true);
        self.omap_changed();
        Ok(())
    }

    pub(crate) fn omap_set_header(&mut self, header: Bytes) -> Result<(), Errno> {
        self.need_replicated()?;
        self.make_exist();
        self.work.omap_set_header(header);
        self.info.set(oi_flag::OMAP, true);
        self.omap_changed();
        Ok(())
    }

    pub(crate) fn omap_rm(&mut self, keys: Vec<Bytes>) -> Result<(), Errno> {
        self.need_replicated()?;
        self.need_visible()?;
        self.work.omap_rm(keys);
        self.omap_changed();
        Ok(())
    }

    pub(crate) fn omap_rm_range(&mut self, first: Bytes, last: Bytes) -> Result<(), Errno> {
        self.need_replicated()?;
        self.need_visible()?;
        self.work.omap_rm_range(first, last);
        self.omap_changed();
        Ok(())
    }

    pub(crate) fn omap_clear(&mut self) -> Result<(), Errno> {
        self.need_replicated()?;
        self.need_visible()?;
        if self.has_omap() {
            self.work.omap_clear();
            self.info.set(oi_flag::OMAP, false);
            self.omap_changed();
        }

        Ok(())
    }
}

/// The name an xattr of a client has in the store.
pub(crate) fn stored_name(name: &[u8]) -> Bytes {
    let mut v = Vec::with_capacity(name.len() + 1);
    v.push(b'_');
    v.extend_from_slice(name);
    v.into()
}

/// The clone that the rollbacks of a vector need in the local store, for a PG that recovers it first.
pub fn rollback_target(head: &ObjectContext, ops: &[messages::OsdOp]) -> Option<HObject> {
    ops.iter()
        .filter(|op| op.code == messages::OpCode::ROLLBACK)
        .find_map(|op| resolve_snap(head, op.snap()).ok().filter(|o| !o.is_head()))
}
