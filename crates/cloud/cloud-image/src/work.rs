//! Work that images want in Ceph.

use cloud_state::feed::Changes;
use cloud_state::holders::{self, Action};
use cloud_state::image::{Content, Image, ImageJob, ImagesBy, Member, Status, Writer};
use cloud_state::jobs::{self, Job, JobOutcome, JobUpdate};
use cloud_state::volume::status as volume_status;
use cloud_state::{Owned, State, Timestamp};
use levels::CloudLevel;
use std::time::Duration;
use types::Utime;

/// An upload is left alone for so long. It has opened its image by then.
const UPLOAD_BEGINS: Duration = Duration::from_secs(60);
/// A copy that did not succeed for so long is given up.
const COPY_TIMEOUT: Duration = Duration::from_secs(3600);

fn desired_job(state: &State, image: &Image, now: Timestamp) -> Option<ImageJob> {
    let id = image.id.clone();
    match &image.writer {
        _ if image.status == Status::Deleted => {
            (!holders::must_wait(state, Action::DeleteImage, &id)).then_some(ImageJob::Delete { image: id })
        }
        Some(Writer::Client { ticket }) => (now.since(image.since) >= UPLOAD_BEGINS)
            .then(|| ImageJob::Watch { image: id, ticket: ticket.clone() }),
        Some(Writer::Copy { volume }) => Some(match state.volume.location(volume) {
            Some(volume) => ImageJob::Copy { image: id, volume },
            // The volume was deleted by force, so the image can never be made.
            None => ImageJob::Delete { image: id },
        }),
        Some(Writer::Disk { .. } | Writer::Snapshots { .. }) if state.compute.delays_image(&id) => None,
        Some(Writer::Disk { disk }) => {
            // A server holds its host until its image is whole. Nova's images of disks in Ceph have no
            // checksums either, and an earlier release would show empty ones.
            let needs_checksums = !state.compute.is_shelving_to(&id) || state.level() < CloudLevel::V4;
            Some(ImageJob::Disk { image: id, disk: disk.clone(), needs_checksums })
        }
        Some(Writer::Snapshots { snapshots }) => crate::of_servers::desired_job(state, id, snapshots),
        Some(Writer::Download { uri }) => {
            let format = image.file_format().to_owned();
            let project = image.owner.clone();
            let checksum = image.import.as_ref().and_then(|import| import.checksum.clone());
            Some(ImageJob::Download { image: id, uri: uri.clone(), checksum, format, project })
        }
        None => None,
    }
}

/// See [`cloud_state::Service::jobs`].
pub fn jobs(state: &State, now: Utime, _: &Changes) -> JobUpdate {
    let job = |i: &Image| {
        let spec = desired_job(state, i, now.into())?;
        Some(Job { key: format!("image/{}", i.id), spec: jobs::JobSpec::Image(spec) })
    };
    JobUpdate::All(state.image.images.by(ImagesBy::Busy).filter_map(job).collect())
}

/// See [`cloud_state::Service::finished`].
pub fn finished(state: &mut State, now: Utime, job: &Job, outcome: &JobOutcome) {
    let jobs::JobSpec::Image(done) = &job.spec else { return };
    let (ImageJob::Watch { image: id, .. }
    | ImageJob::Copy { image: id, .. }
    | ImageJob::Disk { image: id, .. }
    | ImageJob::Empty { image: id }
    | ImageJob::Download { image: id, .. }
    | ImageJob::Delete { image: id }) = done;

    let now = Timestamp::from(now);
    let Some(mut image) = state.image.images.get(id).map(Owned::for_cloud) else { return };
    if desired_job(state, &image, now).as_ref() != Some(done) {
        return;
    }

    let volume = match &image.writer {
        Some(Writer::Copy { volume }) => volume.clone(),
        _ => String::new(),
    };

    match (done, outcome) {
        (ImageJob::Delete { .. }, JobOutcome::Done) => {
            let members = state.image.members.starting(&Member::key_of(&image.id, ""));
            for member in members.map(Owned::for_cloud).collect::<Vec<_>>() {
                state.image.members.delete(member);
            }
            state.image.images.delete(image);
            return;
        }
        (ImageJob::Watch { .. }, JobOutcome::Done) => {
            (image.status, image.writer, image.updated) = (Status::Queued, None, now);
            image.why = Some("The upload broke off.".into());
        }
        (ImageJob::Copy { .. }, JobOutcome::Stored(content)) => {
            volume_status::copied(&mut state.volume, now, &volume, None);
            stored(&mut image, content, now);
        }
        (ImageJob::Copy { .. }, JobOutcome::Failed { why, again })
            if !again || now.since(image.since) > COPY_TIMEOUT =>
        {
            volume_status::copied(&mut state.volume, now, &volume, Some(why));
            image.status = Status::Deleted;
            image.since = now;
        }
        (ImageJob::Disk { .. } | ImageJob::Empty { .. }, JobOutcome::Stored(content)) => {
            stored(&mut image, content, now)
        }
        (ImageJob::Disk { .. } | ImageJob::Empty { .. }, JobOutcome::Failed { why, again })
            if !again || now.since(image.since) > COPY_TIMEOUT =>
        {
            image.status = Status::Deleted;
            image.since = now;
            image.why = Some(why.clone());
        }
        (ImageJob::Download { .. }, JobOutcome::Stored(content)) => {
            // Another file may have taken the room since the download's last look.
            match crate::limits::check_room(state, &image.owner, content.size) {
                Ok(()) => {
                    stored(&mut image, content, now);
                    end_import(&mut image, None, now);
                }
                Err(why) => fail_import(&mut image, why, now),
            }
        }
        (ImageJob::Download { .. }, JobOutcome::Failed { why, again })
            if !again || now.since(image.since) > COPY_TIMEOUT =>
        {
            fail_import(&mut image, why.clone(), now);
        }
        (_, JobOutcome::Failed { why, .. }) if image.why.as_ref() != Some(why) => {
            image.why = Some(why.clone())
        }
        _ => return,
    }

    state.image.images.put(image);
}

/// Ends the copies and downloads that a restored or recovered cloud finds in its records. Their files may be
/// whole by now, and their sources have changed. So each file stays, under an image that is `queued` again.
pub fn break_off_work(state: &mut State, now: Timestamp) {
    let busy = state.image.images.by(ImagesBy::Busy).filter(|image| image.status != Status::Deleted);
    for mut image in busy.map(Owned::for_cloud).collect::<Vec<_>>() {
        let why = format!(
            "The cloud's database was restored or recovered while image {} was being made. If that work had \
             ended, the RBD image of this name has its file.",
            image.id
        );

        match &image.writer {
            Some(Writer::Copy { volume }) => {
                volume_status::copied(&mut state.volume, now, volume, Some(&why))
            }
            Some(Writer::Disk { .. } | Writer::Download { .. }) => {}
            // Nothing replaces an upload's file, or a snapshot that is there.
            Some(Writer::Client { .. } | Writer::Snapshots { .. }) | None => continue,
        }

        fail_import(&mut image, why.clone(), now);
        image.why = Some(why);
        state.image.images.put(image);
    }
}

fn fail_import(image: &mut Image, why: String, now: Timestamp) {
    image.status = Status::Queued;
    image.writer = None;
    image.why = None;
    image.updated = now;
    end_import(image, Some(why), now);
}

fn end_import(image: &mut Image, failure: Option<String>, now: Timestamp) {
    if let Some(import) = &mut image.import {
        (import.ended, import.failure) = (Some(now), failure);
    }
}

fn stored(image: &mut Image, content: &Content, now: Timestamp) {
    image.content = Some(content.clone());
    (image.status, image.writer, image.why, image.updated) = (Status::Active, None, None, now);
}
