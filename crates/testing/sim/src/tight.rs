//! Small disks that fill up: some seeds have them, of different sizes. Clients hold writes to a full pool
//! back, as librados does, and delete objects in spite of that. In the end everything must be answered, so
//! deletion must always help.

use crate::options::Options;
use rng::Rng;

/// The usual size: more than a run writes.
const ROOMY_BYTES: u64 = 256 << 20;

/// True when the disks of this seed are small.
pub fn is_tight(seed: u64) -> bool {
    Rng::stream(seed, 9).chance(100)
}

/// The same for a run. A cruel one has room, or it could not tell a PG that must serve from a full one.
pub(crate) fn is_tight_run(seed: u64, opts: &Options) -> bool {
    is_tight(seed) && !opts.cruel && !opts.outages
}

/// Size of an OSD's disk. On the smallest, logs and maps must give way.
pub fn disk_bytes(seed: u64, opts: &Options, osd: usize) -> u64 {
    if !is_tight_run(seed, opts) {
        return ROOMY_BYTES;
    }
    let mut rng = Rng::stream(seed, 10 + osd as u64);
    *rng.pick(&[14, 15, 16, 17, 21]) << 19
}
