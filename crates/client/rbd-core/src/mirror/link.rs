//! [`Link`]: a local pool and a peer's, and what a daemon does with one image of theirs.
//!
//! It keeps nothing between two calls, so a daemon may be killed at any point.

use super::history::{self, MirrorSnap, Names, SplitBrain};
use super::image::{set_non_primary, unlink, with};
use super::pool::{self, JOURNALS};
use super::settings::Settings;
use super::transfer::Transfer;
use super::trash::{self, Cause};
use super::{kept, resync};
use crate::directory::{self, Create, ignore};
use crate::error::{Error, refuse};
use crate::header::{Header, Rbd, Snap};
use crate::state::{Access, Image, Open};
use crate::{names, overrides};
use rados_core::{Host, Op, Pool};
use serde_json::json;
use types::rbd::mirror::{ImageState, Mirror, Replay, SiteStatus};
use types::rbd::{Parent, feature, op_feature, protection, snap_ns};
use types::{Errno, PoolId, SnapId};

const NO_PARENT: &str =
    "its parent's snapshot has not reached this site: mirror the parent, or flatten the clone";
const HAS_CLONE: &str = "a snapshot that the primary has removed or unprotected has a clone at this site: \
                         find it with `rbd children --all`, and flatten or remove it";
const BOTH_PRIMARY: &str = "split-brain: the image is primary at both sites; demote and resync it at one";

/// What a daemon says of an image.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// In short.
    pub state: Replay,
    /// For people.
    pub description: String,
    /// Nothing is to be done until one of the two images changes.
    pub is_settled: bool,
}

impl Report {
    fn settled(state: Replay, description: &str) -> Report {
        Report { state, description: description.to_owned(), is_settled: true }
    }

    /// For work that is under way, or has failed.
    pub fn unsettled(state: Replay, description: String) -> Report {
        Report { state, description, is_settled: false }
    }
}

/// A local pool and a peer's, between which images are mirrored.
#[derive(Clone)]
pub struct Link<R: Host> {
    /// The pool or namespace with the copies.
    pub local: Pool<R>,
    /// The one of the same name at the peer.
    pub remote: Pool<R>,
    local_uuid: String,
    remote_uuid: String,
    peer: String,
}

/// An image at the peer.
struct Original {
    id: String,
    mirror: Mirror,
    header: Header,
}

/// The access for work that was planned by these snapshots of a copy. The peer may take long to answer, and
/// an operator may promote the copy in that time.
fn replayer(snaps: &[MirrorSnap]) -> Access {
    Access::Replayer { seen: snaps.last().map_or(SnapId(0), |last| last.id) }
}

/// Whether an image has clones of version 1, which keep their snapshots protected.
async fn has_old_clones<R: Host>(image: &Image<R>) -> Result<bool, Errno> {
    for snap in image.header().snaps.keys() {
        if !image.old_clones(*snap).await?.is_empty() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Parts discarded clones from the copy's snapshots that the original no longer protects. True if any was.
async fn free_snapshots<R: Host>(copy: &Image<R>, original: &Header) -> Result<bool, Errno> {
    let mut has_freed = false;
    for (id, snap) in &copy.header().snaps {
        // A snapshot that is newer than the copy's has only taken its name.
        let is_kept = original.user_snap(&snap.info.name).is_ok_and(|theirs| {
            theirs.protection == protection::PROTECTED && theirs.info.timestamp <= snap.info.timestamp
        });
        if !is_kept {
            has_freed |= trash::flatten_discarded_clones(copy, *id).await?;
        }
    }
    Ok(has_freed)
}

impl<R: Host> Link<R> {
    /// Makes this site known at the peer. Both pools are in their default namespaces.
    pub async fn open(local: Pool<R>, remote: Pool<R>, site: &str) -> Result<Link<R>, Error> {
        let (local_uuid, remote_uuid) = match (pool::uuid(&local).await?, pool::uuid(&remote).await) {
            (_, Err(Errno::ENOENT)) => return refuse(Errno::ENOENT, "the peer's pool is not mirrored"),
            (ours, Ok(theirs)) if ours == theirs => {
                return refuse(Errno::EINVAL, "the peer is this pool itself");
            }
            (ours, theirs) => (ours, theirs?),
        };
        let peer = pool::ping(&remote, site, &local_uuid).await?;
        Ok(Link { local, remote, local_uuid, remote_uuid, peer })
    }

    /// The same for a namespace of the two pools.
    pub fn in_namespace(&self, name: &str) -> Link<R> {
        let [local, remote] = [&self.local, &self.remote].map(|pool| pool.in_namespace(name.to_owned()));
        Link { local, remote, ..self.clone() }
    }

    /// The newest snapshot id of an image at the peer. While it stays, a settled [`Report`] holds.
    pub async fn remote_version(&self, id: &str) -> Result<SnapId, Errno> {
        let op = Op::read().rbd("get_snapcontext", |_| {});
        self.remote.operate(names::header(id), op).await?.decoded(0)
    }

    /// Stores a report at both sites.
    pub async fn publish(&self, global: &str, report: &Report) -> Result<(), Errno> {
        let status = |mirror_uuid: &str| SiteStatus {
            mirror_uuid: mirror_uuid.to_owned(),
            state: report.state as u8,
            description: report.description.clone(),
            ..SiteStatus::default()
        };
        pool::set_status(&self.local, global, status("")).await?;
        pool::set_status(&self.remote, global, status(&self.local_uuid)).await
    }

    /// The pool at this site that has the name of one at the peer.
    fn counterpart(&self, remote: PoolId) -> Option<PoolId> {
        match remote == self.remote.id {
            true => Some(self.local.id),
            false => self.local.rados.map().pool_by_name(self.remote.rados.map().pool_name(remote)?),
        }
    }

    /// The copy of a clone's parent, open at the clone's snapshot.
    async fn open_parent(&self, parent: &Parent) -> Result<Image<R>, Error> {
        let missing = Error { errno: Errno::ENOENT, reason: Some(NO_PARENT) };
        let remote = Pool { id: PoolId(parent.pool), ..self.remote.in_namespace(parent.namespace.clone()) };
        let id = self.counterpart(remote.id).ok_or(missing)?;
        let local = Pool { id, ..self.local.in_namespace(parent.namespace.clone()) };

        let global = pool::image(&remote, &parent.image_id).await?.ok_or(missing)?.global_id;
        let (id, _) = pool::find(&local, &global).await?.ok_or(missing)?;
        let header = Header::load(&local, &id, true).await?;
        let original = Header::load(&remote, &parent.image_id, true).await?;
        let snaps = header.mirror_snaps();
        let base = history::base(&snaps).ok_or(missing)?;

        // A name alone could be that of an older snapshot, which the parent's next transfer removes.
        let snap = match base.is_original() {
            true => header.user_snap(&original.snap(parent.snap)?.info.name).ok().map(|snap| snap.info.id),
            false => base.fields.snap_seqs.get(&parent.snap.0).copied().map(SnapId),
        };
        let how = Open { snap_id: Some(snap.ok_or(missing)?), read_only: true, ..Open::default() };
        Ok(Image::open_id(&local, &id, &how).await?)
    }

    /// Makes an empty copy. It is listed first, so that the next call finds what a crash leaves.
    async fn create(&self, original: &Original, first: &MirrorSnap) -> Result<String, Error> {
        let local = &self.local;
        let header = &original.header;
        let name = Settings::load(&self.remote, &original.id, first.id).await?.name;
        match directory::id_of(local, &name).await {
            Ok(_) => return refuse(Errno::EEXIST, "another image has its name at this site"),
            other => ignore(Errno::ENOENT, other.map(drop))?,
        }

        let oldest = header.snaps.keys().next().copied().unwrap_or(first.id);
        let overlap = header.overlap_at(oldest);
        let parent = match header.parent.as_ref().filter(|_| overlap > 0) {
            Some(parent) => Some(self.open_parent(parent).await?),
            None => None,
        };
        let mut how = Create::like(header);
        how.features &= !(feature::JOURNALING | feature::DIRTY_CACHE);

        let id = directory::new_id(&local.rados);
        let option = overrides::in_force(local, &id).await?;
        let default = || local.rados.map().pool_by_name(&option("rbd_default_data_pool"));
        how.data_pool = header.data_pool.and_then(|pool| self.counterpart(pool)).or_else(default);
        pool::set_image(local, &id, &original.mirror, ImageState::Creating).await?;
        directory::create_unnamed(local, &id, header.size_at(oldest)?, &how).await?;
        local.operate(names::header(&id), set_non_primary(Op::write(), true)).await?;

        if let Some(parent) = parent {
            let is_old = header.op_features & op_feature::CLONE_CHILD == 0;
            parent.attach(local, &id, parent.snap(), overlap, is_old).await?;
            parent.close().await?;
        }

        directory::link(local, &name, &id).await?;
        pool::set_image(local, &id, &original.mirror, ImageState::Enabled).await?;
        Ok(id)
    }

    /// Moves a copy to the trash, unless it has been promoted since it had `snaps`.
    async fn discard(
        &self,
        id: &str,
        mirror: &Mirror,
        snaps: &[MirrorSnap],
        cause: Cause,
    ) -> Result<(), Error> {
        let discard = async || trash::discard(&self.local, id, mirror, cause).await;

        // While the daemon has the image open, a forced promotion waits for it, or fences it.
        let unless_promoted =
            async |copy: &Image<R>| if copy.is_open_side(true) { discard().await } else { Ok(()) };
        match with(&self.local, id, replayer(snaps), unless_promoted).await {
            // Nobody can open or promote a clone that has lost its parent.
            Err(Error { errno: Errno::ENOENT, .. }) => discard().await,
            done => done,
        }
    }

    /// Removes the discarded copies whose time has come. One with clones or users waits for them.
    pub async fn empty_trash(&self) -> Result<(), Errno> {
        trash::empty(&self.local).await
    }

    fn names(&self) -> Names<'_> {
        Names { local: &self.local_uuid, remote: &self.remote_uuid, peer: &self.peer }
    }

    /// Makes room for a new copy, as soon as the primary has a snapshot to fill it from.
    async fn resync(
        &self,
        id: &str,
        mirror: &Mirror,
        local: &[MirrorSnap],
        remote: &[MirrorSnap],
    ) -> Result<Option<Report>, Error> {
        if !history::position(&[], remote, &self.names()).is_ok_and(|at| at.next.is_some()) {
            let waiting = "the resync waits for the next mirror snapshot";
            return Ok(Some(Report::unsettled(Replay::Starting, waiting.into())));
        }

        self.discard(id, mirror, local, Cause::Resync).await?;
        Ok(None)
    }

    /// Both sites have been primary since their last common snapshot. That is harmless if this one has
    /// changed nothing since a handover.
    async fn reconcile(
        &self,
        id: &str,
        local: &[MirrorSnap],
        remote: &[MirrorSnap],
    ) -> Result<Option<Report>, Error> {
        if let Some(handover) = history::last_handover(local, remote, &self.names())
            && let Some(last) = local.last().filter(|last| last.id > handover)
        {
            let go_back = async |copy: &Image<R>| Ok(copy.return_to(handover, last.id).await?);
            if with(&self.local, id, replayer(local), go_back).await? {
                return Ok(None);
            }
        }

        Ok(Some(Report::settled(Replay::Error, "split-brain")))
    }

    /// The local image, after what a crash has left of its making or its end is cleared away.
    async fn local_image(&self, global: &str) -> Result<Option<(String, Mirror, Header)>, Error> {
        let Some((id, mirror)) = pool::find(&self.local, global).await? else { return Ok(None) };
        if mirror.is(ImageState::Creating) || trash::settle_move(&self.local, &id).await? {
            return trash::discard(&self.local, &id, &mirror, Cause::Incomplete).await.map(|()| None);
        }

        let header = Header::load(&self.local, &id, true).await?;
        Ok(Some((id, mirror, header)))
    }

    async fn original(&self, global: &str) -> Result<Option<Original>, Errno> {
        let found = pool::find(&self.remote, global).await?;
        let Some((id, mirror)) = found.filter(|(_, mirror)| !mirror.is(ImageState::Disabling)) else {
            return Ok(None);
        };
        Ok(Some(Original { header: Header::load(&self.remote, &id, true).await?, id, mirror }))
    }

    /// The local image is read again at the end, since a handover may lie between the two reads.
    async fn are_both_primary(&self, id: &str, global: &str) -> Result<bool, Errno> {
        let original = match self.original(global).await {
            Err(Errno::ENOENT) => None,
            original => original?,
        };

        // A copy that is being made lacks the feature for a moment.
        let is_primary = |original: Original| {
            original.mirror.is(ImageState::Enabled) && !original.header.has(feature::NON_PRIMARY)
        };
        if !original.is_some_and(is_primary) {
            return Ok(false);
        }
        Ok(!Header::load(&self.local, id, true).await?.has(feature::NON_PRIMARY))
    }

    /// The name of a mirrored image at this site, or else at the peer.
    pub async fn image_name(&self, global: &str) -> Result<String, Errno> {
        for site in [&self.local, &self.remote] {
            if let Some((id, _)) = pool::find(site, global).await?
                && let Ok(name) = directory::name_of(site, &id).await
            {
                return Ok(name);
            }
        }
        Err(Errno::ENOENT)
    }

    /// Lets go of the snapshots at both sites that are older than the common one.
    async fn tidy(&self, id: &str, header: &Header, original: &Original, from: SnapId) -> Result<(), Error> {
        let is_spent = |snap: &MirrorSnap| snap.id < from && snap.fields.peers.contains(&self.peer);
        for snap in original.header.mirror_snaps().into_iter().filter(is_spent) {
            unlink(&self.remote, &original.id, snap.id, &self.peer).await?;
        }

        let local = header.mirror_snaps();
        let Some(base) = history::base(&local).filter(|base| !base.is_original()) else { return Ok(()) };
        let is_left = |snap: &Snap| snap.info.namespace.kind == snap_ns::TRASH && snap.info.child_count == 0;
        if base.id == local[0].id
            && !header.snaps.values().any(is_left)
            && kept::expired(&self.local, id, header).await?.is_empty()
        {
            return Ok(());
        }

        let prune = async |copy: &Image<R>| Ok(copy.prune_copy(base.id, &self.remote_uuid).await?);
        with(&self.local, id, replayer(&local), prune).await
    }

    /// Does the next step for an image: a copy's making, a transfer, or its removal. `tell` hears the objects
    /// that are done, of all. `None` if another step may follow at once.
    pub async fn replay(&self, global: &str, tell: &dyn Fn(u64, u64)) -> Result<Option<Report>, Error> {
        let local = self.local_image(global).await?;
        match &local {
            Some((_, mirror, _)) if !mirror.is_by_snapshots() => return refuse(Errno::EOPNOTSUPP, JOURNALS),
            Some((id, _, header)) if !header.has(feature::NON_PRIMARY) => {
                resync::cancel(&self.local, id).await?;
                if self.are_both_primary(id, global).await? {
                    return Ok(Some(Report::settled(Replay::Error, BOTH_PRIMARY)));
                }
                return Ok(Some(Report::settled(Replay::Stopped, "local image is primary")));
            }
            Some((_, _, header)) if history::is_being_promoted(header) => {
                return Ok(Some(Report::unsettled(Replay::Stopped, "local image is changing sides".into())));
            }
            _ => {}
        }

        let snaps = local.as_ref().map(|(.., header)| header.mirror_snaps()).unwrap_or_default();
        let Some(original) = self.original(global).await? else {
            // Only the site that a copy came from can take it back, and only while it has the same pool.
            let is_theirs =
                |snap: &MirrorSnap| !snap.is_demoted() && snap.fields.primary_uuid == self.remote_uuid;
            let is_same_pool = pool::uuid(&self.remote.in_namespace("")).await? == self.remote_uuid;
            if let Some((id, mirror, _)) = local.filter(|_| is_same_pool && snaps.iter().all(is_theirs)) {
                let cause = if history::base(&snaps).is_some() { Cause::Removal } else { Cause::Incomplete };
                self.discard(&id, &mirror, &snaps, cause).await?;
            }
            return Ok(Some(Report::settled(Replay::Unknown, "remote image does not exist")));
        };
        if !original.mirror.is_by_snapshots() {
            return refuse(Errno::EOPNOTSUPP, JOURNALS);
        }

        let is_primary = !original.header.has(feature::NON_PRIMARY);
        let not_primary = Report::settled(Replay::Unknown, "remote image is not primary");
        let remote_snaps = original.header.mirror_snaps();
        match &local {
            Some((id, mirror, _)) if is_primary && resync::is_requested(&self.local, id).await? => {
                return self.resync(id, mirror, &snaps, &remote_snaps).await;
            }
            None if !is_primary => return Ok(Some(not_primary)),
            _ => {}
        }

        let at = match (history::position(&snaps, &remote_snaps, &self.names()), &local) {
            (Ok(at), _) => at,
            (Err(SplitBrain), Some((id, ..))) if is_primary => {
                return self.reconcile(id, &snaps, &remote_snaps).await;
            }
            (Err(SplitBrain), _) => return Ok(Some(not_primary)),
        };

        if let (Some((id, _, header)), Some(from)) = (&local, at.from) {
            self.tidy(id, header, &original, from.id).await?;
        }

        let Some(target) = at.next else {
            let is_settled = remote_snaps.last().is_some_and(|last| last.fields.complete);
            return Ok(Some(match at.from {
                _ if !is_primary => Report { is_settled, ..not_primary },
                None => Report::unsettled(Replay::Starting, "waiting for the next mirror snapshot".into()),
                Some(from) => {
                    let taken = original.header.snap(from.id)?.info.timestamp.sec;
                    let times = json!({"local_snapshot_timestamp": taken, "remote_snapshot_timestamp": taken, "replay_state": "idle"});
                    Report {
                        state: Replay::Replaying,
                        description: format!("replaying, {times}"),
                        is_settled,
                    }
                }
            }));
        };

        let id = match local {
            Some((id, ..)) => id,
            None => self.create(&original, target).await?,
        };

        let transfer = async |copy: &Image<R>| {
            let remote = &self.remote;
            let remote_id = &original.id;
            let remote_uuid = &self.remote_uuid;
            let from = at.from;
            let peer = &self.peer;
            let transfer = Transfer {
                copy,
                remote,
                remote_id,
                global_id: global,
                remote_uuid,
                peer,
                from,
                target,
                tell,
            };

            match transfer.run().await {
                Err(Errno::EBUSY) if has_old_clones(copy).await? => {
                    if free_snapshots(copy, &original.header).await? {
                        return Err(Errno::EAGAIN.into());
                    }
                    refuse(Errno::EBUSY, HAS_CLONE)
                }
                done => Ok(done?),
            }
        };

        match with(&self.local, &id, replayer(&snaps), transfer).await {
            Ok(false) => self.discard(&id, &original.mirror, &snaps, Cause::Incomplete).await?,
            Ok(true) => {}
            // A promotion has begun, or a snapshot went while it was read.
            Err(Error { errno: Errno::EROFS | Errno::EAGAIN, .. }) => {
                return Ok(Some(Report::unsettled(Replay::Starting, "the transfer was interrupted".into())));
            }
            Err(e) => return Err(e),
        }

        Ok(None)
    }
}
