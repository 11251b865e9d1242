//! What the deletion of a server does to each of its volumes, for the page that asks.

use super::item::{Item, get};
use super::session::Session;
use crate::Cell;
use cloud_api::compute::servers::{AttachedVolume, Server};
use cloud_api::volume::snapshots::Snapshot;
use cloud_api::volume::volumes::Volume;
use http_core::Fault;

/// True if a volume has a snapshot that does not go with the server's own snapshots.
async fn has_other_snapshots(s: &Session, server: &Server, volume: &Volume) -> Result<bool, Fault> {
    // An administrator may be looking at another project's server. Others get only their own project's.
    let snapshots = s.api.list::<Snapshot>(&[("all_tenants", "1"), ("volume_id", volume.key())]).await?;
    if snapshots.is_empty() {
        return Ok(false);
    }

    let of_server = s.api.server_snapshots(&server.id).await?;
    let parts = || of_server.iter().flat_map(|whole| &whole.disks);
    let is_going = |snapshot: &Snapshot| {
        snapshot.status == "deleting"
            || parts().any(|part| part.volume_snapshot_id.as_ref() == Some(&snapshot.id))
    };
    Ok(!snapshots.iter().all(is_going))
}

/// It follows the rule by which the volume service treats `delete_on_termination`.
async fn fate(s: &Session, server: &Server, attached: &AttachedVolume) -> Result<String, Fault> {
    let volume = get::<Volume>(s, &attached.id).await?;
    let fate = if !attached.delete_on_termination {
        "stays"
    } else if volume.group_id.is_some() {
        "stays, because it is in a group"
    } else if volume.attachments.len() > 1 {
        "stays, because it is also attached elsewhere"
    } else if has_other_snapshots(s, server, &volume).await? {
        "stays, because it has snapshots, such as those of an image of this server"
    } else {
        "is deleted"
    };
    Ok(format!("Its volume {} {fate}.", volume.name()))
}

/// A sentence for each volume.
pub async fn effects(s: &Session, server: &Server) -> Vec<Cell> {
    let mut sentences = Vec::new();
    for attached in server.details.iter().flat_map(|details| &details.volumes) {
        // It may be another project's, which an administrator has attached.
        let unseen = |_| {
            let fate = if attached.delete_on_termination { "may be deleted" } else { "stays" };
            format!("Its volume {} {fate}.", attached.id)
        };
        sentences.push(Cell::text(fate(s, server, attached).await.unwrap_or_else(unseen)));
    }
    sentences
}
