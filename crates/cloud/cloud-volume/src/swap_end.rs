//! The two ends of a [swap](crate::swaps): the server gets the new volume, or keeps the old one.

use crate::attachments::{complete, end_for_cloud};
use crate::{identity, moves};
use cloud_state::compute::{Action, Source};
use cloud_state::volume::status::settle;
use cloud_state::volume::{Attachment, AttachmentStatus, AttachmentsBy, Move, Status, Swap, Task, Volume};
use cloud_state::{Owned, State, Timestamp};

/// The old volume has one attachment as long as it is swapped.
fn attachment_of(state: &State, volume: &str) -> Option<Attachment> {
    state.volume.attachments.by(AttachmentsBy::Volume(volume)).next().map(Owned::for_cloud)
}

pub(crate) fn set_bond(state: &mut State, now: Timestamp, volume: &str, status: AttachmentStatus) {
    if let Some(a) = attachment_of(state, volume) {
        state.volume.attachments.put(Attachment { status, ..a });
        settle(&mut state.volume, now, volume);
    }
}

fn forget(state: &mut State, now: Timestamp, swap: &Swap, failed: Option<String>) {
    state.volume.swaps.remove(&swap.volume);
    state.volume.drop_move(&swap.volume);
    if let Some(action) = state.compute.actions.get(&swap.action).cloned() {
        state.compute.actions.put(Action { ended: Some(now), failed, ..action });
    }
}

/// The server keeps the old volume, and the new one is free again.
pub(crate) fn fail(state: &mut State, now: Timestamp, swap: &Swap, why: &str) {
    let why = Some(format!("The volume was not swapped for {}: {why}", swap.new_volume));
    if let Some(v) = state.volume.volumes.get(&swap.volume).map(Owned::for_cloud) {
        state.volume.save(Volume { why: why.clone(), since: now, updated: Some(now), ..v });
    }

    forget(state, now, swap, why);
    end_for_cloud(&mut state.volume, now, &swap.attachment);
    set_bond(state, now, &swap.volume, AttachmentStatus::Attached);
}

/// The copy becomes the new volume's image, and that volume the server's disk. The server may have been
/// deleted after its guest had switched.
pub(crate) fn switch(state: &mut State, now: Timestamp, swap: &Swap, m: Move) {
    let new_volume = state.volume.volumes.get(&swap.new_volume).map(Owned::for_cloud);
    let replaced = new_volume.as_ref().and_then(|v| identity::discard(&state.volume, v));
    let Some((mut v, replaced)) = new_volume.zip(replaced) else {
        return moves::fail(state, now, &m, "the new volume is gone");
    };

    forget(state, now, swap, None);
    state.volume.discards.put(replaced);
    v.placement.image = Some(m.image);

    // QEMU copies only to an image of the same size, so a larger volume grows back afterwards.
    if v.size > m.size {
        (v.task, v.status, v.since) = (Some(Task::Extend(v.size)), Status::Extending, now);
        v.size = m.size;
    }

    state.volume.save(Volume { why: None, updated: Some(now), ..v });
    if let Some(v) = state.volume.volumes.get(&swap.volume).map(Owned::for_cloud) {
        state.volume.save(Volume { why: None, ..v });
    }

    let server = moves::server_of(state, &swap.volume).map(Owned::for_cloud);
    let old = attachment_of(state, &swap.volume);
    let new = state.volume.attachments.get(&swap.attachment).map(Owned::for_cloud);
    let (Some(mut server), Some(old), Some(mut new)) = (server, old, new) else {
        return end_for_cloud(&mut state.volume, now, &swap.attachment);
    };

    end_for_cloud(&mut state.volume, now, &old.id);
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
