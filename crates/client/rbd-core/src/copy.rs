//! Copies of an image: of one state of it, or with all its snapshots.

use crate::diff::differs;
use crate::directory::{self, Create};
use crate::header::{Header, Snap};
use crate::state::{Image, Open};
use crate::stream::runs;
use crate::sync::{AT_ONCE, Boxed, each};
use rados_core::{Host, Pool};
use std::cell::Cell;
use types::rbd::{feature, op_feature, protection, snap_ns};
use types::{Errno, SnapId};

/// Zeros in pieces of so many bytes are not copied.
const PIECE: usize = 4096;

impl Create {
    /// How an image with such a header is made.
    pub fn like(header: &Header) -> Create {
        let (unit, count) = header.layout.stripe();
        let is_striped = header.has(feature::STRIPINGV2);
        Create {
            order: header.layout.order(),
            features: header.features & !(feature::INTERNAL | feature::NON_PRIMARY),
            stripe_unit: if is_striped { unit } else { 0 },
            stripe_count: if is_striped { count } else { 0 },
            data_pool: header.data_pool,
        }
    }
}

impl<R: Host> Image<R> {
    /// How an image like this one is made.
    pub fn like(&self) -> Create {
        Create::like(&self.header())
    }

    /// Makes another image with the state that is read, and the metadata. Zeros in pieces of `piece` bytes
    /// take no space there (0: all do).
    pub async fn copy_to(
        &self,
        pool: &Pool<R>,
        name: &str,
        how: &Create,
        piece: usize,
        progress: impl Fn(u64, u64),
    ) -> Result<(), Errno> {
        let copy = async |to: &Image<R>| self.copy_into(to, piece, progress).await;
        directory::create_filled(pool, name, self.size(), how, copy).await
    }

    /// The same into an image that is there, and new. EINVAL when it is too small, and for an encrypted
    /// image that is read in clear text: its copy would be, too.
    pub async fn copy_into(
        &self,
        to: &Image<R>,
        piece: usize,
        progress: impl Fn(u64, u64),
    ) -> Result<(), Errno> {
        let size = self.size();
        if to.size() < size || self.volume().is_some() {
            return Err(Errno::EINVAL);
        }

        let period = self.header().layout.object_size() * self.header().layout.stripe().1;
        let done = Cell::new(0);
        let all = size.div_ceil(period);
        let work = async |i: u64| {
            let offset = i * period;
            let bytes = self.read(offset, period.min(size - offset)).await?;
            for (start, end, is_zero) in runs(&bytes, piece) {
                if !is_zero {
                    to.write(offset + start as u64, bytes.slice(start..end)).await?;
                }
            }

            done.set(done.get() + 1);
            progress(done.get(), all);
            Ok(())
        };

        each(AT_ONCE, 0..all, &work).await?;
        self.check_remains().await?;
        self.copy_metadata(to).await
    }

    pub(crate) async fn copy_metadata(&self, to: &Image<R>) -> Result<(), Errno> {
        for (key, value) in self.metadata().await? {
            to.metadata_set(&key, &value).await?;
        }
        Ok(())
    }

    /// Makes another image with the state that is read and all snapshots before it. A clone's copy is a clone
    /// of the same parent, unless it shall be flat.
    pub async fn deep_copy_to(
        &self,
        pool: &Pool<R>,
        name: &str,
        how: &Create,
        flatten: bool,
        progress: impl Fn(u64, u64),
    ) -> Result<(), Errno> {
        self.deep_copy(pool, name, how, flatten, &progress).await
    }

    #[inline(never)]
    pub(crate) fn deep_copy<'a>(
        &'a self,
        pool: &'a Pool<R>,
        name: &'a str,
        how: &'a Create,
        flatten: bool,
        progress: &'a dyn Fn(u64, u64),
    ) -> Boxed<'a, Result<(), Errno>> {
        Box::pin(async move {
            self.refresh().await?;
            self.check_not_migrating()?;
            let header = self.header();
            let before = |s: &&Snap| s.info.id <= self.snap() && s.info.namespace.kind == snap_ns::USER;
            let snaps: Vec<Snap> = header.snaps.values().filter(before).cloned().collect();
            let first = snaps.first().map_or(self.snap(), |s| s.info.id);
            let parent = if flatten { None } else { self.parent() };

            let copy = async |to: &Image<R>| {
                if let Some(parent) = &parent {
                    let is_old = header.op_features & op_feature::CLONE_CHILD == 0;
                    parent.attach(pool, to.id(), parent.snap(), header.overlap_at(first), is_old).await?;
                    to.reload().await?;
                }

                let mut from = SnapId(0);
                let all = snaps.len() as u64 + 1;
                for (i, snap) in snaps.iter().enumerate() {
                    let step = |done, of: u64| progress(i as u64 * of + done, all * of);
                    self.copy_state(to, from, snap.info.id, parent.is_none(), &step).await?;
                    to.snap_create(&snap.info.name).await?;
                    if snap.protection != protection::UNPROTECTED {
                        to.snap_protect(&snap.info.name).await?;
                    }
                    from = snap.info.id;
                }

                if from != self.snap() {
                    let step = |done, of: u64| progress((all - 1) * of + done, all * of);
                    self.copy_state(to, from, self.snap(), parent.is_none(), &step).await?;
                }
                self.copy_metadata(to).await
            };
            directory::create_filled(pool, name, header.size_at(first)?, how, copy).await
        })
    }

    /// Brings a copy from one state to the next. `flat`: it gets what this image shares with its parent, too.
    async fn copy_state(
        &self,
        to: &Image<R>,
        from: SnapId,
        at: SnapId,
        flat: bool,
        progress: &impl Fn(u64, u64),
    ) -> Result<(), Errno> {
        // The source is opened anew, and does not see what this image's cache holds.
        self.0.flights.land().await;

        let how =
            Open { snap_id: Some(at).filter(|s| *s != SnapId::HEAD), read_only: true, ..Open::default() };
        let source = Image::open_id(&self.0.pool, &self.0.id, &how).await?;
        let header = source.header();
        let size = source.size();
        to.resize(size, true, |_, _| ()).await?;

        // Object maps know what exists, but miss what librbd's rollback has changed between two snapshots.
        let fast = if from == SnapId(0) { source.fast_diff(from).await? } else { None };
        let done = Cell::new(0);
        let all = header.layout.objects(size);
        let work = async |object: u64| {
            let shared = flat && from == SnapId(0) && source.is_shared(object);
            let changed = match &fast {
                _ if shared => true,
                Some(fast) => fast.get(object as usize).is_some_and(Option::is_some),
                None => source.object_differs(object, from).await?,
            };

            if changed {
                source.copy_object(to, object).await?;
            }

            done.set(done.get() + 1);
            progress(done.get(), all);
            Ok(())
        };

        let copied = each(AT_ONCE, 0..all, &work).await;
        let copied = copied.and(source.check_remains().await);
        source.close().await?;
        copied
    }

    async fn object_differs(&self, object: u64, from: SnapId) -> Result<bool, Errno> {
        let data = self.0.data.borrow().clone();
        match data.clones(self.object_name(object)).await {
            Ok((clones, seq)) => Ok(differs(&clones, seq, from, self.snap())),
            Err(Errno::ENOENT) => Ok(false),
            Err(e) => Err(e),
        }
    }

    /// Copies all bytes that an object holds, zeros too: the copy may have others there.
    async fn copy_object(&self, to: &Image<R>, object: u64) -> Result<(), Errno> {
        let layout = self.header().layout;
        let size = self.size();
        for (offset, _, length) in layout.ranges(object, 0, layout.object_size()) {
            if offset >= size {
                continue;
            }

            let bytes = self.read(offset, length.min(size - offset)).await?;
            for (start, end, is_zero) in runs(&bytes, PIECE) {
                let at = offset + start as u64;
                match is_zero {
                    true => to.write_zeroes(at, (end - start) as u64).await?,
                    false => to.write(at, bytes.slice(start..end)).await?,
                }
            }
        }

        Ok(())
    }
}
