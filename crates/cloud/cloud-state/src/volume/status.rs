//! Statuses that follow from other records.

use super::rows::{AttachmentStatus, AttachmentsBy, Backup, CopyStatus, Status, Tables, Volume};
use crate::owned::Owned;
use crate::timestamp::Timestamp;

/// The status that a volume has by its attachments. Others, like `extending`, are not touched.
pub fn settle(all: &mut Tables, now: Timestamp, volume: &str) {
    let Some(v) = all.volumes.get(volume) else { return };
    let has =
        |bond: AttachmentStatus| all.attachments.by(AttachmentsBy::Volume(volume)).any(|a| a.status == bond);
    let is_bound = matches!(
        v.status,
        Status::Available | Status::Reserved | Status::Attaching | Status::InUse | Status::Detaching
    );

    // (The first that fits: one server is enough to have it in use.)
    let states = [
        (AttachmentStatus::Attached, Status::InUse),
        (AttachmentStatus::Detaching, Status::Detaching),
        (AttachmentStatus::Attaching, Status::Attaching),
        (AttachmentStatus::Reserved, Status::Reserved),
    ];

    let status = states.into_iter().find(|(bond, _)| has(*bond)).map_or(Status::Available, |(_, s)| s);
    if is_bound && status != v.status {
        let v = Volume { status, updated: Some(now), ..v.for_cloud() };
        all.save(v);
    }
}

/// A volume is not read any more.
pub fn free(all: &mut Tables, now: Timestamp, volume: &str, from: Status, why: Option<&String>) {
    let Some(v) = all.volumes.get(volume).filter(|v| v.status == from).map(Owned::for_cloud) else { return };
    let why = why.cloned().or(v.why.clone());
    all.save(Volume { status: Status::Available, updated: Some(now), why, ..v });
    settle(all, now, volume);
}

/// An image was made of a volume, or was not, for this reason.
pub fn copied(all: &mut Tables, now: Timestamp, volume: &str, why: Option<&String>) {
    free(all, now, volume, Status::Uploading, why);
}

/// The backup is read from now on.
pub fn hold(all: &mut Tables, id: &str) {
    if let Some(b) = all.backups.get(id).map(Owned::for_cloud) {
        all.save(Backup { status: CopyStatus::Restoring, ..b });
    }
}
