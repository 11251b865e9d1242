//! The objects that differ between two snapshots, for backups. A wrong "unchanged" loses data there.
//!
//! The OSDs know the truth, but take a request for each possible object. Object maps name the few that are
//! worth asking about. A valid map is wrong in one case: librbd's rollback first puts an old snapshot's map
//! in place, and then rolls the objects back without marking them. Each step has a witness:
//!
//! - If the old map differs from the one that it replaces, that breaks the map's [seal](MapSeal).
//! - The rollback writes each object that exists, in the order of their numbers, and so leaves a clone of it.
//!   So the first clean objects are asked, too, and one that was written discredits the maps.

use crate::diff::{differs, state_at};
use crate::names;
use crate::object_map::INVALID;
use crate::state::Image;
use crate::sync::{AT_ONCE, in_order};
use rados_core::op::{self, ObjectClone};
use rados_core::{Host, Op, Pool};
use std::collections::BTreeSet;
use types::rbd::bitvector::BitVector;
use types::rbd::feature;
use types::{Errno, SnapId, Utime};

/// An interrupted rollback has passed over no more objects than it had in flight, by default ten.
const WITNESSES: usize = 64;
const STATES_PER_WORD: u64 = 32;
const LOW_BITS: u64 = 0x5555_5555_5555_5555;

/// The id of a seal on the image's map. It holds while the map has only been changed object by object, and so
/// has forgotten nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MapSeal(pub u64);

impl MapSeal {
    /// Of a map that was sealed before the image's first snapshot, and so has never forgotten anything.
    pub const ORIGINAL: MapSeal = MapSeal(0);
}

/// Whether an image's maps name all that has changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MapTrust {
    /// Nothing speaks against them.
    Trusted,
    /// A rollback may have made them wrong.
    Doubted,
}

/// Objects, each as the low bit of its state's place in a map. A map has millions, so they go by words.
#[derive(Default)]
struct Objects(Vec<u64>);

impl Objects {
    /// Those of a map's first `count` objects that are not `NONE`, and those that are `EXISTS` or `PENDING`.
    fn present_and_dirty(map: &BitVector, count: u64) -> (Objects, Objects) {
        let mut bytes = map.data.clone();
        bytes.resize(count.div_ceil(STATES_PER_WORD) as usize * 8, 0);
        let mut words = Vec::from_iter(bytes.as_chunks().0.iter().map(|word| u64::from_be_bytes(*word)));

        // The bits behind the last object keep what they once had.
        let spare = count.next_multiple_of(STATES_PER_WORD) - count;
        if let Some(last) = words.last_mut() {
            *last &= u64::MAX << (2 * spare);
        }

        let present = words.iter().map(|word| (word | (word >> 1)) & LOW_BITS);
        let dirty = words.iter().map(|word| (word ^ (word >> 1)) & LOW_BITS);
        (Objects(present.collect()), Objects(dirty.collect()))
    }

    fn combine(mut self, other: &Objects, operation: impl Fn(u64, u64) -> u64) -> Objects {
        self.0.resize(self.0.len().max(other.0.len()), 0);
        for (n, word) in self.0.iter_mut().enumerate() {
            *word = operation(*word, other.0.get(n).copied().unwrap_or(0));
        }
        self
    }

    fn contains(&self, object: u64) -> bool {
        let word = self.0.get((object / STATES_PER_WORD) as usize).copied().unwrap_or(0);
        (word >> (62 - 2 * (object % STATES_PER_WORD))) & 1 == 1
    }

    fn numbers(&self) -> impl Iterator<Item = u64> {
        (0..).zip(&self.0).filter(|(_, word)| **word != 0).flat_map(|(n, word): (u64, &u64)| {
            let places = (0..STATES_PER_WORD).filter(move |place| (word >> (62 - 2 * place)) & 1 == 1);
            places.map(move |place| n * STATES_PER_WORD + place)
        })
    }
}

/// What the maps say of the way from one snapshot to another.
struct Claims {
    changed: Objects,
    /// They exist, and were not written on the way.
    clean: Objects,
}

impl<R: Host> Image<R> {
    /// Tells the ranges of each object that may differ between a snapshot and the state that is read. `None`
    /// is the image without any object; bytes of a parent do not count.
    ///
    /// It asks the OSDs about each possible object. Unlike [`Image::diff`] it tells an empty object, too,
    /// which hides a parent's bytes.
    pub async fn touched_since(
        &self,
        from: Option<SnapId>,
        mut tell: impl FnMut(u64, u64),
    ) -> Result<(), Errno> {
        // A migration's target reads its source, too.
        if self.migration_source().is_some() {
            tell(0, self.size());
            return Ok(());
        }

        let from = from.unwrap_or(SnapId(0));
        let objects = if from == self.snap() { 0 } else { self.header().layout.objects(self.size()) };
        self.touched_among(0..objects, from, tell, |_| ()).await
    }

    /// The same for an image that is open at a snapshot. With maps that can be trusted, its requests follow
    /// the changes and not the image's size. The caller trusts them if one seal has held since before `from`.
    ///
    /// Returns `Doubted` if the maps have hidden a write.
    pub async fn changed_since(
        &self,
        from: Option<SnapId>,
        trust: MapTrust,
        tell: impl FnMut(u64, u64),
    ) -> Result<MapTrust, Errno> {
        let start = from.unwrap_or(SnapId(0));
        let Some(Claims { changed, clean }) = self.claims(start).await? else {
            return self.touched_since(from, tell).await.map(|()| MapTrust::Trusted);
        };

        let objects = self.header().layout.objects(self.size());
        if trust == MapTrust::Trusted && self.are_unwritten(&clean, start).await? {
            let claimed = changed.numbers().take_while(|object| *object < objects);
            return self.touched_among(claimed, start, tell, |_| ()).await.map(|()| MapTrust::Trusted);
        }

        let mut verdict = MapTrust::Trusted;
        let compare = |written: u64| {
            if !changed.contains(written) {
                verdict = MapTrust::Doubted;
            }
        };
        self.touched_among(0..objects, start, tell, compare).await?;
        Ok(verdict)
    }

    /// The version and the modification time of each object of a range, in the state that is read. Any write
    /// changes them, and a snapshot keeps those that its objects had. A missing object has none.
    pub async fn object_versions(
        &self,
        offset: u64,
        length: u64,
    ) -> Result<Vec<Option<(u64, Utime)>>, Errno> {
        let data = self.0.data.borrow().at(self.snap());
        let extents = self.header().layout.extents(offset, length);

        let mut versions = Vec::new();
        for object in BTreeSet::from_iter(extents.map(|extent| extent.object)) {
            versions.push(match data.operate(self.object_name(object), Op::read().stat()).await {
                Ok(answer) => Some((answer.user_version, op::stat(&answer.output(0))?.1)),
                Err(Errno::ENOENT) => None,
                Err(e) => return Err(e),
            });
        }
        Ok(versions)
    }

    /// The seal that holds now. `None` also without a map, or if the OSD knows no seals.
    pub async fn map_seal(&self) -> Result<Option<MapSeal>, Errno> {
        let oid = names::object_map(&self.0.id, SnapId::HEAD);
        match self.0.pool.call(oid, "rbd", "object_map_get_seal", &[]).await {
            Ok(id) => Ok(Some(MapSeal(denc::from_bytes(&id).map_err(|_| Errno::EIO)?))),
            Err(Errno::ENODATA | Errno::ENOENT | Errno::EOPNOTSUPP) => Ok(None),
            Err(e) => Err(e),
        }
    }

    /// Seals the map unless a seal holds, and gives that. A new one's id comes from `random`.
    pub async fn seal_map(&self, random: u64) -> Result<Option<MapSeal>, Errno> {
        if !self.header().has(feature::FAST_DIFF) {
            return Ok(None);
        }
        if let Some(seal) = self.map_seal().await? {
            return Ok(Some(seal));
        }

        self.reload().await?;
        let has_had_snapshots = self.header().snap_seq != SnapId(0);
        let MapSeal(id) = if has_had_snapshots { MapSeal(random | 1) } else { MapSeal::ORIGINAL };

        let oid = names::object_map(&self.0.id, SnapId::HEAD);
        match self.0.pool.call_write(oid, "rbd", "object_map_seal", &id.to_le_bytes()).await {
            Ok(()) => self.map_seal().await,
            Err(Errno::EINVAL | Errno::ENOENT | Errno::EOPNOTSUPP) => Ok(None),
            Err(e) => Err(e),
        }
    }

    /// An object that has never existed has no clones.
    async fn clones_of(&self, object: u64) -> Result<(Vec<ObjectClone>, SnapId), Errno> {
        let data: Pool<R> = self.0.data.borrow().clone();
        match data.clones(self.object_name(object)).await {
            Err(Errno::ENOENT) => Ok((Vec::new(), SnapId(0))),
            listed => listed,
        }
    }

    /// `on_written` gets the number of each object that was written, be it with the same bytes.
    async fn touched_among(
        &self,
        objects: impl Iterator<Item = u64>,
        from: SnapId,
        mut tell: impl FnMut(u64, u64),
        mut on_written: impl FnMut(u64),
    ) -> Result<(), Errno> {
        let layout = self.header().layout;
        let inspect = async |object: u64| Ok((object, self.clones_of(object).await?));

        in_order(AT_ONCE, objects, &inspect, |(object, (clones, seq))| {
            if state_at(&clones, seq, from) != state_at(&clones, seq, self.snap()) {
                on_written(object);
            }
            if differs(&clones, seq, from, self.snap()) {
                for (offset, _, length) in layout.ranges(object, 0, layout.object_size()) {
                    tell(offset, length);
                }
            }
            Ok(())
        })
        .await
    }

    /// `None` unless each snapshot on the way has a valid map. One that is removed meanwhile has none.
    async fn claims(&self, from: SnapId) -> Result<Option<Claims>, Errno> {
        let header = self.header();
        let to = self.snap();
        let is_first = from == SnapId(0);
        let has_start = is_first || header.snaps.contains_key(&from);
        let has_maps = header.has(feature::FAST_DIFF) && self.migration_source().is_none();
        if !has_maps || !has_start || from >= to || !header.snaps.contains_key(&to) {
            return Ok(None);
        }

        let mut changed = Objects::default();
        let mut before = Objects::default();
        for (&snap, _) in header.snaps.range(if is_first { to..=to } else { from..=to }) {
            if header.flags_at(snap) & INVALID != 0 {
                return Ok(None);
            }

            let count = header.layout.objects(header.size_at(snap)?);
            let oid = names::object_map(&self.0.id, snap);
            let map = match self.0.pool.call(oid, "rbd", "object_map_load", &[]).await {
                Ok(bytes) => BitVector::decode(&bytes).ok(),
                Err(Errno::ENOENT | Errno::EINVAL | Errno::EIO) => None,
                Err(e) => return Err(e),
            };
            let Some(map) = map.filter(|map| map.count >= count) else { return Ok(None) };

            let (present, dirty) = Objects::present_and_dirty(&map, count);
            if snap != from {
                let came_or_went = before.combine(&present, |was, is| was ^ is);
                changed = changed.combine(&came_or_went, |a, b| a | b).combine(&dirty, |a, b| a | b);
            }
            before = present;
        }

        let clean = before.combine(&changed, |present, changed| present & !changed);
        Ok(Some(Claims { changed, clean }))
    }

    /// False if one of the first of these objects was written since a snapshot, be it with the same bytes.
    async fn are_unwritten(&self, objects: &Objects, from: SnapId) -> Result<bool, Errno> {
        let states = async |object: u64| {
            let (clones, seq) = self.clones_of(object).await?;
            Ok((state_at(&clones, seq, from), state_at(&clones, seq, self.snap())))
        };

        let mut numbers = objects.numbers().peekable();
        let mut witnesses = 0;
        let mut are_unwritten = true;
        while are_unwritten && witnesses < WITNESSES && numbers.peek().is_some() {
            let next: Vec<u64> = numbers.by_ref().take(WITNESSES - witnesses).collect();
            in_order(AT_ONCE, next, &states, |(before, after)| {
                are_unwritten &= before == after;
                // A map may name an object that is not there, and a rollback leaves no trace of that one.
                witnesses += usize::from(before.is_some());
                Ok(())
            })
            .await?;
        }

        Ok(are_unwritten)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::rbd::object_state::{CLEAN, EXISTS, NONE, PENDING};

    #[test]
    fn words_say_what_the_states_say_at_any_length() {
        let mut map = BitVector::default();
        map.resize(100, NONE);
        for object in 0..100 {
            map.set(object, [NONE, EXISTS, CLEAN, PENDING, CLEAN][(object % 5) as usize]);
        }

        for count in 0..=100 {
            let with = |states: &[u8]| Vec::from_iter((0..count).filter(|n| states.contains(&map.get(*n))));
            let (present, dirty) = Objects::present_and_dirty(&map, count);
            assert_eq!(Vec::from_iter(present.numbers()), with(&[EXISTS, PENDING, CLEAN]));
            assert_eq!(Vec::from_iter(dirty.numbers()), with(&[EXISTS, PENDING]));
            assert_eq!(Vec::from_iter((0..200).filter(|n| dirty.contains(*n))), with(&[EXISTS, PENDING]));
        }
    }
}
