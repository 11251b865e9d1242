//! Refusals because of those who hold or write a volume, whatever an administrator has reset its status to.

use cloud_state::State;
use cloud_state::compute::ServersBy;
use cloud_state::holders::{self, Action, Holder};
use cloud_state::volume::Volume;
use http_core::Fault;

/// Refuses an action because of a volume's holders. The guests of `servers` do not count.
pub(crate) fn check_holders(
    state: &State,
    action: Action,
    volume: &str,
    servers: &[String],
) -> Result<(), Fault> {
    let Some(holder) = holders::refusal(state, action, volume, servers) else { return Ok(()) };
    let message = format!("Invalid volume: Volume {volume} {}.", holder.reason());

    // Cinder answers 409 where a request would go behind the compute service's back.
    Err(if holder == Holder::Guest { Fault::conflict(message) } else { Fault::bad_request(message) })
}

/// Refuses a new connection while the volume's content is replaced. It would lead to the former image.
pub(crate) fn check_not_overwritten(state: &State, v: &Volume) -> Result<(), Fault> {
    if holders::is_being_overwritten(&state.volume, &v.id) {
        let message = format!("Invalid volume: Volume {} {}.", v.id, Holder::Overwrite.reason());
        return Err(Fault::bad_request(message));
    }
    check_settled(v)
}

/// Refuses to call a volume free that a guest may have open.
pub(crate) fn check_unused(state: &State, volume: &str) -> Result<(), Fault> {
    match state.compute.servers.by(ServersBy::Volume(volume)).next() {
        Some(s) => {
            Err(Fault::conflict(format!("Detach volume from instance {} using the Compute API", s.id)))
        }
        None => Ok(()),
    }
}

/// Refuses a volume that a job which was broken off may still write to, or that may yet be rolled back.
///
/// A copy of it could have mixed content, a guest's write would prevent the rollback, and another task would
/// replace the one that settles it.
pub fn check_settled(v: &Volume) -> Result<(), Fault> {
    if v.is_settling() {
        let message = format!("Volume {} is ending the work that a reset broke off. Try again later.", v.id);
        return Err(Fault::conflict(message));
    }
    Ok(())
}
