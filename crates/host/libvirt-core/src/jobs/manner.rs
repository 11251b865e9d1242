//! [`Manner`]: how long orders and guests may take.

use std::time::Duration;

/// How patient we are.
#[derive(Clone, Copy, Debug)]
pub struct Manner {
    /// An order may take so long, besides the time that a guest needs.
    pub order: Duration,
    /// A guest that keeps a device, or does not shut down, is asked again after so long.
    pub ask_again: Duration,
    /// So often a guest is asked for a device.
    pub asks: u32,
}

impl Default for Manner {
    /// Nova's patience with guests.
    fn default() -> Manner {
        Manner { order: Duration::from_secs(120), ask_again: Duration::from_secs(20), asks: 8 }
    }
}
