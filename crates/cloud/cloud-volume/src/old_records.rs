//! The work that a restored or recovered cloud finds in its volumes' records.
//!
//! That work may have ended long ago, and users may have written to its result. To do it again would destroy
//! those writes, so it is broken off.

use crate::{exports, moves, reset};
use cloud_state::volume::{Move, Status, Task, Volume, VolumesBy};
use cloud_state::{Owned, State, Timestamp};

const CAUSE: &str = "the cloud's database was restored or recovered while that was under way";

/// Ends each task that overwrites a volume, and each move that the storage cannot decide by its mark.
pub fn break_off_work(state: &mut State, now: Timestamp) {
    let busy: Vec<Volume> = state.volume.volumes.by(VolumesBy::Busy).map(Owned::for_cloud).collect();
    for mut volume in busy {
        volume.status = match volume.task {
            Some(Task::Restore(_)) => Status::ErrorRestoring,
            Some(Task::Revert(_) | Task::Reimage(_)) => Status::Error,
            _ => continue,
        };
        volume.why = Some(format!("The volume may not have been overwritten: {CAUSE}."));
        volume.updated = Some(now);
        reset::end_task(state, &mut volume, now);
    }

    let unmarked: Vec<Move> = state.volume.moves.iter().filter(|m| m.mark.is_none()).cloned().collect();
    for attempt in unmarked {
        break_off_move(state, now, &attempt);
    }

    exports::follow(&mut state.volume);
}

/// Deletes neither image, since either may be the only one with the volume's data.
fn break_off_move(state: &mut State, now: Timestamp, attempt: &Move) {
    let swap = state.volume.swaps.get(&attempt.volume);
    let owner = swap.map_or(&attempt.volume, |swap| &swap.new_volume).clone();
    let target = moves::target(&state.volume, attempt);
    let target = target.map_or_else(|| attempt.image.clone(), |at| at.to_string());

    moves::fail(state, now, attempt, CAUSE);
    state.volume.discards.remove(&attempt.image);

    if let Some(volume) = state.volume.volumes.get(&owner).map(Owned::for_cloud) {
        let why = format!("The volume may have moved to the RBD image {target}: {CAUSE}.");
        state.volume.save(Volume { status: Status::Error, why: Some(why), ..volume });
    }
}
