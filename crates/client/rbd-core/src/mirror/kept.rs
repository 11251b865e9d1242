//! What a copy keeps of the states that its primary image has lost, since that may have been a mistake.
//!
//! These are the snapshots that were removed, and the state before a removal, a rollback or a shrink. Each
//! stays as a *kept snapshot*: a complete mirror snapshot that is the copy of none, and is known by its name.
//! [`Header::mirror_snaps`] leaves it out. Ceph's daemon takes it for a spent one, and removes it.

use super::history::{self, MirrorSnap};
use super::settings::Settings;
use crate::directory::ignore;
use crate::header::{Header, Snap, update_key};
use crate::state::{Access, Image};
use crate::{holders, metadata, overrides};
use bytes::Bytes;
use rados_core::{Host, Pool};
use std::time::Duration;
use types::rbd::mirror::SnapState;
use types::rbd::{MirrorNamespace, SnapNamespace, protection, snap_ns};
use types::{Errno, SnapId, Utime};

/// How long a site keeps what its peer has deleted, unless `rbd_mirroring_delete_delay` is set.
pub(super) const RETENTION: Duration = Duration::from_secs(7 * 24 * 3600);
/// The most kept snapshots that an image may have. The oldest are removed first.
const KEPT_MAX: usize = 64;
/// The key of the metadata that changes with each rollback of a mirrored image.
const ROLLBACK_MARK: &str = "loligo.rolled_back";

/// An image's kept snapshots with their times, in the order in which they are given up.
fn kept_snaps(header: &Header) -> Vec<(Utime, SnapId)> {
    let mut kept = Vec::new();
    for (id, snap) in &header.snaps {
        if let Some(since) = history::kept_since(&snap.info) {
            kept.push((since, *id));
        }
    }

    kept.sort();
    kept
}

/// The kept snapshots that are to be removed.
pub(super) async fn expired<R: Host>(
    pool: &Pool<R>,
    id: &str,
    header: &Header,
) -> Result<Vec<SnapId>, Errno> {
    let kept = kept_snaps(header);
    if kept.is_empty() {
        return Ok(Vec::new());
    }

    let option = overrides::in_force(pool, id).await?;
    let term = match option("rbd_mirroring_delete_delay").parse().unwrap_or(0) {
        0 => RETENTION,
        seconds => Duration::from_secs(seconds),
    };

    let mut expired = Vec::new();
    for (index, (since, snap)) in kept.iter().enumerate() {
        // Without deep-flatten it would keep the former parent's copy from following its primary.
        let holds_parent = header.overlap_at(*snap) > 0 && header.overlap_at(SnapId::HEAD) == 0;
        if index + KEPT_MAX < kept.len() || pool.rados.now().since(*since) >= term || holds_parent {
            expired.push(*snap);
        }
    }
    Ok(expired)
}

impl<R: Host> Image<R> {
    /// Shows a rollback to the other sites, which could not tell it from writes.
    pub(crate) async fn note_rollback(&self) -> Result<(), Errno> {
        let header = self.header();
        if self.0.access.get() != Access::User || !holders::has_mirror_snaps(&header) {
            return Ok(());
        }

        self.lease_for_change().await?;
        let time = self.rados().now();
        let value = format!("{}.{:09}", time.sec, time.nsec);
        metadata::set(self.pool(), &self.header_name(), ROLLBACK_MARK, value.as_bytes()).await
    }

    /// Gives a snapshot another name and kind. One that is being removed, or has clones, stays as it is.
    async fn move_snap(&self, id: SnapId, name: &str, namespace: &SnapNamespace) -> Result<(), Errno> {
        let key = format!("snapshot_{:016x}", id.0);
        let rewrite = |stored: &Bytes| {
            let former: types::rbd::Snap = denc::from_bytes(stored).map_err(|_| Errno::EIO)?;
            let is_used = former.child_count > 0 || former.protection_status != protection::UNPROTECTED;
            // Only the class can rewrite a record from before Ceph 14.
            if is_used || former.namespace.kind == snap_ns::TRASH || former.legacy_parent.exists() {
                return Ok(None);
            }

            let moved = types::rbd::Snap { name: name.to_owned(), namespace: namespace.clone(), ..former };
            let pair = (Bytes::from(key.clone()), denc::to_bytes(&moved, denc::Features::ALL));
            Ok(Some(self.guarded().omap_set(&[pair].into())))
        };

        let alone = self.alone_with_header().await?;
        update_key(self.pool(), self.id(), &key, rewrite).await?;
        self.reload().await?;
        drop(alone);
        self.tell_update().await;
        Ok(())
    }

    async fn keep_snap(&self, id: SnapId, label: &str, primary_uuid: &str) -> Result<(), Errno> {
        let fields = MirrorNamespace {
            state: SnapState::NonPrimary as u8,
            complete: true,
            primary_uuid: primary_uuid.to_owned(),
            primary_snap: SnapId::HEAD.0,
            ..Default::default()
        };
        let name = history::kept_name(self.rados().now(), id, label);
        self.move_snap(id, &name, &history::namespace(&fields)).await
    }

    /// Keeps the users' snapshots that `goes` picks. It skips those of an interrupted transfer, and those
    /// that stay for their clones anyway.
    pub(super) async fn keep_user_snaps(
        &self,
        goes: impl Fn(SnapId) -> bool,
        primary_uuid: &str,
    ) -> Result<(), Errno> {
        let header = self.header();
        let Some(base) = history::base(&header.mirror_snaps()).map(|base| base.id) else { return Ok(()) };

        for Snap { info, protection, .. } in header.snaps.range(..base).map(|(_, snap)| snap) {
            if info.namespace.kind != snap_ns::USER || !goes(info.id) {
                continue;
            }
            if *protection != protection::UNPROTECTED {
                self.snap_unprotect(&info.name).await?;
            }
            self.keep_snap(info.id, &info.name, primary_uuid).await?;
        }
        Ok(())
    }

    /// Whether the image has lost a snapshot, was rolled back or has shrunk between two mirror snapshots.
    async fn has_lost_data(&self, from: SnapId, to: SnapId) -> Result<bool, Errno> {
        let header = self.header();
        if header.size_at(to)? < header.size_at(from)? {
            return Ok(true);
        }

        let before = Settings::load(self.pool(), self.id(), from).await?;
        let after = Settings::load(self.pool(), self.id(), to).await?;
        Ok(before.snaps.keys().any(|snap| !after.snaps.contains_key(snap))
            || before.metadata.get(ROLLBACK_MARK) != after.metadata.get(ROLLBACK_MARK))
    }

    /// Removes a copy's mirror snapshots before `newest`, but keeps the last state if data was lost since.
    pub(super) async fn prune_copy(&self, newest: SnapId, primary_uuid: &str) -> Result<(), Errno> {
        let is_older = |snap: &MirrorSnap| snap.id < newest;
        let mut older = self.header().mirror_snaps();
        older.retain(is_older);

        if let Some(last) = history::base(&older) {
            match self.has_lost_data(last.id, newest).await {
                Ok(true) => self.keep_snap(last.id, "image", primary_uuid).await?,
                // Without its settings, its removal has begun.
                Ok(false) | Err(Errno::ENOENT) => {}
                Err(e) => return Err(e),
            }
        }

        self.remove_mirror_snaps(is_older).await?;
        self.remove_expired_snaps().await
    }

    pub(super) async fn remove_expired_snaps(&self) -> Result<(), Errno> {
        for id in expired(self.pool(), self.id(), &self.header()).await? {
            ignore(Errno::ENOENT, self.snap_remove(id).await)?;
        }
        Ok(())
    }

    /// Removes all mirror snapshots, the kept ones too.
    pub(crate) async fn remove_all_mirror_snaps(&self) -> Result<(), Errno> {
        for (_, id) in kept_snaps(&self.header()) {
            ignore(Errno::ENOENT, self.snap_remove(id).await)?;
        }
        self.remove_mirror_snaps(|_| true).await
    }

    /// Makes users' snapshots of the kept ones, for a copy that goes to the trash.
    pub(super) async fn reveal_kept_snaps(&self) -> Result<(), Errno> {
        let header = self.header();
        for (_, id) in kept_snaps(&header) {
            self.remove_mirror_settings(id).await?;
            self.move_snap(id, &header.snap(id)?.info.name, &SnapNamespace::default()).await?;
        }
        Ok(())
    }
}
