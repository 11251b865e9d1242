//! Making an object map again from the objects, and comparing the two.

use crate::names;
use crate::state::Image;
use crate::sync::{AT_ONCE, each};
use rados_core::Host;
use rados_core::op::ObjectClone;
use std::cell::{Cell, RefCell};
use types::rbd::bitvector::BitVector;
use types::rbd::feature;
use types::rbd::object_state::{CLEAN, EXISTS, NONE};
use types::{Errno, SnapId};

/// The state that a map must show for an object. `snaps` are the image's, oldest first.
fn state_at(clones: &[ObjectClone], seq: SnapId, snaps: &[SnapId], at: SnapId, fast_diff: bool) -> u8 {
    for c in clones {
        // The snapshots, with the present state behind them, that show this content.
        let (from, to) = match (c.id == SnapId::HEAD, c.snaps.iter().min(), c.snaps.iter().max()) {
            (true, ..) => (SnapId(seq.0.saturating_add(1)), SnapId::HEAD),
            (false, Some(min), Some(max)) => (*min, *max),
            _ => continue,
        };

        let first = snaps.iter().copied().find(|s| *s >= from).unwrap_or(SnapId::HEAD);
        if first <= at && at <= to {
            return if fast_diff && first != at { CLEAN } else { EXISTS };
        }
    }

    NONE
}

impl<R: Host> Image<R> {
    /// The map that the image, or a snapshot of it, should have.
    pub(crate) async fn true_map(
        &self,
        at: SnapId,
        progress: &impl Fn(u64, u64),
    ) -> Result<BitVector, Errno> {
        let header = self.header();
        let objects = header.layout.objects(header.size_at(at)?);
        let snaps: Vec<SnapId> = header.snaps.keys().copied().collect();
        let mut bits = BitVector::default();
        bits.resize(objects, NONE);

        let bits = RefCell::new(bits);
        let done = Cell::new(0);
        let data = self.0.data.borrow().clone();
        let work = async |object| {
            let state = match data.clones(self.object_name(object)).await {
                Ok((clones, seq)) => state_at(&clones, seq, &snaps, at, header.has(feature::FAST_DIFF)),
                Err(Errno::ENOENT) => NONE,
                Err(e) => return Err(e),
            };
            bits.borrow_mut().set(object, state);
            done.set(done.get() + 1);
            progress(done.get(), objects);
            Ok(())
        };

        each(AT_ONCE, 0..objects, &work).await?;
        Ok(bits.into_inner())
    }

    /// Makes the map of the image (`HEAD`), or of a snapshot, again. EINVAL for an image without one.
    pub async fn rebuild_object_map(&self, at: SnapId, progress: impl Fn(u64, u64)) -> Result<(), Errno> {
        {
            let _alone = self.alone().await?;
            if !self.header().has(feature::OBJECT_MAP) {
                return Err(Errno::EINVAL);
            }

            let bits = self.true_map(at, &progress).await?;
            self.save_map(at, &bits).await?;
            if at == SnapId::HEAD {
                self.reread_map().await?;
            }
            self.flag_map(at, true).await?;
        }

        self.tell_update().await;
        Ok(())
    }

    /// Compares a map with the objects, and gives the objects about which it is wrong. Then the map counts as
    /// invalid.
    pub async fn check_object_map(&self, at: SnapId, progress: impl Fn(u64, u64)) -> Result<Vec<u64>, Errno> {
        let wrong = {
            let _alone = self.alone().await?;
            if !self.header().has(feature::OBJECT_MAP) {
                return Err(Errno::EINVAL);
            }

            let should = self.true_map(at, &progress).await?;
            let loaded =
                self.0.pool.call(names::object_map(&self.0.id, at), "rbd", "object_map_load", &[]).await?;
            let is = BitVector::decode(&loaded).map_err(|_| Errno::EIO)?;
            let is_wrong = |i: &u64| {
                let is = if *i < is.count { is.get(*i) } else { NONE };
                let should = should.get(*i);
                // A write that failed may have left no object.
                is != should && !(at == SnapId::HEAD && is == EXISTS && should == NONE)
            };

            let wrong: Vec<u64> = (0..should.count).filter(is_wrong).collect();
            if !wrong.is_empty() {
                self.flag_map(at, false).await?;
            }
            wrong
        };

        if !wrong.is_empty() {
            self.tell_update().await;
        }

        Ok(wrong)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::IntervalSet;

    #[test]
    fn an_object_is_clean_where_the_snapshot_before_has_the_same() {
        let clone = |id: u64, snaps: &[u64]| ObjectClone {
            id: if id == 0 { SnapId::HEAD } else { SnapId(id) },
            snaps: snaps.iter().copied().map(SnapId).collect(),
            overlap: IntervalSet::new(),
            size: 1,
        };
        let snaps = [2, 4, 6, 8].map(SnapId);

        // Made after snapshot 2, written between 6 and 8.
        let clones = [clone(6, &[6, 4]), clone(0, &[])];
        let all = |fast| [2, 4, 6, 8].map(|s| state_at(&clones, SnapId(6), &snaps, SnapId(s), fast));
        assert_eq!(all(true), [NONE, EXISTS, CLEAN, EXISTS]);
        assert_eq!(all(false), [NONE, EXISTS, EXISTS, EXISTS]);
        assert_eq!(state_at(&clones, SnapId(6), &snaps, SnapId::HEAD, true), CLEAN);
        assert_eq!(state_at(&clones, SnapId(8), &snaps, SnapId::HEAD, true), EXISTS);

        // Removed after snapshot 6.
        assert_eq!(state_at(&clones[..1], SnapId(6), &snaps, SnapId::HEAD, true), NONE);
    }
}
