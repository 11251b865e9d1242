//! [`Faults`]: the bounds that a seed crosses, beside the crashes, stalls and late requests of every run.

use crate::world::World;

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
}

impl Faults {
    pub fn draw(world: &World) -> Faults {
        Faults {
            outages: world.below(2) == 0,
            resends: world.below(2) == 0,
            wrong_clocks: world.below(3) == 0,
            data_skew: if world.below(10) == 0 { draw_skew(world) } else { 0 },
        }
    }
}

/// Seconds by which a wrong clock is ahead.
pub fn draw_skew(world: &World) -> i64 {
    let limit = if world.below(2) == 0 { SKEW_MAX } else { SKEW_MAX / 10 };
    world.below(2 * limit + 1) as i64 - limit as i64
}
