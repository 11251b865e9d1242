//! Volumes, snapshots, backups and groups by their ids, if the caller may see them.

use crate::common::lost;
use cloud_state::volume::{Backup, Group, GroupSnapshot, Snapshot, Volume};
use cloud_state::{Ctx, State};
use http_core::Fault;

/// A volume that the caller may see.
pub fn volume<'s>(ctx: &Ctx<'_>, state: &'s State, id: &str) -> Result<&'s Volume, Fault> {
    let volume = state.volume.volumes.get(id).filter(|v| ctx.caller().sees(&v.project));
    volume.ok_or_else(|| lost("Volume", id))
}

/// A snapshot that the caller may see.
pub fn snapshot<'s>(ctx: &Ctx<'_>, state: &'s State, id: &str) -> Result<&'s Snapshot, Fault> {
    let snapshot = state.volume.snapshots.get(id).filter(|s| ctx.caller().sees(&s.project));
    snapshot.ok_or_else(|| lost("Snapshot", id))
}

/// A backup that the caller may see.
pub fn backup<'s>(ctx: &Ctx<'_>, state: &'s State, id: &str) -> Result<&'s Backup, Fault> {
    let backup = state.volume.backups.get(id).filter(|b| ctx.caller().sees(&b.project));
    backup.ok_or_else(|| lost("Backup", id))
}

/// A group that the caller may see.
pub fn group<'s>(ctx: &Ctx<'_>, state: &'s State, id: &str) -> Result<&'s Group, Fault> {
    let group = state.volume.groups.get(id).filter(|g| ctx.caller().sees(&g.project));
    group.ok_or_else(|| lost("Group", id))
}

/// A group snapshot that the caller may see.
pub fn group_snapshot<'s>(ctx: &Ctx<'_>, state: &'s State, id: &str) -> Result<&'s GroupSnapshot, Fault> {
    let snapshot = state.volume.group_snapshots.get(id).filter(|s| ctx.caller().sees(&s.project));
    snapshot.ok_or_else(|| lost("GroupSnapshot", id))
}
