//! [`Bitmap`]: which units of the data device are in use, in groups of 128 MiB.
//!
//! Every group has its count. Only a group that is partly used has bits, and those need not be in memory:
//! such a group is *unloaded*, and is neither searched nor changed.

use crate::device::UNIT_BYTES;
use std::collections::BTreeSet;

/// Units of a group: its bits fill one unit.
pub const GROUP_UNITS: u64 = UNIT_BYTES * 8;
const WORDS: usize = (GROUP_UNITS / 64) as usize;

/// A run of units: first unit, count.
pub type Run = (u64, u32);

/// The group of a unit.
pub fn group_of(unit: u64) -> u32 {
    (unit / GROUP_UNITS) as u32
}

/// A run, cut at the borders of groups.
pub fn by_group((mut start, mut left): Run) -> impl Iterator<Item = Run> {
    std::iter::from_fn(move || {
        let run = (start, left.min((GROUP_UNITS - start % GROUP_UNITS) as u32));
        (start, left) = (start + u64::from(run.1), left - run.1);
        (run.1 > 0).then_some(run)
    })
}

/// Adds a run to a list, and joins it with the last one if it follows that.
pub fn push_run(runs: &mut Vec<Run>, run: Run) {
    match runs.last_mut() {
        Some(last) if last.0 + u64::from(last.1) == run.0 && last.1 < 1 << 30 => last.1 += run.1,
        _ => runs.push(run),
    }
}

/// Each unit of some runs.
pub fn units_of(runs: &[Run]) -> impl Iterator<Item = u64> {
    runs.iter().flat_map(|(start, n)| *start..*start + u64::from(*n))
}

/// The bits of a group; set is used.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Bits(Box<[u64; WORDS]>);

impl Bits {
    fn with_used(units: u32) -> Bits {
        let mut bits = Bits(Box::new([0; WORDS]));
        bits.fill((0, units), true);
        bits
    }

    /// Reads one unit.
    pub fn from_unit(bytes: &[u8]) -> Bits {
        let words = bytes.as_chunks().0;
        Bits(Box::new(std::array::from_fn(|i| u64::from_le_bytes(words[i]))))
    }

    pub fn to_unit(&self) -> Vec<u8> {
        self.0.map(u64::to_le_bytes).as_flattened().to_vec()
    }

    pub fn used(&self) -> u32 {
        self.0.iter().map(|w| w.count_ones()).sum()
    }

    /// Units that are used here, and free in `other`.
    pub fn beyond(&self, other: &Bits) -> u32 {
        self.0.iter().zip(other.0.iter()).map(|(a, b)| (a & !b).count_ones()).sum()
    }

    /// Sets or clears a run of this group. Answers how many bits changed.
    pub fn fill(&mut self, (start, n): Run, used: bool) -> u32 {
        let mut at = (start % GROUP_UNITS) as u32;
        let end = at + n;
        let mut changed = 0;
        while at < end {
            let width = (64 - at % 64).min(end - at);
            let mask = u64::MAX >> (64 - width) << (at % 64);
            let word = &mut self.0[at as usize / 64];
            let new = if used { *word | mask } else { *word & !mask };
            changed += (*word ^ new).count_ones();
            *word = new;
            at += width;
        }

        changed
    }

    /// The first bit in `at..end` that is `used`, or `end`.
    fn next(&self, mut at: u32, end: u32, used: bool) -> u32 {
        while at < end {
            let word = self.0[at as usize / 64];
            let hits = if used { word } else { !word } >> (at % 64);
            if hits != 0 {
                return end.min(at + hits.trailing_zeros());
            }
            at += 64 - at % 64;
        }

        end
    }
}

#[derive(Debug, Clone)]
struct Group {
    bits: Option<Bits>,
    used: u32,
    /// No free run is longer.
    longest: u32,
}

const FREE: Group = Group { bits: None, used: 0, longest: u32::MAX };

/// One bit for each unit of the data device.
#[derive(Debug, Clone)]
pub struct Bitmap {
    units: u64,
    groups: Vec<Group>,
    /// Groups with bits in memory.
    loaded: BTreeSet<u32>,
    free: u64,
    unloaded_free: u64,
    /// No free run of a group that can be searched is longer.
    longest: u32,
}

impl Bitmap {
    /// All `units` free.
    pub fn new(units: u64) -> Bitmap {
        let groups = vec![FREE; units.div_ceil(GROUP_UNITS) as usize];
        Bitmap { units, groups, loaded: BTreeSet::new(), free: units, unloaded_free: 0, longest: u32::MAX }
    }

    /// With so many used units in each group, and no bits yet.
    pub fn with_counts(units: u64, used: impl Iterator<Item = u32>) -> Bitmap {
        let mut map = Bitmap::new(units);
        for (g, used) in (0..map.groups()).zip(used) {
            map.groups[g as usize].used = used;
            map.free -= u64::from(used);
            if !map.is_known(g) {
                map.unloaded_free += u64::from(map.free_in(g));
            }
        }

        map
    }

    /// Adds free units at the end. The last group must be known.
    pub fn grow(&mut self, units: u64) {
        let last = self.groups() - 1;
        let bits = self.bits(last);
        self.free += units - self.units;
        self.units = units;
        self.groups.resize(units.div_ceil(GROUP_UNITS) as usize, FREE);
        self.set_bits(last, bits);
    }

    pub fn units(&self) -> u64 {
        self.units
    }

    pub fn groups(&self) -> u32 {
        self.groups.len() as u32
    }

    pub fn free(&self) -> u64 {
        self.free
    }

    /// Free units that can be taken without loading a group.
    pub fn known_free(&self) -> u64 {
        self.free - self.unloaded_free
    }

    /// False when it is certain that no known group has a free run of `units`.
    pub fn may_have_run(&self, units: u32) -> bool {
        self.longest >= units
    }

    pub fn loaded(&self) -> &BTreeSet<u32> {
        &self.loaded
    }

    pub fn group_units(&self, g: u32) -> u32 {
        (self.units - u64::from(g) * GROUP_UNITS).min(GROUP_UNITS) as u32
    }

    pub fn free_in(&self, g: u32) -> u32 {
        self.group_units(g) - self.groups[g as usize].used
    }

    /// False for an unloaded group.
    pub fn is_known(&self, g: u32) -> bool {
        let group = &self.groups[g as usize];
        group.bits.is_some() || group.used == 0 || self.free_in(g) == 0
    }

    /// Up to `count` unloaded groups, those with the most free units.
    pub fn emptiest_unloaded(&self, count: usize) -> Vec<u32> {
        if self.unloaded_free == 0 {
            return Vec::new();
        }

        let mut all: Vec<u32> = (0..self.groups()).filter(|g| !self.is_known(*g)).collect();
        if all.len() > count {
            all.select_nth_unstable_by_key(count, |g| std::cmp::Reverse(self.free_in(*g)));
            all.truncate(count);
        }

        all
    }

    /// A copy of the bits of a known group.
    pub fn bits(&self, g: u32) -> Bits {
        assert!(self.is_known(g), "group {g} is not loaded");
        let group = &self.groups[g as usize];
        group.bits.clone().unwrap_or_else(|| Bits::with_used(group.used))
    }

    /// Gives an unloaded group its bits. Without any, all its units count as used.
    pub fn load(&mut self, g: u32, bits: Option<Bits>) {
        let free = self.free_in(g);
        self.unloaded_free -= u64::from(free);
        match bits {
            Some(bits) => self.set_bits(g, bits),
            None => {
                self.groups[g as usize].used += free;
                self.free -= u64::from(free);
            }
        }
    }

    pub fn unload(&mut self, g: u32) {
        self.groups[g as usize].bits = None;
        self.loaded.remove(&g);
        self.unloaded_free += u64::from(self.free_in(g));
    }

    fn set_bits(&mut self, g: u32, bits: Bits) {
        (self.longest, self.groups[g as usize].longest) = (u32::MAX, u32::MAX);
        if self.groups[g as usize].used > 0 && self.free_in(g) > 0 {
            self.groups[g as usize].bits = Some(bits);
            self.loaded.insert(g);
        }
    }

    /// Marks a run of known groups as used or free. Answers how many units changed.
    pub fn fill(&mut self, run: Run, used: bool) -> u32 {
        by_group(run).map(|run| self.fill_group(run, used)).sum()
    }

    fn fill_group(&mut self, run: Run, used: bool) -> u32 {
        let g = group_of(run.0);
        let units = self.group_units(g);
        if self.groups[g as usize].bits.is_none() {
            self.groups[g as usize].bits = Some(self.bits(g));
            self.loaded.insert(g);
        }

        let group = &mut self.groups[g as usize];
        let changed = group.bits.as_mut().expect("just made").fill(run, used);
        if used {
            group.used += changed;
            self.free -= u64::from(changed);
        } else {
            group.used -= changed;
            self.free += u64::from(changed);
            (self.longest, group.longest) = (u32::MAX, u32::MAX);
        }

        if group.used == 0 || group.used == units {
            group.bits = None;
            self.loaded.remove(&g);
        }

        changed
    }

    /// The first free run of at least `least` units at or behind `from` in its known group, cut to `most`.
    pub fn find_in_group(&self, from: u64, least: u32, most: u32) -> Option<Run> {
        let g = group_of(from);
        let base = u64::from(g) * GROUP_UNITS;
        let units = self.group_units(g);
        let mut at = (from % GROUP_UNITS) as u32;
        let group = &self.groups[g as usize];
        let Some(bits) = &group.bits else {
            return (group.used == 0 && units - at >= least).then(|| (from, most.min(units - at)));
        };

        while at < units {
            let start = bits.next(at, units, false);
            at = bits.next(start, units.min(start.saturating_add(most)), true);
            if at - start >= least {
                return Some((base + u64::from(start), at - start));
            }
        }

        None
    }

    /// The same in all known groups, going on at the device's start after its end.
    pub fn find(&mut self, from: u64, least: u32, most: u32) -> Option<Run> {
        if self.longest < least {
            return None;
        }

        let from = if from < self.units { from } else { 0 };
        let first = group_of(from);
        for (turn, g) in (first..self.groups()).chain(0..=first).enumerate() {
            if self.groups[g as usize].longest.min(self.free_in(g)) < least || !self.is_known(g) {
                continue;
            }

            let start = if turn == 0 { from } else { u64::from(g) * GROUP_UNITS };
            if let Some(run) = self.find_in_group(start, least, most) {
                return Some(run);
            }

            if turn > 0 {
                self.groups[g as usize].longest = least - 1;
            }
        }

        self.longest = least - 1;
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rng::Rng;

    #[test]
    fn agrees_with_one_flag_for_each_unit() {
        let units = 2 * GROUP_UNITS + 700;
        let mut rng = Rng::new(1);
        let mut map = Bitmap::new(units);
        let mut model = vec![false; units as usize];
        for _ in 0..600 {
            let start = rng.below(units);
            let most = if rng.one_in(20) { 40_000 } else { 300 };
            let n = (1 + rng.below(most)).min(units - start);
            let used = !rng.one_in(3);
            let part = &mut model[start as usize..(start + n) as usize];
            assert_eq!(
                map.fill((start, n as u32), used) as usize,
                part.iter().filter(|u| **u != used).count()
            );

            part.fill(used);
            assert_eq!(map.free() as usize, model.iter().filter(|u| !**u).count());

            let least = 1 + rng.below(200) as u32;
            let fits = |group: &[bool]| group.split(|u| *u).any(|run| run.len() >= least as usize);
            match map.find(rng.below(units), least, 256) {
                Some(run) => assert!(run.1 >= least && units_of(&[run]).all(|u| !model[u as usize])),
                None => assert!(!model.chunks(GROUP_UNITS as usize).any(fits)),
            }
        }
    }

    #[test]
    fn an_unloaded_group_is_not_searched() {
        let mut map = Bitmap::new(GROUP_UNITS);
        map.fill((0, 100), true);
        let bits = Bits::from_unit(&map.bits(0).to_unit());
        map.unload(0);
        assert_eq!((map.find(0, 1, 1), map.known_free(), map.emptiest_unloaded(4)), (None, 0, vec![0]));
        map.load(0, Some(bits));
        assert_eq!(map.find(0, 1, 8), Some((100, 8)));
    }
}
