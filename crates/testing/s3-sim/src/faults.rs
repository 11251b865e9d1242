//! [`Faults`]: the bounds that a seed crosses, beside the crashes, stalls and late requests of every run.

use crate::notifications::TOPICS;
use crate::world::{DATA_POOL, World};
use rados_core::Object;
use types::hash::str_hash_rjenkins;

/// The longest outage or stall, in seconds. It outlasts every lease and timeout of a run.
pub const OUTAGE_MAX: u64 = 150;
/// The furthest that a wrong clock is ahead or behind, in seconds.
const SKEW_MAX: u64 = 200;

/// Each seed draws its own, so that one kind of fault does not always hide another.
#[derive(Clone, Copy, Debug, Default)]
pub struct Faults {
    /// Gateways, one pool or both stand still for up to [`OUTAGE_MAX`].
    pub outages: bool,
    /// Writes are sent again, to an OSD that does not remember whether it has run them.
    pub resends: bool,
    /// The clocks of gateways are wrong, and step.
    pub wrong_clocks: bool,
    /// The clock of the data pool's OSD is so many seconds ahead of the index pool's.
    pub data_skew: i64,
    pub lasting: Option<Lasting>,
}

/// Faults that begin during the run, and end only when all that does not depend on them is done.
#[derive(Clone, Copy, Debug, Default)]
pub struct Lasting {
    /// So many gateways die, and none takes their place.
    pub dead_gateways: usize,
    /// The topic whose webhook accepts nothing.
    pub dead_webhook: Option<&'static str>,
    /// So many quarters of the data pool's objects never answer.
    pub stalled_quarters: u32,
}

impl Lasting {
    fn draw(world: &World) -> Lasting {
        Lasting {
            dead_gateways: world.below(3) as usize,
            dead_webhook: TOPICS.get(world.below(3) as usize).copied(),
            stalled_quarters: [0, 1, 4][world.below(3) as usize],
        }
    }

    pub fn is_stalled(&self, object: &Object) -> bool {
        object.locator.pool == DATA_POOL && str_hash_rjenkins(&object.name) % 4 < self.stalled_quarters
    }
}

impl Faults {
    pub fn draw(world: &World) -> Faults {
        Faults {
            outages: world.below(2) == 0,
            resends: world.below(2) == 0,
            wrong_clocks: world.below(3) == 0,
            data_skew: match world.below(10) {
                0 => draw_skew(world),
                // Only a clock that is behind lets late writes through.
                1..4 => -(world.below(SKEW_MAX) as i64),
                _ => 0,
            },
            lasting: if world.below(3) == 0 { Some(Lasting::draw(world)) } else { None },
        }
    }
}

/// Seconds by which a wrong clock is ahead.
pub fn draw_skew(world: &World) -> i64 {
    let limit = if world.below(2) == 0 { SKEW_MAX } else { SKEW_MAX / 10 };
    world.below(2 * limit + 1) as i64 - limit as i64
}
