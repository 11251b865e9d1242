//! [`RequestIndex`]: the version at which each remembered request was applied.
//!
//! A client's transaction ids ascend, and the oldest are forgotten first. So each client has a sorted queue,
//! and a write touches only its ends. One tree of all requests would miss the CPU's cache at each level.

use std::collections::{BTreeMap, VecDeque};
use types::{EVersion, EntityName, ReqId};

/// By client and incarnation: transaction ids, ascending, with their versions. No queue is empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RequestIndex(BTreeMap<(EntityName, i32), VecDeque<(u64, EVersion)>>);

/// As a binary search, but it tries the ends first.
fn search(queue: &VecDeque<(u64, EVersion)>, tid: u64) -> Result<usize, usize> {
    if queue.back().is_none_or(|last| last.0 < tid) {
        Err(queue.len())
    } else if queue[0].0 == tid {
        Ok(0)
    } else {
        queue.binary_search_by_key(&tid, |known| known.0)
    }
}

impl RequestIndex {
    pub fn get(&self, id: &ReqId) -> Option<EVersion> {
        let queue = self.0.get(&(id.name, id.inc))?;
        search(queue, id.tid).ok().map(|at| queue[at].1)
    }

    pub fn insert(&mut self, id: &ReqId, version: EVersion) {
        let queue = self.0.entry((id.name, id.inc)).or_default();
        match search(queue, id.tid) {
            Ok(at) => queue[at].1 = version,
            Err(at) => queue.insert(at, (id.tid, version)),
        }
    }

    /// Forgets a request, unless it is known with another version.
    pub fn remove(&mut self, id: &ReqId, version: EVersion) {
        let Some(queue) = self.0.get_mut(&(id.name, id.inc)) else { return };
        if let Some(at) = search(queue, id.tid).ok().filter(|at| queue[*at].1 == version) {
            queue.remove(at);
        }

        if queue.is_empty() {
            self.0.remove(&(id.name, id.inc));
        } else if queue.len() < queue.capacity() / 8 {
            // Many clients may each leave a rest behind a burst.
            queue.shrink_to(queue.len() * 2);
        }
    }

    pub fn versions(&self) -> impl Iterator<Item = EVersion> {
        self.0.values().flatten().map(|known| known.1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::Epoch;

    #[test]
    fn it_answers_as_a_map_in_any_order() {
        let mut rng = rng::Rng::new(1);
        let mut index = RequestIndex::default();
        let mut model = BTreeMap::new();
        for _ in 0..5000 {
            let name = EntityName::client(rng.below(2));
            let inc = rng.below(2) as i32;
            let id = ReqId { name, inc, tid: rng.below(12) };
            let version = EVersion { epoch: Epoch(1), version: rng.below(2) };
            assert_eq!(index.get(&id), model.get(&id).copied());

            if rng.chance(300) {
                index.insert(&id, version);
                model.insert(id, version);
            } else {
                index.remove(&id, version);
                model.retain(|known, v| (*known, *v) != (id, version));
            }

            assert_eq!(index.versions().count(), model.len());
        }
    }
}
