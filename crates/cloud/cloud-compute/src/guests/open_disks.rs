//! The images that a server's guest has open.

use crate::other_services;
use cloud_state::State;
use cloud_state::compute::{Disk, Server};
use cloud_state::storage::Location;

/// False for an empty CD drive of the server's own.
pub fn has_image(s: &Server, d: &Disk) -> bool {
    d.volume().is_some() || !s.hardware.is_empty(&d.id)
}

/// All images that a server's guest may have open, each with true if others may have it, too. A gateway, not
/// the guest, opens one that is attached by iSCSI.
pub fn images(state: &State, s: &Server) -> Vec<(Location, bool)> {
    let disks = s.disks.iter().filter(|d| !other_services::is_exported(state, d) && has_image(s, d));
    let disks = disks.filter_map(|d| {
        Some((
            other_services::location(state, d)?,
            d.volume().is_some_and(|id| other_services::is_shared(state, id)),
        ))
    });
    let rescue = s.rescue.iter().map(|name| state.storage().disks.pool.locate(name));
    let copies = s.disks.iter().filter_map(|d| other_services::pivot_target(state, d));
    rescue.chain(copies).map(|image| (image, false)).chain(disks).collect()
}

/// The images whose clients can only be this server's guests.
pub fn unshared_disks(state: &State, s: &Server) -> Vec<Location> {
    images(state, s).into_iter().filter(|(_, is_shared)| !is_shared).map(|(image, _)| image).collect()
}
