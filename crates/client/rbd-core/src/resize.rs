//! Sizes and features of an image.

use crate::header::{Rbd, update_parent};
use crate::state::{Access, Image};
use crate::sync::{AT_ONCE, Boxed, GoOn, each};
use crate::{names, object_map};
use rados_core::op::Cmp;
use rados_core::{Host, Op};
use std::cell::Cell;
use types::rbd::bitvector::BitVector;
use types::rbd::{Parent, feature};
use types::{Errno, SnapId};

/// Librbd loads no map of more objects.
const MAP_OBJECTS_MAX: u64 = 256_000_000;

impl<R: Host> Image<R> {
    /// Changes the size, with the header of an encrypted image. EINVAL when it would shrink and must not.
    /// An image without the exclusive lock does not shrink while another client writes it (EBUSY).
    pub async fn resize(
        &self,
        size: u64,
        may_shrink: bool,
        progress: impl Fn(u64, u64),
    ) -> Result<(), Errno> {
        loop {
            let _alone = self.alone().await?;
            if self.writes_unlocked() {
                self.reload().await?;
                if self.lacks_lock() {
                    continue;
                }
            }

            if size < self.header().size {
                if !may_shrink || size < self.data_offset() {
                    return Err(Errno::EINVAL);
                }
                self.as_sole_writer(self.change_size(size, &progress)).await?;
                break;
            }

            match self.change_size(size, &progress).await {
                Err(Errno::ECANCELED) => self.0.stale.set(true),
                grown => break grown?,
            }
        }

        self.announce_to_writers().await
    }

    /// The same, when nothing else is done with the image.
    #[inline(never)]
    pub(crate) fn change_size<'a>(
        &'a self,
        size: u64,
        progress: &'a dyn Fn(u64, u64),
    ) -> Boxed<'a, Result<(), Errno>> {
        Box::pin(async move {
            let header = self.header();
            if size == header.size {
                return Ok(());
            }

            if size > header.size
                && header.has(feature::OBJECT_MAP)
                && header.layout.objects(size) > MAP_OBJECTS_MAX
            {
                return Err(Errno::EINVAL);
            }

            if size < header.size {
                // Nothing would record it, so the source's bytes would come back with the next growth.
                self.check_not_migrating()?;
                self.trim(size, &progress).await?;
            }

            self.set_size(size).await
        })
    }

    /// Sets the size in the header and the map. Objects behind it must be gone. ECANCELED if another client
    /// has changed the size meanwhile, which only the exclusive lock prevents.
    pub(crate) async fn set_size(&self, size: u64) -> Result<(), Errno> {
        let header = self.header();
        let objects = header.layout.objects(size);
        if size > header.size {
            self.resize_map(objects).await?;
        }

        let mut op = self.guarded();
        if !self.is_owner() {
            op = op.cmp_omap(b"size", Cmp::Eq, &header.size.to_le_bytes());
        }
        self.change_metadata(self.header_name(), op.rbd("set_size", |e| e.u64(size))).await?;
        if size < header.size {
            self.resize_map(objects).await?;
        }

        self.reload().await
    }

    /// Removes the bytes behind a new end.
    async fn trim(&self, size: u64, progress: &impl Fn(u64, u64)) -> Result<(), Errno> {
        let header = self.header();
        let keep = header.layout.objects(size);
        let all = header.layout.objects(header.size);

        if !header.snaps.is_empty() {
            // Its snapshots still show what they share with the parent. They keep it when the image is
            // flattened.
            let shared = header.layout.objects(header.overlap_at(SnapId::HEAD));
            each(AT_ONCE, keep..shared.max(keep), |object| self.flatten_object(object)).await?;
        }

        // An object that the end lies in is cut off there, or it would come back when the image grows.
        let period = header.layout.object_size() * header.layout.stripe().1;
        let end = size.next_multiple_of(period).min(header.size);
        for x in header.layout.pieces(size, end - size) {
            if x.object < keep {
                self.write_tail(x.object, x.offset).await?;
            }
        }

        // If this is interrupted, the parent's bytes must not show where the image had its own.
        if size < header.overlap_at(SnapId::HEAD) {
            let cut = |parent: Parent| {
                Some(Parent { head_overlap: Some(parent.head_overlap?.min(size)), ..parent })
            };
            self.lease_for_change().await?;
            self.0.is_unannounced.set(true);
            update_parent(self.pool(), self.id(), cut).await?;
            self.reload().await?;
        }
        self.remove_all(keep..all, progress).await
    }

    async fn write_tail(&self, object: u64, offset: u64) -> Result<(), Errno> {
        if self.is_shared(object) {
            return self.write_object(object, |op| op.truncate(offset)).await;
        }

        self.will_exist(object..object + 1).await?;
        match self.change_object(object, Op::write().truncate(offset)).await {
            Err(Errno::ENOENT) => Ok(()),
            done => done,
        }
    }

    /// Removes objects that the map does not show as absent, several at a time.
    pub(crate) async fn remove_all<P: GoOn>(
        &self,
        objects: std::ops::Range<u64>,
        progress: &impl Fn(u64, u64) -> P,
    ) -> Result<(), Errno> {
        let done = Cell::new(0);
        let all = objects.end.saturating_sub(objects.start);
        self.will_go(objects.clone()).await?;

        let work = async |object| {
            let removed = match self.is_absent(object) {
                true => Ok(()),
                false => self.change_object(object, Op::write().remove()).await,
            };
            done.set(done.get() + 1);
            let goes_on = progress(done.get(), all).go_on();
            if removed == Err(Errno::ENOENT) { goes_on } else { removed.and(goes_on) }
        };
        each(AT_ONCE, objects.clone(), &work).await?;
        self.are_gone(objects).await
    }

    /// Turns features on or off. EINVAL for those that cannot be changed, or need others, and for the
    /// exclusive lock of a mirrored image.
    pub async fn update_features(&self, bits: u64, on: bool) -> Result<(), Errno> {
        let lock = feature::EXCLUSIVE_LOCK;
        let map = feature::OBJECT_MAP;
        let diff = feature::FAST_DIFF;
        let allowed = if on { lock | map | diff } else { lock | map | diff | feature::DEEP_FLATTEN };

        // As with librbd, the two are turned on and off together.
        let bits = if bits & (map | diff) != 0 { bits | map | diff } else { bits };
        if bits == 0 || bits & !allowed != 0 {
            return Err(Errno::EINVAL);
        }

        {
            let _alone = self.alone().await?;
            let header = self.header();
            let new = if on { header.features | bits } else { header.features & !bits };
            let needs = |a: u64, b: u64| new & a != 0 && new & b == 0;
            if needs(map, lock) || needs(diff, map) || needs(feature::JOURNALING, lock) {
                return Err(Errno::EINVAL);
            }
            if new == header.features {
                return Err(Errno::EINVAL);
            }

            // A copy follows its primary image, which Ceph's clients may change in any way.
            let is_user = self.0.access.get() == Access::User;
            if !on && bits & lock != 0 && is_user && self.mirror().await?.is_some() {
                return Err(Errno::EINVAL);
            }

            if on && bits & map != 0 {
                self.make_maps().await?;
                self.set_flags(object_map::INVALID).await?;
            }

            let op = self.guarded().rbd("set_features", |e| {
                e.u64(new);
                e.u64(bits);
            });
            self.change_metadata(self.header_name(), op).await?;

            if !on && bits & map != 0 {
                self.forget_map();
                self.set_flags(0).await?;
                self.remove_maps().await?;
            }

            self.reload().await?;
            if !on && bits & lock != 0 {
                self.drop_lock().await;
            } else if on && bits & map != 0 && self.is_owner() {
                self.open_map().await?;
            }
        }

        // A writer that misses a new lock would write past it.
        self.announce_to_all().await
    }

    /// Sets the flags of all the image's maps.
    async fn set_flags(&self, bits: u64) -> Result<(), Errno> {
        let header = self.header();
        for snap in header.snaps.keys().copied().chain([SnapId::HEAD]) {
            let op = Op::write().rbd("set_flags", |e| {
                e.u64(bits);
                e.u64(object_map::INVALID);
                e.put(&snap);
            });
            self.change_metadata(self.header_name(), op).await?;
        }

        Ok(())
    }

    /// New maps say that everything may exist, until they are rebuilt. Those of a clone must not: librbd's
    /// rebuild keeps that state, and its flatten then skips the objects.
    async fn make_maps(&self) -> Result<(), Errno> {
        let header = self.header();
        for snap in header.snaps.keys().copied().chain([SnapId::HEAD]) {
            let objects = header.layout.objects(header.size_at(snap)?);
            if objects > MAP_OBJECTS_MAX {
                return Err(Errno::EINVAL);
            }

            let mut bits = BitVector::default();
            if header.parent.is_some() || header.migration.is_some() {
                bits = self.true_map(snap, &|_, _| ()).await?;
            } else {
                bits.resize(objects, types::rbd::object_state::EXISTS);
            }
            self.save_map(snap, &bits).await?;
        }

        Ok(())
    }

    pub(crate) async fn remove_maps(&self) -> Result<(), Errno> {
        for snap in self.header().snaps.keys().copied().chain([SnapId::HEAD]) {
            match self.change_metadata(names::object_map(&self.0.id, snap), Op::write().remove()).await {
                Ok(()) | Err(Errno::ENOENT) => {}
                Err(e) => return Err(e),
            }
        }

        Ok(())
    }
}
