//! Erasure coded pools: power cuts in the middle of stripes, lost disks, and the shards that are left at the
//! end.

use super::{Opts, Sim, contents};
use crate::cluster::store::CrashStore;
use objstore::{CommitToken, ObjectStore};
use pg::offline::StoredPg;
use pg::{ErasurePool, Planted};
use types::OsdId;

/// With 5+1, small appends change parity by its delta.
const PROFILES: [(usize, usize); 4] = [(2, 1), (2, 2), (4, 2), (5, 1)];

fn opts(seed: u64) -> Opts {
    let (k, m) = PROFILES[seed as usize % PROFILES.len()];
    let profile = ec::Profile { k, m, matrix: ec::Matrix::JerasureVandermonde };
    Opts {
        osds: k + m + seed as usize % 3 * 2,
        size: (k + m) as u32,
        min_size: (k + (m > 1 && !seed.is_multiple_of(5)) as usize) as u32,
        erasure: Some(ErasurePool { profile, chunk_bytes: 12, overwrites: true }),
        remap: true,
        chaos: 2 + seed % 7,
        log_max: [8, 20, 500][seed as usize / 4 % 3],
        ..Opts::default()
    }
}

impl Sim {
    /// All OSDs stop at once, each with another part of the last writes. Of a clean PG, m lose their disks.
    pub(super) fn cut_power(&mut self) {
        let Some(ErasurePool { profile, .. }) = self.o.erasure else { return };
        let mut acting = if self.map(self.newest()).temp.is_empty() { self.acting_now() } else { Vec::new() };
        let loses_disks = self.is_clean() && !acting.is_empty() && self.rng.chance(500);
        let alive: Vec<usize> = (0..self.nodes.len()).filter(|n| self.nodes[*n].alive).collect();
        alive.iter().for_each(|n| self.crash(*n));

        for _ in (0..profile.m).filter(|_| loses_disks) {
            let lost = acting.swap_remove(self.rng.index(acting.len()));
            self.nodes[lost.0 as usize].store = CrashStore::default();
        }

        alive.iter().for_each(|n| self.restart(*n));
    }

    fn acting_now(&self) -> Vec<OsdId> {
        pg::ClusterMap::placement(self.map(self.newest()).as_ref(), super::PGID.pg).acting
    }

    /// Each parity shard is the code of the data shards.
    pub(super) fn check_parity(&self, acting: &[OsdId]) {
        let Some(ErasurePool { profile, .. }) = self.o.erasure else { return };
        let of = |osd: &OsdId| contents(&self.nodes[osd.0 as usize].store);
        let shards: Vec<_> = acting.iter().map(of).collect();
        let code = ec::Code::new(profile);
        let rows: Vec<&[u8]> = (0..profile.m).map(|parity| code.parity_row(parity)).collect();
        for oid in shards[0].keys() {
            let bytes: Vec<&[u8]> = shards.iter().map(|shard| &shard[oid].0[..]).collect();
            let (data, parity) = bytes.split_at(profile.k);
            assert_eq!(ec::combine(data, &rows, data[0].len()), parity, "the parity of {oid}");
        }
    }
}

#[test]
fn no_acknowledged_write_is_lost_with_m_disks_and_no_torn_stripe_is_left() {
    for seed in crate::cluster::seeds() {
        crate::cluster::run(seed, opts(seed));
    }
}

#[test]
fn reads_go_round_damaged_shards_and_wait_for_the_device() {
    // A write that only k shards get has none to spare.
    for seed in
        crate::cluster::seeds().into_iter().filter(|seed| [1, 2].contains(&(seed % 4)) && seed % 5 != 0)
    {
        crate::cluster::run(
            seed,
            Opts { corrupt: true, chaos: 3, miss_every: seed % 3, remap: false, ..opts(seed) },
        );
    }
}

#[test]
fn a_partial_shard_that_is_marked_complete_serves_beside_the_whole_ones() {
    for marked in [&[2][..], &[0, 2]] {
        let mut sim = Sim::new(1, Opts { min_size: 2, remap: false, ..opts(0) });
        sim.create_anew(0);
        sim.run_until("clean", Sim::quiet);
        sim.write_many(5);
        sim.come_to_rest();

        sim.kill(1);
        for &n in marked {
            sim.kill(n);
            sim.come_to_rest();

            let pgid = sim.pgid(n);
            let epoch = sim.newest();
            let store = &mut sim.nodes[n].store;
            let txn = StoredPg::load(store, pgid).unwrap().mark_incomplete();
            store.queue(txn, CommitToken(0)).unwrap();
            store.commit_one();

            let txn = StoredPg::load(store, pgid).unwrap().mark_complete(store, epoch);
            store.queue(txn, CommitToken(0)).unwrap();
            store.commit_one();
        }

        marked.iter().for_each(|n| sim.restart(*n));
        sim.come_to_rest();
        sim.check_many(5);
    }
}

/// `DeltaForgetsOldData` needs overwrites, which these clients do not make: `cargo xtask sim` finds it.
#[test]
#[ignore = "the long tier runs it"]
fn planted_bugs_of_shards_are_seen() {
    use Planted::*;

    for bug in [NoUndo, UndoDroppedEarly, UndoForgetsData, LongestShardLogWins] {
        let fails = |seed: &u64| {
            std::panic::catch_unwind(|| Sim::new(*seed, Opts { planted: Some(bug), ..opts(*seed) }).run())
                .is_err()
        };
        assert!((0..300).any(|seed| fails(&seed)), "{bug:?} is not seen");
    }
}
