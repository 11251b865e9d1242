//! What another flavor means for a server's own disks: root, ephemeral and swap.
//!
//! Disks with data grow behind a snapshot. Swap is made anew. A disk comes or goes if only one of the two
//! flavors has it.

use crate::hardware;
use crate::servers::formats;
use cloud_state::State;
use cloud_state::compute::{Disk, DiskJob, NewDisk, Plug, Server, Size, Source};
use http_core::Fault;
use levels::CloudLevel;

fn swap_name(s: &Server) -> String {
    format!("{}_disk.swap", s.id)
}

/// The ephemeral disk that a resize has added. Its own name tells a revert that it has no older data.
pub fn added_name(s: &Server) -> String {
    format!("{}_disk.local", s.id)
}

/// The own disks behind the root disk.
fn extra_disks(s: &Server) -> impl Iterator<Item = &String> {
    s.disks.iter().skip(1).filter(|d| d.volume().is_none()).map(|d| &d.id)
}

fn ephemerals(s: &Server) -> Vec<&String> {
    extra_disks(s).filter(|name| name.contains("_disk.eph") || **name == added_name(s)).collect()
}

pub fn has_ephemeral(s: &Server) -> bool {
    !ephemerals(s).is_empty()
}

/// The disks that may have a snapshot while the server's resize is unconfirmed, each with its new bytes.
pub fn snapshotted(s: &Server) -> Vec<(String, u64)> {
    let Some(old) = s.old_size.as_ref().filter(|_| !s.hardware.is_resized_live) else { return Vec::new() };
    let root = s.disks.first().filter(|d| d.volume().is_none()).map(|d| (&d.id, s.size.disk_gib));
    let ephemeral = match ephemerals(s)[..] {
        [name] if *name == added_name(s) && old.ephemeral_gib == 0 => None,
        [name] if s.size.ephemeral_gib > old.ephemeral_gib => Some((name, s.size.ephemeral_gib)),
        // Several have the sizes that their user chose.
        _ => None,
    };
    root.into_iter().chain(ephemeral).map(|(name, gib)| (name.clone(), gib << 30)).collect()
}

/// True if the unconfirmed resize has asked for more room on one of the [`snapshotted`] disks.
pub fn has_grown(s: &Server, name: &str) -> bool {
    let is_root = s.disks.first().is_some_and(|disk| disk.id == name);
    !is_root || s.old_size.as_ref().is_some_and(|old| s.size.disk_gib > old.disk_gib)
}

fn add(state: &State, s: &mut Server, name: &str) -> Result<(), Fault> {
    if !extra_disks(s).any(|other| other == name) {
        let id = name.to_owned();
        let source = Source::Own(name.to_owned());
        let target = hardware::next_target(state, s)?;
        s.disks.push(Disk { id, target, source, tag: None, plug: Plug::Coming, grown: None });
    }

    Ok(())
}

fn remove(s: &mut Server, name: &str) {
    s.disks.retain(|d| d.id != name);
    s.hardware.drives.remove(name);
}

/// Lists the blank disks that the size `to` gives a server of the size `from`. Returns the jobs that make
/// and remove their images, for when the guest is off.
pub fn fit_blank_disks(state: &State, s: &mut Server, from: &Size, to: &Size) -> Result<Vec<DiskJob>, Fault> {
    let swap = swap_name(s);
    let added = added_name(s);
    let has = |name: &String| extra_disks(s).any(|other| other == name);
    let mut changes = Vec::new();

    // A server whose flavor has swap may have a volume for it.
    if from.swap_mib != to.swap_mib && (has(&swap) || from.swap_mib == 0) {
        changes.push((swap, to.swap_mib << 20));
    }

    // Release 0.3 would not format it, and could give the server a flavor without it.
    let may_add = state.level() >= CloudLevel::V3 && from.ephemeral_gib == 0 && !has_ephemeral(s);
    if to.ephemeral_gib == 0 && has(&added) || to.ephemeral_gib > 0 && may_add {
        changes.push((added, to.ephemeral_gib << 30));
    }

    let mut jobs = Vec::new();
    for (name, bytes) in changes {
        if bytes == 0 {
            remove(s, &name);
            jobs.push(DiskJob::Remove(vec![name]));
            continue;
        }
        add(state, s, &name)?;
        let disks = vec![NewDisk { name, bytes, anew: true, ..NewDisk::default() }];
        formats::check_sizes(state, s, &disks)?;
        jobs.push(DiskJob::Make(disks));
    }

    Ok(jobs)
}

/// The blank disks that a job makes.
fn made_by(s: &Server, job: &DiskJob) -> Vec<String> {
    let DiskJob::Make(disks) = job else { return Vec::new() };
    [swap_name(s), added_name(s)].into_iter().filter(|name| disks.iter().any(|d| d.name == *name)).collect()
}

/// Takes back what [`fit_blank_disks`] has listed for a job that never began. The server has its earlier
/// size again.
pub fn cancel(state: &State, s: &mut Server, job: &DiskJob) -> Result<(), Fault> {
    for name in made_by(s, job) {
        if name == added_name(s) || s.size.swap_mib == 0 {
            remove(s, &name);
        }
    }

    let is_removed = |name: &String| matches!(job, DiskJob::Remove(names) if names.contains(name));
    [swap_name(s), added_name(s)]
        .iter()
        .filter(|name| is_removed(name))
        .try_for_each(|name| add(state, s, name))
}

/// The server goes on without the blank disks of a job that has failed, since it could not start with
/// them. Returns their names.
pub fn give_up(s: &mut Server, job: &DiskJob) -> Vec<String> {
    let names = made_by(s, job);
    names.iter().for_each(|name| remove(s, name));
    names
}
