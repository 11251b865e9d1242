//! Finding an inode by its number: its backtrace names its directory, which is found the same way.
//!
//! An inode stays cached until its backtrace is stored. So the first step of a backtrace is right for every
//! inode that is not cached, and the further steps, which a rename above it outdates, are not used.

use crate::io::{Purpose, request};
use crate::output::{Miss, Output, Wait};
use crate::state::{Search, Store};
use fs_types::Ino;
use fs_types::stored::Backtrace;
use rados_core::{Answer, Object, Op};
use types::{Errno, SnapId};

/// Backtraces that are read at a time. One fragment's load often ends many searches that still wait for their
/// turn.
const READS_MAX: usize = 128;
/// Reads for one search: two pools, a pointer to a third, and the same again if the inode moved meanwhile.
const READS_PER_SEARCH: u8 = 8;

impl Store {
    /// Brings an inode into the cache by its number. False if there is no such inode.
    pub fn load_inode(&mut self, ino: Ino) -> Result<bool, Miss> {
        self.search(ino, false).map_err(Miss::Wait)
    }

    fn search(&mut self, ino: Ino, is_dir: bool) -> Result<bool, Wait> {
        if self.cache.node(ino).is_some() {
            return Ok(self.node(ino).is_some());
        }
        if ino == Ino::NONE || ino.is_base() || ino.is_private() || self.searches.missing.contains(&ino) {
            return Ok(false);
        }
        if let Some(search) = self.searches.running.get(&ino) {
            return Err(search.wait);
        }

        let wait = self.new_wait();
        let mut pools = vec![self.config.metadata_pool];
        pools.extend((!is_dir).then(|| self.default_pool()));
        self.searches.running.insert(ino, Search { wait, pools, reads: 0, parent_and_name: None });

        // Another search may wait for a directory, so that goes first.
        if is_dir {
            self.searches.queue.push_front(ino);
        } else {
            self.searches.queue.push_back(ino);
        }

        Err(wait)
    }

    pub(crate) fn step_searches(&mut self) {
        while self.searches.reads < READS_MAX
            && let Some(ino) = self.searches.queue.pop_front()
        {
            let Some(search) = self.searches.running.get_mut(&ino) else { continue };
            search.reads += 1;
            match search
                .pools
                .last()
                .filter(|_| search.reads <= READS_PER_SEARCH && self.cache.node(ino).is_none())
            {
                Some(pool) => {
                    let op = Op::read().get_xattr(Backtrace::XATTR.as_bytes());
                    self.io.send(Purpose::Locate(ino), request(Object::new(*pool, ino.object(0)), op));
                    self.searches.reads += 1;
                }
                None => self.end_search(ino).into_iter().for_each(|wait| self.end_wait(wait)),
            }
        }
    }

    pub(crate) fn backtrace_loaded(&mut self, ino: Ino, answer: Result<Answer, Errno>) {
        self.searches.reads -= 1;
        let Some(search) = self.searches.running.get_mut(&ino) else { return };
        let backtrace = answer.and_then(|answer| answer.decoded::<Backtrace>(0)).ok();
        let parent_and_name =
            backtrace.as_ref().and_then(|b| b.ancestors.first()).map(|step| (step.dir, step.name.clone()));
        match backtrace.map(|backtrace| backtrace.pool) {
            Some(pool) if pool.0 > 0 && search.pools.last() != Some(&pool) => search.pools.push(pool),
            // The same parent and name twice: the inode is gone, and its objects are not purged yet.
            Some(_) if parent_and_name.is_none() || parent_and_name == search.parent_and_name => {
                search.pools.clear()
            }
            Some(_) => {
                search.parent_and_name = parent_and_name;
                return self.follow_backtrace(ino).into_iter().for_each(|wait| self.end_wait(wait));
            }
            None => _ = search.pools.pop(),
        }

        self.searches.queue.push_front(ino);
    }

    /// Tells the owner that a load or search has ended, and goes on with the searches that waited for it.
    pub(crate) fn end_wait(&mut self, wait: Wait) {
        let mut ended = vec![wait];
        while let Some(wait) = ended.pop() {
            self.output(Output::Ready(wait));
            for ino in self.searches.blocked.remove(&wait).unwrap_or_default() {
                ended.extend(self.follow_backtrace(ino));
            }
        }
    }

    /// Returns the search's wait if it has ended.
    fn follow_backtrace(&mut self, ino: Ino) -> Option<Wait> {
        if self.cache.node(ino).is_some() {
            return self.end_search(ino);
        }
        let (dir, name) = self.searches.running.get(&ino)?.parent_and_name.clone()?;

        // Damaged backtraces can form a circle, in which each search would wait for the next.
        let running = &self.searches.running;
        let above =
            std::iter::successors(Some(dir), |dir| Some(running.get(dir)?.parent_and_name.as_ref()?.0));
        if above.take(running.len() + 1).any(|dir| dir == ino) {
            return self.end_search(ino);
        }

        let found = self.search(dir, true).map_err(Miss::Wait);
        match found.and_then(|_| self.lookup_name(dir, &name, SnapId::HEAD)) {
            Err(Miss::Wait(wait)) => self.searches.blocked.entry(wait).or_default().push(ino),
            // It may have moved since the backtrace was read.
            Ok(_) | Err(Miss::Damaged) => self.searches.queue.push_front(ino),
        }

        None
    }

    fn end_search(&mut self, ino: Ino) -> Option<Wait> {
        if self.node(ino).is_none() {
            self.searches.missing.insert(ino);
        }
        self.searches.running.remove(&ino).map(|search| search.wait)
    }
}
