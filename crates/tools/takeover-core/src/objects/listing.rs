//! [`Union`]: the objects of two pools, in batches.

use super::error::CopyError;
use bytes::Bytes;
use rados_core::op::Listed;
use rados_core::pool::ALL_NAMESPACES;
use rados_core::{Cursor, Pool, Rados};
use std::collections::{BTreeSet, VecDeque};
use types::{HObject, SnapId};

const BATCH_OBJECTS: usize = 1024;

/// A pool's objects in all namespaces, whiteouts too.
struct Listing<R> {
    pool: Pool<R>,
    cursor: Cursor,
    page: VecDeque<Listed>,
}

impl<R: Rados> Listing<R> {
    fn of(pool: &Pool<R>) -> Self {
        let pool = pool.in_namespace(Bytes::from_static(ALL_NAMESPACES));
        Listing { pool, cursor: Cursor::BEGIN, page: VecDeque::new() }
    }

    /// Where the next object stands in the order of listings.
    async fn position(&mut self) -> Result<HObject, CopyError> {
        let pool = self.pool.id;
        while self.page.is_empty() && !self.cursor.is_end() {
            let page = self.pool.list(&mut self.cursor, BATCH_OBJECTS as u64).await;
            self.page = page.map_err(|errno| CopyError::List { pool, errno })?.into();
        }
        let Some(Listed { nspace, name, key }) = self.page.front().cloned() else { return Ok(HObject::MAX) };

        let placed_by = if key.is_empty() { &name } else { &key };
        let hash = self.pool.rados.map().pool(pool).map_or(0, |info| info.hash_key(placed_by, &nspace));
        Ok(HObject { key, name, nspace, hash, snap: SnapId::HEAD, ..HObject::MIN })
    }
}

/// Pools list their objects in the same order, whatever their numbers of PGs. So a merge of two listings has
/// most objects once. One that comes in two batches is only examined twice.
pub(super) struct Union<R> {
    source: Listing<R>,
    target: Listing<R>,
}

impl<R: Rados> Union<R> {
    pub fn of(source: &Pool<R>, target: &Pool<R>) -> Self {
        Union { source: Listing::of(source), target: Listing::of(target) }
    }

    /// Empty at the end.
    pub async fn next_batch(&mut self) -> Result<BTreeSet<Listed>, CopyError> {
        let mut batch = BTreeSet::new();
        while batch.len() < BATCH_OBJECTS {
            let in_source = self.source.position().await?;
            let in_target = self.target.position().await?;
            if in_source.max && in_target.max {
                break;
            }

            if in_source <= in_target {
                batch.extend(self.source.page.pop_front());
            }
            if in_target <= in_source {
                batch.extend(self.target.page.pop_front());
            }
        }
        Ok(batch)
    }
}
