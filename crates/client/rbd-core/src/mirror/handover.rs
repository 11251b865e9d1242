//! What keeps a quick failback from ending in a split brain.
//!
//! After a handover both sites have a demoted snapshot as their last one, and librbd lets either be promoted.
//! So a site can take an image back before it has heard that its peer was primary meanwhile. Our command asks
//! the peer first. After any other client's promotion, the daemon of the peer returns to the handover,
//! provided that nothing was changed there.

use super::history::{self, Names};
use super::image::unlink;
use super::pool;
use super::settings::Settings;
use crate::diff::differs;
use crate::error::{Error, refuse};
use crate::header::Header;
use crate::state::Image;
use crate::sync::{AT_ONCE, in_order};
use rados_core::{Host, Pool};
use types::rbd::{feature, snap_ns};
use types::{Errno, SnapId};

/// Objects that are compared before the search for a change may end.
const WINDOW: u64 = 256;

impl<R: Host> Image<R> {
    /// An unforced promotion that asks the peer's pool first. It is refused while the peer is primary, or has
    /// changes on their way. A peer that cannot tell does not prevent it.
    pub async fn mirror_promote_after(&self, peer: &Pool<R>) -> Result<(), Error> {
        self.reload().await?;
        if self.header().has(feature::NON_PRIMARY) && self.is_behind(peer).await == Ok(true) {
            return refuse(Errno::EBUSY, history::NOT_HANDED_OVER);
        }
        self.mirror_promote(false).await
    }

    async fn is_behind(&self, remote: &Pool<R>) -> Result<bool, Errno> {
        let global_id = self.mirror().await?.ok_or(Errno::ENOENT)?.global_id;
        let (id, _) = pool::find(remote, &global_id).await?.ok_or(Errno::ENOENT)?;
        let header = Header::load(remote, &id, true).await?;
        if !header.has(feature::NON_PRIMARY) {
            return Ok(true);
        }

        let local_uuid = pool::uuid(&self.pool().in_namespace("")).await?;
        let remote_uuid = pool::uuid(&remote.in_namespace("")).await?;
        let peers = pool::peers(remote).await?;
        let this_site = peers.iter().find(|peer| peer.mirror_uuid == local_uuid).ok_or(Errno::ENOENT)?;
        let names = Names { local: &local_uuid, remote: &remote_uuid, peer: &this_site.uuid };

        let remote_snaps = header.mirror_snaps();
        let position = history::position(&self.header().mirror_snaps(), &remote_snaps, &names);
        Ok(position.is_ok_and(|position| position.next.is_some()))
    }

    /// Drops the mirror snapshots after `handover` up to `last`, if the image is still as it was at the
    /// handover. False if it has changed.
    pub(super) async fn return_to(&self, handover: SnapId, last: SnapId) -> Result<bool, Errno> {
        if !self.has_settings_of(handover).await? || !self.has_bytes_of(handover).await? {
            return Ok(false);
        }

        // The demotion goes last. Without it, the others would look like a promotion that is under way.
        let snaps = self.header().mirror_snaps();
        for snap in snaps.iter().filter(|snap| snap.id > handover && snap.id <= last) {
            for peer in &snap.fields.peers {
                unlink(self.pool(), self.id(), snap.id, peer).await?;
            }
            self.snap_remove(snap.id).await?;
        }
        Ok(true)
    }

    async fn has_settings_of(&self, snap: SnapId) -> Result<bool, Errno> {
        let then = match Settings::load(self.pool(), self.id(), snap).await {
            Err(Errno::ENOENT) => return Ok(false),
            settings => settings?,
        };
        let now = self.present_settings().await?;

        let header = self.header();
        let has_later_snap =
            header.snaps.range(snap..).any(|(_, later)| later.info.namespace.kind == snap_ns::USER);
        // A copy's settings name the users' snapshots by the ids of the other site.
        Ok(!has_later_snap
            && then.snaps.values().eq(now.snaps.values())
            && then.name == now.name
            && then.metadata == now.metadata)
    }

    async fn has_bytes_of(&self, snap: SnapId) -> Result<bool, Errno> {
        let header = self.header();
        if header.size_at(snap)? != header.size || header.overlap_at(snap) != header.overlap_at(SnapId::HEAD)
        {
            return Ok(false);
        }

        let data = self.0.data.borrow().clone();
        let is_changed = async |object| match data.clones(self.object_name(object)).await {
            Ok((clones, seq)) => Ok(differs(&clones, seq, snap, SnapId::HEAD)),
            Err(Errno::ENOENT) => Ok(false),
            Err(e) => Err(e),
        };

        let objects = header.layout.objects(header.size);
        for first in (0..objects).step_by(WINDOW as usize) {
            let mut has_change = false;
            in_order(AT_ONCE, first..objects.min(first + WINDOW), &is_changed, |changed| {
                has_change |= changed;
                Ok(())
            })
            .await?;
            if has_change {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
