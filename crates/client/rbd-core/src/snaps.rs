//! Snapshots of an image: taking, removing, protecting, going back.

use crate::directory::ignore;
use crate::header::{Rbd, Snap};
use crate::names;
use crate::notify::{ERESTART, Work};
use crate::quiesce::Quiesce;
use crate::state::{Access, Image};
use crate::sync::{AT_ONCE, Boxed, each};
use rados_core::op::{self, Cmp};
use rados_core::pool::key_set;
use rados_core::{Host, Op, Pool};
use std::cell::Cell;
use types::rbd::{SnapInfo, SnapNamespace, feature, protection, snap_ns};
use types::{Errno, PoolId, SnapId};

/// A snapshot as the OSD has it now.
pub(crate) struct StoredSnap {
    pub info: SnapInfo,
    pub protection: u8,
    /// The beginning of a change that fails with ECANCELED once the record is another.
    pub if_unchanged: Op,
}

impl<R: Host> Image<R> {
    /// The snapshots, oldest first.
    pub async fn snaps(&self) -> Result<Vec<Snap>, Errno> {
        self.refresh().await?;
        Ok(self.header().snaps.values().cloned().collect())
    }

    /// Takes a snapshot. EEXIST when there is one of that name.
    pub async fn snap_create(&self, name: &str) -> Result<(), Errno> {
        self.snap_create_with(name, Quiesce::Required).await
    }

    /// The same, with a choice of what the image's other clients are asked.
    pub async fn snap_create_with(&self, name: &str, quiesce: Quiesce) -> Result<(), Errno> {
        self.snap_create_in(name, &SnapNamespace::default(), quiesce).await
    }

    #[inline(never)]
    pub(crate) fn snap_create_in<'a>(
        &'a self,
        name: &'a str,
        namespace: &'a SnapNamespace,
        quiesce: Quiesce,
    ) -> Boxed<'a, Result<(), Errno>> {
        Box::pin(async move {
            self.refresh().await?;
            if self.header().snap_named(name, namespace).is_ok() {
                // The attempt that made it may have ended before all writers knew.
                self.announce_to_writers().await?;
                return Err(Errno::EEXIST);
            }
            self.check_writable()?;

            let take = async || self.take_snap(name, namespace, quiesce).await;
            if !self.lacks_lock() || self.0.access.get() != Access::User || self.owner().await.is_err() {
                return take().await;
            }

            // If we took the lock and died, librbd would take it back and write, without reading the header.
            let work =
                Work::SnapCreate { name: name.into(), namespace: namespace.clone(), flags: quiesce.flags() };
            match self.ask_owner(work, &|_, _| ()).await {
                Ok(()) => self.reload().await,
                // Linux's client takes no such work, a guest may lack the rights, and the lock may move.
                Err(Errno::EOPNOTSUPP | Errno::EPERM | Errno::EACCES | Errno::EAGAIN) => take().await,
                // The owner has lost its lock, perhaps only after the snapshot.
                Err(e) if e.code() == ERESTART || [Errno::ESHUTDOWN, Errno::EBUSY].contains(&e) => {
                    ignore(Errno::EEXIST, take().await)
                }
                Err(e) => Err(e),
            }
        })
    }

    /// Takes a snapshot, or leaves none if a writer cannot be told of it: its writes would change it.
    async fn take_snap(&self, name: &str, namespace: &SnapNamespace, quiesce: Quiesce) -> Result<(), Errno> {
        let taken = Cell::new(None);
        let take = async || self.take_snap_alone(name, namespace).await.map(|id| taken.set(Some(id)));
        let announced = self.quiesced(quiesce, take).await;

        if let (Err(_), Some(id)) = (announced, taken.get()) {
            // The first error says more. A removal that stops halfway has taken the name away.
            let _ = self.remove_snap(id).await;
        }
        announced
    }

    /// Takes a snapshot when nothing else is done with the image.
    #[inline(never)]
    pub(crate) fn take_snap_alone<'a>(
        &'a self,
        name: &'a str,
        namespace: &'a SnapNamespace,
    ) -> Boxed<'a, Result<SnapId, Errno>> {
        Box::pin(async move {
            // Ids are the data pool's: its OSDs must not know them as removed ones.
            let data = self.0.data.borrow().clone();
            loop {
                let id = data.create_snap_id().await?;
                let add = self.guarded().rbd("snapshot_add", |e| {
                    e.put(name);
                    e.put(&id);
                    e.put(namespace);
                });

                let added = self.change_metadata(self.header_name(), add).await;

                // Whatever fails from here on, no write may go by the header that lacks the snapshot.
                self.0.stale.set(true);
                match added {
                    Ok(()) => {
                        self.snap_map(id).await?;
                        self.complete_original(id, namespace).await?;
                        self.reload().await?;
                        return Ok(id);
                    }
                    // These may hide that it was added. Without its id it would read as zeros.
                    Err(e @ (Errno::ETIMEDOUT | Errno::ESHUTDOWN)) => return Err(e),
                    Err(e) => {
                        data.remove_snap_id(id).await?;
                        // A newer id was used meanwhile.
                        if e != Errno::ESTALE {
                            return Err(e);
                        }
                    }
                }
            }
        })
    }

    /// Removes a snapshot. One with clones of version 2 stays for them, out of sight. EBUSY when it is
    /// protected.
    pub async fn snap_remove(&self, id: SnapId) -> Result<(), Errno> {
        self.remove_snap(id).await
    }

    #[inline(never)]
    pub(crate) fn remove_snap(&self, id: SnapId) -> Boxed<'_, Result<(), Errno>> {
        Box::pin(async move {
            if !self.trash_snap(id).await? {
                self.tell_update().await;
                return Ok(());
            }

            // Its readers learn of its end before its bytes go.
            if self.header().snap(id).is_ok_and(|snap| snap.info.namespace.kind == snap_ns::TRASH) {
                self.announce_to_readers().await?;
            }

            // Another client may finish the removal.
            ignore(Errno::ENOENT, self.release_snap(id).await)?;
            self.tell_update().await;
            Ok(())
        })
    }

    /// A snapshot loses its name before its bytes. From then on nobody clones it or rolls back to it. False
    /// if it stays for its clones.
    async fn trash_snap(&self, id: SnapId) -> Result<bool, Errno> {
        let _alone = self.alone_with_header().await?;
        if self.header().snap(id)?.protection != protection::UNPROTECTED {
            return Err(Errno::EBUSY);
        }
        if self.header().snap(id)?.info.child_count > 0 {
            self.detach_former_clones(id, self.new_clones(id).await?).await?;
        }

        let header = self.header();
        let snap = &header.snap(id)?.info;
        match (snap.namespace.kind, snap.child_count) {
            (snap_ns::TRASH, 0) => return Ok(true),
            (snap_ns::TRASH, _) => return Err(Errno::EBUSY),
            (_, 0) if planted!(SnapshotSkipsTrash) => return Ok(true),
            // In the trash, nothing would show that it has settings.
            (snap_ns::MIRROR, _) => self.remove_mirror_settings(id).await?,
            _ => {}
        }

        let op = self.guarded().rbd("snapshot_trash_add", |e| e.put(&id));
        ignore(Errno::EEXIST, self.change_metadata(self.header_name(), op).await)?;

        // Only now does the number of its clones hold. One that goes later takes it along.
        self.reload().await?;
        Ok(self.header().snap(id).is_ok_and(|snap| snap.info.child_count == 0))
    }

    /// Frees the bytes of a snapshot that nobody uses, and removes it from the header.
    async fn release_snap(&self, id: SnapId) -> Result<(), Errno> {
        let _alone = self.alone_with_header().await?;
        let header = self.header();
        header.snap(id)?;
        self.unsnap_map(id).await?;

        // The data pool may have been deleted.
        let data = self.0.data.borrow().clone();
        ignore(Errno::ENOENT, data.remove_snap_id(id).await)?;

        self.change_metadata(self.header_name(), self.guarded().rbd("snapshot_remove", |e| e.put(&id)))
            .await?;
        self.reload().await?;

        if let Some(parent) = header.parent.as_ref().filter(|_| self.header().parent.is_none()) {
            // The image itself was flattened before: this was the last one that shared bytes.
            crate::clone::detach_child(&self.0.pool, &self.0.id, parent).await?;
        }
        Ok(())
    }

    /// Removes the snapshots that an interrupted removal has left in the trash. They have no name any more,
    /// so whoever repeats a removal by name calls this, too.
    pub async fn finish_snap_removals(&self) -> Result<(), Errno> {
        for Snap { info, .. } in self.snaps().await? {
            if info.namespace.kind != snap_ns::TRASH {
                continue;
            }

            let clones = self.new_clones(info.id).await?;
            ignore(Errno::ENOENT, self.detach_former_clones(info.id, clones).await)?;
            if self.header().snap(info.id).is_ok_and(|snap| snap.info.child_count == 0) {
                ignore(Errno::ENOENT, self.snap_remove(info.id).await)?;
            }
        }
        Ok(())
    }

    /// Removes the users' snapshots that `goes` picks, protected or not, and those that a crash left in the
    /// trash.
    pub(crate) async fn remove_user_snaps(&self, goes: impl Fn(SnapId) -> bool) -> Result<(), Errno> {
        for Snap { info, protection, .. } in self.header().snaps.values() {
            match info.namespace.kind {
                snap_ns::TRASH if info.child_count == 0 => {}
                snap_ns::USER if goes(info.id) && *protection == protection::UNPROTECTED => {}
                snap_ns::USER if goes(info.id) => self.snap_unprotect(&info.name).await?,
                _ => continue,
            }
            self.snap_remove(info.id).await?;
        }

        Ok(())
    }

    /// Gives a snapshot another name.
    pub async fn snap_rename(&self, id: SnapId, name: &str) -> Result<(), Errno> {
        let op = Op::write().rbd("snapshot_rename", |e| {
            e.put(&id);
            e.put(name);
        });
        self.change_header(op).await
    }

    /// Changes the header's facts, which needs no lock.
    pub(crate) async fn change_header(&self, op: Op) -> Result<(), Errno> {
        self.check_writable()?;
        self.change_metadata(self.header_name(), op).await?;
        self.reload().await?;
        self.tell_update().await;
        Ok(())
    }

    /// Reads a snapshot's record from the OSD.
    pub(crate) async fn stored_snap(&self, id: SnapId) -> Result<StoredSnap, Errno> {
        let key = format!("snapshot_{:016x}", id.0);
        let read = Op::read()
            .omap_get_by_keys(&key_set([key.as_str()]))
            .rbd("snapshot_get", |e| e.put(&id))
            .rbd("get_protection_status", |e| e.put(&id));

        let found = self.0.pool.operate(self.header_name(), read).await?;
        let (_, record) = op::pairs(&found.output(0))?.into_iter().next().ok_or(Errno::ENOENT)?;
        let if_unchanged = Op::write().cmp_omap(key.as_bytes(), Cmp::Eq, &record);
        Ok(StoredSnap { info: found.decoded(1)?, protection: found.decoded(2)?, if_unchanged })
    }

    /// Changes a snapshot's protection if it is still `from`. EBUSY if another client was quicker, and ENOENT
    /// if the snapshot has gone to the trash.
    async fn change_protection(&self, id: SnapId, from: u8, to: u8) -> Result<(), Errno> {
        loop {
            let stored = self.stored_snap(id).await?;
            if stored.info.namespace.kind == snap_ns::TRASH {
                return Err(Errno::ENOENT);
            }
            if ![from, to].contains(&stored.protection) {
                return Err(Errno::EBUSY);
            }

            let mut change = stored.if_unchanged;
            change.ops.extend(Self::protect_op(id, to).ops);
            match self.change_header(change).await {
                Err(Errno::ECANCELED) => {}
                done => return done,
            }
        }
    }

    /// Protects a snapshot for a clone that has just entered its list. An unprotect that has looked for
    /// clones before then fails. ENOENT if the snapshot is being removed.
    pub(crate) async fn keep_protected(&self, id: SnapId) -> Result<(), Errno> {
        loop {
            self.reload().await?;
            let status = self.header().snap(id)?.protection;
            if status == protection::PROTECTED {
                return Ok(());
            }

            match self.change_protection(id, status, protection::PROTECTED).await {
                Err(Errno::EBUSY) => {}
                done => return done,
            }
        }
    }

    pub(crate) fn protect_op(id: SnapId, status: u8) -> Op {
        Op::write().rbd("set_protection_status", |e| {
            e.put(&id);
            e.u8(status);
        })
    }

    /// Protects a snapshot from removal, so that it can be cloned. EBUSY when it is.
    pub async fn snap_protect(&self, name: &str) -> Result<(), Errno> {
        self.check_writable()?;
        self.refresh().await?;

        let header = self.header();
        let snap = header.user_snap(name)?;
        if !header.has(feature::LAYERING) {
            return Err(Errno::ENOSYS);
        }
        if snap.protection == protection::PROTECTED {
            return Err(Errno::EBUSY);
        }

        self.change_protection(snap.info.id, snap.protection, protection::PROTECTED).await
    }

    /// Ends the protection. EINVAL when there is none, EBUSY while there are clones.
    pub async fn snap_unprotect(&self, name: &str) -> Result<(), Errno> {
        self.check_writable()?;
        self.refresh().await?;
        let header = self.header();
        let snap = header.user_snap(name)?;
        if snap.protection == protection::UNPROTECTED {
            return Err(Errno::EINVAL);
        }

        let id = snap.info.id;
        // From here on nobody makes another clone.
        self.change_protection(id, protection::PROTECTED, protection::UNPROTECTING).await?;

        let remaining = async {
            if self.old_clones(id).await?.is_empty() {
                return Ok(Vec::new());
            }
            self.detach_former_clones(id, self.children(id).await?).await?;
            self.old_clones(id).await
        };
        let status = match remaining.await {
            Ok(clones) if clones.is_empty() => protection::UNPROTECTED,
            _ => protection::PROTECTED,
        };
        self.change_protection(id, protection::UNPROTECTING, status).await?;
        if status == protection::UNPROTECTED { Ok(()) } else { Err(Errno::EBUSY) }
    }

    /// Clones of version 1 in all pools: pool and image id.
    pub async fn old_clones(&self, snap: SnapId) -> Result<Vec<(PoolId, String)>, Errno> {
        // A clone may lie in a pool that is newer than our map.
        self.rados().await_map(None).await;
        let pools: Vec<PoolId> = self.rados().map().pools.keys().copied().collect();
        let input = crate::clone::old_parent(self.0.pool.id, &self.0.id, snap);
        let mut clones = Vec::new();
        for id in pools {
            let pool = Pool { nspace: self.0.pool.nspace.clone(), ..Pool::new(self.rados().clone(), id) };
            match pool.call(names::CHILDREN, "rbd", "get_children", &input).await {
                Ok(ids) => {
                    let ids: Vec<String> = denc::from_bytes(&ids).map_err(|_| Errno::EIO)?;
                    clones.extend(ids.into_iter().map(|c| (id, c)));
                }
                // (A cache tier or a pool of another kind has none.)
                Err(Errno::ENOENT | Errno::EOPNOTSUPP) => {}
                Err(e) => return Err(e),
            }
        }

        Ok(clones)
    }

    /// The image becomes as it was in a snapshot. EROFS while another client has the exclusive lock, and
    /// EBUSY while one writes an image without that feature.
    pub async fn snap_rollback(&self, name: &str, progress: impl Fn(u64, u64)) -> Result<(), Errno> {
        self.refresh().await?;
        if !self.is_read_only() && self.header().has(feature::EXCLUSIVE_LOCK) {
            self.acquire_if_free().await?;
        }

        {
            let _alone = self.alone().await?;
            let id = self.header().user_snap(name)?.info.id;
            self.as_sole_writer(self.rollback_alone(id, &progress)).await?;
        }

        self.announce_to_writers().await
    }

    /// The same when nothing else is done with the image.
    pub(crate) async fn rollback_alone(&self, id: SnapId, progress: &impl Fn(u64, u64)) -> Result<(), Errno> {
        self.check_not_migrating()?;
        let header = self.header();
        let size = header.snap(id)?.info.image_size;
        self.check_readable(id)?;
        self.note_rollback().await?;
        if size != header.size {
            self.change_size(size, progress).await?;
        }

        let all = header.layout.objects(size);
        let done = std::cell::Cell::new(0);
        let work = async |object| {
            // Without the lock, one of Ceph's clients can remove the snapshot meanwhile.
            self.catch_up().await?;
            self.check_readable(id)?;

            let rolled = match self.change_object(object, Op::write().rollback(id)).await {
                Err(Errno::ENOENT) => Ok(()),
                other => other,
            };
            done.set(done.get() + 1);
            progress(done.get(), all);
            rolled
        };

        self.rollback_map(id, each(AT_ONCE, 0..all, &work)).await?;
        self.reload().await?;
        self.check_readable(id)
    }

    // ---- how many there may be ----------------------------------------------------------------------------

    /// The highest number of snapshots, if there is a limit.
    pub async fn snap_limit(&self) -> Result<Option<u64>, Errno> {
        let limit = self.0.pool.call(self.header_name(), "rbd", "snapshot_get_limit", &[]).await?;
        let limit: u64 = denc::from_bytes(&limit).map_err(|_| Errno::EIO)?;
        Ok(Some(limit).filter(|l| *l != u64::MAX))
    }

    /// Limits the number of snapshots; `None` ends that.
    pub async fn set_snap_limit(&self, limit: Option<u64>) -> Result<(), Errno> {
        self.change_header(Op::write().rbd("snapshot_set_limit", |e| e.u64(limit.unwrap_or(u64::MAX)))).await
    }
}
