//! Clones: images that begin as another one's snapshot, and share its bytes until they have their own.

use crate::directory::{self, Create};
use crate::header::{Header, Rbd, input};
use crate::names;
use crate::notify::{News, tell_all};
use crate::state::{Image, Open};
use crate::sync::{AT_ONCE, GoOn, each};
use bytes::Bytes;
use rados_core::{Host, Op, Pool};
use std::cell::Cell;
use types::osdmap::release;
use types::rbd::{Child, Parent, feature, protection};
use types::{Errno, PoolId, SnapId};

/// How class `rbd` names the parent of clones of version 1.
pub(crate) fn old_parent(pool: PoolId, id: &str, snap: SnapId) -> Bytes {
    input(|e| {
        e.i64(pool.0);
        e.put(id);
        e.put(&snap);
    })
}

impl<R: Host> Image<R> {
    /// Makes a clone of one of this image's snapshots. `version` 0 leaves the choice to the cluster: 1 while
    /// it allows clients older than mimic, and then the snapshot must be protected (EINVAL). Both images need
    /// the feature `layering` (ENOSYS).
    pub async fn clone_to(
        &self,
        snap: &str,
        to: &Pool<R>,
        name: &str,
        how: &Create,
        version: u8,
    ) -> Result<(), Errno> {
        self.refresh().await?;
        let header = self.header();
        let snap = header.user_snap(snap)?;

        let is_old = match version {
            0 => self.rados().map().require_min_compat_client < release::MIMIC,
            v => v == 1,
        };
        if is_old && snap.protection != protection::PROTECTED {
            return Err(Errno::EINVAL);
        }

        if !header.has(feature::LAYERING) || how.features & feature::LAYERING == 0 {
            return Err(Errno::ENOSYS);
        }
        if is_old && to.nspace != self.0.pool.nspace {
            return Err(Errno::EXDEV);
        }

        let snap_id = snap.info.id;
        let size = snap.info.image_size;
        let how =
            Create { order: if how.order == 0 { header.layout.order() } else { how.order }, ..how.clone() };
        let id = directory::create(to, name, size, &how).await?;
        let mut attached = self.attach(to, &id, snap_id, size, is_old).await;
        if attached.is_ok() && is_old && !planted!(CloneTrustsProtection) {
            attached = self.confirm_old_clone(to, &id, snap_id).await;
        }

        if attached.is_err() {
            directory::remove_parts(to, name, &id).await?;
        }

        attached
    }

    /// Who ends a snapshot's protection marks it first, and then looks for clones. A clone enters the list
    /// first, and then looks at the mark. So one of the two sees the other.
    async fn confirm_old_clone(&self, to: &Pool<R>, id: &str, snap: SnapId) -> Result<(), Errno> {
        let is_protected = async {
            let header = Header::load(&self.0.pool, &self.0.id, true).await?;
            if header.snap(snap)?.protection == protection::PROTECTED { Ok(()) } else { Err(Errno::EINVAL) }
        };

        let Err(e) = is_protected.await else { return Ok(()) };
        remove_old_child(to, id, old_parent(self.0.pool.id, &self.0.id, snap)).await?;
        Err(e)
    }

    pub(crate) async fn attach(
        &self,
        to: &Pool<R>,
        id: &str,
        snap: SnapId,
        overlap: u64,
        is_old: bool,
    ) -> Result<(), Errno> {
        let pool = &self.0.pool;
        let namespace = directory::namespace_name(pool)?;
        let parent =
            Parent { pool: pool.id.0, namespace, image_id: self.0.id.clone(), snap, head_overlap: None };
        let attach = Op::write().rbd("parent_attach", |e| {
            parent.encode_spec(e);
            e.u64(overlap);
            e.bool(false);
        });

        if overlap > 0 {
            to.operate(names::header(id), attach).await?;
        }

        if is_old {
            let mut args = old_parent(pool.id, &self.0.id, snap).to_vec();
            args.extend_from_slice(&input(|e| e.put(id)));
            return to.call_write(names::CHILDREN, "rbd", "add_child", &args).await;
        }

        let bits = types::rbd::op_feature::CLONE_CHILD;
        let child = self.child(to, id)?;
        let mark = Op::write().rbd("op_features_set", |e| {
            e.u64(bits);
            e.u64(bits);
        });
        to.operate(names::header(id), mark).await?;

        pool.operate(
            self.header_name(),
            Op::write().rbd("child_attach", |e| {
                e.put(&snap);
                e.put(&child);
            }),
        )
        .await?;

        tell_all(pool, self.header_name(), News::HeaderUpdated).await;
        Ok(())
    }

    fn child(&self, pool: &Pool<R>, id: &str) -> Result<Child, Errno> {
        let namespace = directory::namespace_name(pool)?;
        Ok(Child { pool: pool.id.0, image_id: id.to_owned(), namespace })
    }

    /// Clones of a snapshot, of both versions.
    pub async fn children(&self, snap: SnapId) -> Result<Vec<Child>, Errno> {
        let list =
            self.0.pool.call(self.header_name(), "rbd", "children_list", &input(|e| e.put(&snap))).await;
        let mut all: Vec<Child> = match list {
            Ok(list) => denc::from_bytes(&list).map_err(|_| Errno::EIO)?,
            Err(Errno::ENOENT | Errno::EOPNOTSUPP) => Vec::new(),
            Err(e) => return Err(e),
        };

        let namespace = directory::namespace_name(&self.0.pool)?;
        for (pool, image_id) in self.old_clones(snap).await? {
            all.push(Child { pool: pool.0, image_id, namespace: namespace.clone() });
        }

        Ok(all)
    }

    /// Copies all that the image shares with its parent, and parts from it. EINVAL without a parent. An error
    /// of `progress` ends it; it can be continued.
    pub async fn flatten<P: GoOn>(&self, progress: impl Fn(u64, u64) -> P) -> Result<(), Errno> {
        {
            let _alone = self.alone().await?;
            self.check_not_migrating()?;
            let header = self.header();
            let Some(parent) = header.parent.clone().filter(|_| header.overlap_at(SnapId::HEAD) > 0) else {
                return Err(Errno::EINVAL);
            };

            let all = header.layout.objects(header.overlap_at(SnapId::HEAD));
            let done = Cell::new(0);
            let work = async |object| {
                let copied = self.flatten_object(object).await;
                done.set(done.get() + 1);
                copied.and(progress(done.get(), all).go_on())
            };
            each(AT_ONCE, 0..all, &work).await?;

            let stays =
                !header.has(feature::DEEP_FLATTEN) && header.snaps.values().any(|s| s.overlap.is_some());
            let op = self.guarded().rbd("parent_detach", |_| {});
            self.0.pool.operate(self.header_name(), op).await?;

            // Snapshots that still share bytes keep the clone on the parent's list.
            if !stays {
                detach_child(&self.0.pool, &self.0.id, &parent).await?;
            }
            self.reload().await?;
        }

        self.tell_update().await;
        Ok(())
    }

    /// An object gets what it shares with the parent, if it is not there.
    pub(crate) async fn flatten_object(&self, object: u64) -> Result<(), Errno> {
        // The map alone does not show it: whoever marked an object may have died before the write.
        let data = self.0.data.borrow().clone();
        match data.stat(self.object_name(object)).await {
            Ok(_) => return Ok(()),
            Err(Errno::ENOENT) => {}
            Err(e) => return Err(e),
        }

        if self.parents_object(object).await?.is_empty() {
            return Ok(());
        }

        self.will_exist(object..object + 1).await?;
        self.copy_up(object).await
    }
}

/// Takes a clone of version 1 off its pool's list.
async fn remove_old_child<R: Host>(pool: &Pool<R>, id: &str, parent: Bytes) -> Result<(), Errno> {
    let args = [parent, input(|e| e.put(id))].concat();
    directory::ignore(Errno::ENOENT, pool.call_write(names::CHILDREN, "rbd", "remove_child", &args).await)
}

/// Takes a clone off its parent's list.
pub(crate) async fn detach_child<R: Host>(pool: &Pool<R>, id: &str, parent: &Parent) -> Result<(), Errno> {
    let of_parent = Pool { id: PoolId(parent.pool), nspace: parent.namespace.clone().into(), ..pool.clone() };
    let namespace = directory::namespace_name(pool)?;
    let child = Child { pool: pool.id.0, image_id: id.to_owned(), namespace };
    let header = names::header(&parent.image_id);
    let detach = Op::write().rbd("child_detach", |e| {
        e.put(&parent.snap);
        e.put(&child);
    });

    let is_old = async || {
        let own = Header::load(pool, id, true).await;
        own.is_ok_and(|h| h.op_features & types::rbd::op_feature::CLONE_CHILD == 0)
    };
    match of_parent.operate(header.clone(), detach).await {
        Ok(_) => tell_all(&of_parent, header, News::HeaderUpdated).await,
        Err(Errno::EPERM) if !is_old().await => return Err(Errno::EPERM),
        // A clone of version 1 needs no right to change its parent. Or an earlier removal came this far.
        Err(Errno::ENOENT | Errno::EOPNOTSUPP | Errno::EPERM) => {
            remove_old_child(pool, id, old_parent(PoolId(parent.pool), &parent.image_id, parent.snap))
                .await?;
        }
        Err(e) => return Err(e),
    }

    match remove_trashed(&of_parent, parent).await {
        // (A user who may only read the parent leaves the snapshot to its owner.)
        Err(Errno::ENOENT | Errno::EPERM) => Ok(()),
        done => done,
    }
}

/// A removed snapshot that stayed for its last clone goes with it.
async fn remove_trashed<R: Host>(pool: &Pool<R>, parent: &Parent) -> Result<(), Errno> {
    let header = Header::load(pool, &parent.image_id, true).await?;
    let snap = &header.snap(parent.snap)?.info;
    if snap.namespace.kind != types::rbd::snap_ns::TRASH || snap.child_count > 0 {
        return Ok(());
    }

    let image = Box::pin(Image::open_id(pool, &parent.image_id, &Open::default())).await?;
    let removed = Box::pin(image.snap_remove(parent.snap)).await;
    Box::pin(image.close()).await?;
    removed
}
