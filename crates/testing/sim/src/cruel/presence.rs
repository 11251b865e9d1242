//! Whether an OSD is there.

/// The lasting state of an OSD. A present one may still be down for some seconds, by a passing fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Presence {
    Present,
    /// Nobody starts it. Its disk is sound.
    Away,
    /// Its process stands still.
    Hung,
    /// Its disk is gone for good.
    Dead,
    /// It is dead, and the map has forgotten it.
    Purged,
}

impl Presence {
    pub fn has_disk(self) -> bool {
        !matches!(self, Presence::Dead | Presence::Purged)
    }
}
