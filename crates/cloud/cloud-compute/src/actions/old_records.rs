//! The tasks that a restored or recovered cloud finds in its servers' records.
//!
//! Such a task may have ended long ago. One that would overwrite a disk or a snapshot again is broken off.

use super::action_steps::root;
use super::tasks;
use crate::migration::migrations;
use crate::snapshots::snapshot_steps;
use cloud_state::compute::{DiskJob, Server, ServersBy, Step};
use cloud_state::{Owned, State, Timestamp};

const REASON: &str = "The cloud's database was restored or recovered while this was under way. The work may \
                      have ended before, and is not repeated.";

fn rebuilds(server: &Server, step: &Step) -> bool {
    match step {
        Step::Reimage(_) => true,
        Step::Disks(DiskJob::Make(disks)) => {
            disks.iter().any(|disk| disk.anew && root(server).is_some_and(|root| root == disk.name))
        }
        _ => false,
    }
}

/// Ends each rebuild and rollback that has yet to write, and each snapshot that has yet to be taken.
pub fn break_off_work(state: &mut State, now: Timestamp) {
    let busy = state.compute.servers.by(ServersBy::All).filter(|server| server.task.is_some());
    for server in busy.map(Owned::for_cloud).collect::<Vec<_>>() {
        let steps = || server.task.iter().flat_map(|task| &task.steps).map(|(_, step)| step);

        if steps().any(|step| matches!(step, Step::Snapshot { .. })) {
            snapshot_steps::break_off(state, now, server, REASON);
        } else if steps().any(|step| rebuilds(&server, step)) {
            migrations::task_failed(state, &server.id, now, REASON, true);
            tasks::give_up(state, server, now, REASON.to_owned());
        }
    }
}
