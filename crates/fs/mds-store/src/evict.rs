//! Eviction: a hand goes round the inodes in the order of their numbers, and drops what is clean and not used
//! lately.
//!
//! That costs no list and no work for a use. The hand's pace follows that of the inserts, so a cache full of
//! pinned inodes costs a bounded amount of work for each step.

use crate::cache::{Cache, RECENT};
use crate::directory::{Dentry, Directory, Key, Link};
use crate::node::Node;
use crate::output::Seq;
use fs_types::Ino;
use types::SnapId;

/// Inodes that the hand visits for each insert or use, and for each tick of the store.
const VISITS_PER_USE: u64 = 16;
const VISITS_PER_TICK: u64 = 16_384;

impl Cache {
    /// Lets what was used lately age in an idle cache too: within a few seconds, if it is far above `target`.
    pub fn age(&mut self, target: u64) {
        let crowded = self.bytes() / 9 > target / 8;
        let steps = RECENT / 8 + if crowded { self.counts.dentries / 32 } else { 0 };
        self.clock.set(self.clock.get() + steps);
        self.hand.1 += steps;
        self.spare_visits = VISITS_PER_TICK;
    }

    /// Evicts down to `target` bytes. Only inodes whose last event is before `journaled_before` go.
    pub fn evict(&mut self, target: u64, journaled_before: Seq) {
        let uses = self.clock.get() - std::mem::replace(&mut self.hand.1, self.clock.get());
        let mut visits = (std::mem::take(&mut self.spare_visits) + uses * VISITS_PER_USE)
            .min(2 * self.nodes.count() as u64);

        // So much stays whatever its size: the cache shrinks by at most half in one round.
        let recent = RECENT.max(self.counts.dentries / 2);
        let used_before = self.clock.get().saturating_sub(recent);
        while visits > 0 && self.bytes() > target {
            let next = [self.hand.0, Ino(0)].into_iter().find_map(|from| self.nodes.keys_from(from).next());
            let Some(ino) = next else { return };
            self.hand.0 = Ino(ino.0.wrapping_add(1));
            visits -= 1;
            self.evict_names(ino, used_before);

            let node = self.cached(ino);
            if node.journaled < journaled_before && self.may_evict(node, used_before) {
                let dir = node.parent;
                let key = node.key(SnapId::HEAD);
                self.remove(ino, SnapId::HEAD);
                self.evict_name(dir, &key);
            }
        }
    }

    fn may_evict(&self, node: &Node, used_before: u64) -> bool {
        let idle = |directory: &Directory| {
            let fragments = &directory.fragments;
            directory.is_empty()
                && directory.loading.is_empty()
                && fragments.iter().all(|f| f.dirty == Seq::NONE && f.is_settled() && f.listed < used_before)
        };

        node.pins == 0
            && node.holds == 0
            && node.used.get() < used_before
            && node.dirty_backtrace == Seq::NONE
            && node.parent != Ino::MDS_DIR
            && node.inode().client_ranges.is_empty()
            && !node.is_truncating()
            && !node.purging
            && node.directory.as_deref().is_none_or(idle)
            && self.directory(node.parent).is_some_and(|parent| {
                let dentry = parent.find(node.hash, &node.name, SnapId::HEAD);
                dentry.is_some_and(|dentry| may_leave(parent, node.hash, dentry, used_before))
            })
    }

    /// Evicts those names of a directory that the hand does not reach through a head inode.
    fn evict_names(&mut self, dir: Ino, used_before: u64) {
        let Some(directory) = self.directory(dir) else { return };
        let unused = |dentry: &Dentry| match dentry.link {
            // A writer may still flush its state into an old version.
            Link::Primary(ino, _) => {
                dentry.last != SnapId::HEAD && self.node(ino).is_none_or(|n| n.pins == 0)
            }
            _ => true,
        };

        let victims: Vec<(Key, Link)> = directory
            .iter()
            .filter(|(_, dentry)| unused(dentry) && dentry.used < used_before)
            .filter(|(hash, dentry)| may_leave(directory, *hash, dentry, used_before))
            .map(|(hash, dentry)| (dentry.key(hash), dentry.link))
            .collect();

        for (key, link) in victims {
            match link {
                Link::Null => self.remove_name(dir, &key),
                Link::Primary(ino, _) => {
                    self.remove(ino, key.last);
                    self.evict_name(dir, &key);
                }
                Link::Remote(..) | Link::Damaged => self.evict_name(dir, &key),
            }
        }

        let Some(directory) = self.nodes.get_mut(dir).and_then(|node| node.directory.as_mut()) else {
            return;
        };

        if directory.is_empty() {
            for fragment in directory.fragments.iter_mut().filter(|fragment| !fragment.is_complete()) {
                self.counts.set_evicted(fragment, None);
            }
        }
    }

    pub fn evict_name(&mut self, dir: Ino, key: &Key) {
        self.remove_name(dir, key);
        let (fragment, counts) = self.fragment_and_counts(dir, key.hash);
        if fragment.evicted.as_mut().is_some_and(|evicted| evicted.insert(key.hash)) {
            counts.evicted_hashes += 1;
        }
    }
}

fn may_leave(directory: &Directory, hash: u32, dentry: &Dentry, used_before: u64) -> bool {
    dentry.dirty == Seq::NONE
        && !directory.is_loading(hash)
        && directory.fragment(hash).is_none_or(|fragment| fragment.listed < used_before)
}
