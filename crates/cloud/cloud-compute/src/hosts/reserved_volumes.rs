//! Keeps the volumes of a deleted server reserved while a silent host may still run its guest.
//!
//! A blocklist entry stops only the QEMU that runs now, and the host may start another. So each volume keeps
//! its attachment until the host has removed the domain, or is fenced.

use crate::guests::open_disks;
use crate::other_services;
use cloud_state::compute::{LeftoversBy, Server, Source, Tables};
use cloud_state::storage::Location;
use cloud_state::{State, Timestamp};
use std::collections::BTreeSet;

/// True while a host that has lost a server may have a guest of it that can write.
fn may_write(all: &Tables, server: &str) -> bool {
    all.leftovers.by(LeftoversBy::Server(server)).any(|leftover| !all.is_fenced_for(&leftover.host, server))
}

fn is_deleted(all: &Tables, server: &str) -> bool {
    all.servers.get(server).is_none_or(|server| server.ended.is_some())
}

/// Ends the attachments of a server that is deleted, or leaves them as reservations.
pub fn detach_all(state: &mut State, now: Timestamp, server: &Server) {
    let must_reserve = may_write(&state.compute, &server.id);

    for disk in &server.disks {
        let Source::Volume { attachment, dies, .. } = &disk.source else { continue };

        // The gateways end the sessions of an iSCSI login that is removed.
        if must_reserve && !other_services::is_exported(state, disk) {
            cloud_volume::reservations::detach_and_reserve(state, now, attachment, *dies);
        } else {
            cloud_volume::detach(state, now, attachment, *dies);
        }
    }
}

/// The servers that are deleted, or about to be, and whose guests a host has yet to remove.
pub fn deleted_on<'s>(all: &'s Tables, host: &str) -> Vec<&'s str> {
    let mut servers = Vec::new();
    for leftover in all.leftovers.starting(&format!("{host}/")) {
        let stays = all.servers.get(&leftover.server).is_some_and(|s| s.ended.is_none() && !s.is_going());
        if !leftover.is_inert && !stays {
            servers.push(leftover.server.as_str());
        }
    }
    servers
}

/// The images that a server's guest may have open, or those that stay reserved for a deleted server's. Each
/// comes with true if others may have it, too.
pub fn images(state: &State, server: &str) -> Vec<(Location, bool)> {
    if let Some(server) = state.compute.servers.get(server).filter(|server| server.ended.is_none()) {
        return open_disks::images(state, server);
    }

    let mut images = Vec::new();
    for attachment in cloud_volume::reservations::of_server(state, server) {
        let is_shared = other_services::is_shared(state, &attachment.volume);
        images.extend(state.volume.location(&attachment.volume).map(|image| (image, is_shared)));
    }
    images
}

/// True if a volume waits for this host's fence.
pub fn any_awaits(state: &State, host: &str) -> bool {
    let is_reserving = |server: &str| !cloud_volume::reservations::of_server(state, server).is_empty();
    deleted_on(&state.compute, host).into_iter().any(is_reserving)
}

/// Frees the volumes whose guests can no longer write. The leader calls this after each event.
pub fn follow(state: &mut State, now: Timestamp) {
    let all = &state.compute;
    let mut servers = BTreeSet::new();
    for key in all.leftovers.changed_keys() {
        servers.extend(key.rsplit_once('/').map(|(_, server)| server.to_owned()));
    }
    for host in all.fences.changed_keys() {
        servers.extend(deleted_on(all, host).into_iter().map(str::to_owned));
    }

    for server in servers {
        if is_deleted(&state.compute, &server) && !may_write(&state.compute, &server) {
            cloud_volume::reservations::release(state, now, &server);
        }
    }
}
