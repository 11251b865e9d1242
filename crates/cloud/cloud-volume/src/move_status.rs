//! Whether a volume moves, and how its last move has ended. It changes nothing, so every handler may ask.

use cloud_state::State;
use cloud_state::holders::is_restoring;
use cloud_state::volume::{Move, MovePhase, SwapsBy, Tables};
use host_state::disk_copy::Phase;
use http_core::Fault;

/// The move that a volume takes part in, also as the new volume of a swap.
pub(crate) fn of_volume<'s>(all: &'s Tables, volume: &str) -> Option<&'s Move> {
    let swap = all.swaps.by(SwapsBy::NewVolume(volume)).next();
    all.moves.get(swap.map_or(volume, |swap| &swap.volume))
}

/// True while a volume moves to another image. One that is swapped keeps its own.
pub(crate) fn is_moving(all: &Tables, volume: &str) -> bool {
    all.moves.get(volume).is_some() && all.swaps.get(volume).is_none()
}

/// Refuses a volume that a restore holds.
pub(crate) fn check_not_restoring(state: &State, volume: &str) -> Result<(), Fault> {
    if is_restoring(&state.volume, volume) {
        return Err(Fault::bad_request(format!("Invalid volume: Volume {volume} is being restored.")));
    }
    Ok(())
}

/// Refuses a volume that moves or is being restored, and both volumes of a swap.
pub fn check_idle(state: &State, volume: &str) -> Result<(), Fault> {
    check_not_restoring(state, volume)?;
    if of_volume(&state.volume, volume).is_none() {
        return Ok(());
    }
    let what = if is_moving(&state.volume, volume) { "migrated" } else { "swapped" };
    Err(Fault::bad_request(format!("Invalid volume: Volume {volume} is being {what}.")))
}

/// Cinder's `migration_status`.
pub(crate) fn migration_status(all: &Tables, volume: &str) -> Option<&'static str> {
    Some(match all.moves.get(volume).filter(|_| is_moving(all, volume)).map(|m| &m.phase) {
        Some(MovePhase::Pending | MovePhase::Quiescing(_) | MovePhase::Preparing { .. }) => "starting",
        Some(MovePhase::OnHost(_, Phase::Pivot)) => "completing",
        Some(MovePhase::Copying(_) | MovePhase::OnHost(..)) => "migrating",
        None if all.move_results.get(volume)?.is_success => "success",
        None => "error",
    })
}
