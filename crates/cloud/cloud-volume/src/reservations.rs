//! The attachments that outlive a deleted server, because a silent host may still run its guest.

use crate::attachments::end_for_cloud;
use crate::servers::detach;
use cloud_state::volume::status::settle;
use cloud_state::volume::{Attachment, AttachmentStatus, AttachmentsBy, SwapsBy, Task};
use cloud_state::{Owned, State, Timestamp};

/// Does [`detach`], but a volume that is not deleted by that stays reserved for the server.
pub fn detach_and_reserve(state: &mut State, now: Timestamp, attachment: &str, delete: bool) {
    let Some(attachment) = state.volume.attachments.get(attachment).map(Owned::for_cloud) else { return };
    detach(state, now, &attachment.id, delete);

    let volume = attachment.volume.clone();
    if state.volume.volumes.get(&volume).is_some_and(|volume| volume.task != Some(Task::Delete)) {
        let status = AttachmentStatus::Reserved;
        state.volume.attachments.put(Attachment { status, attached: None, ..attachment });
        settle(&mut state.volume, now, &volume);
    }
}

/// The reservations of a deleted server. That of a swap's new volume ends with the swap instead.
pub fn of_server<'s>(state: &'s State, server: &str) -> Vec<&'s Attachment> {
    let all = &state.volume;
    let is_of_swap =
        |attachment: &Attachment| all.swaps.totals(SwapsBy::NewVolume(&attachment.volume)).count > 0;

    let attachments = all.attachments.by(AttachmentsBy::Server(server));
    attachments.filter(|attachment| attachment.is_kept && !is_of_swap(attachment)).collect()
}

/// Ends the reservations of a deleted server.
pub fn release(state: &mut State, now: Timestamp, server: &str) {
    let ids: Vec<String> = of_server(state, server).iter().map(|attachment| attachment.id.clone()).collect();
    for id in ids {
        end_for_cloud(&mut state.volume, now, &id);
    }
}
