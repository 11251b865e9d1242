//! An object's [`History`], and the [`Plan`] that gives a copy the same one.

use super::error::CopyError;
use rados_core::op::{self, Listed};
use rados_core::{Op, Pool, Rados};
use std::collections::BTreeSet;
use types::{Errno, SnapId};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct SnapClone {
    pub id: SnapId,
    /// The snapshots that see it, newest first. It is never empty.
    pub snaps: Vec<SnapId>,
}

/// An object's snap set. The default is that of an object that does not exist.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct History {
    /// Snapshots above this see the head. The others see a clone, or nothing.
    pub seq: SnapId,
    /// Oldest first.
    pub clones: Vec<SnapClone>,
    /// The head's version. A whiteout has none.
    pub head: Option<u64>,
}

impl History {
    /// `pool` has the object's namespace and locator.
    pub async fn read<R: Rados>(pool: &Pool<R>, object: &Listed) -> Result<History, CopyError> {
        let failed = |errno| CopyError::read(pool.id, object, errno);
        let answer =
            match pool.at(SnapId::SNAPDIR).operate(object.name.clone(), Op::read().list_snaps()).await {
                Err(Errno::ENOENT) => return Ok(History::default()),
                answer => answer.map_err(failed)?,
            };
        let (states, seq) = op::clones(&answer.output(0)).map_err(failed)?;

        let mut history = History { seq, ..History::default() };
        for mut state in states {
            if state.id == SnapId::HEAD {
                history.head = Some(answer.user_version);
            } else if !state.snaps.is_empty() {
                state.snaps.sort_unstable_by(|a, b| b.cmp(a));
                history.clones.push(SnapClone { id: state.id, snaps: state.snaps });
            }
        }
        Ok(history)
    }

    /// The history as it will be when these snapshots are trimmed.
    pub fn without(mut self, is_removed: impl Fn(SnapId) -> bool) -> History {
        for clone in &mut self.clones {
            clone.snaps.retain(|snap| !is_removed(*snap));
        }
        self.clones.retain(|clone| !clone.snaps.is_empty());
        self
    }

    pub fn head_only(self) -> History {
        History { head: self.head, ..History::default() }
    }

    fn snaps(&self) -> BTreeSet<SnapId> {
        self.clones.iter().flat_map(|clone| &clone.snaps).copied().collect()
    }

    /// The snapshots of a copy's clones that this history has lost. Only their removal does that.
    pub fn lost_since(&self, copy: &History) -> BTreeSet<SnapId> {
        &copy.snaps() - &self.snaps()
    }
}

/// What a target needs to get the history of its source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Plan {
    /// It has the clones and the `seq`. The heads may differ in their contents.
    SameHistory,
    /// These clones are made in order, and then the head.
    Extend(Vec<SnapClone>),
    /// The source was deleted and created anew with an older `seq`, which only a deletion can lower.
    Recreate,
    /// The same, but the target's clones must be trimmed first.
    AwaitTrim,
}

impl Plan {
    pub fn of(source: &History, target: &History) -> Plan {
        let present = target.snaps();
        let is_missing = |clone: &&SnapClone| !clone.snaps.iter().all(|snap| present.contains(snap));
        let missing: Vec<SnapClone> = source.clones.iter().filter(is_missing).cloned().collect();

        // The `seq` of a whiteout decides no read.
        let is_ahead = missing.iter().flat_map(|clone| &clone.snaps).any(|snap| *snap <= target.seq)
            || (source.head.is_some() && target.seq > source.seq);
        if is_ahead {
            let can_be_deleted = target.clones.is_empty() && target.head.is_some();
            return if can_be_deleted { Plan::Recreate } else { Plan::AwaitTrim };
        }

        let has_same_head = match (source.head, target.head) {
            (Some(_), Some(_)) => source.seq == target.seq,
            (None, None) => true,
            _ => false,
        };
        if missing.is_empty() && has_same_head { Plan::SameHistory } else { Plan::Extend(missing) }
    }
}
