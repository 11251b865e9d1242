//! Nova's swap of volumes: a server's disk is copied to another volume, which takes its place.
//!
//! A swap is a move of the old volume with another end. The copy goes to an image of its own in the new
//! volume's pool, and one change makes that the new volume's image and gives the server the new volume. So a
//! swap that fails leaves both volumes as they were.

use crate::attachments::{complete, end};
use crate::retype::{check_attachments, refuse, source};
use crate::{encryption, exports, find, moves, servers};
use cloud_state::compute::{Action, Source};
use cloud_state::volume::status::{is_wanted, settle};
use cloud_state::volume::{
    Attachment, AttachmentsBy, Bond, Discard, Move, MovePhase, SnapshotsBy, Status, Swap, Task, Volume,
};
use cloud_state::{Ctx, State, When};
use http_core::Fault;
use levels::CloudLevel;

/// Nova's checks of a request to swap a server's volume `old` for `new`.
fn check_request(state: &State, server: &str, old: &Volume, new: &Volume) -> Result<(), Fault> {
    let attachments = |v: &Volume| state.volume.attachments.by(AttachmentsBy::Volume(&v.id));
    let why = if !attachments(old).any(|a| a.server.as_deref() == Some(server)) {
        "Old volume is attached to a different instance."
    } else if attachments(new).next().is_some() {
        "New volume must be detached in order to swap."
    } else if new.size < old.size {
        "New volume must be the same size or larger."
    } else if attachments(old).filter(|a| a.mode.as_deref() != Some("ro")).count() > 1 {
        "A volume with more than one read-write attachment cannot be swapped."
    } else {
        return Ok(());
    };
    Err(Fault::bad_request(format!("Invalid volume: {why}")))
}

/// Refuses a volume that the copy cannot replace, or that the running guest would not use as it must.
fn check_new(state: &State, old: &Volume, new: &Volume) -> Result<(), Fault> {
    encryption::need_plain(new, "take another volume's place")?;
    let all = &state.volume;
    let why = if all.snapshots.by(SnapshotsBy::Volume(&new.id)).next().is_some() {
        "has snapshots, which a swap would lose. Delete them, or swap to a new volume."
    } else if is_wanted(all, &new.id) {
        "is being copied. Swap to it afterwards."
    } else if new.is_read_only() {
        "is read-only."
    } else if exports::is_chosen(all, new) || all.exports.get(&new.id).is_some() {
        "would be attached by iSCSI. Swap to a volume that is attached by RBD."
    } else if new.multiattach && !old.multiattach {
        "is multiattach, and the guest would keep caching its disk. Swap to a volume that is not."
    } else {
        return Ok(());
    };
    Err(refuse(new, why))
}

/// Begins a swap, and gives the new volume's attachment. `action` is its row in the server's history.
pub fn begin_swap(
    ctx: &Ctx<'_>,
    state: &mut State,
    server: &str,
    [old, new]: [&str; 2],
    action: String,
) -> Result<String, Fault> {
    let old = find::volume(ctx, state, old)?.clone();
    // This id is in the body, so it gets 400.
    let new = find::volume(ctx, state, new).map_err(|fault| Fault::bad_request(fault.message))?.clone();
    check_request(state, server, &old, &new)?;
    state.check_level(CloudLevel::V3, "a swap of volumes")?;
    moves::check_idle(state, &old.id)?;
    source(state, &old, "swap")?;
    check_attachments(state, &old, "swap")?;
    if state.volume.exports.get(&old.id).is_some() {
        return Err(refuse(&old, "is attached by iSCSI, so it cannot be swapped."));
    }
    let backend = source(state, &new, "swap")?.name.clone();
    check_new(state, &old, &new)?;
    let attachment = servers::reserve(ctx, state, &new.id, server, None)?;
    state.volume.save(Volume { why: None, since: ctx.now.into(), ..old.clone() });
    set_bond(state, ctx.now.into(), &old.id, Bond::Detaching);
    let swap = Swap { volume: old.id.clone(), new_volume: new.id, attachment: attachment.clone(), action };
    state.volume.swaps.put(swap);
    let m = Move {
        volume: old.id,
        project: old.project,
        size: old.size,
        backend,
        volume_type: None,
        image: format!("volume-{}", ctx.new_uuid()),
        phase: MovePhase::Pending,
        failures: 0,
        failing_since: None,
    };
    moves::begin(state, m);
    Ok(attachment)
}

/// The old volume has one attachment as long as it is swapped.
fn attachment_of(state: &State, volume: &str) -> Option<Attachment> {
    state.volume.attachments.by(AttachmentsBy::Volume(volume)).next().cloned()
}

fn set_bond(state: &mut State, now: When, volume: &str, status: Bond) {
    if let Some(a) = attachment_of(state, volume) {
        state.volume.attachments.put(Attachment { status, ..a });
        settle(&mut state.volume, now, volume);
    }
}

fn forget(state: &mut State, now: When, swap: &Swap, failed: Option<String>) {
    state.volume.swaps.remove(&swap.volume);
    state.volume.drop_row::<Move>(&swap.volume);
    if let Some(action) = state.compute.actions.get(&swap.action).cloned() {
        state.compute.actions.put(Action { ended: Some(now), failed, ..action });
    }
}

/// The server keeps the old volume, and the new one is free again.
pub(crate) fn fail(state: &mut State, now: When, swap: &Swap, why: &str) {
    let why = Some(format!("The volume was not swapped for {}: {why}", swap.new_volume));
    if let Some(v) = state.volume.volumes.get(&swap.volume).cloned() {
        state.volume.save(Volume { why: why.clone(), since: now, updated: Some(now), ..v });
    }
    forget(state, now, swap, why);
    end(&mut state.volume, now, &swap.attachment);
    set_bond(state, now, &swap.volume, Bond::Attached);
}

/// The copy becomes the new volume's image, and that volume the server's disk.
pub(crate) fn switch(state: &mut State, now: When, swap: &Swap, m: Move) {
    let parts = || {
        let (all, server) = (&state.volume, moves::server_of(state, &swap.volume)?.clone());
        let attachments =
            [attachment_of(state, &swap.volume)?, all.attachments.get(&swap.attachment)?.clone()];
        Some((
            server,
            attachments,
            all.volumes.get(&swap.new_volume)?.clone(),
            all.location(&swap.new_volume)?,
        ))
    };
    let Some((mut server, [old, mut new], mut v, replaced)) = parts() else {
        return moves::fail(state, now, &m, "its server or the new volume is gone");
    };
    forget(state, now, swap, None);
    state.volume.discards.put(Discard { backend: m.backend, image: replaced.image });
    v.placement.image = Some(m.image);
    // QEMU copies only to an image of the same size, so a larger volume grows back afterwards.
    if v.size > m.size {
        (v.task, v.status, v.since) = (Some(Task::Extend(v.size)), Status::Extending, now);
        v.size = m.size;
    }
    state.volume.save(Volume { why: None, updated: Some(now), ..v });
    if let Some(v) = state.volume.volumes.get(&swap.volume).cloned() {
        state.volume.save(Volume { why: None, ..v });
    }
    end(&mut state.volume, now, &old.id);
    (new.host, new.device) = (old.host, old.device);
    complete(&mut new, now);
    state.volume.attachments.put(new);
    settle(&mut state.volume, now, &swap.new_volume);
    for disk in &mut server.disks {
        if let Source::Volume { volume, attachment, .. } = &mut disk.source
            && *volume == swap.volume
        {
            (*volume, *attachment, disk.grown) = (swap.new_volume.clone(), swap.attachment.clone(), None);
        }
    }
    state.compute.save(server);
    moves::renew_desired_state(state, &swap.new_volume);
}
