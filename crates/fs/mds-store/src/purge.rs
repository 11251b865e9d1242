//! Purging: a stray goes into the purge queue, then out of its directory. The queue removes the objects in
//! its time.
//!
//! A crash between the two leaves the stray, which is queued again. Removing an object twice does no harm.

use crate::io::LogWrite;
use crate::output::{Failure, Seq};
use crate::state::{Job, JobKind, Store};
use fs_types::stored::{PurgeAction, PurgeItem};
use fs_types::{ClientRanges, Frag, Ino, Layout};
use types::SnapId;

/// Strays that one event removes.
const DESTROYED_PER_EVENT: usize = 256;
/// Stock delegates 500 numbers to a client by default; more than this is damage.
const DELEGATED_MAX: usize = 1 << 16;
/// The size of a plain file's item with its frame.
const ITEM_BYTES: u64 = 101;

impl Store {
    /// Removes a stray that is not truncating, with all its objects. From now on it cannot be found.
    pub fn purge(&mut self, ino: Ino) {
        let Some(node) = self.node(ino).filter(|node| node.is_stray() && !node.is_truncating()) else {
            return;
        };
        let action = if node.inode().mode.is_dir() { PurgeAction::PurgeDir } else { PurgeAction::PurgeFile };
        let item = self.purge_item(ino, action);

        // Many files live for a moment, and never get an object.
        if node.unstored && item.size == 0 {
            self.purge.accepted.push((ino, action));
        } else {
            self.enqueue(&item);
        }

        // Nothing of it may be written any more, or its objects would come back.
        self.cache.clear_directory(ino);
        self.cache.backtrace_stored(ino, Seq(u64::MAX));
        self.cache.unaccounted.remove(&ino);
        self.cache.writers.remove(&ino);
        self.cache.cached_mut(ino).purging = true;
    }

    /// Removes the present data of a stray file that snapshots still need, and then sets its size to 0.
    pub fn purge_data(&mut self, ino: Ino) {
        if self.node(ino).is_some_and(|node| node.is_stray() && node.inode().mode.is_file()) {
            let item = self.purge_item(ino, PurgeAction::TruncateFile);
            if item.size > 0 && self.purge.emptying.insert(ino) {
                let node = self.cache.cached_mut(ino);
                node.holds += 1;
                // The first object stays, though the size will be 0.
                node.unstored = false;
                self.enqueue(&item);
            }
        }
    }

    fn purge_item(&self, ino: Ino, action: PurgeAction) -> PurgeItem {
        let node = self.cache.cached(ino);
        let inode = node.inode();
        let item = PurgeItem { action, ino, stamp: self.now, ..PurgeItem::default() };
        if inode.mode.is_dir() {
            return PurgeItem { frag_tree: node.frag_tree().clone(), ..item };
        }

        // A truncation leaves empty objects behind.
        let size = inode.size.max(inode.max_size_ever).max(inode.client_ranges.max_size());
        PurgeItem {
            size: if inode.mode.is_file() { size } else { 0 },
            layout: (*inode.layout).clone(),
            old_pools: inode
                .rare
                .old_pools
                .iter()
                .copied()
                .filter(|pool| *pool != inode.layout.pool)
                .collect(),
            snap_context: self.snap_context(ino),
            ..item
        }
    }

    fn enqueue(&mut self, item: &PurgeItem) {
        self.purge.log.append(item);
        self.purge.queued.push_back((self.purge.log.write_pos, item.ino, item.action));
    }

    /// Moves an item that the OSDs refused to the tail, so that the queue can be trimmed behind it.
    pub(crate) fn requeue_purge(&mut self, pos: u64, item: &PurgeItem) {
        self.purge.log.append(item);
        self.purge.requeued.push_back((self.purge.log.write_pos, pos));
    }

    /// Queues the first objects of the numbers that stock's MDS had delegated to clients that died.
    pub(crate) fn purge_delegated(&mut self) {
        let layout = Layout::in_pool(self.default_pool());
        let delegated = std::mem::take(&mut self.replay.delegated);
        for ino in
            delegated.iter().flat_map(|(start, len)| start..start.saturating_add(len)).take(DELEGATED_MAX)
        {
            let action = PurgeAction::PurgeFile;
            let size = layout.period();
            let layout = layout.clone();
            if self.cache.node(Ino(ino)).is_none() {
                self.purge.log.append(&PurgeItem {
                    action,
                    ino: Ino(ino),
                    size,
                    layout,
                    ..PurgeItem::default()
                });
            }
        }
    }

    pub(crate) fn purge_backlog(&self) -> u64 {
        self.purge.log.write_pos.saturating_sub(self.purged_up_to()).div_ceil(ITEM_BYTES)
    }

    /// The position of the first item that is not done.
    pub(crate) fn purged_up_to(&self) -> u64 {
        self.purge.running.first().copied().unwrap_or(self.purge.reader.pos)
    }

    pub(crate) fn purge_queue_written(&mut self, write: LogWrite) {
        let purge = &mut self.purge;
        purge.log.written(write);
        let durable = purge.queued.partition_point(|(end, ..)| *end <= purge.log.safe_pos);
        purge.accepted.extend(purge.queued.drain(..durable).map(|(_, ino, action)| (ino, action)));

        let durable = purge.requeued.partition_point(|(end, _)| *end <= purge.log.safe_pos);
        for (_, pos) in purge.requeued.drain(..durable) {
            purge.running.remove(&pos);
        }
    }

    /// Journals the end of the strays that the queue has taken.
    pub(crate) fn drop_accepted(&mut self) {
        for accepted in std::mem::take(&mut self.purge.accepted).chunks(DESTROYED_PER_EVENT) {
            let mut txn = self.begin("purge_stray", self.now);
            for &(ino, action) in accepted {
                if action == PurgeAction::TruncateFile {
                    txn.store.purge.emptying.remove(&ino);
                    txn.store.cache.release(ino);
                } else {
                    txn.destroy(ino);
                }
            }

            for &(ino, _) in accepted {
                if txn.node(ino).is_some() {
                    let inode = txn.inode_mut(ino);
                    (inode.size, inode.max_size_ever, inode.client_ranges) = (0, 0, ClientRanges::default());
                }
            }

            txn.commit();
        }
    }

    pub(crate) fn step_purge(&mut self) -> Result<(), Failure> {
        self.purge.log.step(&mut self.io);
        while self.purge.in_flight < self.config.limits.purge_ops {
            let undecodable = |e| Failure::undecodable("an item of the purge queue", e);
            let Some((pos, entry)) = self.purge.reader.next().map_err(undecodable)? else {
                self.purge.reader.request(&self.purge.log, &mut self.io, self.purge.log.safe_pos);
                break;
            };
            self.start_purge(pos, denc::from_bytes(&entry).map_err(undecodable)?);
        }

        Ok(())
    }

    fn start_purge(&mut self, pos: u64, item: PurgeItem) {
        let PurgeItem { action, ino, size, layout, old_pools, mut snap_context, frag_tree, .. } =
            item.clone();
        let mut objects = 0..layout.object_count(size);
        let mut others = Vec::new();
        match action {
            PurgeAction::PurgeFile => {
                // The backtrace is in the default namespace, whatever the layout says.
                others.extend((size == 0 || !layout.namespace.is_empty()).then_some((layout.pool, 0)));
                others.extend(old_pools.into_iter().map(|pool| (pool, 0)));
                // `purge_data` leaves an empty first object in the layout's namespace.
                if !layout.namespace.is_empty() {
                    objects.end = objects.end.max(1);
                }
            }
            PurgeAction::TruncateFile => {}
            PurgeAction::PurgeDir => {
                let frags = frag_tree.leaves().filter(|frag| *frag != Frag::ROOT).chain([Frag::ROOT]);
                others.extend(frags.map(|frag| (self.config.metadata_pool, frag.0.into())));
                (objects, snap_context.seq, snap_context.snaps) = (0..0, SnapId(0), Vec::new());
            }
            _ => return,
        }

        self.purge.running.insert(pos);
        let kind = JobKind::Purge { pos, item: Box::new(item) };
        self.start_job(Job { snap_context, others, ..Job::new(kind, ino, layout, objects) });
    }
}
