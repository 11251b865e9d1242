//! The check of a server's disks before its guest boots.
//!
//! An image's name may lead nowhere, or, if the volume was imported or managed, to an image that has taken
//! the name since. A host refuses such a disk, too, but keeps trying. This check ends the task with a fault.

use super::open_disks::has_image;
use crate::other_services;
use cloud_state::State;
use cloud_state::compute::{DiskJob, Plug, Server, Step, TaskState};
use cloud_state::storage::Location;
use host_state::Power;
use levels::CloudLevel;

pub const STEP: Step = Step::Disks(DiskJob::Verify { images: Vec::new() });

/// The images that a server's guest needs.
pub fn images(state: &State, server: &Server) -> Vec<Location> {
    let disks = server.disks.iter();
    let needed = disks.filter(|disk| has_image(server, disk) && !matches!(disk.plug, Plug::Leaving(_)));
    needed.filter_map(|disk| other_services::location(state, disk)).collect()
}

fn has_reusable_name(state: &State, server: &Server) -> bool {
    let is_tagged = |at: &Location| cloud_volume::identity::expected_tag(&state.volume, at).is_some();
    images(state, server).iter().any(is_tagged)
}

/// Puts the check before the step that boots the guest: in a plain start, and in any task of a server that
/// has an image with a reusable name.
pub fn insert(state: &State, server: &Server, steps: &mut Vec<(TaskState, Step)>) {
    if state.level() < CloudLevel::V6 {
        return;
    }

    let is_down = |power| matches!(power, Power::Off | Power::Gone);
    let boots = |(n, (_, step)): (usize, &(_, Step))| match step {
        Step::Restart { .. } | Step::Restore => true,
        // As a first step, this may also unpause a guest, or follow a failover that the host knows already.
        Step::Host(Power::Running | Power::Paused) => n > 0 || is_down(server.desired.power),
        _ => false,
    };
    let Some(boot) = steps.iter().enumerate().position(boots) else { return };

    let is_plain_start = steps.len() == 1 && is_down(server.power);
    if is_plain_start || has_reusable_name(state, server) {
        let task_state = steps[boot].0;
        steps.insert(boot, (task_state, STEP));
    }
}
