//! [`Space`]: allocation of a device's units, their delayed release, and the stored space map.
//!
//! Invariants:
//! - A unit that the last durable checkpoint or a journal record behind it can reach is never handed out. So
//!   freed units wait in a list, which is released when the next checkpoint has become durable.
//! - The map that a checkpoint stores has exactly the units that its tree refers to: not those that it frees,
//!   and not those that transactions have taken since its freeze. Replay claims these again.
//! - A group's bits are dropped from memory only while they equal the stored ones.

use crate::bitmap::{Bitmap, Bits, GROUP_UNITS, Run, by_group, group_of, push_run};
use crate::device::{IoStep, UNIT_BYTES, UnitWrite};
use crate::reader::Reader;
use crate::space_map::{DirectoryRef, Entry, Layout, decode_directory, directory_units, encode_directory};
use crate::stretches::STRETCH_UNITS;
use bytes::Bytes;
use objstore::{CollId, Fetch};
use std::collections::{BTreeMap, BTreeSet};

/// Runs of this many units (1 MiB) are long enough for any write.
const LONG_UNITS: u32 = 256;
/// Units (4 MiB) between a page and its mirror at least, while there is space so far away.
const MIRROR_DISTANCE: u64 = 1024;
/// Groups are loaded ahead while fewer free units (256 MiB) than this are known.
const KNOWN_FREE_MIN: u64 = 65_536;
/// Groups that are loaded together.
const LOAD_GROUPS: usize = 16;
/// Groups whose bits one slice of a checkpoint writes.
const SLICE_GROUPS: usize = 64;
/// Shorter free runs (64 KiB) are not discarded.
const DISCARD_UNITS_MIN: u32 = 16;

/// What units are taken for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// A transaction's data.
    Transaction,
    /// Data or pages of the running checkpoint.
    Checkpoint,
    /// The same for the second copy of a page, away from the first.
    Mirror,
}

/// How long a group has had free units that were not discarded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Untrimmed {
    /// They may be used again soon.
    Fresh,
    Aged,
    Due,
}

/// Runs with their number of units.
#[derive(Debug, Default)]
struct Runs {
    list: Vec<Run>,
    units: u64,
}

impl Runs {
    fn push(&mut self, run: Run) {
        push_run(&mut self.list, run);
        self.units += u64::from(run.1);
    }
}

/// The allocator.
pub struct Space {
    map: Bitmap,
    /// The store's number of the first unit. It counts in pages and in the layout, not in `map`.
    base: u64,
    /// A hard disk gets its writes in long free runs: each hole would cost a jump.
    pub is_rotational: bool,
    /// Next-fit positions of short runs and of mirrors, and the lowest position where a long run may be.
    cursor: u64,
    mirror_cursor: u64,
    long_cursor: u64,

    /// Freed since the last freeze, and the groups of these units.
    pending: Runs,
    pending_groups: BTreeSet<u32>,
    /// Those of `pending` that [`Space::take_recently_freed`] has not given out.
    recently_freed: Vec<Run>,
    /// Released when the running checkpoint is durable.
    on_install: Runs,
    /// Waited for a checkpoint that is durable by now.
    releasable: Runs,
    /// Taken by transactions since the last freeze, by group.
    taken: BTreeMap<u32, Vec<Run>>,
    /// Groups that the running checkpoint has to store, with the runs that it frees there.
    unstored: BTreeMap<u32, Vec<Run>>,

    pub layout: Layout,
    directory: Vec<Entry>,
    /// The durable checkpoint has a space map that is in use.
    stored: bool,
    /// Groups whose stored bits were damaged. Their free units are lost until a repair.
    pub damaged: u64,
    /// The mount found the stored map damaged, and counted it anew.
    pub rebuilt: bool,
    /// A request could not be served in one piece.
    fragmented: bool,
    loading: Option<(Fetch, Vec<u32>)>,

    untrimmed: BTreeMap<u32, Untrimmed>,
    /// Discarding goes on here.
    trim_at: Option<u64>,
    /// Marked as used while their discard is in flight.
    discarding: Runs,
}

impl Space {
    /// With the bits that a walk of the index has found.
    pub fn from_walk(map: Bitmap, layout: Layout, base: u64) -> Space {
        Space {
            base,
            is_rotational: false,
            cursor: 0,
            mirror_cursor: map.units() / 2,
            long_cursor: 0,
            pending: Runs::default(),
            pending_groups: BTreeSet::new(),
            recently_freed: Vec::new(),
            on_install: Runs::default(),
            releasable: Runs::default(),
            taken: BTreeMap::new(),
            unstored: BTreeMap::new(),
            layout,
            directory: vec![Entry::default(); map.groups() as usize],
            stored: false,
            damaged: 0,
            rebuilt: false,
            fragmented: false,
            loading: None,
            untrimmed: BTreeMap::new(),
            trim_at: None,
            discarding: Runs::default(),
            map,
        }
    }

    /// With the stored directory and a few groups. `None` when the directory is damaged.
    pub fn from_stored(
        io: &mut Reader,
        base: u64,
        units: u64,
        layout: Layout,
        at: DirectoryRef,
    ) -> Option<Space> {
        if !layout.fits(base, units) {
            return None;
        }

        let bytes = io.read_verified(&layout.directory(at.side), at.crc).ok()??;
        let directory = decode_directory(&bytes, units)?;
        let map = Bitmap::with_counts(units, directory.iter().map(|e| e.used.into()));

        let untrimmed = (0..).zip(&directory).filter(|(_, e)| e.untrimmed).map(|(g, _)| (g, Untrimmed::Aged));
        let untrimmed = untrimmed.collect();
        let mut space = Space { directory, stored: true, untrimmed, ..Space::from_walk(map, layout, base) };
        for g in space.map.emptiest_unloaded(LOAD_GROUPS) {
            space.load_now(io, g);
        }

        Some(space)
    }

    /// Units of the device.
    pub fn units(&self) -> u64 {
        self.map.units()
    }

    /// Units that can be taken now, or when a discard has ended.
    pub fn free_now(&self) -> u64 {
        self.map.free() + self.discarding.units
    }

    /// Units that are free as soon as somebody asks.
    pub fn releasable_units(&self) -> u64 {
        self.releasable.units
    }

    /// Units that the next checkpoint frees.
    pub fn pending_units(&self) -> u64 {
        self.pending.units
    }

    /// Units that the running checkpoint frees.
    pub fn on_install_units(&self) -> u64 {
        self.on_install.units
    }

    /// Memory that the next checkpoint needs for the bits of groups.
    pub fn pending_bytes(&self) -> u64 {
        self.pending_groups.len() as u64 * UNIT_BYTES
    }

    /// Memory of the bits that are loaded.
    pub fn loaded_bytes(&self) -> u64 {
        self.map.loaded().len() as u64 * UNIT_BYTES
    }

    /// True once a mount would read the space map, and not walk the index.
    pub fn is_stored(&self) -> bool {
        self.stored
    }

    /// False when free space has no run of `units`.
    pub fn may_have_run(&self, units: u32) -> bool {
        self.map.may_have_run(units)
    }

    // ---- loading -----------------------------------------------------------------------------------------

    /// Makes a group known. False when that missed in an attempt.
    fn load(&mut self, io: &mut Reader, g: u32) -> bool {
        if self.map.is_known(g) {
            return true;
        }

        let entry = self.directory[g as usize];
        let Ok(bytes) = io.read_verified(&[(self.layout.bits_unit(g, entry.side), 1)], entry.crc) else {
            return false;
        };
        let bits = bytes.map(|b| Bits::from_unit(&b)).filter(|b| b.used() == u32::from(entry.used));
        if bits.is_none() {
            self.damaged += 1;
            self.taken.entry(g).or_default();
        }

        self.map.load(g, bits);
        true
    }

    fn load_now(&mut self, io: &mut Reader, g: u32) {
        io.begin_blocking();
        self.load(io, g);
        io.end_blocking();
    }

    /// The bits of a group, read if need be.
    pub fn bits(&mut self, io: &mut Reader, g: u32) -> Bits {
        self.load_now(io, g);
        self.map.bits(g)
    }

    /// Loads groups before allocation needs them, while their bits fit into `budget` bytes.
    pub fn load_ahead(&mut self, io: &mut Reader, budget: u64) {
        let (mut fetch, groups) = match self.loading.take_if(|(fetch, _)| !fetch.is_pending()) {
            Some(arrived) => arrived,
            None if self.loading.is_some() => return,
            None => {
                let short = self.map.known_free() < KNOWN_FREE_MIN.min(self.map.free());
                if !(short || std::mem::take(&mut self.fragmented)) || self.loaded_bytes() >= budget {
                    return;
                }
                (Fetch::new(CollId::Meta), self.map.emptiest_unloaded(LOAD_GROUPS))
            }
        };
        self.fetch_groups(io, &mut fetch, &groups);
        self.loading = fetch.is_pending().then_some((fetch, groups));
    }

    fn fetch_groups(&mut self, io: &mut Reader, fetch: &mut Fetch, groups: &[u32]) -> bool {
        io.begin_attempt(fetch);
        for g in groups {
            self.load(io, *g);
        }
        io.end_attempt(fetch)
    }

    /// Drops the bits of the fullest groups, down to half of `budget` bytes. Not while a checkpoint runs.
    pub fn evict(&mut self, budget: u64) {
        if !self.stored || self.loaded_bytes() < budget || self.releasable.units + self.discarding.units > 0 {
            return;
        }

        let mut clean: Vec<u32> =
            self.map.loaded().iter().filter(|g| !self.taken.contains_key(g)).copied().collect();
        clean.sort_by_key(|g| self.map.free_in(*g));
        let surplus = self.map.loaded().len() - (budget / UNIT_BYTES / 2) as usize;
        clean.into_iter().take(surplus).for_each(|g| self.map.unload(g));
    }

    // ---- taking and freeing ------------------------------------------------------------------------------

    /// Takes exactly `want` units in few runs; `None`, and nothing taken, when there are too few.
    pub fn take(&mut self, io: &mut Reader, want: u32, purpose: Purpose) -> Option<Vec<Run>> {
        while self.map.known_free() < u64::from(want) {
            let g = self.map.emptiest_unloaded(1).pop()?;
            self.load_now(io, g);
        }

        let mut runs = Vec::with_capacity(1);
        let mut left = want;
        while left > 0 {
            let run = self.find(left, purpose);
            self.map.fill(run, true);
            self.note_taken(run, purpose);
            left -= run.1;
            push_run(&mut runs, (self.base + run.0, run.1));
        }

        Some(runs)
    }

    fn find(&mut self, want: u32, purpose: Purpose) -> Run {
        let mut run = self.next_fit(want, purpose);
        let units = self.units();

        // Pages come with data, so their cursor overtakes the mirrors'. The two would then take turns: one
        // bad spot could have both copies, and no two pages could be written together.
        for ahead in [units / 2, 4 * MIRROR_DISTANCE] {
            if purpose != Purpose::Mirror || run.0.abs_diff(self.cursor) > MIRROR_DISTANCE {
                break;
            }
            self.mirror_cursor = (self.cursor + ahead) % units;
            run = self.next_fit(want, purpose);
        }

        run
    }

    /// Long writes go to the lowest long run: there the file system has allocated blocks before. Others go
    /// behind the last one, so that neighbours are written together.
    fn next_fit(&mut self, want: u32, purpose: Purpose) -> Run {
        let cursor = match purpose {
            Purpose::Mirror => &mut self.mirror_cursor,
            _ if want >= LONG_UNITS => &mut self.long_cursor,
            _ => &mut self.cursor,
        };

        if self.is_rotational {
            if let Some(run) = stream_fit(&mut self.map, *cursor, want) {
                *cursor = run.0 + u64::from(run.1);
                return run;
            }
            self.fragmented = true;
        }

        let mut least = want.min(LONG_UNITS);
        loop {
            if let Some(run) = self.map.find(*cursor, least, want) {
                *cursor = run.0 + u64::from(run.1);
                return run;
            }
            assert!(least > 1, "free units were counted");
            least = least.div_ceil(4);
            self.fragmented = true;
        }
    }

    fn note_taken(&mut self, run: Run, purpose: Purpose) {
        let g = group_of(run.0);
        if purpose == Purpose::Transaction {
            push_run(self.taken.entry(g).or_default(), run);
            self.untrimmed.entry(g).and_modify(|age| *age = Untrimmed::Fresh);
        } else {
            self.unstored.entry(g).or_default();
        }
    }

    /// Replay found a record that owns `run`. False when that is not free.
    pub fn claim(&mut self, io: &mut Reader, run: Run) -> bool {
        run.0.checked_add(run.1.into()).is_some_and(|end| end <= self.units())
            && by_group(run).all(|part| {
                self.load_now(io, group_of(part.0));
                self.note_taken(part, Purpose::Transaction);
                self.map.fill(part, true) == part.1
            })
    }

    /// A unit has lost its last owner. It waits for the checkpoint behind the next freeze.
    pub fn free(&mut self, unit: u64) {
        if self.pending.list.last().is_none_or(|last| group_of(last.0) != group_of(unit)) {
            self.pending_groups.insert(group_of(unit));
        }
        self.pending.push((unit, 1));
        push_run(&mut self.recently_freed, (unit, 1));
    }

    /// The runs that have lost their last owner since the last call, or the last freeze.
    pub fn take_recently_freed(&mut self) -> std::vec::Drain<'_, Run> {
        self.recently_freed.drain(..)
    }

    /// Something that the running checkpoint replaces: free when that is durable.
    pub fn free_on_install(&mut self, run: Run) {
        self.on_install.push((run.0 - self.base, run.1));
    }

    /// Frees one of the runs that a durable checkpoint released.
    pub fn release_one(&mut self) -> Option<Run> {
        let run = self.releasable.list.pop()?;
        self.releasable.units -= u64::from(run.1);
        assert_eq!(self.map.fill(run, false), run.1, "units at {} were freed twice", run.0);
        self.untrimmed.extend(by_group(run).map(|part| (group_of(part.0), Untrimmed::Fresh)));
        self.long_cursor = 0;
        Some((self.base + run.0, run.1))
    }

    // ---- checkpoints -------------------------------------------------------------------------------------

    /// A checkpoint freezes: it will release what was freed until now.
    pub fn freeze(&mut self) {
        assert!(self.on_install.units == 0 && self.releasable.units == 0, "one checkpoint at a time");
        self.on_install = std::mem::take(&mut self.pending);
        self.pending_groups.clear();
        self.recently_freed.clear();
        self.unstored = std::mem::take(&mut self.taken).into_keys().map(|g| (g, Vec::new())).collect();
    }

    /// The device has `units` from the checkpoint on that has just frozen.
    pub fn grow(&mut self, io: &mut Reader, units: u64) {
        let last = self.map.groups() - 1;
        self.load_now(io, last);
        self.unstored.entry(last).or_default();
        self.map.grow(units);
        self.directory.resize(self.map.groups() as usize, Entry::default());
    }

    /// Finds locations for a space map of all groups. Answers whether the layout has changed, or `None` when
    /// there is no space.
    pub fn extend_layout(&mut self, io: &mut Reader) -> Option<bool> {
        let groups = self.map.groups();
        let missing = groups - self.layout.groups();
        if missing > 0 {
            let bits = self.take(io, 2 * missing, Purpose::Checkpoint)?;
            self.layout.bits.extend(bits);
            let directories = self.take(io, 2 * directory_units(groups), Purpose::Checkpoint)?;
            for run in std::mem::replace(&mut self.layout.directories, directories) {
                self.free_on_install(run);
            }
        }

        Some(missing > 0)
    }

    /// The running checkpoint takes and frees nothing more: its map is known.
    pub fn begin_map(&mut self) {
        if !self.stored {
            self.unstored = (0..self.map.groups()).map(|g| (g, Vec::new())).collect();
        }
        for run in self.on_install.list.iter().flat_map(|run| by_group(*run)) {
            self.unstored.entry(group_of(run.0)).or_default().push(run);
        }
    }

    /// Appends the writes of the next few groups, unless `fetch` has to bring their bits. True when all are
    /// done.
    pub fn map_slice(&mut self, io: &mut Reader, fetch: &mut Fetch, writes: &mut Vec<UnitWrite>) -> bool {
        let before = writes.len();
        while writes.len() == before && !self.unstored.is_empty() {
            let groups: Vec<u32> = self.unstored.keys().take(SLICE_GROUPS).copied().collect();
            if !self.fetch_groups(io, fetch, &groups) {
                break;
            }
            writes.extend(groups.into_iter().filter_map(|g| self.store_group(g)));
        }

        self.unstored.is_empty()
    }

    fn store_group(&mut self, g: u32) -> Option<UnitWrite> {
        let freed = self.unstored.remove(&g).expect("one of its keys");
        let entry = &mut self.directory[g as usize];
        entry.untrimmed = !freed.is_empty() || self.untrimmed.contains_key(&g);
        if self.map.free_in(g) == self.map.group_units(g) {
            entry.used = 0;
            return None;
        }

        let mut bits = self.map.bits(g);
        for run in freed.iter().chain(self.taken.get(&g).into_iter().flatten()) {
            bits.fill(*run, false);
        }

        entry.used = bits.used() as u16;
        if entry.used == 0 || u32::from(entry.used) == self.map.group_units(g) {
            return None;
        }

        let bytes = Bytes::from(bits.to_unit());
        (entry.side, entry.crc) = (!entry.side, crc32c::crc32c(&bytes));
        Some(UnitWrite { unit: self.layout.bits_unit(g, entry.side), bytes, read_soon: false })
    }

    /// The writes of the directory, to the side that `durable` does not use.
    pub fn directory_writes(&self, durable: Option<DirectoryRef>) -> (DirectoryRef, Vec<UnitWrite>) {
        let bytes = Bytes::from(encode_directory(&self.directory));
        let at = DirectoryRef { side: durable.is_some_and(|d| !d.side), crc: crc32c::crc32c(&bytes) };
        (at, UnitWrite::over(&self.layout.directory(at.side), &bytes, false).collect())
    }

    /// The checkpoint is durable: what waited for it is to be released, by and by.
    pub fn install(&mut self, with_map: bool) {
        self.releasable = std::mem::take(&mut self.on_install);
        self.stored = with_map;
    }

    // ---- discard -----------------------------------------------------------------------------------------

    /// Begins to discard the free units of groups in which none was freed or taken since the last call.
    pub fn trim(&mut self) {
        for age in self.untrimmed.values_mut() {
            *age = if *age == Untrimmed::Fresh { Untrimmed::Aged } else { Untrimmed::Due };
        }
        self.trim_at.get_or_insert(0);
    }

    /// The next discards, of at most `most` units. These cannot be taken until [`Space::discard_done`].
    pub fn discard_steps(&mut self, io: &mut Reader, most: u32) -> Vec<IoStep> {
        while let Some(at) = self.trim_at
            && self.discarding.units < u64::from(most)
        {
            let due = self.untrimmed.range(group_of(at)..).find(|(_, age)| **age == Untrimmed::Due);
            let Some(g) = due.map(|(g, _)| *g) else {
                self.trim_at = None;
                break;
            };

            if !self.map.is_known(g) {
                self.loading.get_or_insert_with(|| (Fetch::new(CollId::Meta), vec![g]));
                self.load_ahead(io, 0);
                if !self.map.is_known(g) {
                    break;
                }
            }

            let from = at.max(u64::from(g) * GROUP_UNITS);
            let end = u64::from(g) * GROUP_UNITS + u64::from(self.map.group_units(g));
            let remaining = (most - self.discarding.units as u32).max(DISCARD_UNITS_MIN);
            let run = self.map.find_in_group(from, DISCARD_UNITS_MIN, remaining);
            let next = run.map_or(end, |run| run.0 + u64::from(run.1));
            if let Some(run) = run {
                self.map.fill(run, true);
                self.discarding.push(run);
            }

            if next == end {
                self.untrimmed.remove(&g);
                self.directory[g as usize].untrimmed = false;
            }
            self.trim_at = (next < self.units()).then_some(next);
        }

        let step =
            |run: &Run| IoStep::Discard { off: run.0 * UNIT_BYTES, len: u64::from(run.1) * UNIT_BYTES };
        self.discarding.list.iter().map(step).collect()
    }

    /// The discards in flight, if any, have ended.
    pub fn discard_done(&mut self) {
        for run in std::mem::take(&mut self.discarding).list {
            self.map.fill(run, false);
        }
    }
}

/// Up to `want` units at `cursor`, or else at the start of the next long free run.
fn stream_fit(map: &mut Bitmap, cursor: u64, want: u32) -> Option<Run> {
    let want = want.min(STRETCH_UNITS);
    let is_known = cursor < map.units() && map.is_known(group_of(cursor));
    let goes_on = is_known.then(|| map.find_in_group(cursor, want, want)).flatten();
    goes_on.filter(|run| run.0 == cursor).or_else(|| {
        let (start, n) = [STRETCH_UNITS, LONG_UNITS].into_iter().find_map(|n| map.find(cursor, n, n))?;
        Some((start, n.min(want)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const UNITS: u64 = 16 * GROUP_UNITS;

    /// The first units of so many pages and of their mirrors, with some data between two pages.
    fn pages(used: &[Run], count: usize) -> Vec<(u64, u64)> {
        let mut space = Space::from_walk(Bitmap::new(UNITS), Layout::default(), 0);
        used.iter().for_each(|run| _ = space.map.fill(*run, true));

        let mut take = |units, purpose| {
            let run = space.find(units, purpose);
            space.map.fill(run, true);
            run.0
        };

        let page = |_| {
            take(6, Purpose::Checkpoint);
            (take(1, Purpose::Checkpoint), take(1, Purpose::Mirror))
        };
        (0..count).map(page).collect()
    }

    #[test]
    fn mirrors_stay_away_from_their_pages_and_together() {
        let half = (UNITS / 2) as u32;
        for (used, count) in [(vec![], 60_000), (vec![(0, half)], 25_000), (vec![(UNITS / 2, half)], 25_000)]
        {
            let pages = pages(&used, count);
            let nearest = pages.iter().map(|(page, mirror)| page.abs_diff(*mirror)).min().unwrap();
            assert!(nearest >= MIRROR_DISTANCE, "{nearest} units apart, with {used:?} in use");
            let jumps = pages.windows(2).filter(|pair| pair[1].1 != pair[0].1 + 1).count();
            assert!(jumps < count / 100, "{jumps} jumps, with {used:?} in use");
        }
    }

    #[test]
    fn a_mirror_takes_the_last_unit_wherever_it_is() {
        assert_eq!(pages(&[(8, UNITS as u32 - 8)], 1), [(6, 7)]);
    }
}
