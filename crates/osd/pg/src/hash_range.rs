//! Which hashes a PG holds, and how that changes with its pool's `pg_num`.

use objstore::CollId;
use osd_ops::pgls::split_bits;
use types::pool::parent_seed;
use types::{PgId, SpgId};

/// What a change of `pg_num` does to one PG.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Resize {
    /// It hands a part of its objects to [`descendants`].
    Split,
    /// It is the source or the target of a merge into this PG.
    MergeInto(SpgId),
}

impl Resize {
    /// For `pgid`, which exists at the `old` number. `None` when it keeps its objects.
    pub fn of(pgid: SpgId, old: u32, new: u32) -> Option<Resize> {
        let seed = pgid.pg.seed;
        if old == new || (seed < new && split_bits(seed, old) == split_bits(seed, new)) {
            None
        } else if old < new {
            Some(Resize::Split)
        } else {
            Some(Resize::MergeInto(with_seed(pgid, seed_of(seed, new))))
        }
    }
}

/// The other PGs that hold objects of `pgid` when the pool has `more` PGs in place of `fewer`, ascending.
pub fn descendants(pgid: SpgId, fewer: u32, more: u32) -> impl DoubleEndedIterator<Item = SpgId> {
    (fewer..more).filter(move |s| seed_of(*s, fewer) == pgid.pg.seed).map(move |s| with_seed(pgid, s))
}

/// The PG of a hash, or the ancestor of a seed, among `pg_num` PGs (`ceph_stable_mod`).
pub(crate) fn seed_of(hash: u32, pg_num: u32) -> u32 {
    let seed = hash & (pg_num.next_power_of_two() - 1);
    if seed < pg_num { seed } else { parent_seed(seed) }
}

fn with_seed(pgid: SpgId, seed: u32) -> SpgId {
    SpgId { pg: PgId { seed, ..pgid.pg }, ..pgid }
}

/// The collection that `pgid` is one half of when it comes or goes, and the bits of a hash that name this
/// half.
pub(crate) fn half_of(pgid: SpgId) -> (CollId, u8) {
    let seed = pgid.pg.seed;
    (CollId::Pg(with_seed(pgid, parent_seed(seed))), (u32::BITS - seed.leading_zeros()) as u8)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pg(seed: u32) -> SpgId {
        SpgId::replicated(PgId::new(1, seed))
    }

    #[test]
    fn a_pg_is_resized_exactly_when_hashes_leave_or_join_it() {
        for (fewer, more) in (1..20).flat_map(|a| (a..40).map(move |b| (a, b))) {
            for seed in 0..fewer {
                let mut heirs: Vec<u32> =
                    (0..64).filter(|h| seed_of(*h, fewer) == seed).map(|h| seed_of(h, more)).collect();
                heirs.sort();
                heirs.dedup();

                let children: Vec<u32> = descendants(pg(seed), fewer, more).map(|c| c.pg.seed).collect();
                assert_eq!(heirs, [&[seed], &children[..]].concat());
                assert_eq!(Resize::of(pg(seed), fewer, more), (heirs.len() > 1).then_some(Resize::Split));

                for heir in &heirs {
                    let merge = (heirs.len() > 1).then_some(Resize::MergeInto(pg(seed)));
                    assert_eq!(Resize::of(pg(*heir), more, fewer), merge);
                }
                assert!(children.iter().all(|c| heirs.contains(&parent_seed(*c))), "each is half of another");
            }
        }
    }
}
