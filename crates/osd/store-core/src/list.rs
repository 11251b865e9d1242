//! Lists of a collection's objects: the durable index with the names in memory over it, range by range.

use crate::coll::HASHES;
use crate::keys::{self, KeySpace};
use crate::state::{Name, State};
use objstore::{CollId, StoreError};
use std::ops::Bound;
use types::{HObject, PoolId};

/// Keys read from the index at a time.
const BATCH: usize = 128;

/// The least object of a pool with this bit-reversed hash or a higher one.
fn least(pool: PoolId, reversed_hash: u64) -> HObject {
    match (u32::try_from(reversed_hash), pool.0.checked_add(1)) {
        (Ok(hash), _) => HObject { pool, hash: hash.reverse_bits(), ..HObject::MIN },
        (Err(_), Some(next)) => HObject { pool: PoolId(next), ..HObject::MIN },
        (Err(_), None) => HObject::MAX,
    }
}

impl State {
    /// Objects of a collection from `start` on, ascending.
    pub fn list(&mut self, coll: CollId, start: &HObject, max: usize) -> Result<Vec<HObject>, StoreError> {
        self.check_alive()?;
        let ranges: Vec<_> = self.colls.get(&coll).ok_or(StoreError::NoColl(coll))?.ranges().collect();
        let mut out = Vec::new();
        if let [(_, space)] = ranges[..] {
            self.list_space(space, start, &HObject::MAX, max, &mut out)?;
            return Ok(out);
        }

        // Objects sort by pool first, and a PG has two: its own, and that of its temporary objects.
        let mut pool = start.pool;
        loop {
            for (range, space) in &ranges {
                let from = least(pool, range.start).max(start.clone());
                self.list_space(*space, &from, &least(pool, range.end), max, &mut out)?;
            }

            if out.len() >= max {
                return Ok(out);
            }

            let mut firsts = Vec::new();
            for (_, space) in &ranges {
                self.list_space(*space, &least(pool, HASHES), &HObject::MAX, firsts.len() + 1, &mut firsts)?;
            }

            match firsts.iter().map(|oid| oid.pool).min() {
                Some(next) => pool = next,
                None => return Ok(out),
            }
        }
    }

    /// Appends the objects of a key space in `from..end`, until `out` has `max`.
    fn list_space(
        &mut self,
        space: KeySpace,
        from: &HObject,
        end: &HObject,
        max: usize,
        out: &mut Vec<HObject>,
    ) -> Result<(), StoreError> {
        if from >= end {
            return Ok(());
        }

        let end_key =
            if end.max { keys::behind(&keys::object_prefix(space)) } else { keys::object(space, end) };
        let mut key = keys::object(space, from);
        let mut lower = Bound::Included(from.clone());
        let mut batch = max.saturating_sub(out.len()).min(BATCH);
        while out.len() < max {
            let pairs = self.index_scan(&key, &end_key, batch)?;
            let stored: Option<Vec<HObject>> =
                pairs.iter().map(|(k, _)| keys::parse_object(k).map(|o| o.1)).collect();
            let stored = stored.ok_or_else(|| self.fail("index: object key"))?;

            // Behind a full batch the index has more, so names in memory count only up to its end.
            let last = stored.last().filter(|_| stored.len() == batch).cloned();
            let upper = last.as_ref().map_or(Bound::Excluded(end), Bound::Included);
            let names = self
                .names
                .get(&space)
                .into_iter()
                .flat_map(|n| n.range::<HObject, _>((lower.as_ref(), upper)));

            let mut stored = stored.into_iter().peekable();
            for (oid, name) in names {
                out.extend(std::iter::from_fn(|| stored.next_if(|s| s < oid)));
                stored.next_if_eq(oid);
                if matches!(name, Name::Node(_)) {
                    out.push(oid.clone());
                }
                if out.len() >= max {
                    break;
                }
            }

            out.extend(stored);
            out.truncate(max);
            let Some(last) = last else { break };
            (key, lower, batch) = (keys::successor(keys::object(space, &last)), Bound::Excluded(last), BATCH);
        }

        Ok(())
    }
}
