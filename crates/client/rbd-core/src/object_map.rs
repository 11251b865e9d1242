//! The object map: which objects of an image exist.
//!
//! The owner of the lock keeps it in memory and writes each change before the object changes. So the stored
//! map never says less than there is. If it cannot be written, the image is marked, and the map is not
//! trusted until somebody rebuilds it.

use crate::header::{LOCK, Rbd};
use crate::names;
use crate::state::{Image, ObjectMap};
use rados_core::lock::Lock;
use rados_core::{Host, Op};
use std::ops::Range;
use types::lock::kind;
use types::rbd::bitvector::BitVector;
use types::rbd::object_state::{CLEAN, EXISTS, NONE, PENDING};
use types::rbd::{feature, flag};
use types::{Errno, SnapId};

pub(crate) const INVALID: u64 = flag::OBJECT_MAP_INVALID | flag::FAST_DIFF_INVALID;

/// A range that nobody else changes.
struct Busy<'a>(&'a ObjectMap, Range<u64>);

impl Drop for Busy<'_> {
    fn drop(&mut self) {
        let mut busy = self.0.busy.borrow_mut();
        if let Some(at) = busy.iter().position(|r| *r == self.1) {
            busy.swap_remove(at);
        }
        drop(busy);
        self.0.changed.tell();
    }
}

/// The map has a lock of its own, without cookie and tag.
fn lock() -> Lock {
    Lock { name: LOCK.into(), ..Lock::default() }
}

impl<R: Host> Image<R> {
    fn map_name(&self) -> String {
        names::object_map(&self.0.id, SnapId::HEAD)
    }

    /// Locks and reads the map, once we own the image.
    pub(crate) async fn open_map(&self) -> Result<(), Errno> {
        let header = self.header();
        if !header.has(feature::OBJECT_MAP) {
            return Ok(());
        }

        let pool = &self.0.pool;
        let oid = self.map_name();
        if pool.lock_exclusive(oid.clone(), &lock()).await == Err(Errno::EBUSY) {
            // Its holder lost the image's lock, or is dead.
            for id in pool.lock_info(oid.clone(), LOCK).await?.lockers.keys() {
                match pool.break_lock(oid.clone(), LOCK, id).await {
                    Ok(()) | Err(Errno::ENOENT) => {}
                    Err(e) => return Err(e),
                }
            }
            pool.lock_exclusive(oid.clone(), &lock()).await?;
        }

        let wanted = header.layout.objects(header.size);
        let loaded = pool.call(oid, "rbd", "object_map_load", &[]).await;
        let mut bits = match loaded.and_then(|b| BitVector::decode(&b).map_err(|_| Errno::EIO)) {
            Ok(bits) => bits,
            Err(Errno::ENOENT | Errno::EINVAL | Errno::EIO) => {
                self.distrust_map().await?;
                BitVector::default()
            }
            Err(e) => return Err(e),
        };

        if bits.count < wanted {
            // Somebody grew the image and died before the map's turn.
            self.distrust_map().await?;
            bits.resize(wanted, EXISTS);
        }

        *self.0.map.bits.borrow_mut() = Some(bits);
        Ok(())
    }

    /// Lets the map go.
    pub(crate) async fn close_map(&self) {
        if self.0.map.bits.take().is_some() {
            // (If it stays locked, the next owner breaks it.)
            let _ = self.0.pool.unlock(self.map_name(), LOCK, "").await;
        }
    }

    pub(crate) fn forget_map(&self) {
        self.0.map.bits.take();
    }

    /// Marks the image: its map may say less than there is.
    async fn distrust_map(&self) -> Result<(), Errno> {
        self.flag_map(SnapId::HEAD, false).await
    }

    /// Says whether the map of the image, or of a snapshot, can be trusted.
    pub(crate) async fn flag_map(&self, at: SnapId, is_valid: bool) -> Result<(), Errno> {
        let bits = match (is_valid, self.header().has(feature::FAST_DIFF)) {
            (true, _) => 0,
            (false, true) => INVALID,
            (false, false) => flag::OBJECT_MAP_INVALID,
        };
        let op = self.guarded().rbd("set_flags", |e| {
            e.u64(bits);
            e.u64(INVALID);
            e.put(&at);
        });

        self.change_metadata(self.header_name(), op).await?;
        self.reload().await
    }

    pub(crate) async fn save_map(&self, at: SnapId, bits: &BitVector) -> Result<(), Errno> {
        let op = Op::write().call("rbd", "object_map_save", &bits.encode(true));
        self.change_metadata(names::object_map(&self.0.id, at), op).await
    }

    /// True when the map shows that an object is not there.
    pub(crate) fn is_absent(&self, object: u64) -> bool {
        let is_trusted = || self.0.header.borrow().flags & flag::OBJECT_MAP_INVALID == 0;
        let bits = self.0.map.bits.borrow();
        bits.as_ref().is_some_and(|b| object < b.count && b.get(object) == NONE && is_trusted())
    }

    /// As [`Image::will_exist`] for one object whose state in the map stays. None when it has to change.
    pub(crate) fn may_be_new(&self, object: u64) -> Option<bool> {
        let bits = self.0.map.bits.borrow();
        let Some(bits) = bits.as_ref() else { return Some(true) };
        (object < bits.count && bits.get(object) == EXISTS).then_some(false)
    }

    /// Writes to these objects follow. True when some may not have existed.
    pub(crate) async fn will_exist(&self, objects: Range<u64>) -> Result<bool, Errno> {
        let mut is_new = self.0.map.bits.borrow().is_none();
        let changes = |state| state != EXISTS;
        if let Some(range) = self.changing(objects, changes).await {
            is_new |= range.1;
            self.change_map(range.0, EXISTS, None).await?;
        }

        Ok(is_new)
    }

    /// These objects will be removed; [`Image::are_gone`] follows.
    pub(crate) async fn will_go(&self, objects: Range<u64>) -> Result<(), Errno> {
        match self.changing(objects, |state| matches!(state, EXISTS | CLEAN)).await {
            Some((range, _)) => self.change_map(range, PENDING, Some(EXISTS)).await,
            None => Ok(()),
        }
    }

    /// These objects were removed.
    pub(crate) async fn are_gone(&self, objects: Range<u64>) -> Result<(), Errno> {
        match self.changing(objects, |state| state == PENDING).await {
            Some((range, _)) => self.change_map(range, NONE, Some(PENDING)).await,
            None => Ok(()),
        }
    }

    /// Waits until nobody else changes these objects. Gives the part with states to change, and whether one
    /// of them did not exist.
    async fn changing(&self, objects: Range<u64>, changes: impl Fn(u8) -> bool) -> Option<(Busy<'_>, bool)> {
        let map = &self.0.map;
        let poll = || {
            let bits = map.bits.borrow();
            let Some(bits) = bits.as_ref() else { return Some(None) };
            let all = objects.start..objects.end.min(bits.count);
            let Some(first) = all.clone().find(|i| changes(bits.get(*i))) else { return Some(None) };
            let last = all.clone().rev().find(|i| changes(bits.get(*i))).unwrap_or(first);
            let range = first..last + 1;
            let mut busy = map.busy.borrow_mut();
            if busy.iter().any(|b| b.start < range.end && range.start < b.end) {
                return None;
            }

            busy.push(range.clone());
            let is_new = range.clone().any(|i| bits.get(i) == NONE);
            Some(Some((Busy(map, range), is_new)))
        };
        map.changed.until(poll).await
    }

    async fn change_map(&self, busy: Busy<'_>, new: u8, old: Option<u8>) -> Result<(), Errno> {
        let range = busy.1.clone();
        let op = Op::write().assert_locked(&lock(), kind::EXCLUSIVE).rbd("object_map_update", |e| {
            e.u64(range.start);
            e.u64(range.end);
            e.u8(new);
            e.put(&old);
        });

        match self.0.pool.operate(self.map_name(), op).await {
            Ok(_) => {}
            // Somebody else owns the image now.
            Err(e @ (Errno::EBUSY | Errno::ESHUTDOWN)) => {
                self.lock_was_broken();
                return self.check_not_fenced().and(self.note_fence(Err(e)));
            }
            Err(_) => self.distrust_map().await?,
        }

        if let Some(bits) = self.0.map.bits.borrow_mut().as_mut() {
            for i in range {
                let state = bits.get(i);
                if old.is_none_or(|o| state == o || (o == EXISTS && state == CLEAN)) {
                    bits.set(i, new);
                }
            }
        }

        Ok(())
    }

    /// Makes the map as long as an image of so many objects needs. Objects that are cut off must be gone.
    pub(crate) async fn resize_map(&self, objects: u64) -> Result<(), Errno> {
        if self.0.map.bits.borrow().is_none() {
            return Ok(());
        }

        let op = Op::write().assert_locked(&lock(), kind::EXCLUSIVE).rbd("object_map_resize", |e| {
            e.u64(objects);
            e.u8(NONE);
        });
        if self.0.pool.operate(self.map_name(), op).await.is_err() {
            self.distrust_map().await?;
        }

        if let Some(bits) = self.0.map.bits.borrow_mut().as_mut() {
            bits.resize(objects, NONE);
        }

        Ok(())
    }

    // ---- maps of snapshots --------------------------------------------------------------------------------

    /// Changes an object's state in a snapshot's map; with `old`, only from that.
    pub(crate) async fn mark_in_snap(
        &self,
        object: u64,
        snap: SnapId,
        new: u8,
        old: Option<u8>,
    ) -> Result<(), Errno> {
        let op = Op::write().rbd("object_map_update", |e| {
            e.u64(object);
            e.u64(object + 1);
            e.u8(new);
            e.put(&old);
        });

        match self.change_metadata(names::object_map(&self.0.id, snap), op).await {
            Ok(()) | Err(Errno::ENOENT) => Ok(()),
            Err(e) => Err(e),
        }
    }

    /// A migration is about to bring an object into a state of the image. `CLEAN` never hides a change.
    pub(crate) async fn mark_pulled(&self, object: u64, snap: SnapId, new: u8) -> Result<(), Errno> {
        let header = self.header();
        if !header.has(feature::OBJECT_MAP) || object >= header.layout.objects(header.size_at(snap)?) {
            return Ok(());
        }
        if snap != SnapId::HEAD {
            return self.mark_in_snap(object, snap, new, (new == CLEAN).then_some(NONE)).await;
        }

        match self.changing(object..object + 1, |state| state == NONE || new == EXISTS && state != new).await
        {
            Some((range, _)) => self.change_map(range, new, None).await,
            None => Ok(()),
        }
    }

    /// A snapshot gets a copy of the map. All that exists is clean in the present map from then on.
    pub(crate) async fn snap_map(&self, snap: SnapId) -> Result<(), Errno> {
        let header = self.header();
        if !header.has(feature::OBJECT_MAP) {
            return Ok(());
        }

        let pool = &self.0.pool;
        let copied = match pool.read(self.map_name(), 0, 0).await {
            Ok(all) => {
                self.change_metadata(names::object_map(&self.0.id, snap), Op::write().write_full(all)).await
            }
            Err(e) => Err(e),
        };
        if copied.is_err() {
            return self.flag_map(snap, false).await;
        }

        if !header.has(feature::FAST_DIFF) {
            return Ok(());
        }

        let op = Op::write().assert_locked(&lock(), kind::EXCLUSIVE).rbd("object_map_snap_add", |_| {});
        if pool.operate(self.map_name(), op).await.is_err() {
            return self.distrust_map().await;
        }

        if let Some(bits) = self.0.map.bits.borrow_mut().as_mut() {
            for i in 0..bits.count {
                if bits.get(i) == EXISTS {
                    bits.set(i, CLEAN);
                }
            }
        }

        Ok(())
    }

    /// A snapshot's map goes. Objects that changed in it count as changed in the next newer one.
    pub(crate) async fn unsnap_map(&self, snap: SnapId) -> Result<(), Errno> {
        let header = self.header();
        if !header.has(feature::OBJECT_MAP) {
            return Ok(());
        }

        let pool = &self.0.pool;
        let oid = names::object_map(&self.0.id, snap);
        if header.has(feature::FAST_DIFF) {
            let next = self.next_with_map(snap).await?;
            let merged = match pool.call(oid.clone(), "rbd", "object_map_load", &[]).await {
                Ok(_) if header.flags_at(snap) & INVALID != 0 => Err(Errno::EINVAL),
                Ok(map) => {
                    let into = names::object_map(&self.0.id, next);
                    self.change_metadata(into, Op::write().call("rbd", "object_map_snap_remove", &map)).await
                }
                Err(e) => Err(e),
            };

            match merged {
                Ok(()) if next == SnapId::HEAD => self.reread_map().await?,
                Ok(()) | Err(Errno::ENOENT) => {}
                Err(_) => self.flag_map(next, false).await?,
            }
        }

        match pool.remove(oid).await {
            Ok(()) | Err(Errno::ENOENT) => Ok(()),
            Err(e) => Err(e),
        }
    }

    /// The next newer state that has a map. An interrupted removal leaves a snapshot without one.
    async fn next_with_map(&self, snap: SnapId) -> Result<SnapId, Errno> {
        for later in self.header().snaps.keys().copied().filter(|later| *later > snap) {
            match self.0.pool.stat(names::object_map(&self.0.id, later)).await {
                Ok(_) => return Ok(later),
                Err(Errno::ENOENT) => {}
                Err(e) => return Err(e),
            }
        }
        Ok(SnapId::HEAD)
    }

    /// Runs the rollback of the objects to a snapshot. The map is invalid until it is the snapshot's.
    pub(crate) async fn rollback_map(
        &self,
        snap: SnapId,
        rollback: impl Future<Output = Result<(), Errno>>,
    ) -> Result<(), Errno> {
        if !self.header().has(feature::OBJECT_MAP) {
            return rollback.await;
        }

        let changed = self.fast_diff(snap).await.ok().flatten().unwrap_or_default();
        self.distrust_map().await?;
        rollback.await?;

        let loaded =
            self.0.pool.call(names::object_map(&self.0.id, snap), "rbd", "object_map_load", &[]).await;
        let Some(mut bits) = loaded.ok().and_then(|map| BitVector::decode(&map).ok()) else { return Ok(()) };

        // What has changed since the snapshot now differs from the later ones.
        for object in 0..bits.count {
            if bits.get(object) == CLEAN && changed.get(object as usize) != Some(&None) {
                bits.set(object, EXISTS);
            }
        }

        self.save_map(SnapId::HEAD, &bits).await?;
        self.reread_map().await?;
        self.flag_map(SnapId::HEAD, self.header().flags_at(snap) & INVALID == 0).await
    }

    pub(crate) async fn reread_map(&self) -> Result<(), Errno> {
        if self.0.map.bits.borrow().is_none() {
            return Ok(());
        }

        let loaded = self.0.pool.call(self.map_name(), "rbd", "object_map_load", &[]).await?;
        let bits = BitVector::decode(&loaded).map_err(|_| Errno::EIO)?;
        *self.0.map.bits.borrow_mut() = Some(bits);
        Ok(())
    }
}
