//! Snapshots of an image: taking, removing, protecting, going back.

use crate::directory::ignore;
use crate::header::{Rbd, Snap};
use crate::names;
use crate::state::Image;
use crate::sync::{AT_ONCE, Boxed, each};
use rados_core::{Host, Op, Pool};
use types::rbd::{SnapNamespace, feature, protection, snap_ns};
use types::{Errno, PoolId, SnapId};

impl<R: Host> Image<R> {
    /// The snapshots, oldest first.
    pub async fn snaps(&self) -> Result<Vec<Snap>, Errno> {
        self.refresh().await?;
        Ok(self.header().snaps.values().cloned().collect())
    }

    /// Takes a snapshot. EEXIST when there is one of that name.
    pub async fn snap_create(&self, name: &str) -> Result<(), Errno> {
        self.snap_create_in(name, &SnapNamespace::default()).await
    }

    #[inline(never)]
    pub(crate) fn snap_create_in<'a>(
        &'a self,
        name: &'a str,
        namespace: &'a SnapNamespace,
    ) -> Boxed<'a, Result<(), Errno>> {
        Box::pin(async move {
            self.refresh().await?;
            if self.header().snap_named(name, namespace).is_ok() {
                return Err(Errno::EEXIST);
            }
            self.quiesced(async || self.take_snap_alone(name, namespace).await).await.map(drop)
        })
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

                match self.0.pool.operate(self.header_name(), add).await {
                    Ok(_) => {
                        self.snap_map(id).await?;
                        self.complete_original(id, namespace).await?;
                        self.reload().await?;
                        return Ok(id);
                    }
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
            {
                let _alone = self.alone_with_header().await?;
                let header = self.header();
                let snap = header.snap(id)?;
                if snap.protection != protection::UNPROTECTED {
                    return Err(Errno::EBUSY);
                }

                let oid = self.header_name();
                let kind = snap.info.namespace.kind;
                let mut has_clones = snap.info.child_count > 0;
                if kind == snap_ns::TRASH && has_clones {
                    return Err(Errno::EBUSY);
                }

                // It loses its name before its bytes. From then on nobody clones it or rolls back to it, and
                // a reader can see its end. A mirror snapshot has no such users.
                let is_nameless = [snap_ns::TRASH, snap_ns::MIRROR].contains(&kind);
                if has_clones || !(is_nameless || planted!(SnapshotSkipsTrash)) {
                    let op = self.guarded().rbd("snapshot_trash_add", |e| e.put(&id));
                    ignore(Errno::EEXIST, self.0.pool.operate(oid.clone(), op).await.map(drop))?;

                    // Only now does the number of its clones hold. One that goes later takes it along.
                    self.reload().await?;
                    has_clones = self.header().snap(id).map_or(true, |s| s.info.child_count > 0);
                }

                if !has_clones {
                    if kind == snap_ns::MIRROR {
                        self.remove_mirror_settings(id).await?;
                    }
                    self.unsnap_map(id).await?;
                    let data = self.0.data.borrow().clone();
                    data.remove_snap_id(id).await?;
                    self.0.pool.operate(oid, self.guarded().rbd("snapshot_remove", |e| e.put(&id))).await?;
                }

                self.reload().await?;
                if let Some(parent) = header.parent.as_ref().filter(|_| self.header().parent.is_none()) {
                    // The image itself was flattened before: this was the last one that shared bytes.
                    crate::clone::detach_child(&self.0.pool, &self.0.id, parent).await?;
                }
            }

            self.tell_update().await;
            Ok(())
        })
    }

    /// Removes the snapshots that an interrupted removal has left in the trash. They have no name any more,
    /// so whoever repeats a removal by name calls this, too.
    pub async fn finish_snap_removals(&self) -> Result<(), Errno> {
        for Snap { info, .. } in self.snaps().await? {
            if info.namespace.kind == snap_ns::TRASH && info.child_count == 0 {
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
        self.0.pool.operate(self.header_name(), op).await?;
        self.reload().await?;
        self.tell_update().await;
        Ok(())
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

        self.change_header(Self::protect_op(snap.info.id, protection::PROTECTED)).await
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
        self.change_header(Self::protect_op(id, protection::UNPROTECTING)).await?;

        let status = match self.old_clones(id).await {
            Ok(clones) if clones.is_empty() => protection::UNPROTECTED,
            _ => protection::PROTECTED,
        };
        self.change_header(Self::protect_op(id, status)).await?;
        if status == protection::UNPROTECTED { Ok(()) } else { Err(Errno::EBUSY) }
    }

    /// Clones of version 1 in all pools: pool and image id.
    pub async fn old_clones(&self, snap: SnapId) -> Result<Vec<(PoolId, String)>, Errno> {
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

    /// The image becomes as it was in a snapshot. EROFS while another client writes it.
    pub async fn snap_rollback(&self, name: &str, progress: impl Fn(u64, u64)) -> Result<(), Errno> {
        self.refresh().await?;
        if !self.is_read_only() && self.header().has(feature::EXCLUSIVE_LOCK) {
            self.acquire_if_free().await?;
        }

        {
            let _alone = self.alone().await?;
            let id = self.header().user_snap(name)?.info.id;
            self.rollback_alone(id, &progress).await?;
        }

        self.tell_update().await;
        Ok(())
    }

    /// The same when nothing else is done with the image.
    pub(crate) async fn rollback_alone(&self, id: SnapId, progress: &impl Fn(u64, u64)) -> Result<(), Errno> {
        self.check_not_migrating()?;
        let header = self.header();
        let size = header.snap(id)?.info.image_size;
        if size != header.size {
            self.change_size(size, progress).await?;
        }

        let all = header.layout.objects(size);
        let done = std::cell::Cell::new(0);
        let work = async |object| {
            let rolled = match self.change_object(object, Op::write().rollback(id)).await {
                Err(Errno::ENOENT) => Ok(()),
                other => other,
            };
            done.set(done.get() + 1);
            progress(done.get(), all);
            rolled
        };

        each(AT_ONCE, 0..all, &work).await?;
        self.rollback_map(id).await?;
        self.reload().await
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
