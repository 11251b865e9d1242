//! Splitting a fragment in eight, and ending the splits and merges that a replay found unfinished.
//!
//! Stock freezes a fragment while it writes the new objects. Here the prepare carries all names as dirty
//! ones, and the commit follows it at once. So nobody waits, and an ordinary checkpoint writes the new
//! objects.

use crate::cache::FILE_BYTES;
use crate::directory::{Key, Link};
use crate::io::{Purpose, request};
use crate::output::{Failure, Miss, Seq};
use crate::state::{Refragment, Store};
use crate::txn::Txn;
use bytes::Bytes;
use denc::{Decoder, Features};
use fs_types::event::{self, Event, FragmentOp, FragmentRollback, MetaBlob};
use fs_types::{DirFrag, FileType, Fnode, Frag, FragStat, Ino, NestStat};
use rados_core::Op;
use types::SnapId;

/// Stock's `mds_bal_split_bits`.
const SPLIT_BITS: u32 = 3;
/// A fragment is loaded and journaled whole, which takes several times its size for a moment. So it may be
/// only this part of the cache.
const FRAGMENTS_IN_CACHE: u64 = 32;
/// No cache is so small that fewer names are worth a split.
const SPLIT_SIZE_MIN: u64 = 1000;

impl Store {
    fn split_size(&self) -> u64 {
        let limits = &self.config.limits;
        limits.split_size.min(SPLIT_SIZE_MIN.max(limits.cache_bytes / FILE_BYTES / FRAGMENTS_IN_CACHE))
    }

    /// Notes a fragment that has grown too large. Stock's MDS cannot open a root that is split.
    pub(crate) fn consider_split(&mut self, at: DirFrag) {
        let too_large = self.cache.fragment(at).is_some_and(|f| f.len() > self.split_size());
        if too_large && !at.ino.is_base() && at.frag.bits() + SPLIT_BITS <= 24 {
            self.splits.wanted.insert(at);
        }
    }

    pub(crate) fn step_splits(&mut self) {
        // One at a time, since siblings become too large together.
        while self.splits.unfinished.is_empty()
            && let Some(at) = self.splits.wanted.pop_first()
        {
            let Some(fragment) = self.cache.fragment(at) else { continue };
            if self.node(at.ino).is_none_or(|dir| dir.is_stray()) || fragment.len() <= self.split_size() {
                continue;
            }

            // A rollback goes back to the old object, so there must be one.
            let has_object = fragment.stored || fragment.dirty == Seq::NONE;
            if !has_object && fragment.since.is_some() && self.checkpoint.writes == 0 {
                self.write_fragment(at);
            }

            match self.load_fragment(at.ino, at.frag.first()) {
                Ok(_) if has_object => self.split(at),
                Ok(_) | Err(Miss::Wait(_)) => {
                    self.splits.wanted.insert(at);
                    break;
                }
                Err(Miss::Damaged) => {}
            }
        }
    }

    /// What a fragment's cached names add up to. The times are not set.
    pub(crate) fn sums(&self, dir: Ino, frag: Frag) -> (FragStat, NestStat) {
        let mut fragstat = FragStat::default();
        let mut rstat = NestStat::default();
        for (_, dentry) in self.cache.names(dir, frag).filter(|(_, dentry)| dentry.last == SnapId::HEAD) {
            match dentry.link {
                Link::Primary(_, FileType::Dir) | Link::Remote(_, FileType::Dir) => fragstat.subdirs += 1,
                Link::Null => {}
                _ => fragstat.files += 1,
            }
            if let Link::Primary(ino, _) = dentry.link {
                rstat.add_delta(&self.cache.cached(ino).inode().accounted_rstat, &NestStat::default());
            }
        }

        (fragstat, rstat)
    }

    fn split(&mut self, at: DirFrag) {
        let dir = at.ino;
        let names: Vec<(Key, Link)> =
            self.cache.names(dir, at.frag).map(|(hash, d)| (d.key(hash), d.link)).collect();

        // What cannot be read cannot be moved. It stays for a repair tool.
        if names.iter().any(|(_, link)| *link == Link::Damaged) {
            return;
        }

        let now = self.now;
        let bits = SPLIT_BITS as i32;
        let mut txn = self.begin("split", now);
        txn.settle(at);
        txn.headers.remove(&at);

        let old = txn.store.cache.fragment_mut(dir, at.frag.first()).fnode;
        for (key, link) in names {
            if link == Link::Null {
                txn.store.cache.remove_name(dir, &key);
            } else {
                txn.names.insert((dir, key));
            }
        }

        txn.touch(dir).record.rare.frag_tree.split(at.frag, SPLIT_BITS);
        txn.store.cache.follow_frag_tree(dir);
        let parts: Vec<DirFrag> = at.frag.split(SPLIT_BITS).map(|frag| DirFrag { ino: dir, frag }).collect();
        for part in &parts {
            let (FragStat { files, subdirs, .. }, sums) = txn.sums(dir, part.frag);
            let fragstat = FragStat { files, subdirs, ..old.fragstat };
            let rstat =
                NestStat { version: old.rstat.version, rctime: old.rstat.rctime.max(sums.rctime), ..sums };

            let old_names =
                txn.cache.names(dir, part.frag).filter(|(_, d)| d.last != SnapId::HEAD).count() as u64;
            let fragment = txn.store.cache.fragment_mut(dir, part.frag.first());
            fragment.fnode =
                Fnode { fragstat, accounted_fragstat: fragstat, rstat, accounted_rstat: rstat, ..old };
            fragment.old_names = old_names;
            txn.add_fragment(*part);
        }

        let rollback = denc::to_bytes(&FragmentRollback { fnode: old }, Features::ALL);
        txn.commit_as(&mut |blob| {
            let old_frags = vec![at.frag];
            let rollback = rollback.clone();
            Event::Fragment(event::Fragment {
                old_frags,
                rollback,
                ..step(FragmentOp::Prepare, at, bits, blob)
            })
        });

        self.submit_step(FragmentOp::Commit, at, bits);
        let segment = self.segment();
        self.remove_replaced(
            at,
            Refragment { bits, segment, old_frags: vec![at.frag], rollback: None, removals: 0 },
        );
        parts.into_iter().for_each(|part| self.consider_split(part));
    }

    fn submit_step(&mut self, op: FragmentOp, base: DirFrag, bits: i32) {
        self.submit(&Event::Fragment(event::Fragment {
            stamp: self.now,
            ..step(op, base, bits, MetaBlob::default())
        }));
    }

    fn remove_replaced(&mut self, base: DirFrag, mut refragment: Refragment) {
        let tree = self.cache.node(base.ino).map(|dir| dir.frag_tree().clone());
        for frag in
            refragment.old_frags.iter().filter(|frag| tree.as_ref().is_none_or(|tree| !tree.is_leaf(**frag)))
        {
            // The first object also holds the directory's backtrace.
            let op = if *frag == Frag::ROOT { Op::write().omap_clear() } else { Op::write().remove() };
            let object = self.metadata_object(DirFrag { ino: base.ino, frag: *frag }.object());
            self.io.send_when_durable(Purpose::Replaced(base), request(object, op));
            refragment.removals += 1;
        }

        if refragment.removals == 0 {
            self.submit_step(FragmentOp::Finish, base, refragment.bits);
        } else {
            self.splits.unfinished.insert(base, refragment);
        }
    }

    pub(crate) fn replaced_removed(&mut self, base: DirFrag) {
        let Some(refragment) = self.splits.unfinished.get_mut(&base) else { return };
        refragment.removals -= 1;
        if refragment.removals == 0 {
            let bits = refragment.bits;
            self.splits.unfinished.remove(&base);
            self.submit_step(FragmentOp::Finish, base, bits);
        }
    }

    pub(crate) fn replay_fragment(&mut self, event: event::Fragment, seq: Seq) -> Result<(), Failure> {
        let event::Fragment { op, ino, base, bits, blob, old_frags, rollback, .. } = event;
        let at = DirFrag { ino, frag: base };
        let segment = self.segment();
        let cached = self.cache.node(ino).is_some();
        match op {
            FragmentOp::Prepare => {
                if cached {
                    let tree = &mut self.cache.cached_mut(ino).record.rare.frag_tree;
                    tree.force_leaf(base);
                    tree.split(base, bits.max(0) as u32);
                    self.cache.follow_frag_tree(ino);
                }

                let rollback = Some(Bytes::copy_from_slice(&rollback));
                self.splits
                    .unfinished
                    .insert(at, Refragment { bits, segment, old_frags, rollback, removals: 0 });
            }
            FragmentOp::Rollback => {
                let replaced = if cached { self.restore_frags(at, &old_frags) } else { Vec::new() };
                if let Some(refragment) = self.splits.unfinished.get_mut(&at) {
                    (refragment.old_frags, refragment.rollback) = (replaced, None);
                }
            }
            FragmentOp::Commit => {
                self.splits.unfinished.get_mut(&at).into_iter().for_each(|r| r.rollback = None)
            }
            _ => _ = self.splits.unfinished.remove(&at),
        }

        self.replay_blob(blob, seq)
    }

    /// Makes these the fragments below `base` again, and returns those that they replace.
    fn restore_frags(&mut self, base: DirFrag, frags: &[Frag]) -> Vec<Frag> {
        let tree = &mut self.cache.cached_mut(base.ino).record.rare.frag_tree;
        let replaced = tree.leaves_in(base.frag).collect();
        frags.iter().for_each(|frag| tree.force_leaf(*frag));
        self.cache.follow_frag_tree(base.ino);
        replaced
    }

    /// After a replay: what is committed gets its end, and what is only prepared is rolled back.
    pub(crate) fn recover_splits(&mut self) {
        for (base, mut refragment) in std::mem::take(&mut self.splits.unfinished) {
            if let Some(headers) = refragment.rollback.take() {
                refragment.old_frags = self.roll_back(base, &refragment, &headers);
            }
            self.remove_replaced(base, refragment);
        }
    }

    /// Returns the fragments that are gone. The directory did not change since the prepare, so the old
    /// headers hold.
    fn roll_back(&mut self, base: DirFrag, refragment: &Refragment, headers: &Bytes) -> Vec<Frag> {
        let Some(directory) = self.cache.directory(base.ino) else { return Vec::new() };
        let version = directory.fragments.iter().map(|fragment| fragment.fnode.version).max().unwrap_or(0);
        let replaced = self.restore_frags(base, &refragment.old_frags);
        let mut headers = Decoder::new(headers);
        let mut txn = Txn::new(self, "rollback", self.now);
        for frag in &refragment.old_frags {
            let fnode = headers.get::<FragmentRollback>().unwrap_or_default().fnode;
            txn.store.cache.fragment_mut(base.ino, frag.first()).fnode = Fnode { version, ..fnode };
            txn.settle(txn.cache.leaf(base.ino, frag.first()));
        }

        txn.touch(base.ino);
        txn.commit_as(&mut |blob| {
            let old_frags = refragment.old_frags.clone();
            Event::Fragment(event::Fragment {
                old_frags,
                ..step(FragmentOp::Rollback, base, refragment.bits, blob)
            })
        });
        replaced
    }
}

fn step(op: FragmentOp, base: DirFrag, bits: i32, blob: MetaBlob) -> event::Fragment {
    event::Fragment { op, ino: base.ino, base: base.frag, bits, blob, ..event::Fragment::default() }
}
