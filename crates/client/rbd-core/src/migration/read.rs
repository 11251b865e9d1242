//! Reading a target that is not fully copied.
//!
//! An object is pulled state by state, oldest first, so for a while it shows an old snapshot's bytes in all
//! later ones. It is *complete* once it was written under the target's last copied snapshot: each user's
//! write is, and the pull of the present state. Anything else is read from the source, which never changes.

use crate::diff::Ranges;
use crate::header::Header;
use crate::layout::{Extent, ORDERS};
use crate::migration::spec::Spec;
use crate::read::{Piece, join};
use crate::state::{Image, MigrationSource, Open};
use crate::stream::changed_runs;
use crate::sync::Boxed;
use rados_core::Host;
use std::rc::Rc;
use types::{Errno, SnapId};

impl<R: Host> Image<R> {
    /// The source, while the image is a target that needs it.
    pub(crate) fn migration_source(&self) -> Option<Rc<MigrationSource<R>>> {
        self.0.migration.source.borrow().clone()
    }

    /// The same, if it can have bytes of this object.
    pub(crate) fn migration_source_of(&self, object: u64) -> Option<Rc<MigrationSource<R>>> {
        self.migration_source().filter(|source| object < source.objects)
    }

    /// EBUSY for a migration's target that needs its source. It can neither shrink nor be rolled back.
    pub fn check_not_migrating(&self) -> Result<(), Errno> {
        if self.migration_source().is_some() { Err(Errno::EBUSY) } else { Ok(()) }
    }

    /// Opens each state of the source that this header of a target needs. EOPNOTSUPP for an import.
    pub(crate) async fn open_source(&self, target: &Header) -> Result<Option<MigrationSource<R>>, Errno> {
        let Some(spec) = target.migration.clone().filter(Spec::is_pending) else { return Ok(None) };
        // (Whole objects are held in memory. Librbd makes no larger ones.)
        if !spec.is_native() || !ORDERS.contains(&target.layout.order()) {
            return Err(Errno::EOPNOTSUPP);
        }

        let pool = spec.other_pool(self.pool());
        let mut header = Header::load(&pool, &spec.image_id, true).await?;

        // The target uses each snapshot as a clone does. A removal that was on its way during `prepare` can
        // have moved one to the trash, but cannot free its bytes.
        for snap in header.snaps.values_mut() {
            snap.info.child_count = snap.info.child_count.saturating_add(1);
        }

        let header = Rc::new(header);
        let snaps = || spec.snaps.keys().copied().chain([SnapId::HEAD]);
        let parent = match &header.parent {
            Some(parent) if snaps().any(|s| header.overlap_at(s) > 0) => {
                Some(self.open_parent(parent).await?)
            }
            _ => None,
        };

        let mut states = Vec::new();
        let mut objects = 0;
        let how = Open { read_only: true, ..Open::default() };
        for snap in snaps() {
            objects = objects.max(target.layout.objects(header.size_at(snap)?));
            let state = Image::new(&pool, &spec.image_id, String::new(), header.clone(), snap, &how);
            state.install(header.clone(), parent.clone());
            states.push(state);
        }

        Ok(Some(MigrationSource { spec, states, objects }))
    }

    /// False when the migration was executed meanwhile; the header is read again then. Parents and read-only
    /// images hear of nothing, and a source that is being removed reads as zeros. So what was read from a
    /// source counts only if this says true afterwards.
    pub(crate) async fn is_still_migrating(&self) -> Result<bool, Errno> {
        if Spec::load(self.pool(), self.id()).await?.is_some_and(|spec| spec.is_pending()) {
            return Ok(true);
        }
        self.reload().await.map(|()| false)
    }

    /// True when the object is known to be right in all states.
    pub(crate) async fn is_complete(&self, source: &MigrationSource<R>, object: u64) -> Result<bool, Errno> {
        if self.0.migration.complete.borrow().contains(&object) {
            return Ok(true);
        }

        let data = self.0.data.borrow().clone();
        match data.clones(self.object_name(object)).await {
            Ok((_, seq)) if seq >= source.spec.last_snap() => {
                self.0.migration.complete.borrow_mut().insert(object);
                Ok(true)
            }
            Ok(_) | Err(Errno::ENOENT) => Ok(false),
            Err(e) => Err(e),
        }
    }

    /// Reads an extent of a target. `None` when it is to be read as that of any image.
    #[inline(never)]
    pub(crate) fn read_migrating(&self, x: Extent) -> Boxed<'_, Result<Option<Vec<Piece>>, Errno>> {
        Box::pin(async move {
            let Some(source) = self.migration_source_of(x.object) else { return Ok(None) };
            let is_absent = self.snap() == SnapId::HEAD && self.is_absent(x.object);

            // (Without snapshots, a pull is a single write.)
            if !is_absent
                && (source.spec.snaps.is_empty() || self.is_complete(&source, x.object).await?)
                && let Some(pieces) = self.read_own(x).await?
            {
                return Ok(Some(pieces));
            }

            let pieces = self.read_source(&source, self.snap(), x).await;
            if self.is_still_migrating().await? { pieces.map(Some) } else { Ok(None) }
        })
    }

    /// The source's bytes of an extent, as a state of the target shows them.
    async fn read_source(
        &self,
        source: &MigrationSource<R>,
        snap: SnapId,
        x: Extent,
    ) -> Result<Vec<Piece>, Errno> {
        let copied = source.spec.snaps.values().position(|s| *s == snap);
        let state = &source.states[copied.unwrap_or(source.spec.snaps.len())];
        let overlap = if copied.is_some() { u64::MAX } else { self.source_overlap(source, snap) };
        self.read_through(state, overlap.min(state.size()), x).await
    }

    /// Bytes of the source's present state that the target's, or a snapshot since `prepare`, still shows.
    pub(crate) fn source_overlap(&self, source: &MigrationSource<R>, snap: SnapId) -> u64 {
        let header = self.header();
        let last = source.spec.last_snap();
        let since = header.snaps.keys().copied().chain([SnapId::HEAD]).filter(|s| last < *s && *s <= snap);
        since.filter_map(|s| header.size_at(s).ok()).fold(source.spec.overlap, u64::min)
    }

    /// The ranges of a target's object that differ since a snapshot (0: the empty image). `None` when its
    /// own clones tell that.
    pub(crate) async fn diff_migrating(&self, object: u64, from: SnapId) -> Result<Option<Ranges>, Errno> {
        let Some(source) = self.migration_source_of(object) else { return Ok(None) };
        if self.is_complete(&source, object).await? {
            return Ok(None);
        }

        let length = self.header().layout.object_size();
        let x = Extent { object, offset: 0, length, at: 0 };
        let old = if from == SnapId(0) { Vec::new() } else { self.read_source(&source, from, x).await? };
        let new = self.read_source(&source, self.snap(), x).await?;
        if !self.is_still_migrating().await? {
            return Ok(None);
        }

        if old.is_empty() && new.is_empty() {
            return Ok(Some(Vec::new()));
        }

        let runs = changed_runs(&join(old, length), &join(new, length));
        Ok(Some(runs.into_iter().map(|(at, end, zero)| (at as u64, (end - at) as u64, !zero)).collect()))
    }
}
