//! Differences between two states of an image, as extents that exist or have become zero.

use crate::header::Header;
use crate::state::Image;
use crate::sync::{AT_ONCE, Boxed, all};
use rados_core::op::ObjectClone;
use rados_core::{Host, Pool};
use types::rbd::bitvector::BitVector;
use types::rbd::{feature, flag, object_state};
use types::{Errno, IntervalSet, SnapId};

/// A range that differs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Changed {
    /// Offset in the image.
    pub offset: u64,
    /// The range's length in bytes.
    pub length: u64,
    /// It has bytes now. Otherwise it is zero.
    pub exists: bool,
}

/// Ranges of an object: offset, length, and whether it has bytes there.
pub(crate) type Ranges = Vec<(u64, u64, bool)>;

/// An object's content: the bytes that it has, by the clones that lead to them. `None`: not there.
pub(crate) fn state_at(clones: &[ObjectClone], seq: SnapId, snap: SnapId) -> Option<usize> {
    if snap == SnapId::HEAD {
        return clones.iter().position(|c| c.id == SnapId::HEAD);
    }
    if let Some(at) = clones.iter().position(|c| c.id != SnapId::HEAD && c.id >= snap) {
        // A clone stands for the snapshots that it names only.
        return clones[at].snaps.contains(&snap).then_some(at);
    }

    // Not changed since that snapshot: the present state, unless the object is younger.
    if seq < snap { clones.iter().position(|c| c.id == SnapId::HEAD) } else { None }
}

/// Ranges of an object that differ between two snapshots (0: nothing, as before the first one), and whether
/// they have bytes in the later one.
pub(crate) fn object_diff(clones: &[ObjectClone], seq: SnapId, from: SnapId, to: SnapId) -> Ranges {
    let before = if from == SnapId(0) { None } else { state_at(clones, seq, from) };
    let after = state_at(clones, seq, to);
    match (before, after) {
        (None, None) => Vec::new(),
        (None, Some(b)) if clones[b].size == 0 => Vec::new(),
        (None, Some(b)) => vec![(0, clones[b].size, true)],
        (Some(a), None) if clones[a].size == 0 => Vec::new(),
        (Some(a), None) => vec![(0, clones[a].size, false)],
        (Some(a), Some(b)) => {
            let old = clones[a].size;
            let new = clones[b].size;
            let mut changed = IntervalSet::new();

            // Each clone on the way says which bytes it shares with the next.
            for c in &clones[a..b] {
                let mut all = IntervalSet::new();
                if old.max(new) > 0 {
                    all.insert_range(0, old.max(new));
                }
                all.subtract(&c.overlap);
                changed.union_with(&all);
            }

            let mut out = Vec::new();
            for (start, length) in changed.iter() {
                let end = start + length;
                if start < new {
                    out.push((start, end.min(new) - start, true));
                }
                // Cut off since: zero now.
                if end > new && start.max(new) < old {
                    let start = start.max(new);
                    out.push((start, end.min(old) - start, false));
                }
            }

            out
        }
    }
}

/// True when an object differs between two snapshots, be it only that it is there.
pub(crate) fn differs(clones: &[ObjectClone], seq: SnapId, from: SnapId, to: SnapId) -> bool {
    let was_there = from != SnapId(0) && state_at(clones, seq, from).is_some();
    was_there != state_at(clones, seq, to).is_some() || !object_diff(clones, seq, from, to).is_empty()
}

impl<R: Host> Image<R> {
    /// Tells the ranges that differ between a snapshot (`None`: the empty image) and the state that is read,
    /// in a part of the image. `whole` allows to tell whole objects, which is much faster with `fast-diff`.
    /// With `parent`, bytes that are shared with the parent count as there.
    pub async fn diff(
        &self,
        from: Option<&str>,
        offset: u64,
        length: u64,
        parent: bool,
        whole: bool,
        tell: impl FnMut(Changed) -> Result<(), Errno>,
    ) -> Result<(), Errno> {
        let from = |header: &Header| from.map_or(Ok(SnapId(0)), |name| Ok(header.user_snap(name)?.info.id));
        self.diff_since(from, offset, length, parent, whole, tell).await
    }

    /// The same since the snapshot that `from` finds in the current header, of any namespace; 0 for none.
    pub async fn diff_since(
        &self,
        from: impl FnOnce(&Header) -> Result<SnapId, Errno>,
        offset: u64,
        length: u64,
        parent: bool,
        whole: bool,
        mut tell: impl FnMut(Changed) -> Result<(), Errno>,
    ) -> Result<(), Errno> {
        // Objects are asked here, not the cache.
        self.0.flights.land().await;

        let _pass = self.reading().await?;
        let header = self.header();
        let from = from(&header)?;
        if from != SnapId(0) && from >= self.snap() {
            return if from == self.snap() { Ok(()) } else { Err(Errno::EINVAL) };
        }

        let (position, length) = self.image_range(offset, length)?;
        let generation = self.0.generation.get();
        let fast = if whole { self.fast_diff(from).await? } else { None };
        let extents = header.layout.pieces(position, length);
        for window in extents.chunks(AT_ONCE) {
            let wanted = |object: u64| fast.as_ref().is_none_or(|f| f.get(object as usize) != Some(&None));
            let work = window.iter().map(|x| -> Boxed<'_, Result<Ranges, Errno>> {
                match fast.as_ref().and_then(|f| f.get(x.object as usize)) {
                    Some(Some(exists)) => {
                        let whole = vec![(0, header.layout.object_size(), *exists)];
                        Box::pin(async move { Ok(whole) })
                    }
                    _ if !wanted(x.object) => Box::pin(async { Ok(Vec::new()) }),
                    _ => Box::pin(self.listed_diff(x.object, from)),
                }
            });

            let found = all(work.collect()).await;
            for (x, ranges) in window.iter().zip(found) {
                let mut ranges = ranges?;
                if whole && !ranges.is_empty() {
                    // An object that has only lost its end still has bytes.
                    let exists = !matches!(ranges[..], [(0, _, false)]);
                    ranges = vec![(0, header.layout.object_size(), exists)];
                }

                if ranges.is_empty() && parent && from == SnapId(0) {
                    ranges = self.parents_ranges(x.object).await?;
                }

                for (start, length, exists) in ranges {
                    let end = (start + length).min(x.offset + x.length);
                    let start = start.max(x.offset);
                    if start < end {
                        let at = offset + x.at + (start - x.offset);
                        tell(Changed { offset: at, length: end - start, exists })?;
                    }
                }
            }
        }

        // What has gone meanwhile looked like holes.
        self.catch_up().await?;
        self.check_data_pool()?;
        if !self.has_watch() {
            self.check_remains().await?;
        }
        self.check_readable(self.snap())?;
        if from != SnapId(0) {
            return self.check_readable(from);
        }
        if parent && self.0.generation.get() != generation { Err(Errno::EAGAIN) } else { Ok(()) }
    }

    async fn listed_diff(&self, object: u64, from: SnapId) -> Result<Ranges, Errno> {
        if let Some(ranges) = self.diff_migrating(object, from).await? {
            return Ok(ranges);
        }

        let data: Pool<R> = self.0.data.borrow().clone();
        match data.clones(self.object_name(object)).await {
            Ok((clones, seq)) => Ok(object_diff(&clones, seq, from, self.snap())),
            Err(Errno::ENOENT) => Ok(Vec::new()),
            Err(e) => Err(e),
        }
    }

    /// The parts of an object that it has from the parent.
    async fn parents_ranges(&self, object: u64) -> Result<Ranges, Errno> {
        if !self.is_shared(object) {
            return Ok(Vec::new());
        }
        let pieces = self.parents_object(object).await?;
        Ok(pieces.iter().map(|p| (p.at, p.bytes.len() as u64, true)).collect())
    }

    /// For each object: nothing, or whether it exists where it differs. `None` without maps to trust.
    pub(crate) async fn fast_diff(&self, from: SnapId) -> Result<Option<Vec<Option<bool>>>, Errno> {
        let header = self.header();
        let to = self.snap();
        let invalid = flag::FAST_DIFF_INVALID | flag::OBJECT_MAP_INVALID;
        if !header.has(feature::FAST_DIFF) || self.migration_source().is_some() {
            return Ok(None);
        }

        let snaps = header.snaps.keys().copied().chain([SnapId::HEAD]);
        let snap_path: Vec<SnapId> = snaps.filter(|s| *s >= from && *s <= to).collect();
        let mut diff: Vec<Option<bool>> = Vec::new();
        let mut before: Option<BitVector> = None;
        for snap in snap_path {
            if header.flags_at(snap) & invalid != 0 {
                return Ok(None);
            }

            let oid = crate::names::object_map(&self.0.id, snap);
            let map = match self.0.pool.call(oid, "rbd", "object_map_load", &[]).await {
                Ok(map) => BitVector::decode(&map).map_err(|_| Errno::EIO)?,
                Err(Errno::ENOENT) => return Ok(None),
                Err(e) => return Err(e),
            };

            if map.count < header.layout.objects(header.size_at(snap)?) {
                return Ok(None);
            }

            let is_start = snap == from;
            diff.resize(diff.len().max(map.count as usize), None);
            for (i, d) in diff.iter_mut().enumerate() {
                let state =
                    |m: &BitVector| if (i as u64) < m.count { m.get(i as u64) } else { object_state::NONE };
                let now = state(&map);
                let was = before.as_ref().map_or(object_state::NONE, state);
                if is_start {
                    continue;
                }

                match now {
                    object_state::NONE if was != object_state::NONE => {
                        // An interrupted copy-up has marked it in the older maps only. The parent shows.
                        *d = Some(self.is_shared(i as u64) && from != SnapId(0));
                    }
                    object_state::NONE => {}
                    object_state::CLEAN if was != object_state::NONE => {}
                    _ => *d = Some(true),
                }
            }

            before = Some(map);
        }

        // An object that came and went on the way is no difference to nothing.
        if from == SnapId(0) {
            diff.iter_mut().filter(|d| **d == Some(false)).for_each(|d| *d = None);
        }

        Ok(Some(diff))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn clone(id: u64, snaps: &[u64], overlap: &[(u64, u64)], size: u64) -> ObjectClone {
        let mut shared = IntervalSet::new();
        overlap.iter().for_each(|(s, l)| shared.insert_range(*s, *l));
        let id = if id == 0 { SnapId::HEAD } else { SnapId(id) };
        ObjectClone { id, snaps: snaps.iter().copied().map(SnapId).collect(), overlap: shared, size }
    }

    #[test]
    fn clones_tell_what_changed_between_snapshots() {
        // Written before snapshot 2, changed at 100..150 after it, cut to 80 bytes after snapshot 4.
        let clones = [
            clone(2, &[2], &[(0, 100), (150, 50)], 200),
            clone(4, &[4], &[(0, 80)], 200),
            clone(0, &[], &[], 80),
        ];

        let diff = |from, to| object_diff(&clones, SnapId(4), SnapId(from), to);
        assert_eq!(diff(0, SnapId(2)), [(0, 200, true)]);
        assert_eq!(diff(2, SnapId(4)), [(100, 50, true)]);
        assert_eq!(diff(4, SnapId::HEAD), [(80, 120, false)]);
        assert_eq!(diff(2, SnapId::HEAD), [(80, 120, false)]);
        assert_eq!(diff(0, SnapId::HEAD), [(0, 80, true)]);

        // A snapshot that is newer than all changes shows the present state.
        assert_eq!(object_diff(&clones, SnapId(4), SnapId(5), SnapId::HEAD), []);

        // Made after snapshot 3: clone 4 stands for 4 alone.
        let young = [clone(4, &[4], &[(0, 10)], 10), clone(0, &[], &[], 10)];
        assert_eq!(object_diff(&young, SnapId(4), SnapId(3), SnapId(4)), [(0, 10, true)]);

        // Removed since.
        let gone = [clone(4, &[4], &[], 10)];
        assert_eq!(object_diff(&gone, SnapId(4), SnapId(4), SnapId::HEAD), [(0, 10, false)]);
    }
}
