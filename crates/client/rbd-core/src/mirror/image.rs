//! An image's side of mirroring: enabling it, its mirror snapshots, promotion and demotion.
//!
//! The feature `non-primary` closes an image to writers. It is set before the last snapshot of a demotion,
//! and cleared after the first one of a promotion. So each step may be repeated after a crash.

use super::history::{self, MirrorSnap};
use super::pool::{self, JOURNALS};
use super::{resync, trash};
use crate::directory::ignore;
use crate::error::{Error, refuse};
use crate::header::{Header, Rbd};
use crate::notify::{News, tell_all};
use crate::quiesce::Quiesce;
use crate::state::{Access, Image, Open};
use crate::{holders, metadata, names};
use rados_core::{Host, Op, Pool, fence};
use std::time::Duration;
use types::rbd::mirror::{ImageMode, ImageState, Mirror, PoolMode, SnapState};
use types::rbd::{MirrorNamespace, SnapNamespace, feature, snap_ns};
use types::{Errno, PoolId, SnapId};

/// A daemon that does not leave an image within so many seconds hangs on the lost site.
const DAEMON_SECONDS: u32 = 15;
/// Nothing fences Ceph's writers without the lock. A late write could land in a snapshot that is copied.
pub const NEEDS_LOCK: &str = "a mirrored image needs the feature exclusive-lock";

/// An image's mirroring, with its side.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Info {
    /// Its state is `Disabled` for an image that is not mirrored.
    pub mirror: Mirror,
    /// `None` with a journal, which alone knows it.
    pub is_primary: Option<bool>,
}

impl Info {
    /// Of an image that need not be open.
    pub async fn load<R: Host>(pool: &Pool<R>, id: &str) -> Result<Info, Errno> {
        let Some(mirror) = pool::image(pool, id).await? else { return Ok(Info::default()) };
        let header = Header::load(pool, id, true).await?;
        Ok(Info { is_primary: mirror.is_by_snapshots().then(|| !header.has(feature::NON_PRIMARY)), mirror })
    }
}

/// While it lives, an image's header may be changed at either side.
pub(crate) struct Operating<'a, R: Host>(&'a Image<R>, Access);

impl<R: Host> Drop for Operating<'_, R> {
    fn drop(&mut self) {
        self.0.0.access.set(self.1);
    }
}

/// Does something with an image, and closes it.
pub(super) async fn with<R: Host, T>(
    pool: &Pool<R>,
    id: &str,
    access: Access,
    work: impl AsyncFnOnce(&Image<R>) -> Result<T, Error>,
) -> Result<T, Error> {
    let image = Image::open_id(pool, id, &Open::default()).await?;
    image.0.access.set(access);
    let done = work(&image).await;
    let closed = image.close().await;
    done.and_then(|done| Ok(closed.map(|()| done)?))
}

/// Tells a snapshot that a peer no longer needs it. That takes no lock.
pub(super) async fn unlink<R: Host>(pool: &Pool<R>, id: &str, snap: SnapId, peer: &str) -> Result<(), Errno> {
    unlink_after(Op::write(), pool, id, snap, peer).await
}

/// The same in one request with a `guard`.
async fn unlink_after<R: Host>(
    guard: Op,
    pool: &Pool<R>,
    id: &str,
    snap: SnapId,
    peer: &str,
) -> Result<(), Errno> {
    let op = guard.rbd("mirror_image_snapshot_unlink_peer", |e| {
        e.put(&snap);
        e.put(peer);
    });
    match pool.operate(names::header(id), op).await {
        // EINVAL: the snapshot is in the trash.
        Ok(_) | Err(Errno::ENOENT | Errno::EINVAL) => {}
        Err(e) => return Err(e),
    }
    tell_all(pool, names::header(id), News::HeaderUpdated).await;
    Ok(())
}

pub(super) fn set_non_primary(op: Op, is_set: bool) -> Op {
    op.rbd("set_features", |e| {
        e.u64(if is_set { feature::NON_PRIMARY } else { 0 });
        e.u64(feature::NON_PRIMARY);
    })
}

impl<R: Host> Image<R> {
    /// The image's mirroring, if there is any.
    pub async fn mirror(&self) -> Result<Option<Mirror>, Errno> {
        pool::image(self.pool(), self.id()).await
    }

    /// Waits for the work of other clients, which would get the same access.
    pub(crate) async fn operate(&self) -> Operating<'_, R> {
        let _no_work = self.0.owner.working.enter_alone().await;
        Operating(self, self.0.access.replace(Access::Operator))
    }

    fn is_primary(&self) -> bool {
        !self.header().has(feature::NON_PRIMARY)
    }

    /// Closes the image to writers, or opens it. A request for a resync ends here.
    pub(super) async fn change_side(&self, is_copy: bool) -> Result<(), Errno> {
        resync::cancel(self.pool(), self.id()).await?;
        self.change_metadata(self.header_name(), set_non_primary(self.guarded(), is_copy)).await
    }

    /// Reads the header anew, since a read-only image hears of no change.
    async fn enabled_mirror(&self) -> Result<Mirror, Error> {
        self.reload().await?;
        match self.mirror().await?.filter(|mirror| mirror.is(ImageState::Enabled)) {
            None => refuse(Errno::EINVAL, "mirroring is not enabled on the image"),
            Some(mirror) if !mirror.is_by_snapshots() => refuse(Errno::EOPNOTSUPP, JOURNALS),
            Some(mirror) => Ok(mirror),
        }
    }

    /// Takes a mirror snapshot while nothing else is done with the image.
    pub(super) async fn take_mirror_snap(
        &self,
        global: &str,
        fields: &MirrorNamespace,
    ) -> Result<SnapId, Errno> {
        let side = if fields.state < SnapState::NonPrimary as u8 { "primary" } else { "non_primary" };
        let name = format!(".mirror.{side}.{global}.{}", pool::new_uuid(self.rados()));
        self.take_snap_alone(&name, &history::namespace(fields)).await
    }

    async fn take_original(&self, mirror: &Mirror, state: SnapState) -> Result<SnapId, Errno> {
        let peers = pool::targets(self.pool()).await?.into_iter().collect();
        // An original's `primary_snap` would say that nothing has changed since that snapshot.
        let fields =
            MirrorNamespace { state: state as u8, peers, primary_snap: SnapId::HEAD.0, ..Default::default() };
        self.take_mirror_snap(&mirror.global_id, &fields).await
    }

    /// Raises the image's limit of snapshots if one more would not fit. While an image is not primary, nobody
    /// else can raise it or remove a snapshot, so a change of sides could never end.
    async fn make_room_for_snap(&self) -> Result<(), Errno> {
        let needed = self.header().snaps.len() as u64 + 1;
        match self.snap_limit().await? {
            Some(limit) if limit < needed => self.set_snap_limit(Some(needed)).await,
            _ => Ok(()),
        }
    }

    pub(super) fn completion(&self, snap: SnapId, objects: u64) -> Op {
        self.guarded().rbd("mirror_image_snapshot_set_copy_progress", |e| {
            e.put(&snap);
            e.bool(true);
            e.u64(objects);
        })
    }

    /// Whoever takes an original adds the image's settings, also at the request of librbd.
    pub(crate) async fn complete_original(&self, id: SnapId, namespace: &SnapNamespace) -> Result<(), Errno> {
        if !MirrorSnap::read(id, namespace).is_some_and(|snap| snap.is_original()) {
            return Ok(());
        }

        // A daemon copies it as soon as it is complete. A write that reached it later would never be copied.
        if self.writes_unlocked() {
            self.announce_to_all().await?;
        }

        self.reload().await?;
        self.present_settings().await?.store(self, id).await?;
        self.pool().operate(self.header_name(), self.completion(id, 0)).await.map(drop)
    }

    /// Removes the mirror snapshots that `goes` picks, the newest first.
    pub(super) async fn remove_mirror_snaps(&self, goes: impl Fn(&MirrorSnap) -> bool) -> Result<(), Errno> {
        // An interrupted removal has left these.
        for (id, snap) in &self.header().snaps {
            if snap.info.namespace.kind == snap_ns::TRASH && snap.info.child_count == 0 {
                ignore(Errno::ENOENT, self.snap_remove(*id).await)?;
            }
        }

        for snap in self.header().mirror_snaps().iter().rev().filter(|snap| goes(snap)) {
            ignore(Errno::ENOENT, self.snap_remove(snap.id).await)?;
        }
        Ok(())
    }

    /// Takes a snapshot from a slow peer. ECANCELED if that has released its oldest one meanwhile: it may
    /// have come as far as this one, and could not go on without it.
    async fn unlink_surplus(&self, snap: SnapId, peer: &str) -> Result<(), Errno> {
        let is_linked = |snap: &MirrorSnap| snap.fields.peers.contains(peer);
        let snaps = self.header().mirror_snaps();
        let oldest =
            snaps.iter().find(|older| older.id < snap && is_linked(older)).ok_or(Errno::ECANCELED)?;

        let stored = match self.stored_snap(oldest.id).await {
            Err(Errno::ENOENT) => return Err(Errno::ECANCELED),
            stored => stored?,
        };
        if !MirrorSnap::read(oldest.id, &stored.info.namespace).is_some_and(|now| is_linked(&now)) {
            return Err(Errno::ECANCELED);
        }

        unlink_after(stored.if_unchanged, self.pool(), self.id(), snap, peer).await
    }

    /// Removes what no peer needs of the snapshots before `newest`.
    async fn prune_originals(&self, newest: SnapId) -> Result<(), Errno> {
        let peers = pool::targets(self.pool()).await?;
        let option = "rbd_mirroring_max_mirroring_snapshots";
        let own = self.0.own_options.borrow().get(option).cloned();
        let max = own.unwrap_or_else(|| self.rados().option(option)).parse().unwrap_or(0);
        for (snap, peer) in history::surplus(&self.header().mirror_snaps(), &peers, max) {
            ignore(Errno::ECANCELED, self.unlink_surplus(snap, &peer).await)?;
        }

        self.reload().await?;
        let is_needed = |snap: &MirrorSnap| {
            snap.fields.complete && peers.iter().any(|peer| snap.fields.peers.contains(peer))
        };
        let goes = |snap: &MirrorSnap| snap.id < newest && !is_needed(snap);

        // Its maker may yet complete one that is half removed. No peer must wait for that one then.
        for snap in self.header().mirror_snaps().iter().filter(|snap| goes(snap)) {
            for peer in &snap.fields.peers {
                unlink(self.pool(), self.id(), snap.id, peer).await?;
            }
        }

        self.remove_mirror_snaps(goes).await?;
        self.remove_expired_snaps().await
    }

    /// Lets peers copy the image, and takes its first mirror snapshot.
    pub async fn mirror_enable(&self, mode: ImageMode) -> Result<(), Error> {
        self.reload().await?;
        let header = self.header();
        let pool = self.pool();
        match self.mirror().await? {
            Some(old) if old.is(ImageState::Enabled) && old.mode == mode as u8 => return Ok(()),
            Some(old) if old.is(ImageState::Enabled) => {
                return refuse(Errno::EINVAL, "the image is mirrored in another mode");
            }
            Some(_) => return refuse(Errno::EINVAL, "its mirroring is being disabled: finish that first"),
            None if mode == ImageMode::Journal => return refuse(Errno::EOPNOTSUPP, JOURNALS),
            None if pool::mode(pool).await? != PoolMode::Image => {
                return refuse(Errno::EINVAL, "the pool is not in the mirror mode image");
            }
            None if !header.has(feature::EXCLUSIVE_LOCK) => return refuse(Errno::EINVAL, NEEDS_LOCK),
            None => self.check_not_migrating()?,
        }

        if let Some(parent) = &header.parent {
            let its_pool = Pool { id: PoolId(parent.pool), ..pool.in_namespace(parent.namespace.clone()) };
            if pool::image(&its_pool, &parent.image_id).await?.is_none() {
                return refuse(
                    Errno::EINVAL,
                    "the parent is not mirrored: enable that, or flatten the clone",
                );
            }
        }

        // An image that comes back from the trash has traces of its former mirroring.
        self.remove_all_mirror_snaps().await?;
        ignore(Errno::ENOENT, metadata::remove(pool, &self.header_name(), trash::AWAITS_REPLACEMENT).await)?;

        let mirror =
            Mirror { global_id: pool::new_uuid(self.rados()), mode: mode as u8, ..Mirror::default() };
        self.quiesced(Quiesce::Required, async || self.take_original(&mirror, SnapState::Primary).await)
            .await?;
        Ok(pool::set_image(pool, self.id(), &mirror, ImageState::Enabled).await?)
    }

    /// Ends the mirroring, and peers remove their copies. With `force`, a copy becomes an ordinary image.
    pub async fn mirror_disable(&self, force: bool) -> Result<(), Error> {
        self.reload().await?;
        let Some(mirror) = self.mirror().await? else { return Ok(()) };
        if !mirror.is_by_snapshots() {
            return refuse(Errno::EOPNOTSUPP, JOURNALS);
        } else if !self.is_primary() && !force {
            return refuse(Errno::EINVAL, "the image is not primary: add --force to disable its mirroring");
        }

        let _operating = self.operate().await;
        for snap in self.header().snaps.keys() {
            for child in self.children(*snap).await? {
                let its_pool = Pool { id: PoolId(child.pool), ..self.pool().in_namespace(child.namespace) };
                if pool::image(&its_pool, &child.image_id).await?.is_some() {
                    return refuse(Errno::EBUSY, "one of its clones is mirrored");
                }
            }
        }

        if !self.is_primary() {
            self.take_over(&mirror).await?;
        }

        pool::set_image(self.pool(), self.id(), &mirror, ImageState::Disabling).await?;
        self.remove_all_mirror_snaps().await?;
        Ok(pool::remove_image(self.pool(), self.id(), &mirror).await?)
    }

    /// Takes a snapshot for the peers to copy, and gives its id.
    pub async fn mirror_snapshot(&self) -> Result<SnapId, Error> {
        self.mirror_snapshot_with(Quiesce::Required).await
    }

    /// The same, with a choice of what the image's other clients are asked.
    pub async fn mirror_snapshot_with(&self, quiesce: Quiesce) -> Result<SnapId, Error> {
        let mirror = self.enabled_mirror().await?;
        if !self.is_primary() {
            return refuse(Errno::EINVAL, "the image is not primary");
        } else if pool::targets(self.pool()).await?.is_empty() {
            return refuse(Errno::EINVAL, "the pool has no peer that copies from it");
        }

        let take = || self.quiesced(quiesce, async || self.take_original(&mirror, SnapState::Primary).await);
        let mut taken = take().await;
        // Snapshots that the peers have released may be what fills the image's limit.
        if taken == Err(Errno::EDQUOT)
            && let Some(newest) = history::base(&self.header().mirror_snaps()).map(|snap| snap.id)
        {
            self.prune_originals(newest).await?;
            taken = take().await;
        }

        let id = taken?;
        self.prune_originals(id).await?;
        Ok(id)
    }

    /// Closes the image to writers, so that another site can be promoted without loss.
    pub async fn mirror_demote(&self) -> Result<(), Error> {
        let mirror = self.enabled_mirror().await?;
        let _operating = self.operate().await;
        let last = self.header().mirror_snaps().pop();
        let is_interrupted =
            |last: MirrorSnap| last.is_original() && !(last.is_demoted() && last.fields.complete);
        if !self.is_primary() && !last.is_some_and(is_interrupted) {
            return refuse(Errno::EINVAL, "the image is not primary");
        }

        let demote = async || {
            self.make_room_for_snap().await?;
            self.change_side(true).await?;
            // Writers must know it before they get the lock again.
            self.announce_to_writers().await?;
            self.take_original(&mirror, SnapState::PrimaryDemoted).await
        };

        let id = self.quiesced(Quiesce::Required, demote).await?;
        self.prune_originals(id).await?;
        pool::announce_image(self.pool(), self.id(), &mirror, ImageState::Enabled).await;
        Ok(())
    }

    /// Opens the image to writers. Without `force`, the other site's demotion must have arrived.
    pub async fn mirror_promote(&self, force: bool) -> Result<(), Error> {
        let mirror = self.enabled_mirror().await?;
        let _operating = self.operate().await;
        let snaps = self.header().mirror_snaps();
        let is_free = |base: &MirrorSnap| base.is_demoted() || base.is_original();
        match history::base(&snaps) {
            _ if self.is_primary() => return refuse(Errno::EINVAL, "the image is already primary"),
            None => return refuse(Errno::EINVAL, "its first copy is not complete"),
            Some(base) if !force && (!is_free(base) || history::unfinished(&snaps).is_some()) => {
                return refuse(Errno::EBUSY, history::NOT_HANDED_OVER);
            }
            Some(_) => {}
        }

        let id = self.take_over(&mirror).await?;
        self.prune_originals(id).await?;
        pool::announce_image(self.pool(), self.id(), &mirror, ImageState::Enabled).await;
        Ok(())
    }

    /// Takes a copy from its daemon, undoes a half-copied difference, and makes it primary.
    async fn take_over(&self, mirror: &Mirror) -> Result<SnapId, Errno> {
        let mut alone = self.alone().await?;
        self.reload().await?;
        let is_at_rest = |last: MirrorSnap| last.fields.complete && (last.is_demoted() || last.is_original());
        if !self.header().mirror_snaps().pop().is_some_and(is_at_rest) {
            let state = SnapState::NonPrimary as u8;
            let primary_snap = SnapId::HEAD.0;
            let orphan = MirrorNamespace { state, complete: true, primary_snap, ..Default::default() };
            self.make_room_for_snap().await?;
            self.take_mirror_snap(&mirror.global_id, &orphan).await?;
            drop(alone);
            self.tell_update().await;
            self.await_daemons().await?;
            self.reload().await?;
            self.undo_transfer().await?;
            alone = self.alone().await?;
        }

        self.make_room_for_snap().await?;
        let id = self.take_original(mirror, SnapState::Primary).await?;
        self.change_side(false).await?;
        self.reload().await?;
        drop(alone);
        self.tell_update().await;
        Ok(id)
    }

    /// Goes back to the last whole state, if the image has left it. The marker stays.
    pub(super) async fn undo_transfer(&self) -> Result<(), Errno> {
        let snaps = self.header().mirror_snaps();
        let Some(base) = history::unfinished(&snaps).and(history::base(&snaps)) else { return Ok(()) };
        let alone = self.alone().await?;
        self.rollback_alone(base.id, &|_, _| ()).await?;
        drop(alone);
        self.remove_user_snaps(|id| id > base.id).await
    }

    /// Whether another client has the image open. Mirror daemons do not count.
    pub async fn is_open_elsewhere(&self) -> Result<bool, Errno> {
        let me = self.rados().global_id();
        Ok(holders::users(self.pool(), self.id()).await?.iter().any(|user| *user != me))
    }

    /// Waits until no daemon has the image open, and blocklists those that stay.
    async fn await_daemons(&self) -> Result<(), Errno> {
        for second in 0..=DAEMON_SECONDS {
            let daemons = pool::daemons(self.pool()).await?;
            let mut watchers = self.pool().watchers(self.header_name()).await?;
            let me = self.rados().global_id();
            watchers.retain(|watcher| daemons.contains(&watcher.name) && watcher.name.num as u64 != me);

            if watchers.is_empty() {
                break;
            } else if second < DAEMON_SECONDS {
                self.rados().sleep(Duration::from_secs(1)).await;
                continue;
            }

            for watcher in watchers {
                fence::raise_or_renew(self.rados(), &fence::entry_name(&watcher.addr), fence::DAEMON_TERM)
                    .await?;
            }
        }

        Ok(())
    }

    /// Asks the daemon to move this copy to the trash, and to make a new one. A promotion ends the request.
    pub async fn mirror_resync(&self) -> Result<(), Error> {
        self.enabled_mirror().await?;
        if self.is_primary() {
            return refuse(Errno::EINVAL, "the image is primary: demote it first");
        }

        resync::request(self.pool(), self.id()).await?;
        self.tell_update().await;
        Ok(())
    }
}
