//! Which volume an RBD image belongs to, where its name does not tell.
//!
//! An imported or managed volume keeps a name such as `vm-100-disk-0`, which Proxmox gives out again. So its
//! image is tagged with the volume's id, and a job touches an image of that name only if it has the tag.
//! Unlike the image's RBD id, the tag outlasts a restore, a migration and a failover.

use cloud_api::import::Kind;
use cloud_state::compute::{Imported, Server, ServersBy};
use cloud_state::storage::Location;
use cloud_state::volume::{
    Discard, SnapshotsBy, Status, Tables, Volume, VolumeJob, VolumesBy, is_reusable_name,
};
use cloud_state::{Owned, State};

/// The volumes whose images are yet to be tagged, each with its job.
pub(crate) fn desired_jobs(state: &State) -> impl Iterator<Item = (&str, VolumeJob)> {
    let all = &state.volume;

    all.volumes.by(VolumesBy::Untagged).filter_map(move |v| {
        // Until its import is committed, the image is its source's, which may replace it.
        let is_uncommitted =
            state.compute.imported.get(&Imported::key_of(Kind::Volume.as_str(), &v.id)).is_some();
        // A staging image that has copied the metadata already would lack the tag.
        let is_busy = v.task.is_some() || v.status == Status::Restoring;
        if is_uncommitted || is_busy {
            return None;
        }

        Some((v.id.as_str(), VolumeJob::Tag { volume: all.location(&v.id)?, id: v.id.clone() }))
    })
}

/// Such a job has succeeded.
pub(crate) fn finished(state: &mut State, volume: &str) {
    if let Some(v) = state.volume.volumes.get(volume).map(Owned::for_cloud) {
        state.volume.save(Volume { is_tagged: true, ..v });
        touch_hosts(state, volume);
    }
}

/// Gives the hosts of a volume's servers a new desired state, because it names the image and its tag.
pub(crate) fn touch_hosts(state: &mut State, volume: &str) {
    let servers = state.compute.servers.by(ServersBy::Volume(volume));
    for host in servers.flat_map(Server::hosts).cloned().collect::<Vec<_>>() {
        state.compute.touch(&host);
    }
}

/// The record that has a volume's present image removed, once the volume has left it.
pub(crate) fn discard(all: &Tables, v: &Volume) -> Option<Discard> {
    let at = all.locate(&v.id, &v.placement)?;
    let tag = expected_tag(all, &at).map(str::to_owned);
    Some(Discard { backend: v.placement.backend.clone()?, image: at.image, tag })
}

/// The volume whose image has this name.
pub fn volume_at<'s>(all: &'s Tables, at: &Location) -> Option<&'s Volume> {
    let by_id = at.image.strip_prefix("volume-").and_then(|id| all.volumes.get(id));
    let is_there = |v: &&Volume| {
        all.locate(&v.id, &v.placement).is_some_and(|own| own.image == at.image && own.pool.is_same(&at.pool))
    };
    all.volumes.by(VolumesBy::Image(&at.image)).chain(by_id).find(is_there)
}

/// The ids of the snapshots of the volume whose image has this name, if there is such a volume.
pub fn snapshots_at(all: &Tables, at: &Location) -> Option<Vec<String>> {
    let volume = volume_at(all, at)?;
    Some(all.snapshots.by(SnapshotsBy::Volume(&volume.id)).map(|snapshot| snapshot.id.clone()).collect())
}

/// The pending removal of the image with this name.
pub fn discard_at<'s>(all: &'s Tables, at: &Location) -> Option<&'s Discard> {
    let discard = all.discards.get(&at.image)?;
    let backend = all.storage().backends.get(&discard.backend)?;
    backend.pool.is_same(&at.pool).then_some(discard)
}

/// The tag that the image with this name must have, if any, before a job may touch it.
pub fn expected_tag<'s>(all: &'s Tables, at: &Location) -> Option<&'s str> {
    if !is_reusable_name(&at.image) {
        return None;
    }

    match volume_at(all, at) {
        Some(v) => v.is_tagged.then_some(v.id.as_str()),
        None => discard_at(all, at)?.tag.as_deref(),
    }
}
