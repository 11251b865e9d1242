//! [`MemoryStore`]: a member's store for simulations. It stands in for the one of crate `raft-group`.

use crate::{Input, Packer, Part, PartRequest, Stored, Sum, Write};
use bytes::Bytes;
use quorum::{Loaded, NodeId, Persist, joiner_meta};
use std::collections::BTreeMap;

/// The durable part of a simulated member.
#[derive(Clone, Debug, Default)]
pub struct MemoryStore {
    meta: Bytes,
    entries: BTreeMap<u64, Bytes>,
    /// Another member's state, while it is on its way.
    staged: Stored,
    /// The index of the last entry that `keys` holds; 0 until the member has founded or joined.
    pub applied: u64,
    /// The machine's state.
    pub keys: Stored,
    /// This member may found the quorum.
    pub may_found: bool,
    /// This member has learned that it was removed.
    pub is_retired: bool,
}

fn sum(keys: &Stored) -> Sum {
    let mut sum = Sum::default();
    keys.iter().for_each(|(k, v)| sum.add(k, v));
    sum
}

impl MemoryStore {
    /// The store of a member that has taken no part yet.
    pub fn new(id: NodeId, keys: Stored, may_found: bool) -> MemoryStore {
        MemoryStore { meta: joiner_meta(id), keys, may_found, ..MemoryStore::default() }
    }

    /// What a process reads at its start.
    pub fn open(&mut self) -> Loaded {
        self.staged.clear();
        let entries = self.entries.values().cloned().collect();
        Loaded { meta: self.meta.clone(), entries, applied: self.applied }
    }

    /// The index of the last entry that it holds, in its log or in its state.
    pub fn last_index(&self) -> u64 {
        self.entries.last_key_value().map_or(self.applied, |(index, _)| *index)
    }

    /// Makes a write durable, and gives the reports for the member.
    pub fn write<C, E>(&mut self, write: &Write) -> Vec<Input<C, E>> {
        match write {
            Write::Persist(p) => {
                self.persist(p);
                let restored = p.snapshot.map(|_| Input::Restored(self.keys.clone()));
                return restored.into_iter().chain([Input::Persisted(p.token)]).collect();
            }
            Write::Apply(index, batch) => {
                for (key, value) in &batch.changes {
                    match value {
                        Some(value) => self.keys.insert(key.clone(), value.clone()),
                        None => self.keys.remove(key),
                    };
                }
                self.applied = *index;
                return vec![Input::Applied(*index)];
            }
            Write::Stage(s) => {
                if s.first {
                    self.staged.clear();
                }
                self.staged.extend(s.records.iter().cloned());
                return vec![Input::Staged(s.transfer, s.last.then(|| sum(&self.staged)))];
            }
            Write::DropStaged => self.staged.clear(),
            Write::Found(meta) => (self.meta, self.applied, self.may_found) = (meta.clone(), 1, false),
            Write::GiveUpFounding => self.may_found = false,
            Write::Retire => self.is_retired = true,
            Write::Scrub(round) => return vec![Input::Scrubbed(*round, Ok(sum(&self.keys)))],
            // A simulation replaces the store itself.
            Write::MarkDamaged(_) => {}
        }

        Vec::new()
    }

    fn persist(&mut self, p: &Persist) {
        if let Some(index) = p.snapshot {
            self.keys = std::mem::take(&mut self.staged);
            (self.applied, self.may_found) = (index, false);
            self.entries.clear();
        }

        if let Some(from) = p.delete_from {
            self.entries.retain(|i, _| *i < from);
        }

        self.entries.extend(p.put.iter().cloned());
        if let Some(to) = p.delete_to {
            self.entries.retain(|i, _| *i > to);
        }

        self.meta = p.meta.clone();
    }

    /// Opens a view for [`crate::Output::OpenView`], and gives the report for the member.
    pub fn view<C, E>(&self, transfer: u64) -> (MemoryView, Input<C, E>) {
        let report = Input::Viewed { transfer, index: self.applied, sum: sum(&self.keys) };
        (MemoryView { transfer, keys: self.keys.clone() }, report)
    }
}

/// The state of a [`MemoryStore`] as it is offered to other members.
#[derive(Clone, Debug)]
pub struct MemoryView {
    transfer: u64,
    keys: Stored,
}

impl MemoryView {
    /// A piece of at most `bytes`; nothing if another view is requested.
    pub fn part(&self, want: PartRequest, bytes: usize) -> Option<Part> {
        (want.transfer == self.transfer).then(|| {
            let from = want.from.key.clone();
            let mut packer = Packer::new(want, bytes);
            let _ = self.keys.range(from..).all(|(k, v)| packer.add(k, v));
            packer.finish()
        })
    }
}
