//! Copying an object from the source to the target, with all its snapshots.
//!
//! Each state is written as the difference to the one before, under the snapshots that are older than it.
//! The OSD refuses such a write once the object has seen those snapshots. So a pull may be repeated, run
//! beside librbd's, or be overtaken by a user's write: it never undoes anything.

use crate::diff::state_at;
use crate::header::Rbd;
use crate::layout::Extent;
use crate::read::join;
use crate::state::{Image, Migrating, MigrationSource};
use crate::stream::{changed_runs, is_zero};
use crate::sync::{AT_ONCE, Boxed};
use bytes::Bytes;
use rados_core::op::ObjectClone;
use rados_core::{Host, Op};
use std::collections::BTreeSet;
use types::rbd::{feature, object_state};
use types::{Errno, SnapContext, SnapId};

/// Modes of `assert_snapc_seq`: the object has not seen the snapshot yet, or it has.
const NOT_SEEN: u8 = 0;
const SEEN: u8 = 1;

fn guard(seq: SnapId, mode: u8) -> Op {
    Op::write().rbd("assert_snapc_seq", |e| {
        e.put(&seq);
        e.u8(mode);
    })
}

/// An object that this client is pulling.
struct Pulling<'a, R: Host>(&'a Migrating<R>, u64);

impl<R: Host> Drop for Pulling<'_, R> {
    fn drop(&mut self) {
        self.0.pulling.borrow_mut().remove(&self.1);
        self.0.pulled.tell();
    }
}

/// The clones of a source's object, and the newest snapshot that it knows.
type History = (Vec<ObjectClone>, SnapId);

impl<R: Host> Image<R> {
    /// Changes an object of a target, which is pulled first. False when the change is still to be made, as
    /// that of any image.
    #[inline(never)]
    pub(crate) fn write_migrating<'a>(&'a self, object: u64, op: &'a Op) -> Boxed<'a, Result<bool, Errno>> {
        Box::pin(async move {
            let Some(source) = self.migration_source_of(object) else { return Ok(false) };
            let ops = [guard(source.spec.last_snap(), SEEN).ops, op.ops.clone()].concat();
            match self.change_object(object, Op { ops, ..op.clone() }).await {
                Err(Errno::ERANGE) => {}
                done => return done.map(|()| true),
            }

            if !self.pull(&source, object, true).await? {
                return Ok(false);
            }

            self.change_object(object, op.clone()).await.map(|()| true)
        })
    }

    /// Pulls an object. `for_write`: also one that the source does not have, with the parent's bytes. False
    /// when the migration was executed meanwhile.
    pub(crate) async fn pull(
        &self,
        source: &MigrationSource<R>,
        object: u64,
        for_write: bool,
    ) -> Result<bool, Errno> {
        let migrating = &self.0.migration;
        let begin = || {
            let mut pulling = migrating.pulling.borrow_mut();
            (pulling.len() < AT_ONCE && pulling.insert(object)).then(|| Pulling(migrating, object))
        };
        let _pulling = migrating.pulled.until(begin).await;
        if migrating.complete.borrow().contains(&object) {
            return Ok(true);
        }

        let histories = self.source_histories(source, object).await?;
        if !for_write
            && (histories.is_empty() && !source.spec.flatten || self.is_complete(source, object).await?)
        {
            return Ok(true);
        }

        self.pull_states(source, object, &histories, for_write).await
    }

    /// The histories of those objects of the source that hold bytes of this one.
    async fn source_histories(
        &self,
        source: &MigrationSource<R>,
        object: u64,
    ) -> Result<Vec<History>, Errno> {
        let state = &source.states[0];
        let ours = self.header().layout;
        let theirs = state.header().layout;
        let ranges = ours.ranges(object, 0, ours.object_size());
        let extents = ranges.into_iter().flat_map(|(offset, _, length)| theirs.extents(offset, length));

        let data = state.0.data.borrow().clone();
        let mut histories = Vec::new();
        for object in extents.map(|x| x.object).collect::<BTreeSet<u64>>() {
            match data.clones(state.object_name(object)).await {
                Ok(history) => histories.push(history),
                Err(Errno::ENOENT) => {}
                Err(e) => return Err(e),
            }
        }

        Ok(histories)
    }

    async fn pull_states(
        &self,
        source: &MigrationSource<R>,
        object: u64,
        histories: &[History],
        for_write: bool,
    ) -> Result<bool, Errno> {
        let header = self.header();
        let last = source.spec.last_snap();
        let length = header.layout.object_size();
        let x = Extent { object, offset: 0, length, at: 0 };
        let start = header.layout.ranges(object, 0, 1)[0].0;

        // The object after the states so far; `None` while it does not exist.
        let mut stored: Option<Bytes> = None;
        let mut origin = None;
        let mut seq = SnapId(0);
        let mut is_dirty = false;
        for state in &source.states {
            let is_head = state.snap() == SnapId::HEAD;

            // The target's states that show this one.
            let shown: Vec<SnapId> = match source.spec.snaps.get(&state.snap()) {
                Some(snap) => vec![*snap],
                None => header.snaps.keys().copied().filter(|s| *s > last).chain([SnapId::HEAD]).collect(),
            };
            let size =
                state.size().min(if is_head { self.source_overlap(source, shown[0]) } else { u64::MAX });
            let overlap = state.header().overlap_at(state.snap()).min(size);
            let clones: Vec<_> =
                histories.iter().map(|(all, seq)| state_at(all, *seq, state.snap())).collect();

            // An object of zeros is needed only where it hides the parent, or is about to be changed.
            let is_needed = (for_write && is_head) || (start < overlap && !source.spec.flatten);
            let mut op = Op::write();
            let now = Some((size, overlap, clones, is_needed));
            if origin != now {
                origin = now;
                let pieces = self.read_through(state, size, x).await?;
                let has_bytes = pieces.iter().any(|p| !is_zero(&p.bytes));
                let new = (has_bytes || is_needed).then(|| join(pieces, length));
                op = transition(stored.as_ref(), new.as_ref());
                stored = new;
            }

            let writes = !op.ops.is_empty();
            if writes && !self.is_still_migrating().await? {
                return Ok(false);
            }

            is_dirty |= writes;
            for snap in shown.iter().filter(|s| stored.is_some() && header.size_at(**s).is_ok()) {
                let is_clean = !std::mem::take(&mut is_dirty) && header.has(feature::FAST_DIFF);
                let mark = if is_clean { object_state::CLEAN } else { object_state::EXISTS };
                self.mark_pulled(object, *snap, mark).await?;
            }

            if writes {
                self.write_state(object, seq, op).await?;
            }
            seq = shown[0];
        }

        if stored.is_some() {
            self.0.migration.complete.borrow_mut().insert(object);
        }

        Ok(true)
    }

    /// Changes an object as if `seq` was the newest snapshot, unless it has seen that one.
    async fn write_state(&self, object: u64, seq: SnapId, op: Op) -> Result<(), Errno> {
        let op = Op { ops: [guard(seq, NOT_SEEN).ops, op.ops].concat(), ..op };
        self.renew_lease().await?;
        let mut request = self.0.data.borrow().request(self.object_name(object), op);
        let snaps = self.header().snaps.keys().rev().copied().filter(|s| *s <= seq).collect();
        request.snapc = SnapContext { seq, snaps };
        match self.note_fence(self.rados().ask(request).await.checked()) {
            Ok(_) | Err(Errno::ERANGE | Errno::ENOENT) => Ok(()),
            Err(e) => Err(e),
        }
    }
}

/// The operations that bring an object from one state to the next. `None`: it does not exist.
fn transition(old: Option<&Bytes>, new: Option<&Bytes>) -> Op {
    let (op, runs, new) = match (old, new) {
        (None, None) => return Op::write(),
        (Some(_), None) => return Op::write().remove(),
        (Some(old), Some(new)) => (Op::write(), changed_runs(old, new), new),
        (None, Some(new)) => {
            (Op::write().create(false).truncate(0), changed_runs(&vec![0; new.len()], new), new)
        }
    };

    runs.into_iter().fold(op, |op, (start, end, is_zero)| match is_zero {
        true if end == new.len() => op.truncate(start as u64),
        true => op.zero(start as u64, (end - start) as u64),
        false => op.write_at(start as u64, new.slice(start..end)),
    })
}
