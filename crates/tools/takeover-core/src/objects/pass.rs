//! [`PoolCopy`]: a pass over all objects, which copies those that differ.

use super::contents::{Reader, copy_state};
use super::error::{CopyError, describe};
use super::history::{History, Plan, SnapClone};
use super::ledger::{Ledger, Match};
use super::listing::Union;
use super::rules::{Rules, Scope};
use super::snapshots;
use futures_util::future::try_join3;
use futures_util::stream::{self, StreamExt, TryStreamExt};
use messages::OsdFlags;
use rados_core::op::Listed;
use rados_core::{Op, Pool, Rados};
use std::collections::BTreeSet;
use types::{Errno, SnapContext, SnapId, Utime};

const EXAMINED_AT_ONCE: usize = 128;
/// Each holds a few chunks of data in memory.
const COPIED_AT_ONCE: usize = 32;
const LATE_WRITES_MAX: usize = 5;

pub struct PoolCopy<'a, R> {
    pub source: Pool<R>,
    pub target: Pool<R>,
    pub rules: &'a dyn Rules,
    pub ledger: &'a dyn Ledger,
    /// False where the pools' snapshot ids have nothing to do with each other. Then only heads are copied.
    pub has_same_snaps: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PassReport {
    pub objects: u64,
    /// Objects that were written or removed.
    pub changed: u64,
    pub written_bytes: u64,
    /// Objects that need another pass, mostly because a client changed them meanwhile.
    pub unsettled: u64,
    /// One of the changed or unsettled objects.
    pub example: Option<String>,
}

/// An object in both pools, at one moment.
struct Observed {
    object: Listed,
    /// Without removed snapshots.
    source: History,
    mtime: Utime,
    target: History,
}

impl Observed {
    fn matched_now(&self) -> Option<Match> {
        Some(Match {
            source_version: self.source.head?,
            target_version: self.target.head?,
            mtime: self.mtime,
        })
    }
}

enum Outcome {
    /// The ledger's entry, which only an object with a head has.
    Equal(Option<Match>),
    Unsettled,
}

/// The pool with an object's namespace and locator.
fn locate<R: Rados>(pool: &Pool<R>, object: &Listed) -> Pool<R> {
    Pool { nspace: object.nspace.clone(), key: object.key.clone(), ..pool.clone() }
}

impl<R: Rados> PoolCopy<'_, R> {
    /// If nobody wrote to the source meanwhile and nothing is unsettled, the pools are equal afterwards.
    /// `step` is called for each object.
    pub async fn pass(&self, step: &dyn Fn()) -> Result<PassReport, CopyError> {
        self.source.rados.await_map(None).await;
        let removed = self.ledger.removed_snaps().map_err(CopyError::Ledger)?;
        let mut lost = BTreeSet::new();
        let mut report = PassReport::default();

        let mut union = Union::of(&self.source, &self.target);
        while let Some(observations) = self.observe_batch(&mut union, &removed).await? {
            let mut outdated = Vec::new();
            for observed in observations {
                report.objects += 1;
                lost.append(&mut observed.source.lost_since(&observed.target));
                if self.is_current(&observed)? {
                    step();
                } else {
                    outdated.push(observed);
                }
            }
            self.copy_batch(outdated, &removed, &mut report, step).await?;
        }

        self.ledger.add_removed_snaps(&lost).map_err(CopyError::Ledger)?;
        snapshots::remove_lost(&self.source, &self.target, &lost).await?;
        Ok(report)
    }

    /// Describes some of the changes that the source has had since the last pass. It writes nothing.
    pub async fn late_writes(&self) -> Result<Vec<String>, CopyError> {
        let none_removed = BTreeSet::new();
        let mut changes = Vec::new();
        let mut known = 0;

        let mut union = Union::of(&self.source, &self.target);
        while changes.len() < LATE_WRITES_MAX {
            let observations = self.observe_batch(&mut union, &none_removed).await?;
            let Some(observations) = observations else {
                let removed = self.ledger.count().map_err(CopyError::Ledger)?.saturating_sub(known);
                changes.extend((removed > 0).then(|| format!("{removed} of its objects were removed")));
                break;
            };

            for Observed { object, source, mtime, .. } in observations {
                let Some(version) = source.head else { continue };
                let entry = self.ledger.get(&object).map_err(CopyError::Ledger)?;
                known += u64::from(entry.is_some());
                if !entry.is_some_and(|entry| entry.source_version == version && entry.mtime == mtime) {
                    changes.push(format!("{} was written", describe(&object)));
                }
            }
        }

        changes.truncate(LATE_WRITES_MAX);
        Ok(changes)
    }

    /// Takes the snapshot ids in the target that the source has handed out, so that none is used twice, and
    /// creates the source's pool snapshots. A file system's pools need neither: its MDS hands the ids out.
    pub async fn reserve_snap_ids(&self) -> Result<(), CopyError> {
        snapshots::reserve_ids(&self.source, &self.target).await
    }

    /// After the last [`PoolCopy::reserve_snap_ids`]: removes the pool snapshots that the source lacks.
    pub async fn remove_other_pool_snaps(&self) -> Result<(), CopyError> {
        snapshots::remove_others(&self.source, &self.target).await
    }

    /// `None` at the listing's end.
    async fn observe_batch(
        &self,
        union: &mut Union<R>,
        removed: &BTreeSet<SnapId>,
    ) -> Result<Option<Vec<Observed>>, CopyError> {
        let batch = union.next_batch().await?;
        if batch.is_empty() {
            return Ok(None);
        }

        let chosen = batch.into_iter().filter(|object| self.rules.scope(object) != Scope::Ignored);
        let observations = stream::iter(chosen).map(|object| self.observe(object, removed));
        observations.buffer_unordered(EXAMINED_AT_ONCE).try_collect().await.map(Some)
    }

    async fn observe(&self, object: Listed, removed: &BTreeSet<SnapId>) -> Result<Observed, CopyError> {
        let source = locate(&self.source, &object);
        let target = locate(&self.target, &object);
        let mtime = async {
            match source.stat(object.name.clone()).await {
                Ok((_, mtime)) => Ok(mtime),
                Err(Errno::ENOENT) => Ok(Utime::ZERO),
                Err(errno) => Err(CopyError::read(source.id, &object, errno)),
            }
        };
        let (mut in_source, mtime, mut in_target) =
            try_join3(History::read(&source, &object), mtime, History::read(&target, &object)).await?;

        if self.rules.scope(&object) == Scope::Dropped {
            in_source = History::default();
        }
        if !self.has_same_snaps {
            in_source = in_source.head_only();
            in_target = in_target.head_only();
        }

        let map = source.rados.map();
        let in_source =
            in_source.without(|snap| removed.contains(&snap) || snapshots::is_queued(&map, source.id, snap));
        Ok(Observed { object, source: in_source, mtime, target: in_target })
    }

    fn is_current(&self, observed: &Observed) -> Result<bool, CopyError> {
        if Plan::of(&observed.source, &observed.target) != Plan::SameHistory {
            return Ok(false);
        }
        let Some(now) = observed.matched_now() else { return Ok(true) };
        Ok(self.ledger.get(&observed.object).map_err(CopyError::Ledger)? == Some(now))
    }

    async fn copy_batch(
        &self,
        outdated: Vec<Observed>,
        removed: &BTreeSet<SnapId>,
        report: &mut PassReport,
        step: &dyn Fn(),
    ) -> Result<(), CopyError> {
        // They are forgotten first: if one ends up in neither pool, no later pass comes across it.
        let forgotten: Vec<_> = outdated.iter().map(|observed| (observed.object.clone(), None)).collect();
        self.ledger.update(&forgotten).map_err(CopyError::Ledger)?;

        let copies = stream::iter(outdated).map(|observed| async move {
            let mut written_bytes = 0;
            let outcome = match self.copy_object(&observed, removed, &mut written_bytes).await {
                Err(e) if e.is_absence_in(self.source.id) => Outcome::Unsettled,
                outcome => outcome?,
            };
            Ok::<_, CopyError>((observed.object, outcome, written_bytes))
        });
        let mut copies = copies.buffer_unordered(COPIED_AT_ONCE);

        let mut entries = Vec::new();
        while let Some((object, outcome, written_bytes)) = copies.try_next().await? {
            step();
            report.written_bytes += written_bytes;
            match outcome {
                Outcome::Equal(entry) => {
                    report.changed += 1;
                    report.example.get_or_insert_with(|| describe(&object));
                    entries.extend(entry.map(|entry| (object, Some(entry))));
                }
                Outcome::Unsettled => {
                    report.unsettled += 1;
                    report.example = Some(describe(&object));
                }
            }
        }
        self.ledger.update(&entries).map_err(CopyError::Ledger)
    }

    async fn copy_object(
        &self,
        before: &Observed,
        removed: &BTreeSet<SnapId>,
        written_bytes: &mut u64,
    ) -> Result<Outcome, CopyError> {
        let object = &before.object;
        let mut seq = before.target.seq;
        let mut has_head = before.target.head.is_some();
        let clones = match Plan::of(&before.source, &before.target) {
            Plan::SameHistory => Vec::new(),
            Plan::Extend(clones) => clones,
            Plan::AwaitTrim => return Ok(Outcome::Unsettled),
            Plan::Recreate => {
                self.change(object, without_clone(seq), Op::write().remove()).await?;
                seq = SnapId(0);
                has_head = false;
                before.source.clones.clone()
            }
        };

        let source = locate(&self.source, object);
        for SnapClone { id, snaps } in clones {
            let in_snapshot = source.at(snaps[0]);
            let state = Reader::open(&in_snapshot, object, Some(self.rules)).await?;
            *written_bytes += copy_state(&state, &self.writing(object, without_clone(seq))).await?;

            // Any write with newer snapshots makes the clone, and this one changes nothing else.
            self.change(object, SnapContext { seq: id, snaps }, Op::write().create(false)).await?;
            seq = id;
            has_head = true;
        }

        let snapc = without_clone(before.source.seq);
        if before.source.head.is_some() {
            let state = Reader::open(&source, object, Some(self.rules)).await?;
            *written_bytes += copy_state(&state, &self.writing(object, snapc)).await?;
        } else if has_head {
            self.change(object, snapc, Op::write().remove()).await?;
        }

        let after = self.observe(object.clone(), removed).await?;
        if after.source != before.source || after.mtime != before.mtime {
            return Ok(Outcome::Unsettled);
        }
        if Plan::of(&after.source, &after.target) != Plan::SameHistory {
            return Err(CopyError::Differs { pool: self.target.id, object: describe(object) });
        }
        Ok(Outcome::Equal(after.matched_now()))
    }

    /// The target, for writes that go by `snapc` even if the pool has snapshots of its own.
    fn writing(&self, object: &Listed, snapc: SnapContext) -> Pool<R> {
        let mut target = Pool { snapc, ..locate(&self.target, object) };
        // A full target gives an error, where the write would otherwise wait for ever.
        target.flags |= OsdFlags::ENFORCE_SNAPC | OsdFlags::FULL_TRY;
        target
    }

    async fn change(&self, object: &Listed, snapc: SnapContext, op: Op) -> Result<(), CopyError> {
        // A time of zero leaves the object's as it is.
        let op = Op { mtime: Some(Utime::ZERO), ..op };
        let answer = self.writing(object, snapc).operate(object.name.clone(), op).await;
        answer.map(drop).map_err(|errno| CopyError::write(self.target.id, object, errno))
    }
}

/// A write with this context raises the object's `seq`, and preserves nothing.
fn without_clone(seq: SnapId) -> SnapContext {
    SnapContext { seq, snaps: Vec::new() }
}
