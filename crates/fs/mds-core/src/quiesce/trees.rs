//! The pause itself: roots are found, the caps below them are taken back, and changes wait.

use super::cover::Cover;
use super::request::QuiesceRequest;
use super::set::Progress;
use super::sets::{Outcome, Sets};
use crate::blocked::Blocked;
use crate::context::Footprint;
use crate::state::State;
use command::{Answer, Output};
use fs_types::{Caps, ClientId, Ino};
use mds_store::{Miss, Seq, Store};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use tracing::Level;
use types::SnapId;
use types::mdsmap::state;

/// The bits under which a client changes an inode by itself, or keeps data that it has yet to write.
pub(crate) const WRITE_CAPS: Caps = Caps::ANY_WR.union(Caps::FILE_LAZYIO);

/// A root of some active sets.
#[derive(Debug, Default)]
struct Tree {
    /// Its directory, once that is found. It is pinned.
    top: Option<Ino>,
    /// The inodes that were being written at that moment, and may still be.
    busy: Vec<Ino>,
    progress: Progress,
}

#[derive(Debug, Default)]
pub(crate) struct Quiesce {
    sets: Sets,
    /// By path. Empty exactly when no set is active.
    trees: BTreeMap<String, Tree>,
    /// The version of `sets` whose roots these are.
    trees_version: u64,
    /// Of all trees that are found.
    cover: Cover,
    last_ticket: u64,
    /// By ticket, each with the event that must be durable first.
    answers: BTreeMap<u64, (Seq, Outcome)>,
}

/// The directory at a path. `None` while it is being loaded.
fn find_top(store: &mut Store, path: &str) -> Result<Option<Ino>, &'static str> {
    let mut dir = Ino::ROOT;
    for name in path.split('/').filter(|name| !name.is_empty()) {
        dir = match store.lookup(dir, name.as_bytes(), SnapId::HEAD) {
            Ok(entry) => entry.ok_or("no such directory")?.ino,
            Err(Miss::Wait(_)) => return Ok(None),
            Err(Miss::Damaged) => return Err("its metadata is damaged"),
        };
        if !store.node(dir).is_some_and(|node| node.inode().mode.is_dir()) {
            return Err("not a directory");
        }
    }

    Ok(Some(dir))
}

impl State {
    /// Takes a request of `quiesce db`, and returns the ticket for its answer.
    pub(crate) fn submit_quiesce(&mut self, request: QuiesceRequest) -> u64 {
        // First, so that the request finds no set that should have expired.
        self.quiesce_step();

        self.quiesce.last_ticket += 1;
        self.quiesce.sets.submit(self.quiesce.last_ticket, request);
        self.follow_sets();
        self.quiesce.last_ticket
    }

    /// The answer for a ticket, once. Stock prints the sets also with an error.
    pub(crate) fn quiesce_answer(&mut self, ticket: u64, leader: u64) -> Option<Answer> {
        self.quiesce.answers.get(&ticket).filter(|(seq, _)| *seq <= self.store.durable())?;
        let (_, Outcome { result, set_version, sets, .. }) = self.quiesce.answers.remove(&ticket)?;

        let epoch = self.mdsmap.epoch.0;
        let listing = json!({"epoch": epoch, "leader": leader, "set_version": set_version, "sets": sets});
        let (ret, outs) = result.err().map(|(errno, why)| (errno.negated(), why)).unwrap_or_default();
        Some(Ok(Output { ret, outs, data: format!("{listing:#}\n").into_bytes() }))
    }

    /// The work at the end of a batch of events.
    pub(crate) fn quiesce_step(&mut self) {
        self.quiesce.sets.set_clock(self.now);
        if self.quiesce.trees.is_empty() {
            return;
        }

        if self.phase == state::ACTIVE {
            self.start_trees();
            self.drain_trees();
        } else {
            self.quiesce.sets.cancel_all();
        }

        let Quiesce { sets, trees, .. } = &mut self.quiesce;
        sets.advance(|root| trees.get(root).map(|tree| tree.progress.clone()).unwrap_or_default());
        self.follow_sets();
    }

    /// True when nobody may write a cached inode.
    #[inline]
    pub(crate) fn is_paused(&self, ino: Ino) -> bool {
        !self.quiesce.cover.is_empty() && self.is_covered(&self.quiesce.cover, ino)
    }

    fn is_covered(&self, cover: &Cover, ino: Ino) -> bool {
        cover.holds_primary_name(&self.store, ino)
            || (cover.may_hold_other_name(&self.store, ino) && !planted!(self, QuiesceIgnoresLinks))
    }

    /// True when a request must wait for the end of a pause. Snapshots and quotas write no field that a cap
    /// covers, and so go on.
    pub(crate) fn disturbs_pause(&self, footprint: &Footprint) -> bool {
        let mut written = footprint.accesses.iter().filter(|access| !access.written.is_empty());
        let moves_top =
            |ino, written: Caps| written.contains(Caps::LINK_SHARED) && self.quiesce.cover.leads_to_top(ino);

        written.any(|access| self.is_paused(access.ino) || moves_top(access.ino, access.written))
            || footprint.names.iter().any(|(dir, _)| self.is_paused(*dir))
    }

    /// A session ends whose client has not flushed, and is not on the blocklist. It may write on.
    pub(crate) fn writer_escaped(&mut self, client: ClientId) {
        let caps = &self.caps;
        let may_write = |ino: &Ino| caps.get(*ino, client).is_some_and(|cap| cap.held.intersects(WRITE_CAPS));
        for tree in self.quiesce.trees.values_mut().filter(|tree| tree.busy.iter().any(may_write)) {
            let why = format!("{client} has lost its session with write caps, and is not on the blocklist");
            tree.progress = Progress::Failed(why);
        }
    }

    /// A client's flush changes an inode. Below a quiesced root, that is one whose caps had expired.
    pub(crate) fn flush_arrived(&mut self, client: ClientId, ino: Ino) {
        for tree in self.quiesce.trees.values_mut().filter(|tree| tree.progress == Progress::Quiesced) {
            if tree.top.is_some_and(|top| self.store.is_ancestor(top, ino)) {
                tree.progress = Progress::Failed(format!("{client} has flushed inode {ino} too late"));
            }
        }
    }

    fn has_write_caps(&self, ino: Ino) -> bool {
        self.caps.on(ino).any(|(_, cap)| cap.held.intersects(WRITE_CAPS))
    }

    fn is_being_written(&self, ino: Ino) -> bool {
        (self.has_write_caps(ino) && !planted!(self, QuiesceBeforeFlush))
            || self.probes.contains_key(&ino)
            || self.store.node(ino).is_some_and(|node| node.is_truncating())
    }

    /// Finds the directories of new roots, and revokes the write caps below them.
    fn start_trees(&mut self) {
        // After a failover, nobody knows yet where the inodes of some caps lie.
        if !self.recovery.unloaded.is_empty() {
            return;
        }

        let mut found = Vec::new();
        for (path, tree) in self.quiesce.trees.iter_mut().filter(|(_, tree)| tree.top.is_none()) {
            match find_top(&mut self.store, path) {
                Ok(Some(top)) => {
                    self.store.pin(top);
                    found.push((path.clone(), top));
                }
                Ok(None) => {}
                Err(why) => tree.progress = Progress::Failed(why.to_owned()),
            }
        }
        if found.is_empty() {
            return;
        }

        let written: BTreeSet<Ino> = (self.caps.inodes().filter(|ino| self.has_write_caps(*ino)))
            .chain(self.store.files_with_writers())
            .chain(self.store.files_being_truncated())
            .collect();
        let mut revoked = BTreeSet::new();
        for (path, top) in found {
            let cover = Cover::new(&self.store, [top]);
            let busy: Vec<Ino> =
                written.iter().copied().filter(|ino| self.is_covered(&cover, *ino)).collect();
            revoked.extend(busy.iter().copied());
            self.log(
                Level::INFO,
                format!("quiescing {}; inodes with writers: {}", self.describe(top), busy.len()),
            );
            self.quiesce.trees.insert(path, Tree { top: Some(top), busy, progress: Progress::Quiescing });
        }

        self.update_cover();
        revoked.into_iter().for_each(|ino| self.evaluate(ino, None));
    }

    /// An inode that has come to rest stays so. Therefore each step looks at only one that has not.
    fn drain_trees(&mut self) {
        let mut trees = std::mem::take(&mut self.quiesce.trees);
        for tree in
            trees.values_mut().filter(|tree| tree.top.is_some() && tree.progress == Progress::Quiescing)
        {
            // A stray may move to its last name, and so turn out to lie elsewhere.
            while tree.busy.pop_if(|ino| !(self.is_paused(*ino) && self.is_being_written(*ino))).is_some() {}
            if tree.busy.is_empty() {
                tree.progress = Progress::Quiesced;
            }
        }

        self.quiesce.trees = trees;
    }

    fn update_cover(&mut self) {
        self.quiesce.cover = Cover::new(&self.store, self.quiesce.trees.values().filter_map(|tree| tree.top));
    }

    /// Acts on what has happened in the database.
    fn follow_sets(&mut self) {
        let version = self.quiesce.sets.version();
        if std::mem::replace(&mut self.quiesce.trees_version, version) != version {
            self.replace_trees();
        }

        for (ticket, outcome) in std::mem::take(&mut self.quiesce.sets.outcomes) {
            let mut seq = Seq::NONE;
            if outcome.claims_pause {
                // An empty event. Once it is durable, so are all flushes, and no other daemon had the rank.
                seq = self.store.begin("quiesce", self.now).commit();
                self.store.flush();
            }
            self.quiesce.answers.insert(ticket, (seq, outcome));
        }
    }

    /// Keeps a tree for each root of an active set, and lets the writers of all others go on.
    fn replace_trees(&mut self) {
        let Quiesce { sets, trees, .. } = &mut self.quiesce;
        let mut ended = std::mem::take(trees);
        for root in sets.active_roots() {
            trees.insert(root.to_owned(), ended.remove(root).unwrap_or_default());
        }

        let tops: Vec<Ino> = ended.into_values().filter_map(|tree| tree.top).collect();
        if tops.is_empty() {
            return;
        }

        for top in tops {
            self.log(Level::INFO, format!("{} is no longer quiesced", self.describe(top)));
            self.store.unpin(top);
        }
        self.update_cover();
        self.waiters.wake(Blocked::Quiesce);

        let wants_to_write = |ino: &Ino| self.caps.on(*ino).any(|(_, cap)| cap.wanted.intersects(WRITE_CAPS));
        for ino in self.caps.inodes().filter(wants_to_write).collect::<Vec<_>>() {
            self.evaluate(ino, None);
        }
    }
}
