//! What simulations and tests share: [`Agenda`], the events to come in the order of their time, the
//! [`seeds`] of a random test, and the [`stride`] of a sweep.
//!
//! Ring 4, for tests only. The numbers that they draw come from `rng`. Worlds, networks and disks stay with
//! the simulation that they belong to: `sim` has sessions that keep their order, `quorum` has packets that
//! get lost and doubled, `pg` has no time at all.

use std::collections::BTreeMap;
use std::ops::Range;

const SEEDS: &str = "LOLIGO_SEEDS";

/// The seeds of a random test: its fixed `sample`, unless `LOLIGO_SEEDS` names others, as in `783` or
/// `1000..2000`. A seed that has found a fault joins the sample.
pub fn seeds(sample: impl IntoIterator<Item = u64>) -> Vec<u64> {
    match chosen_seeds() {
        Some(chosen) => chosen.collect(),
        None => sample.into_iter().collect(),
    }
}

/// Whether `LOLIGO_SEEDS` names a single seed. A simulation then prints its run.
pub fn is_replay() -> bool {
    chosen_seeds().is_some_and(|chosen| chosen.count() == 1)
}

fn chosen_seeds() -> Option<Range<u64>> {
    let text = std::env::var(SEEDS).ok()?;
    Some(parse_seeds(&text).unwrap_or_else(|| panic!("{SEEDS}={text} is neither SEED nor FIRST..END")))
}

fn parse_seeds(text: &str) -> Option<Range<u64>> {
    let range = match text.split_once("..") {
        Some((first, end)) => first.parse().ok()?..end.parse().ok()?,
        None => {
            let seed: u64 = text.parse().ok()?;
            seed..seed.checked_add(1)?
        }
    };

    (!range.is_empty()).then_some(range)
}

/// The step through a sweep of many seeds or cases: `sample`, or 1 with `LOLIGO_LONG=1`, which the long
/// tier's job `sweeps` sets. A crate that calls this belongs in that job.
pub fn stride(sample: usize) -> usize {
    if std::env::var_os("LOLIGO_LONG").is_some() { 1 } else { sample }
}

/// Events to come. Time is a number, in whatever unit the simulation counts.
#[derive(Debug)]
pub struct Agenda<E> {
    /// By time, tie, and order of being added.
    events: BTreeMap<(u64, u64, u64), E>,
    added: u64,
}

impl<E> Default for Agenda<E> {
    fn default() -> Self {
        Agenda { events: BTreeMap::new(), added: 0 }
    }
}

impl<E> Agenda<E> {
    /// `event` happens at `at`, behind what was added for the same moment.
    pub fn add(&mut self, at: u64, event: E) {
        self.add_with_tie(at, 0, event);
    }

    /// As [`Agenda::add`], but events of one moment happen in the order of `tie`: drawn from the seed, it
    /// finds code that relies on an order that nobody promised.
    pub fn add_with_tie(&mut self, at: u64, tie: u64, event: E) {
        self.added += 1;
        self.events.insert((at, tie, self.added), event);
    }

    /// Takes the next event that happens until `end`, with its time.
    pub fn next_until(&mut self, end: u64) -> Option<(u64, E)> {
        let first = self.events.first_entry()?;
        let at = first.key().0;
        (at <= end).then(|| (at, first.remove()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeds_are_one_number_or_a_range_that_is_not_empty() {
        assert_eq!(parse_seeds("783"), Some(783..784));
        assert_eq!(parse_seeds("10..20"), Some(10..20));
        for wrong in ["", "5..5", "9..3", "1..", "many"] {
            assert_eq!(parse_seeds(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn events_come_by_time_then_tie_then_age() {
        let mut a = Agenda::default();
        a.add_with_tie(7, 2, "third");
        a.add_with_tie(7, 1, "first");
        a.add_with_tie(7, 1, "second");
        a.add(9, "too late");
        a.add(3, "soon");

        let until_8: Vec<_> = std::iter::from_fn(|| a.next_until(8)).collect();
        assert_eq!(until_8, [(3, "soon"), (7, "first"), (7, "second"), (7, "third")]);
        assert_eq!(a.next_until(9), Some((9, "too late")));
        assert_eq!(a.next_until(u64::MAX), None);
    }
}
