//! The backups of one server that a user asks for: to which stores they may go, and how many.
//!
//! They count apart from each schedule's, so none of them ever displaces last night's backup.

use crate::{Job, LOCAL_STORE, Selector, Settings};
use backup_api::{Run, RunStatus, Timestamp};
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// With a run's id: the monitors' key of its [`Run`]. Written from storage level 5 on.
pub const PREFIX: &str = "backup-runs/";
/// Of each server, in each store.
pub const KEPT: u32 = 5;

const RUNNING_MAX: usize = 8;
const PROJECT_RUNNING_MAX: usize = 2;
const PROJECT_DAILY_MAX: usize = 100;
/// Those of deleted servers stay, and no quota counts them.
const PROJECT_SERVERS_MAX: usize = 100;
const DAY_SECONDS: i64 = 86_400;
const KEPT_SECONDS: i64 = 7 * DAY_SECONDS;

/// Why a backup does not begin now.
#[derive(thiserror::Error, Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    #[error("This server is being backed up already.")]
    SameServer,
    #[error("A project may make {PROJECT_RUNNING_MAX} backups at a time. Wait until one has ended.")]
    ProjectRunning,
    #[error("The steward makes {RUNNING_MAX} backups on request already. Ask again later.")]
    Running,
    #[error("A project may ask for {PROJECT_DAILY_MAX} backups in 24 hours. An administrator can make more.")]
    ProjectDaily,
    #[error(
        "A project may keep backups on request of {PROJECT_SERVERS_MAX} servers. An administrator can remove \
         those of deleted ones."
    )]
    ProjectServers,
}

/// The stores for a server's backup. Those in which a schedule has it come first, and a member gets no
/// others: the operator has chosen what each store is for.
pub fn stores(
    settings: &Settings,
    selects_server: impl Fn(&Selector) -> bool,
    is_admin: bool,
) -> Vec<String> {
    let has_server = |name: &String| {
        let active = settings.schedules.iter().filter(|(schedule, _)| !settings.is_schedule_paused(schedule));
        let own =
            active.map(|(_, schedule)| schedule).filter(|schedule| schedule.store.as_ref() == Some(name));
        own.filter(|schedule| schedule.job == Job::Backup)
            .flat_map(|schedule| &schedule.select)
            .any(&selects_server)
    };

    // The steward's own folder is for the records.
    let offered = settings
        .stores
        .iter()
        .filter(|(name, store)| has_server(name) || is_admin && store.url != LOCAL_STORE);
    let mut names = Vec::from_iter(offered.map(|(name, _)| name.clone()));
    names.sort_by_key(|name| !has_server(name));
    names
}

/// Whether a run may begin beside the known ones. `other_servers` of its project have backups on request.
pub fn admit(known: &[&Run], new: &Run, other_servers: usize, is_admin: bool) -> Result<(), Refusal> {
    let count = |matches: &dyn Fn(&Run) -> bool| known.iter().filter(|known| matches(known)).count();
    let is_running = |known: &Run| known.status == RunStatus::Running;
    let is_own = |known: &Run| known.project_id == new.project_id;
    let is_recent = |known: &Run| new.created_at.as_second() - known.created_at.as_second() < DAY_SECONDS;

    if count(&|known| is_running(known) && known.server_id == new.server_id) > 0 {
        return Err(Refusal::SameServer);
    }

    if !is_admin {
        if count(&|known| is_own(known) && is_running(known)) >= PROJECT_RUNNING_MAX {
            return Err(Refusal::ProjectRunning);
        }
        if count(&|known| is_own(known) && is_recent(known)) >= PROJECT_DAILY_MAX {
            return Err(Refusal::ProjectDaily);
        }
        if other_servers >= PROJECT_SERVERS_MAX {
            return Err(Refusal::ProjectServers);
        }
    }

    if count(&is_running) >= RUNNING_MAX { Err(Refusal::Running) } else { Ok(()) }
}

/// The ids of the ended runs that are forgotten: those of last week, and a project's beyond its newest.
pub fn expired(known: &[&Run], now: Timestamp) -> Vec<String> {
    let mut newest_first = known.to_vec();
    newest_first.sort_by_key(|run| Reverse(run.created_at));

    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    let mut expired = Vec::new();
    for run in newest_first {
        let count = counts.entry(&run.project_id).or_default();
        *count += 1;

        let is_old =
            *count > PROJECT_DAILY_MAX || now.as_second() - run.created_at.as_second() > KEPT_SECONDS;
        if is_old && run.status != RunStatus::Running {
            expired.push(run.id.clone());
        }
    }
    expired
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(project: &str, server: &str, status: RunStatus, second: i64) -> Run {
        Run {
            id: format!("{project}{second}"),
            server_id: server.into(),
            project_id: project.into(),
            user_id: "u".into(),
            user_name: "u".into(),
            store: "nas".into(),
            status,
            reason: None,
            detail: None,
            created_at: Timestamp::from_second(second).unwrap(),
            ended_at: None,
        }
    }

    #[test]
    fn a_project_cannot_take_the_steward_or_a_store_for_itself() {
        let busy = [run("ann", "a", RunStatus::Running, 0), run("ann", "b", RunStatus::Running, 1)];
        let verdict = |known: &[Run], project, server, others, is_admin| {
            admit(&Vec::from_iter(known), &run(project, server, RunStatus::Running, 999), others, is_admin)
        };

        assert_eq!(verdict(&busy, "ann", "a", 0, true), Err(Refusal::SameServer));
        assert_eq!(verdict(&busy, "ann", "c", 0, false), Err(Refusal::ProjectRunning));
        assert_eq!(verdict(&busy, "ann", "c", 0, true), Ok(()));
        assert_eq!(verdict(&busy, "bob", "c", 0, false), Ok(()));
        assert_eq!(verdict(&[], "bob", "c", PROJECT_SERVERS_MAX, false), Err(Refusal::ProjectServers));

        let done =
            Vec::from_iter((0..=PROJECT_DAILY_MAX as i64).map(|n| run("ann", "a", RunStatus::Done, n)));
        assert_eq!(verdict(&done, "ann", "a", 0, false), Err(Refusal::ProjectDaily));
        assert_eq!(expired(&Vec::from_iter(&done), Timestamp::from_second(999).unwrap()), ["ann0"]);
    }
}
