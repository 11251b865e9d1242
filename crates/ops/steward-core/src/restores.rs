//! [`Record`]: a restore that a user has asked the steward for. [`admit`] bounds those of one project.
//!
//! A record is stored before its restore changes anything, and again before each step that somebody else may
//! have to conclude. So the next leader can tell how an interrupted restore has ended, and clean up after it.

use backup_api::{Mode, Restore, RestoreStatus, Timestamp};
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// With a restore's id: the monitors' key of its [`Record`]. Written from storage level 4 on. It is not below
/// [`crate::keys::PREFIX`], since each round reads all of that.
pub const PREFIX: &str = "restores/";

const RUNNING_MAX: usize = 8;
const PROJECT_RUNNING_MAX: usize = 2;
const PROJECT_DAILY_MAX: usize = 100;
/// Each leaves a disk in RBD's trash for a week, where no quota counts it.
const IN_PLACE_DAILY_MAX: usize = 5;
const DAY_SECONDS: i64 = 86_400;
const KEPT_SECONDS: i64 = 7 * DAY_SECONDS;
/// Of the names of servers and volumes.
pub const NAME_CHARS_MAX: usize = 255;

/// A volume that a restore has created for one of the backup's disks.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct NewVolume {
    pub device: String,
    pub id: String,
    /// It gets this name when it is filled.
    pub name: Option<String>,
}

/// What a restore as a new one has created so far.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct Created {
    pub ports: Vec<String>,
    pub volumes: Vec<NewVolume>,
    pub server: Option<String>,
}

#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Record {
    pub restore: Restore,
    /// The id of the cloud's hold. Without one, no disk can have changed.
    pub hold: Option<String>,
    pub created: Created,
    /// The new server is started when its disks are filled.
    pub starts: bool,
}

/// Why a restore does not begin now.
#[derive(thiserror::Error, Clone, Copy, Debug, PartialEq, Eq)]
pub enum Limit {
    #[error("A project may run {PROJECT_RUNNING_MAX} restores at a time. Wait until one has ended.")]
    ProjectRunning,
    #[error("The steward runs {RUNNING_MAX} restores already. Ask again later.")]
    Running,
    #[error("A project may begin {PROJECT_DAILY_MAX} restores in 24 hours. An administrator can begin more.")]
    ProjectDaily,
    #[error(
        "A server or volume may be restored in place {IN_PLACE_DAILY_MAX} times in 24 hours. Restore it as a \
         new one, or ask an administrator."
    )]
    InPlaceDaily,
}

fn age(restore: &Restore, now: Timestamp) -> i64 {
    now.as_second() - restore.created_at.as_second()
}

/// Whether a restore may begin beside the known ones. Only the steward's own limit binds administrators.
pub fn admit(known: &[&Restore], new: &Restore, is_admin: bool) -> Result<(), Limit> {
    let count = |matches: &dyn Fn(&Restore) -> bool| known.iter().filter(|known| matches(known)).count();
    let is_running = |known: &Restore| known.status == RestoreStatus::Running;
    let is_own = |known: &Restore| known.project_id == new.project_id;
    let is_recent = |known: &Restore| is_own(known) && age(known, new.created_at) < DAY_SECONDS;
    let has_replaced_it = |known: &Restore| {
        known.mode == Mode::InPlace && known.item_id == new.item_id && known.status != RestoreStatus::Failed
    };

    if !is_admin {
        if count(&|known| is_own(known) && is_running(known)) >= PROJECT_RUNNING_MAX {
            return Err(Limit::ProjectRunning);
        }
        if count(&is_recent) >= PROJECT_DAILY_MAX {
            return Err(Limit::ProjectDaily);
        }
        if count(&|known| is_recent(known) && has_replaced_it(known)) >= IN_PLACE_DAILY_MAX {
            return Err(Limit::InPlaceDaily);
        }
    }

    if count(&is_running) >= RUNNING_MAX { Err(Limit::Running) } else { Ok(()) }
}

/// The ids of the ended restores that are forgotten: those of last week, and a project's beyond its newest.
pub fn expired(known: &[&Restore], now: Timestamp) -> Vec<String> {
    let mut newest_first = known.to_vec();
    newest_first.sort_by_key(|restore| Reverse(restore.created_at));

    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    let mut expired = Vec::new();
    for restore in newest_first {
        let count = counts.entry(&restore.project_id).or_default();
        *count += 1;

        let is_old = *count > PROJECT_DAILY_MAX || age(restore, now) > KEPT_SECONDS;
        if is_old && restore.status != RestoreStatus::Running {
            expired.push(restore.id.clone());
        }
    }

    expired
}

/// The saved name, or else the first of `NAME-restored`, `NAME-restored-2` and so on that is not taken.
pub fn free_name(saved: &str, taken: &BTreeSet<String>) -> String {
    let mut name = saved.to_owned();
    for number in 1.. {
        if !taken.contains(&name) {
            break;
        }

        let suffix = if number == 1 { "-restored".to_owned() } else { format!("-restored-{number}") };
        name = saved.chars().take(NAME_CHARS_MAX - suffix.len()).chain(suffix.chars()).collect();
    }

    name
}

#[cfg(test)]
mod tests {
    use super::*;
    use backup_api::Kind;

    fn restore(project: &str, status: RestoreStatus, second: i64) -> Restore {
        let time = Timestamp::from_second(second).unwrap();
        Restore {
            id: format!("{project}{second}"),
            name: "web".into(),
            kind: Kind::Server,
            item_id: Some(format!("server of {project}")),
            project_id: project.into(),
            user_id: "u".into(),
            user_name: "u".into(),
            backup_id: "b".into(),
            backup_time: time,
            mode: Mode::InPlace,
            status,
            reason: None,
            detail: None,
            notes: Vec::new(),
            left_out: Vec::new(),
            bytes_done: 0,
            bytes_total: 0,
            created_at: time,
            ended_at: None,
        }
    }

    fn many(project: &str, status: RestoreStatus, count: usize) -> Vec<Restore> {
        (0..count as i64).map(|second| restore(project, status, second)).collect()
    }

    fn verdict(known: &[Restore], project: &str, second: i64, is_admin: bool) -> Result<(), Limit> {
        admit(&Vec::from_iter(known), &restore(project, RestoreStatus::Running, second), is_admin)
    }

    #[test]
    fn a_busy_project_leaves_room_for_others() {
        let known = many("ann", RestoreStatus::Running, PROJECT_RUNNING_MAX);
        assert_eq!(verdict(&known, "ann", 9, false), Err(Limit::ProjectRunning));
        assert_eq!(verdict(&known, "ann", 9, true), Ok(()));
        assert_eq!(verdict(&known, "bob", 9, false), Ok(()));

        let known = many("ann", RestoreStatus::Running, RUNNING_MAX);
        assert_eq!(verdict(&known, "bob", 9, true), Err(Limit::Running));
    }

    #[test]
    fn daily_limits_end_with_the_day() {
        let done = many("ann", RestoreStatus::Done, IN_PLACE_DAILY_MAX);
        assert_eq!(verdict(&done, "ann", 9, false), Err(Limit::InPlaceDaily));
        assert_eq!(verdict(&done, "ann", DAY_SECONDS, false), Ok(()));

        let failed = many("ann", RestoreStatus::Failed, PROJECT_DAILY_MAX);
        assert_eq!(verdict(&failed[1..], "ann", 999, false), Ok(()));
        assert_eq!(verdict(&failed, "ann", 999, false), Err(Limit::ProjectDaily));
    }

    #[test]
    fn only_ended_restores_expire() {
        let mut known = many("ann", RestoreStatus::Done, PROJECT_DAILY_MAX + 1);
        known.push(restore("bob", RestoreStatus::Running, 0));
        let known = Vec::from_iter(&known);

        assert_eq!(expired(&known, Timestamp::from_second(999).unwrap()), ["ann0"]);
        assert_eq!(expired(&known, Timestamp::from_second(2 * KEPT_SECONDS).unwrap()).len(), known.len() - 1);
    }

    #[test]
    fn a_free_name_fits_the_clouds_limit() {
        let long = "é".repeat(NAME_CHARS_MAX);
        let taken = BTreeSet::from(["web".to_owned(), "web-restored".to_owned(), long.clone()]);

        assert_eq!(free_name("db", &taken), "db");
        assert_eq!(free_name("web", &taken), "web-restored-2");
        assert_eq!(free_name(&long, &taken).chars().count(), NAME_CHARS_MAX);
    }
}
