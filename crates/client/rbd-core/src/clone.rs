//! Clones: images that begin as another one's snapshot, and share its bytes until they have their own.

use crate::directory::{self, Create};
use crate::header::{Header, Rbd, input};
use crate::migration::spec::Spec;
use crate::notify::{News, tell_all, tell_until_heard};
use crate::state::{Image, Open};
use crate::sync::{AT_ONCE, GoOn, each};
use crate::{metadata, names};
use bytes::Bytes;
use rados_core::{Host, Op, Pool};
use types::osdmap::release;
use types::rbd::{Child, Parent, feature, protection};
use types::{Errno, PoolId, SnapId};

/// Metadata that describes one image, and that its clones do not inherit.
const PRIVATE_KEYS: [&str; 2] = [".rbd", "loligo."];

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
        let inherit = async |id: &str| -> Result<(), Errno> {
            self.attach(to, id, snap_id, size, is_old).await?;
            if is_old && !planted!(CloneTrustsProtection) {
                self.check_protected(snap_id).await?;
            }
            self.check_not_migrated().await?;

            for (key, value) in self.metadata().await? {
                if !PRIVATE_KEYS.iter().any(|prefix| key.starts_with(prefix)) {
                    metadata::set(to, &names::header(id), &key, &value).await?;
                }
            }
            Ok(())
        };

        // Without its parent it would read as zeros, so it opens only at the end.
        let id = directory::create_unfinished(to, name, size, &how).await?;
        let made = async {
            inherit(&id).await?;
            directory::finish(to, name, &id).await
        };

        let Err(e) = made.await else { return Ok(()) };
        directory::ignore(Errno::EPERM, detach_child(to, &id, &self.as_parent(snap_id)?).await)?;
        directory::remove_parts(to, name, &id).await?;
        Err(e)
    }

    pub(crate) fn as_parent(&self, snap: SnapId) -> Result<Parent, Errno> {
        let namespace = directory::namespace_name(self.pool())?;
        Ok(Parent { pool: self.pool().id.0, namespace, image_id: self.id().into(), snap, head_overlap: None })
    }

    /// EROFS for an image that a migration gives up, and whose clones it may have moved already.
    async fn check_not_migrated(&self) -> Result<(), Errno> {
        Spec::load(self.pool(), self.id()).await?.map_or(Ok(()), |spec| spec.check_open(false))
    }

    /// Who ends a snapshot's protection marks it first, and then looks for clones. A clone enters the list
    /// first, and then looks at the mark. So one of the two sees the other.
    async fn check_protected(&self, snap: SnapId) -> Result<(), Errno> {
        let header = Header::load(&self.0.pool, &self.0.id, true).await?;
        if header.snap(snap)?.protection == protection::PROTECTED { Ok(()) } else { Err(Errno::EINVAL) }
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
        let parent = self.as_parent(snap)?;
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
        let mut all = self.new_clones(snap).await?;

        let namespace = directory::namespace_name(&self.0.pool)?;
        for (pool, image_id) in self.old_clones(snap).await? {
            all.push(Child { pool: pool.0, image_id, namespace: namespace.clone() });
        }

        Ok(all)
    }

    /// Clones of version 2.
    pub(crate) async fn new_clones(&self, snap: SnapId) -> Result<Vec<Child>, Errno> {
        match self.0.pool.call(self.header_name(), "rbd", "children_list", &input(|e| e.put(&snap))).await {
            Ok(list) => denc::from_bytes(&list).map_err(|_| Errno::EIO),
            Err(Errno::ENOENT | Errno::EOPNOTSUPP) => Ok(Vec::new()),
            Err(e) => Err(e),
        }
    }

    /// Takes the clones off a snapshot's list whose pool was deleted, or whose flatten was interrupted at its
    /// last step. They would keep the snapshot for ever.
    pub(crate) async fn detach_former_clones(&self, snap: SnapId, clones: Vec<Child>) -> Result<(), Errno> {
        let header = self.header();
        let info = &header.snap(snap)?.info;

        // The clone of an empty snapshot names no parent.
        if clones.is_empty() || info.image_size == 0 {
            return Ok(());
        }

        // A pool that is newer than our map would seem deleted.
        self.rados().await_map(None).await;
        for child in clones {
            let pool = Pool { id: PoolId(child.pool), ..self.pool().in_namespace(child.namespace.clone()) };
            match Header::load(&pool, &child.image_id, true).await {
                Ok(header) if header.parent.is_none() => {
                    tell_until_heard(&pool, names::header(&child.image_id), &News::HeaderUpdated).await?;
                }
                Err(Errno::ENOENT) => {}
                // One clone is reason enough for the snapshot to stay.
                _ => break,
            }

            let detach = Op::write().rbd("child_detach", |e| {
                e.put(&snap);
                e.put(&child);
            });
            match self.change_header(detach).await {
                Err(Errno::ENOENT) => {
                    remove_old_child(&pool, &child.image_id, old_parent(self.pool().id, self.id(), snap))
                        .await?
                }
                detached => detached?,
            }
        }
        Ok(())
    }

    /// Copies all that the image shares with its parent, and parts from it. EINVAL without a parent. An error
    /// of `progress` ends it; it can be continued.
    pub async fn flatten<P: GoOn>(&self, progress: impl Fn(u64, u64) -> P) -> Result<(), Errno> {
        let parent = {
            let shared = |header: &Header| header.layout.objects(header.overlap_at(SnapId::HEAD));
            let copy_up = async |object| self.flatten_object(object).await;
            let last_turn = self.in_turns(shared, &copy_up, progress).await?;

            let header = self.header();
            let Some(parent) = header.parent.clone().filter(|parent| parent.head_overlap.is_some()) else {
                return Err(Errno::EINVAL);
            };

            // A rollback in a pause may have removed objects that were there when we looked.
            if last_turn.has_paused && header.snap_seq != SnapId(0) {
                each(AT_ONCE, 0..shared(&header), &copy_up).await?;
            }

            self.change_metadata(self.header_name(), self.guarded().rbd("parent_detach", |_| {})).await?;
            self.reload().await?;
            parent
        };

        // Readers learn of it before the parent can go.
        self.announce_to_readers().await?;

        // Snapshots that still share bytes keep the clone on the parent's list.
        if self.header().parent.is_none() {
            detach_child(&self.0.pool, &self.0.id, &parent).await?;
        }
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

        let pieces = self.parents_object(object).await?;
        if pieces.is_empty() {
            return Ok(());
        }
        self.copy_up_and(object, &pieces, Op::write()).await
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
        // A user who may only read the parent, or cannot get its lock, leaves the snapshot to its owner.
        Err(Errno::ENOENT | Errno::EPERM | Errno::EROFS) => Ok(()),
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
