//! [`Transfer`]: brings a copy from one mirror snapshot of the remote image to the next.
//!
//! The differences are written to the copy's present state, user snapshot by user snapshot. Before the first
//! change an incomplete mirror snapshot is taken, the *marker*: it makes a forced promotion roll back, ours
//! and stock's. The copy's next mirror snapshot is taken last.

use super::history::{self, MirrorSnap};
use super::pool;
use super::settings::Settings;
use crate::diff::{Ranges, differs, object_diff, state_at};
use crate::directory::{self, ignore};
use crate::header::Header;
use crate::state::{Image, Open};
use crate::stream::runs;
use crate::sync::{AT_ONCE, each, in_order};
use crate::{metadata, names};
use rados_core::{Host, Pool};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;
use types::rbd::bitvector::BitVector;
use types::rbd::mirror::SnapState;
use types::rbd::{MirrorNamespace, feature, flag, object_state, protection, snap_ns};
use types::{Errno, SnapId};

/// The key of the metadata with the [`Progress`].
const PROGRESS: &str = ".rbd_mirror_progress";
const SAVE_EVERY: Duration = Duration::from_secs(10);
/// Objects between two looks at the clock.
const WINDOW: u64 = 64;
/// Zeros in pieces of so many bytes take no space.
const PIECE: usize = 64 << 10;

/// Where an interrupted transfer goes on. It counts only with its marker.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Progress {
    marker: Option<u64>,
    /// The remote mirror snapshot that it leads to.
    target: u64,
    /// The remote snapshots that it is between, and the objects that are done there.
    from: u64,
    to: u64,
    objects: u64,
    /// The copy's user snapshots, by the remote ones.
    snaps: BTreeMap<u64, u64>,
}

pub(super) struct Transfer<'a, R: Host> {
    pub copy: &'a Image<R>,
    pub remote: &'a Pool<R>,
    pub remote_id: &'a str,
    pub global_id: &'a str,
    pub remote_uuid: &'a str,
    pub peer: &'a str,
    pub from: Option<&'a MirrorSnap>,
    pub target: &'a MirrorSnap,
    /// Is called with the objects that are done, of all.
    pub tell: &'a dyn Fn(u64, u64),
}

/// The objects that a snapshot has, where its map can be trusted.
async fn object_map<R: Host>(source: &Image<R>, snap: SnapId) -> Option<BitVector> {
    let header = source.header();
    if snap == SnapId(0) {
        return Some(BitVector::default());
    } else if !header.has(feature::OBJECT_MAP) || header.flags_at(snap) & flag::OBJECT_MAP_INVALID != 0 {
        return None;
    }

    let map = source.pool().call(names::object_map(source.id(), snap), "rbd", "object_map_load", &[]).await;
    BitVector::decode(&map.ok()?)
        .ok()
        .filter(|map| Ok(map.count) == header.size_at(snap).map(|size| header.layout.objects(size)))
}

impl<R: Host> Transfer<'_, R> {
    fn fields(&self) -> MirrorNamespace {
        MirrorNamespace {
            state: SnapState::NonPrimary as u8,
            primary_uuid: self.remote_uuid.to_owned(),
            primary_snap: self.target.id.0,
            ..Default::default()
        }
    }

    /// The copy's user snapshots up to its base, by the remote ones.
    fn known_snaps(&self, settings: &Settings) -> BTreeMap<u64, u64> {
        let header = self.copy.header();
        let (snaps, Some(from)) = (header.mirror_snaps(), self.from) else { return BTreeMap::new() };
        let Some(base) = history::base(&snaps) else { return BTreeMap::new() };
        let mut known = match base.is_original() {
            true => from.fields.snap_seqs.iter().map(|(local, remote)| (*remote, *local)).collect(),
            false => base.fields.snap_seqs.clone(),
        };
        known.retain(|remote, local| {
            settings.snaps.contains_key(remote) && header.snaps.contains_key(&SnapId(*local))
        });

        // Stock's daemon lists only some of them.
        for (remote, snap) in settings.snaps.range(..from.id.0) {
            let same_name = header.user_snap(&snap.name).ok().map(|snap| snap.info.id);
            if let Some(local) = same_name.filter(|id| *id < base.id && !known.values().any(|k| *k == id.0)) {
                known.entry(*remote).or_insert(local.0);
            }
        }

        known
    }

    /// The stored progress, if all that it builds on is still there.
    async fn resumable(&self, marker: SnapId, remote: &Header) -> Result<Option<Progress>, Errno> {
        let stored = match self.copy.metadata_get(PROGRESS).await {
            Err(Errno::ENOENT) => return Ok(None),
            stored => serde_json::from_slice::<Progress>(&stored?).ok(),
        };

        let is_valid = |old: &Progress| {
            (old.marker, old.target) == (Some(marker.0), self.target.id.0)
                && [old.from, old.to].iter().all(|snap| self.is_intact(remote, SnapId(*snap)))
        };
        Ok(stored.filter(is_valid))
    }

    /// A snapshot's removal begins in the header: it loses its peers, or goes to the trash.
    fn is_intact(&self, remote: &Header, id: SnapId) -> bool {
        let Ok(snap) = remote.snap(id) else { return id == SnapId(0) };
        match MirrorSnap::read(id, &snap.info.namespace) {
            Some(snap) => snap.fields.peers.contains(self.peer),
            None => snap.info.namespace.kind == snap_ns::USER,
        }
    }

    /// Stores the progress. EAGAIN if what was read since the last time may have been going away.
    async fn save(&self, progress: &Progress, source: &Image<R>) -> Result<(), Errno> {
        // The objects of a deleted pool look as if they had not changed.
        source.check_data_pool()?;

        let now = Header::load(self.remote, self.remote_id, true).await?;
        let to = source.snap();
        let is_intact = [progress.from, to.0].iter().all(|snap| self.is_intact(&now, SnapId(*snap)));
        if !is_intact || now.overlap_at(to) != source.header().overlap_at(to) {
            self.forget().await?;
            return Err(Errno::EAGAIN);
        }

        self.store(progress).await
    }

    async fn store(&self, progress: &Progress) -> Result<(), Errno> {
        if progress.marker.is_none() {
            return Ok(());
        }
        let text = serde_json::to_vec(progress).map_err(|_| Errno::EIO)?;
        metadata::set(self.copy.pool(), &self.copy.header_name(), PROGRESS, &text).await
    }

    async fn forget(&self) -> Result<(), Errno> {
        ignore(Errno::ENOENT, metadata::remove(self.copy.pool(), &self.copy.header_name(), PROGRESS).await)
    }

    async fn take_marker(&self) -> Result<SnapId, Errno> {
        let _alone = self.copy.alone().await?;
        let id = self.copy.take_mirror_snap(self.global_id, &self.fields()).await?;
        // librbd complains when it removes a mirror snapshot that has no settings.
        self.copy.present_settings().await?.store(self.copy, id).await?;
        Ok(id)
    }

    /// Takes the marker, unless that is done. An image that has not changed needs none.
    async fn mark(&self, progress: &mut Progress) -> Result<(), Errno> {
        if progress.marker.is_none() {
            progress.marker = Some(self.take_marker().await?.0);
            self.store(progress).await?;
        }
        Ok(())
    }

    /// Goes on with an interrupted transfer, or undoes it. `None` if there is no state to go back to.
    async fn begin(&self, settings: &Settings) -> Result<Option<Progress>, Errno> {
        let snaps = self.copy.header().mirror_snaps();
        let from = self.from.map_or(0, |from| from.id.0);
        let base = history::base(&snaps);
        let marker = history::unfinished(&snaps).map(|marker| marker.id);
        let snaps = self.known_snaps(settings);
        let mut fresh = Progress { target: self.target.id.0, from, to: from, snaps, ..Default::default() };

        if let Some(marker) = marker {
            let remote = Header::load(self.remote, self.remote_id, true).await?;
            if let Some(progress) = self.resumable(marker, &remote).await? {
                return Ok(Some(progress));
            }
        }

        // librbd may let a write that was under way slip past a demotion.
        let Some(base) = base.filter(|base| marker.is_some() || base.is_original()) else {
            return Ok(marker.is_none().then_some(fresh));
        };

        if marker.is_none() {
            self.take_marker().await?;
        }

        self.forget().await?;
        self.copy.undo_transfer().await?;
        self.copy.remove_mirror_snaps(|snap| snap.id > base.id).await?;
        fresh.snaps.retain(|_, local| *local < base.id.0);
        Ok(Some(fresh))
    }

    /// Gives the copy's user snapshots the names and protection of the remote ones.
    async fn align_snaps(&self, settings: &Settings, known: &BTreeMap<u64, u64>) -> Result<(), Errno> {
        let copy = self.copy;
        let desired =
            || known.iter().filter_map(|(remote, local)| Some((SnapId(*local), settings.snaps.get(remote)?)));
        for (id, snap) in desired() {
            // Two may have swapped their names.
            if let Ok(holder) = copy.header().user_snap(&snap.name).map(|holder| holder.info.id)
                && holder != id
            {
                copy.snap_rename(holder, &pool::new_uuid(copy.rados())).await?;
            }

            let present = copy.header().snap(id)?.clone();
            if present.info.name != snap.name {
                copy.snap_rename(id, &snap.name).await?;
            }

            match (present.protection, snap.protection) {
                (old, protection::PROTECTED) if old != protection::PROTECTED => {
                    copy.snap_protect(&snap.name).await?
                }
                (old, protection::UNPROTECTED) if old != protection::UNPROTECTED => {
                    copy.snap_unprotect(&snap.name).await?;
                }
                _ => {}
            }
        }

        Ok(())
    }

    /// The ranges of an object that the copy lacks.
    async fn changes(
        &self,
        source: &Image<R>,
        from: SnapId,
        object: u64,
        maps: &[Option<BitVector>; 2],
    ) -> Result<Ranges, Errno> {
        let header = source.header();
        let to = source.snap();
        let whole = vec![(0, header.layout.object_size(), true)];

        // A clone that was shrunk has lost its parent's bytes there, and no object tells of it.
        let kept = header.overlap_at(to);
        let was = header.overlap_at(from);
        let period = header.layout.object_size() * header.layout.stripe().1;
        if kept < was && object >= header.layout.objects(kept - kept % period) {
            return Ok(whole);
        }

        // Maps are trusted for holes only: they miss what a rollback has changed.
        let is_hole = |map: &BitVector| object >= map.count || map.get(object) == object_state::NONE;
        if maps.iter().all(|map| map.as_ref().is_some_and(is_hole)) {
            return Ok(Vec::new());
        }

        let data = source.0.data.borrow().clone();
        let (clones, seq) = match data.clones(source.object_name(object)).await {
            Err(Errno::ENOENT) => return Ok(Vec::new()),
            found => found?,
        };
        let is_there = |snap| snap != SnapId(0) && state_at(&clones, seq, snap).is_some();

        // A write beside a shrink can leave bytes behind the image's end, and a growth uncovers them.
        let is_uncovered =
            |old: u64| old < source.size() && object >= header.layout.objects(old - old % period);
        if is_there(to) && header.size_at(from).is_ok_and(is_uncovered) {
            return Ok(whole);
        }

        Ok(match is_there(from) && is_there(to) {
            true => object_diff(&clones, seq, from, to),
            false if differs(&clones, seq, from, to) => whole,
            false => Vec::new(),
        })
    }

    async fn copy_ranges(
        &self,
        source: &Image<R>,
        object: u64,
        ranges: Ranges,
        is_blank: bool,
    ) -> Result<(), Errno> {
        let layout = source.header().layout;
        let size = source.size();
        let parts = ranges.into_iter().flat_map(|(start, length, _)| layout.ranges(object, start, length));
        for (offset, _, length) in parts.filter(|(offset, ..)| *offset < size) {
            let bytes = source.read(offset, length.min(size - offset)).await?;
            for (start, end, is_zero) in runs(&bytes, PIECE) {
                let at = offset + start as u64;
                match is_zero {
                    true if is_blank => {}
                    true => self.copy.write_zeroes(at, (end - start) as u64).await?,
                    false => self.copy.write(at, bytes.slice(start..end)).await?,
                }
            }
        }

        Ok(())
    }

    /// Makes the copy's bytes those of the snapshot that `source` reads.
    async fn copy_state(&self, source: &Image<R>, progress: &mut Progress) -> Result<(), Errno> {
        let copy = self.copy;
        let header = source.header();
        let from = SnapId(progress.from);
        let to = source.snap();
        let overlap = header.overlap_at(to);
        let own_overlap = copy.header().overlap_at(SnapId::HEAD);

        if copy.size() != source.size() || overlap < own_overlap {
            self.mark(progress).await?;
            if (1..own_overlap).contains(&overlap) {
                copy.resize(overlap, true, |_, _| ()).await?;
            }
            copy.resize(source.size(), true, |_, _| ()).await?;
        }

        let maps = [object_map(source, from).await, object_map(source, to).await];
        let all = header.layout.objects(source.size());
        let is_blank = from == SnapId(0) && own_overlap == 0;
        let mut saved = copy.rados().now();
        while progress.objects < all {
            let window = progress.objects..all.min(progress.objects + WINDOW);
            let mut changed = Vec::new();
            let changes_of = async |object| Ok((object, self.changes(source, from, object, &maps).await?));
            in_order(AT_ONCE, window.clone(), &changes_of, |(object, ranges): (u64, Ranges)| {
                changed.extend((!ranges.is_empty()).then_some((object, ranges)));
                Ok(())
            })
            .await?;

            if !changed.is_empty() {
                self.mark(progress).await?;
            }

            each(AT_ONCE, changed, |(object, ranges)| self.copy_ranges(source, object, ranges, is_blank))
                .await?;
            progress.objects = window.end;
            (self.tell)(window.end, all);

            let now = copy.rados().now();
            if now.since(saved) >= SAVE_EVERY {
                saved = now;
                self.save(progress, source).await?;
            }
        }

        self.save(progress, source).await?;
        if overlap == 0 && copy.header().overlap_at(SnapId::HEAD) > 0 {
            copy.flatten(|_, _| ()).await?;
        }

        Ok(())
    }

    async fn apply_settings(&self, desired: &Settings) -> Result<(), Errno> {
        let copy = self.copy;
        let present = self.copy.present_settings().await?;
        for (key, value) in
            desired.metadata.iter().filter(|(key, value)| present.metadata.get(*key) != Some(value))
        {
            copy.metadata_set(key, value).await?;
        }

        for key in present.metadata.keys().filter(|key| !desired.metadata.contains_key(*key)) {
            copy.metadata_remove(key).await?;
        }

        let switchable = feature::EXCLUSIVE_LOCK | feature::OBJECT_MAP;
        let on = desired.features & !present.features & switchable;
        let off = present.features & !desired.features & (switchable | feature::DEEP_FLATTEN);
        for (bits, is_on) in
            [(off, false), (on & feature::EXCLUSIVE_LOCK, true), (on & feature::OBJECT_MAP, true)]
        {
            if bits != 0 {
                copy.update_features(bits, is_on).await?;
            }
        }

        if present.name != desired.name && !desired.name.is_empty() {
            // The image that has the name may be the next to change it.
            ignore(Errno::EEXIST, directory::rename(copy.pool(), &present.name, &desired.name).await)?;
        }

        Ok(())
    }

    /// Takes the copy's mirror snapshot.
    async fn complete(&self, settings: &Settings, progress: Progress) -> Result<(), Errno> {
        let copy = self.copy;
        let mut fields = MirrorNamespace { snap_seqs: progress.snaps, ..self.fields() };
        fields.snap_seqs.insert(self.target.id.0, SnapId::HEAD.0);

        if self.target.is_demoted() {
            // The other site will go on from it.
            fields.state = SnapState::NonPrimaryDemoted as u8;
            fields.peers = pool::targets(copy.pool()).await?.into_iter().collect();
        }

        let alone = copy.alone().await?;
        let id = copy.take_mirror_snap(self.global_id, &fields).await?;
        settings.store(copy, id).await?;
        copy.pool().operate(copy.header_name(), copy.completion(id, progress.objects)).await?;
        copy.reload().await?;
        drop(alone);
        copy.tell_update().await;

        // A promotion may come at any moment now.
        copy.prune_copy(id, self.remote_uuid).await?;
        self.forget().await?;
        match settings.snap_limit {
            Some(limit) => ignore(Errno::ERANGE, copy.set_snap_limit(Some(limit)).await),
            None => Ok(()),
        }
    }

    /// False if the copy has no state that a transfer could begin at.
    pub(super) async fn run(&self) -> Result<bool, Errno> {
        let settings = Settings::load(self.remote, self.remote_id, self.target.id).await?;
        if self.copy.snap_limit().await?.is_some() {
            self.copy.set_snap_limit(None).await?;
        }

        let Some(mut progress) = self.begin(&settings).await? else { return Ok(false) };
        let is_removed = |id: SnapId| !progress.snaps.values().any(|local| *local == id.0);
        self.copy.keep_user_snaps(is_removed, self.remote_uuid).await?;
        self.copy.remove_user_snaps(is_removed).await?;
        self.align_snaps(&settings, &progress.snaps).await?;

        loop {
            let remote = Header::load(self.remote, self.remote_id, true).await?;
            if progress.to == progress.from {
                let mut later = settings.snaps.keys().copied().filter(|id| *id > progress.from);
                let user_snap =
                    later.find(|id| *id < self.target.id.0 && self.is_intact(&remote, SnapId(*id)));
                (progress.to, progress.objects) = (user_snap.unwrap_or(self.target.id.0), 0);
                self.store(&progress).await?;
            }

            let how = Open { snap_id: Some(SnapId(progress.to)), read_only: true, ..Open::default() };
            let source = Image::open_id(self.remote, self.remote_id, &how).await?;
            let copied = self.copy_state(&source, &mut progress).await;
            copied.and(source.close().await)?;

            let Some(snap) = settings.snaps.get(&progress.to) else { break };
            self.mark(&mut progress).await?;
            self.copy.snap_create(&snap.name).await?;
            progress.snaps.insert(progress.to, self.copy.header().user_snap(&snap.name)?.info.id.0);
            progress.from = progress.to;
        }

        self.align_snaps(&settings, &progress.snaps).await?;
        self.apply_settings(&settings).await?;
        self.complete(&settings, progress).await.map(|()| true)
    }
}
