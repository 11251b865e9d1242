//! Checkpoints: the index becomes durable, so that the journal behind it can be used again.
//!
//! 1. *Freeze*: all changes are noted by reference, at the boundary of a journal record. This takes a few ms
//!    at most.
//! 2. *Slices*: when the journal is durable up to the boundary, bytes in memory are written home, records go
//!    into the tree or its delta log, and finished pages are written. A slice is as large as the [`Schedule`]
//!    says, and the next one starts when it is written. Meanwhile transactions go on, and copy the parts that
//!    they change. The space map comes last.
//! 3. *Superblock*: when all of that is synced, the superblock is written and synced.
//! 4. *Install*: the new tree becomes the durable one. Units freed before the freeze are free now, and the
//!    journal is trimmed.
//!
//! A crash before the superblock is whole leaves the old checkpoint with its journal. Of what that refers to,
//! only units were overwritten that the journal replaces as a whole.

use crate::delta::NEW_UNITS_MAX;
use crate::device::{Dev, IoBatch, IoStep, Lane, UNIT_BYTES, UnitWrite};
use crate::index_changes::{IndexChanges, Item};
use crate::keys::{self, KeySpace};
use crate::node::{OmapLayer, UnitLocation};
use crate::overwrites::Scatter;
use crate::schedule::{Schedule, Urgency};
use crate::space::Space;
use crate::state::{Name, State};
use crate::superblock::Superblock;
use crate::tree::TreeError;
use crate::tree_write::{Ctx, TreeWriter, WriteError};
use bytes::Bytes;
use levels::StorageLevel;
use objstore::{CollId, CommitToken, Fetch};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;
use types::HObject;

/// Freed units (256 MiB) that are worth a checkpoint: new data then goes where old data was.
const FREED_UNITS_MAX: u64 = 65_536;
/// From this percentage of the way to commits that wait for it, a checkpoint runs at full speed.
const URGENT_PERCENT: u64 = 70;
/// The percentage of the journal that starts a checkpoint. While that runs on schedule the journal takes
/// nearly as much again, which must not make it urgent.
const JOURNAL_PERCENT: u64 = URGENT_PERCENT / 2;
/// Bytes written between syncs, so that the last sync is short.
const SYNC_BYTES: usize = 8 << 20;

/// Mirrors (4 MiB) that a hard disk gets together: their distant location costs two jumps.
const MIRRORS_MAX: usize = 1024;

/// What a durable checkpoint has made superfluous, and waits to be let go.
#[derive(Default)]
pub struct Retired {
    object_ids: Vec<u64>,
    gone: Vec<(KeySpace, HObject)>,
    layers: Vec<OmapLayer>,
    /// Keys whose deltas are in their leaves.
    folded: Vec<Bytes>,
}

/// What the next slice of a checkpoint writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// The pages of the next slice are fetched together, since the last one has missed.
    Prefetch,
    Index,
    SpaceMap,
    Superblock,
    Install,
}

/// A checkpoint under way.
pub struct Checkpoint {
    generation: u64,
    /// Complete when its turn has come.
    superblock: Superblock,
    journal_head: u64,
    phase: Phase,
    changes: IndexChanges,
    schedule: Schedule,
    fetch: Fetch,
    object_ids: Vec<u64>,
    gone: Vec<(KeySpace, HObject)>,
    unsynced: usize,
    holds_journal: bool,
    /// Transactions that become durable by this checkpoint instead of by the journal, and their data.
    absorbed: Vec<CommitToken>,
    absorbed_data: Vec<UnitWrite>,
    /// First units of the runs that the slice in flight writes for them.
    absorbed_runs: Vec<u64>,
    /// Chunks whose bytes in memory a clone has copied since the freeze. A replay from this checkpoint finds
    /// those bytes on the device, and shares them instead.
    pub cloned: BTreeSet<(u64, u32)>,
}

impl Checkpoint {
    /// True when the journal must wait for it.
    pub fn holds_commits(&self) -> bool {
        self.holds_journal
    }

    /// See [`Schedule::committed`].
    pub fn committed(&mut self, transactions: usize) {
        self.schedule.committed(transactions as u64);
    }

    fn has_space_map(&self) -> bool {
        self.superblock.level >= StorageLevel::V2
    }
}

impl State {
    /// True when memory or the journal ask for a checkpoint.
    pub fn checkpoint_due(&self) -> bool {
        self.want_checkpoint
            || (self.ring.head - self.ring.tail) * 100 > self.ring.size * JOURNAL_PERCENT
            || self.deferred_units * UNIT_BYTES > self.config.deferred_bytes_max
            || self.dirty_cost > self.config.dirty_bytes_max
            || self.space.pending_units() > FREED_UNITS_MAX
            || self.space.pending_bytes() > self.config.space_cache_bytes / 2
            || self.overwrites.kept >= self.config.in_place_units_max
            || self.is_tight()
    }

    /// True when changes in memory are twice what starts a checkpoint.
    pub fn congested(&self) -> bool {
        self.deferred_units * UNIT_BYTES > 2 * self.config.deferred_bytes_max
            || self.dirty_cost > 2 * self.config.dirty_bytes_max
    }

    /// True when somebody waits for the running checkpoint, or commits soon would.
    fn is_checkpoint_urgent(&self) -> bool {
        let percentages = [
            self.deferred_units * UNIT_BYTES * 50 / self.config.deferred_bytes_max,
            self.dirty_cost * 50 / self.config.dirty_bytes_max,
            (self.ring.head - self.ring.tail) * 100 / self.ring.size,
            // These block no commit, but meanwhile new data cannot go where old data was.
            self.space.pending_units() * 100 / FREED_UNITS_MAX,
        ];

        self.checkpoint.as_ref().is_some_and(|c| c.holds_journal)
            || self.want_checkpoint
            || self.io.is_checkpoint_awaited()
            || self.is_tight()
            || percentages.iter().any(|percent| *percent >= URGENT_PERCENT)
    }

    /// How the running checkpoint stands.
    pub fn checkpoint_urgency(&self) -> Option<Urgency> {
        let c = self.checkpoint.as_ref()?;
        let on_schedule = c.schedule.urgency(self.ring.head - c.journal_head);
        Some(if self.is_checkpoint_urgent() { Urgency::Behind } else { on_schedule })
    }

    /// Starts a checkpoint of all that was queued. The journal's record in flight may be a part of it;
    /// transactions that still wait become durable by the checkpoint.
    pub fn freeze(&mut self) {
        assert!(self.checkpoint.is_none());
        self.retire(usize::MAX);
        self.space.evict(self.config.space_cache_bytes);
        let mut absorbed = Vec::new();
        let mut absorbed_data = Vec::new();
        for w in self.waiting.drain(..) {
            absorbed.push(w.token);
            absorbed_data.extend(w.data);
        }
        self.waiting_bytes = 0;
        let scatter =
            self.overwrites.freeze(self.config.in_place_units_per_sec, self.config.in_place_credit());
        // What never reaches the journal could not be written again after a crash.
        self.give_up_homes(if absorbed.is_empty() { scatter } else { Scatter::All });
        let generation = self.cur;
        self.cur += 1;
        self.want_checkpoint = false;
        let plan = self.plan_deltas();
        self.freeze_need();
        self.frozen_need += plan.units();
        self.dirty_cost = 0;
        self.tidy.has_moved = false;
        self.waste.moved_units = 0;
        self.space.freeze();
        // A record may name the new space only when a superblock does.
        let grown = self.grow_to.take().inspect(|units| self.space.grow(&mut self.io, *units)).is_some();

        let mut object_ids = std::mem::take(&mut self.dirty_objects);
        object_ids.sort_unstable();
        object_ids.retain(|object_id| self.nodes.get(*object_id).is_some());
        object_ids.iter().for_each(|object_id| self.nodes.count_record(*object_id));
        let mut gone = std::mem::take(&mut self.dirty_names);
        gone.sort();
        gone.dedup();
        let with_map = self.superblock.level >= StorageLevel::V2;
        let mut items = self.freeze_colls();
        self.freeze_objects(generation, &object_ids, &gone, plan.logs, &mut items);
        items.extend((plan.folds > 0).then_some(Item::Fold(plan.folds)));
        if with_map {
            items.push_back(Item::Layout);
            items.extend(self.freeze_db());
            if !self.refs.in_tree {
                items.push_back(Item::Gone(vec![keys::REFS].into(), vec![keys::REFS + 1].into()));
            }
            let regions = self.refs.regions.iter().filter(|_| !planted!(self.config, LoseReferences));
            items.extend(regions.map(|(region, (extents, _))| Item::Region(*region, extents.clone())));
        }
        items.extend([Item::TrimLog, Item::AppendLog]);

        let work =
            self.deferred_units + items.iter().map(|item| item.entries(&self.tree.deltas)).sum::<u64>();
        self.checkpoint = Some(Box::new(Checkpoint {
            generation,
            superblock: Superblock {
                generation: self.superblock.generation + 1,
                data_units: self.space.units(),
                journal_pos: self.ring.pos,
                journal_seq: self.ring.seq,
                next_object_id: self.next_object_id,
                ..self.superblock.clone()
            },
            journal_head: self.ring.head,
            phase: Phase::Index,
            changes: IndexChanges::new(items, TreeWriter::new(self.tree.root.clone(), with_map)),
            schedule: Schedule::new(work, self.ring.head - self.ring.tail),
            fetch: Fetch::new(CollId::Meta),
            object_ids,
            gone,
            unsynced: 0,
            holds_journal: std::mem::take(&mut self.hold_journal) || grown || !absorbed.is_empty(),
            absorbed,
            absorbed_data,
            absorbed_runs: Vec::new(),
            cloned: BTreeSet::new(),
        }));
    }

    /// Sends bytes in memory to fresh units: those of `scatter`, and those whose homes a replay needs intact.
    fn give_up_homes(&mut self, scatter: Scatter) {
        let keep_intact = std::mem::take(&mut self.keep_intact);
        if !std::mem::take(&mut self.has_kept_homes)
            || (scatter == Scatter::Nothing && keep_intact.is_empty())
        {
            return;
        }

        for object_id in &self.dirty_objects {
            let Some(node) = self.nodes.get_mut(*object_id) else { continue };
            let all = scatter == Scatter::All || (scatter == Scatter::Unread && !node.will_read);
            for chunk in node.chunks.values_mut().filter_map(|slot| slot.chunk.as_mut()) {
                for i in chunk.mem_units().iter().map(|(i, _)| usize::from(*i)).collect::<Vec<_>>() {
                    if let Some(unit) =
                        chunk.location(i).unit().filter(|unit| all || keep_intact.contains(unit))
                    {
                        Rc::make_mut(chunk).set_location(i, UnitLocation::Hole);
                        self.space.free(unit);
                    }
                }
            }
        }
    }

    fn freeze_colls(&mut self) -> VecDeque<Item> {
        let now: BTreeMap<CollId, Bytes> = self.colls.iter().map(|(id, c)| (*id, c.to_value(*id))).collect();
        let before = std::mem::replace(&mut self.colls_written, now);
        let now = &self.colls_written;
        let ids: BTreeSet<&CollId> = before.keys().chain(now.keys()).collect();
        let changed = ids.into_iter().filter(|id| before.get(id) != now.get(id));
        changed.map(|id| Item::Pair(keys::coll(*id), now.get(id).cloned())).collect()
    }

    /// Appends the changes of omap, records and extents, in the order of their keys. With `logs_deltas`, the
    /// small ones are for the delta log.
    fn freeze_objects(
        &mut self,
        generation: u64,
        object_ids: &[u64],
        gone: &[(KeySpace, HObject)],
        logs_deltas: bool,
        items: &mut VecDeque<Item>,
    ) {
        let mut omap = Vec::new();
        let mut objects = Vec::new();
        let mut extents = Vec::new();
        for object_id in std::mem::take(&mut self.killed) {
            for (class, list) in [(keys::OMAP, &mut omap), (keys::CHUNK, &mut extents)] {
                let (first, end) = keys::object_range(class, object_id);
                list.push((object_id, Item::Gone(first, end)));
            }
        }

        for &object_id in object_ids {
            let node = self.node(object_id);
            if node.rec_gen == generation {
                let old = node.old_rec.take().filter(|_| logs_deltas);
                objects.push((node.space, node.oid.clone(), Some(node.rec.clone()), old));
            }

            for (idx, slot) in node.chunks.iter_mut().filter(|(_, s)| s.generation == generation) {
                let chunk = slot.chunk.clone();
                let plain = chunk.as_ref().filter(|chunk| chunk.is_plain());
                let is_small = plain.is_some_and(|chunk| chunk.changed().count_ones() <= NEW_UNITS_MAX);
                let is_delta = logs_deltas && slot.was_plain && is_small;
                slot.was_plain = plain.is_some();

                let read_soon = node.will_read;
                extents.push((object_id, Item::Chunk { object_id, idx, chunk, is_delta, read_soon }));
            }

            if !node.active.is_empty() {
                let layer = Rc::new(std::mem::take(&mut node.active));
                node.frozen = Some(layer.clone());
                for (first, last) in &layer.dels {
                    let end = last.as_ref().map_or_else(
                        || keys::object_range(keys::OMAP, object_id).1,
                        |l| keys::omap(object_id, l),
                    );
                    omap.push((object_id, Item::Gone(keys::omap(object_id, first), end)));
                }

                omap.push((object_id, Item::Omap { object_id, layer, after: None }));
            }

            node.in_tree = true;
        }

        for (space, oid) in gone {
            if matches!(self.names.get(space).and_then(|c| c.get(oid)), Some(Name::Gone(_))) {
                objects.push((*space, oid.clone(), None, None));
            }
        }

        omap.sort_by_key(|(object_id, _)| *object_id);
        objects.sort_by(|a, b| (a.0, &a.1).cmp(&(b.0, &b.1)));
        extents.sort_by_key(|(object_id, _)| *object_id);
        items.extend(omap.into_iter().map(|(_, item)| item));
        for (space, oid, rec, old) in objects {
            items.push_back(Item::Object { space, oid: Box::new(oid), rec, old });
        }
        items.extend(extents.into_iter().map(|(_, item)| item));
    }

    /// Starts a batch on the background lane.
    pub fn background_batch(&mut self, steps: Vec<IoStep>) -> IoBatch {
        let id = self.next_id;
        self.next_id += 1;
        self.background = Some(id);
        IoBatch::new(id, Lane::Background, steps)
    }

    /// The next slice of the checkpoint under way; `None` when there is none, or it waits for the journal or
    /// for reads.
    pub fn checkpoint_slice(&mut self) -> Option<IoBatch> {
        // The journal must have what is overwritten in place, and all that the superblock lets go.
        let ready = |c: &mut Box<Checkpoint>| {
            c.superblock.journal_seq <= self.durable_seq + 1 && !c.fetch.is_pending()
        };

        // On a hard disk each slice costs a jump, however short it is.
        let is_long = self.config.is_rotational || (self.checkpoint.is_some() && self.is_checkpoint_urgent());
        let mut c = self.checkpoint.take_if(ready)?;
        c.changes.work_max = c.schedule.next_slice(self.ring.head - c.journal_head, is_long);
        let before = self.units_for_pages();
        let steps = self.slice_steps(&mut c);

        // Pages that it has taken are no longer owed.
        self.frozen_need = self.frozen_need.saturating_sub(before.saturating_sub(self.units_for_pages()));
        let waits = c.fetch.is_pending();
        self.checkpoint = Some(c);

        match steps {
            Ok(steps) if steps.is_empty() && waits => None,
            Ok(steps) => Some(self.background_batch(steps)),
            Err(e) => {
                self.fail(e);
                None
            }
        }
    }

    fn slice_steps(&mut self, c: &mut Checkpoint) -> Result<Vec<IoStep>, WriteError> {
        if c.phase == Phase::Superblock {
            c.phase = Phase::Install;
            return Ok(c.superblock.write_steps());
        }

        let mut writes = std::mem::take(&mut c.absorbed_data);
        c.absorbed_runs = writes.iter().map(|w| w.unit).collect();
        if c.phase != Phase::SpaceMap {
            self.index_slice(c, &mut writes)?;
        }

        if c.phase == Phase::SpaceMap {
            self.space_map_slice(c, &mut writes);
        }

        c.unsynced += writes.iter().map(|w| w.bytes.len()).sum::<usize>();
        let mut steps = write_steps(writes);
        if c.unsynced >= SYNC_BYTES || c.phase == Phase::Superblock {
            c.unsynced = 0;
            steps.push(IoStep::Sync { dev: Dev::Data });
        }

        Ok(steps)
    }

    fn index_slice(&mut self, c: &mut Checkpoint, writes: &mut Vec<UnitWrite>) -> Result<(), WriteError> {
        let durable = self.tree.root.as_ref();
        let space = &mut self.space;
        let db = self.db.as_mut();
        let mut cx = Ctx { io: &mut self.io, durable, cache: &mut self.tree.cache, space, db };
        if c.phase == Phase::Prefetch {
            cx.io.begin_attempt(&c.fetch);
            c.changes.prefetch(&mut cx, &self.tree.deltas);
            if !cx.io.end_attempt(&mut c.fetch) {
                return Ok(());
            }
        }

        cx.io.begin_attempt(&c.fetch);
        let done = c.changes.slice(&mut cx, &mut self.tree.deltas, writes);
        c.phase = if cx.io.end_attempt(&mut c.fetch) { Phase::Index } else { Phase::Prefetch };
        if done != Err(WriteError::Tree(TreeError::NotCached)) {
            done?;
        }

        c.schedule.advance(c.changes.work());
        if c.changes.work() > 0 {
            c.fetch = Fetch::new(CollId::Meta);
        }

        let with_map = c.has_space_map();
        let writer = &mut c.changes.writer;
        if c.changes.items.is_empty() {
            c.superblock.root = writer.finish(&mut cx)?;
            c.superblock.omap_bytes = self.omap_bytes.saturating_add_signed(writer.omap_delta);
            c.superblock.index_units = self.index_units.saturating_add_signed(writer.units_delta);
            c.superblock.mirror_units = self.mirror_units.saturating_add_signed(writer.mirror_delta);
            c.phase = if with_map { Phase::SpaceMap } else { Phase::Superblock };
            if with_map {
                self.db.iter_mut().chain([&mut self.space]).for_each(Space::begin_map);
            }
        } else {
            writer.settle(&mut cx, &c.changes.at)?;
        }

        writes.append(&mut writer.out);
        if !self.config.is_rotational || writer.mirrors.len() >= MIRRORS_MAX || c.changes.items.is_empty() {
            writes.append(&mut writer.mirrors);
        }

        Ok(())
    }

    fn space_map_slice(&mut self, c: &mut Checkpoint, writes: &mut Vec<UnitWrite>) {
        if planted!(self.config, StaleSpaceMap) && self.space.is_stored() {
            c.phase = Phase::Superblock;
            return;
        }

        let before = writes.len();
        let mut is_done = |space: &mut Space| space.map_slice(&mut self.io, &mut c.fetch, writes);
        if self.db.as_mut().is_none_or(&mut is_done) && is_done(&mut self.space) {
            c.superblock.db = self.finish_db_checkpoint(writes);
            let (directory, of_directory) = self.space.directory_writes(self.superblock.space_map);
            writes.extend(of_directory);
            (c.superblock.space_map, c.phase) = (Some(directory), Phase::Superblock);
        }

        if writes.len() > before {
            c.fetch = Fetch::new(CollId::Meta);
        }
    }

    /// A batch of the background lane has ended: it may have been a slice.
    pub fn slice_done(&mut self) {
        let Some(mut c) = self.checkpoint.take() else { return };
        for run in c.absorbed_runs.drain(..) {
            self.unwritten.remove(&run);
        }

        for page in c.changes.writer.pinned.drain(..) {
            self.tree.cache.unpin(page);
        }

        for h in c.changes.homed.drain(..) {
            if c.cloned.contains(&(h.object_id, h.idx)) {
                self.keep_intact.insert(h.unit);
            }

            let live = self.nodes.get_mut(h.object_id).and_then(|n| n.chunks.get_mut(h.idx));
            let same = |b: &Bytes| b.as_ptr() == h.bytes.as_ptr() && b.len() == h.bytes.len();
            let home = h.in_place.then_some(h.unit);
            match live.and_then(|s| s.chunk.as_mut()) {
                Some(chunk) if chunk.mem(h.i).is_some_and(same) && chunk.location(h.i).unit() == home => {
                    let chunk = Rc::make_mut(chunk);
                    chunk.set_mem(h.i, None);
                    chunk.set_location(h.i, UnitLocation::Disk(h.unit, h.crc));
                    self.deferred_units -= 1;
                }
                // Changed or gone since. A fresh unit is known to this checkpoint alone.
                _ if h.in_place => {}
                _ => self.space.free(h.unit),
            }
        }

        if c.phase == Phase::Install {
            self.install(*c);
        } else {
            self.checkpoint = Some(c);
        }
    }

    fn install(&mut self, c: Checkpoint) {
        if c.has_space_map() {
            self.refs.install(c.generation);
        }

        self.db.iter_mut().chain([&mut self.space]).for_each(|space| space.install(c.has_space_map()));
        self.tree.root.clone_from(&c.superblock.root);
        self.installed = c.generation;
        self.omap_bytes = c.superblock.omap_bytes;
        self.index_units = c.superblock.index_units;

        self.mirror_units = c.superblock.mirror_units;
        self.superblock = c.superblock;
        self.ring.tail = c.journal_head;
        self.frozen_need = 0;
        let folded = c.changes.folded;
        self.retired = Retired { object_ids: c.object_ids, gone: c.gone, layers: Vec::new(), folded };
        self.commits.extend(c.absorbed);
        self.io.checkpoint_ended();
    }

    /// Lets go of some of what the last checkpoint made superfluous; all at once would take milliseconds.
    /// False when nothing is left.
    pub fn retire(&mut self, mut steps: usize) -> bool {
        while steps > 0 {
            steps -= 1;
            if let Some((start, n)) = self.space.release_one().or_else(|| self.db.as_mut()?.release_one()) {
                self.tree.cache.remove_range(start, start + u64::from(n));
            } else if let Some(object_id) = self.retired.object_ids.pop() {
                let layer = self.nodes.get_mut(object_id).and_then(|node| node.frozen.take());
                self.retired.layers.extend(layer.and_then(|l| Rc::try_unwrap(l).ok()));
            } else if let Some((space, oid)) = self.retired.gone.pop() {
                let Some(names) = self.names.get_mut(&space) else { continue };
                if matches!(names.get(&oid), Some(Name::Gone(g)) if *g <= self.installed) {
                    names.remove(&oid);
                }
                if names.is_empty() {
                    self.names.remove(&space);
                }
            } else if let Some(key) = self.retired.folded.pop() {
                self.tree.deltas.forget(&key);
            } else if let Some(layer) = self.retired.layers.last_mut() {
                if layer.map.pop_first().is_none() {
                    self.retired.layers.pop();
                }
            } else {
                return false;
            }
        }

        true
    }
}

/// Writes of units, neighbours of a kind joined into one step.
pub fn write_steps(mut writes: Vec<UnitWrite>) -> Vec<IoStep> {
    writes.sort_by_key(|w| w.unit);
    let mut steps: Vec<IoStep> = Vec::new();
    let mut next = 0;
    for UnitWrite { unit, bytes, read_soon } in writes {
        let units = bytes.len() as u64 / UNIT_BYTES;
        match steps.last_mut() {
            Some(IoStep::Write { bufs, read_soon: kind, .. }) if next == unit && *kind == read_soon => {
                bufs.push(bytes);
            }
            _ => steps.push(IoStep::Write {
                dev: Dev::Data,
                off: unit * UNIT_BYTES,
                bufs: vec![bytes],
                read_soon,
            }),
        }

        next = unit + units;
    }

    steps
}
