//! In a share of the runs, pools are compressed, and the operator changes their settings under load.

use crate::world::World;

/// Pool settings, with the values that are drawn for them.
const SETTINGS: [(&str, &[&str]); 5] = [
    ("compression_mode", &["force", "aggressive", "force", "aggressive", "passive", "none"]),
    ("compression_algorithm", &["snappy", "lz4", "zstd", "zlib"]),
    ("compression_max_blob_size", &["8192", "20480", "65536", "262144"]),
    ("compression_min_blob_size", &["0", "8192", "16384"]),
    ("compression_required_ratio", &["0.6", "0.875", "1"]),
];

impl World {
    pub(crate) fn set_up_compression(&mut self, pool: &str) {
        if !self.work.compresses {
            return;
        }

        self.set_pool(pool, "compression_mode", "aggressive");
        for (setting, values) in &SETTINGS[1..] {
            let value = *self.work.rng.pick(values);
            self.set_pool(pool, setting, value);
        }
    }

    pub(crate) fn maybe_change_compression(&mut self) {
        if !self.work.compresses || !self.work.rng.chance(400) {
            return;
        }

        let pool = self.work.rng.below(self.work.pools.len() as u64);
        let (setting, values) = *self.work.rng.pick(&SETTINGS);
        let value = *self.work.rng.pick(values);
        self.set_pool(&format!("p{pool}"), setting, value);
        *self.stats.faults.entry("compression changed").or_default() += 1;
    }

    /// Notes what the running OSDs have done since their starts.
    pub(crate) fn count_compression(&mut self) {
        for run in self.osds.iter().filter_map(|osd| osd.run.as_ref()) {
            let counters = run.store.store.counters().compression;
            self.stats.blobs += counters.compressed;
            self.stats.blocking_compressions += counters.blocking;
        }
    }
}
