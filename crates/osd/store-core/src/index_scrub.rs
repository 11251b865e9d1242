//! The scrub of the index: both copies of every page are read from the device, a few pages a second.
//!
//! Ordinary reads repair a page's first copy when they meet it. Only this pass finds a bad second copy, and
//! pages that nobody reads. It keeps its position by key, since checkpoints replace pages meanwhile.

use crate::page::{Page, PageRef, child_index};
use crate::reader::{Source, with_retries};
use crate::state::{IndexScrub, State};
use crate::tree::{MAX_LEVEL, TreeError, descend, load, read_copy};
use bytes::Bytes;
use objstore::{CollId, Fetch};

/// Leaves in the first second. Later ones have at least an eighth of that.
const FIRST_LEAVES: u64 = 256;
/// A large index is checked faster, so that a pass takes no longer than this.
const PASS_SECS: u64 = 3 * 86_400;

impl State {
    pub fn start_index_scrub(&mut self) {
        let fetch = Fetch::new(CollId::Meta);
        self.index_scrub.get_or_insert(IndexScrub { at: Bytes::new(), fetch, quota: FIRST_LEAVES });
    }

    /// A second has passed.
    pub fn tick_index_scrub(&mut self) {
        if let Some(scrub) = &mut self.index_scrub {
            scrub.quota = (self.superblock.index_units / PASS_SECS).max(FIRST_LEAVES / 8);
        }
    }

    /// Goes on as far as reads and quota allow.
    pub fn step_index_scrub(&mut self) {
        while let Some(mut scrub) = self.index_scrub.take_if(|s| s.quota > 0 && !s.fetch.is_pending()) {
            self.io.begin_attempt(&scrub.fetch);
            let next = self.scrub_path(&scrub.at);
            self.io.end_attempt(&mut scrub.fetch);
            self.index_scrub = match next {
                Ok(next) => {
                    self.tree.cache.is_filling_db &= next.is_some();
                    next.map(|at| IndexScrub { at, fetch: Fetch::new(CollId::Meta), quota: scrub.quota - 1 })
                }
                Err(TreeError::NotCached) => Some(scrub),
                Err(e) => {
                    self.fail(e);
                    None
                }
            };
        }
    }

    /// Checks the leaf of a key, and the pages above of which it is the first leaf. Answers a key of the
    /// next.
    pub fn scrub_path(&mut self, key: &[u8]) -> Result<Option<Bytes>, TreeError> {
        let (path, next) = self.path_to(key)?;
        path.iter().try_for_each(|page| self.scrub_page(page))?;
        Ok(next)
    }

    /// Those pages, the leaf last, and that key.
    pub fn path_to(&mut self, key: &[u8]) -> Result<(Vec<PageRef>, Option<Bytes>), TreeError> {
        let Some(root) = self.tree.root.clone() else { return Ok((Vec::new(), None)) };
        let mut path = vec![root];
        let mut next = None;
        let mut above = MAX_LEVEL;

        // The leaves are not loaded: they would push the pages that are in use out of the cache.
        while above > 1 {
            let at = path.last().expect("never empty");
            let page = load(&mut self.io, &mut self.tree.cache, at)?;
            let Page::Inner(level, children) = &*page else { break };
            descend(&mut above, *level, at.id())?;

            let i = child_index(children, key);
            next = children.get(i + 1).map(|c| c.0.clone()).or(next);
            if i > 0 {
                path.clear();
            }
            path.push(children[i].1.clone());
        }

        Ok((path, next))
    }

    fn scrub_page(&mut self, page: &PageRef) -> Result<(), TreeError> {
        let read =
            |source| Vec::from_iter(page.copies().map(|c| (c, read_copy(&mut self.io, page, c, source))));
        let copies = with_retries(Source::Device, read, |copies| {
            copies.iter().all(|(_, read)| read.as_ref().is_err_and(TreeError::is_bad_read))
        });
        if copies.iter().any(|(_, read)| matches!(read, Err(TreeError::NotCached))) {
            return Err(TreeError::NotCached);
        }

        let good = copies.iter().find_map(|(_, read)| read.as_ref().ok().cloned());
        for (copy, read) in copies {
            let Err(e) = read else { continue };
            let bytes = good.clone().or_else(|| Some(self.tree.cache.get(page.id())?.to_bytes())).ok_or(e)?;
            self.tree.cache.repair(page, copy, &bytes);
        }

        Ok(())
    }
}
