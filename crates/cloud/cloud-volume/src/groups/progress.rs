//! Ends the creation and the deletion of groups and group snapshots, when that of their parts has ended.

use cloud_state::volume::{
    CopyStatus, Group, GroupSnapshot, GroupSnapshotsBy, GroupStatus, GroupsBy, SnapshotsBy, Status, Tables,
    VolumesBy,
};
use cloud_state::{Owned, State};

/// The next status of a new whole, from whether each part is busy and has failed. `None` while one is busy.
fn outcome(mut parts: impl Iterator<Item = (bool, bool)>) -> Option<GroupStatus> {
    parts.try_fold(GroupStatus::Available, |status, (is_busy, has_failed)| {
        (!is_busy).then_some(if has_failed { GroupStatus::Error } else { status })
    })
}

fn follow_group(all: &mut Tables, group: Group) {
    let key = VolumesBy::Group(&group.id);
    if group.status == GroupStatus::Deleting {
        if all.volumes.totals(key).count == 0 {
            all.drop_row(group);
        }
        return;
    }

    let ended = outcome(all.volumes.by(key).map(|v| (v.task.is_some(), v.status == Status::Error)));
    if let Some(status) = ended {
        all.save(Group { status, is_busy: false, ..group });
    }
}

fn follow_snapshot(all: &mut Tables, whole: GroupSnapshot) {
    let key = SnapshotsBy::GroupSnapshot(&whole.id);
    if whole.status == GroupStatus::Deleting {
        if all.snapshots.totals(key).count == 0 {
            all.group_snapshots.delete(whole);
        }
        return;
    }

    let ended = outcome(all.snapshots.by(key).map(|s| (s.is_busy, s.status != CopyStatus::Available)));
    if let Some(status) = ended {
        all.group_snapshots.put(GroupSnapshot { status, is_busy: false, ..whole });
    }
}

/// A deleted project loses its default type and its empty groups. Its data stay, for an administrator.
fn forget_project(all: &mut Tables, project: &str) {
    all.default_types.remove(project);
    let is_empty = |id: &String| {
        all.volumes.totals(VolumesBy::Group(id)).count == 0
            && all.group_snapshots.totals(GroupSnapshotsBy::Group(id)).count == 0
    };

    let groups = all.groups.by(GroupsBy::Project(project)).filter(|group| is_empty(&group.id));
    for group in groups.map(Owned::for_cloud).collect::<Vec<_>>() {
        all.drop_row(group);
    }
}

/// It runs before each commit.
pub fn follow_groups(state: &mut State) {
    let projects = &state.identity.projects;
    let all = &mut state.volume;
    projects.changed_keys().filter(|id| projects.get(id).is_none()).for_each(|id| forget_project(all, id));
    if !all.is_changed() {
        return;
    }

    for group in all.groups.by(GroupsBy::Busy).map(Owned::for_cloud).collect::<Vec<_>>() {
        follow_group(all, group);
    }

    for snapshot in all.group_snapshots.by(GroupSnapshotsBy::Busy).map(Owned::for_cloud).collect::<Vec<_>>() {
        follow_snapshot(all, snapshot);
    }
}
