//! Nova's swap of volumes: a server's disk is copied to another volume, which takes its place.
//!
//! A swap is a move of the old volume with another end. The copy goes to an image of its own in the new
//! volume's pool, and one change makes that the new volume's image and gives the server the new volume. So a
//! swap that fails leaves both volumes as they were.

use crate::retype::{check_attachments, refuse, source};
use crate::swap_end::set_bond;
use crate::{encryption, exports, find, move_status, moves, policy as rule, servers, writers};
use cloud_state::holders::Action;
use cloud_state::volume::{AttachmentStatus, AttachmentsBy, Move, MovePhase, SnapshotsBy, Swap, Volume};
use cloud_state::{Ctx, Owned, State, ToChange};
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
    } else if new.is_read_only() {
        "is read-only."
    } else if exports::is_chosen(all, new) || all.exports.get(&new.id).is_some() {
        "would be attached by iSCSI. Swap to a volume that is attached by RBD."
    } else if new.multiattach && !old.multiattach {
        "is multiattach, and the guest would keep caching its disk. Swap to a volume that is not."
    } else {
        return writers::check_holders(state, Action::SwapVolume, &new.id, &[]);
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
    let mut old = find::volume(ctx, state, old)?.to_change(ctx, rule::VOLUME_ATTACHMENT_DELETE)?;

    // This id is in the body, so it gets 400.
    let new = find::volume(ctx, state, new).map_err(|fault| Fault::bad_request(fault.message))?;
    let new = new.to_change(ctx, rule::VOLUME_ATTACHMENT_CREATE)?;
    check_request(state, server, &old, &new)?;
    state.check_level(CloudLevel::V3, "a swap of volumes")?;
    move_status::check_idle(state, &old.id)?;
    source(state, &old, "swap")?;
    check_attachments(state, &old, "swap")?;

    if state.volume.exports.get(&old.id).is_some() {
        return Err(refuse(&old, "is attached by iSCSI, so it cannot be swapped."));
    }

    let backend = source(state, &new, "swap")?.name.clone();
    check_new(state, &old, &new)?;
    let attachment = servers::reserve(ctx, state, &new.id, server, None)?;
    state.volume.save(Volume { why: None, since: ctx.now.into(), ..old.duplicate() });
    set_bond(state, ctx.now.into(), &old.id, AttachmentStatus::Detaching);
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
        mark: None,
    };
    moves::begin(state, m);
    Ok(attachment)
}
