//! Subscriptions to `fsmap`, `fsmap.user`, `mdsmap` and `mdsmap.ID`, and what each subscriber may see.

use crate::event::Peer;
use crate::session::Session;
use crate::state::View;
use cephx::caps::MonCap;
use messages::{MFsMap, MFsMapUser, MMdsMap, Message};
use types::EntityType;
use types::fsmap::{FSCID_NONE, FsMap};
use types::mdsmap::MdsMap;

/// True for the names of these subscriptions.
pub(crate) fn is_ours(what: &str) -> bool {
    matches!(what, "fsmap" | "fsmap.user" | "mdsmap") || what.starts_with("mdsmap.")
}

/// Serves one of these subscriptions: the map, when it is newer than what the session has.
pub(crate) fn subscribed(v: &View, s: &mut Session, what: &str) -> Option<Message> {
    let f = s.features();
    let epoch = v.mds.map.epoch;
    match what {
        "fsmap" => {
            let due = s.is_due(what, epoch.0.into());
            due.then(|| Message::new(&MFsMap { epoch, fsmap: visible_map(v, &s.peer) }, f))
        }
        "fsmap.user" => {
            let due = s.is_due(what, epoch.0.into());
            due.then(|| Message::new(&MFsMapUser { epoch, fsmap: visible_map(v, &s.peer).for_users() }, f))
        }
        _ => {
            let map = mdsmap_for(v, s, what)?;
            s.is_due(what, map.epoch.0.into()).then(|| Message::new(&message(v, &map, s), f))
        }
    }
}

/// An MDSMap as it travels.
pub(super) fn message(v: &View, map: &MdsMap, s: &Session) -> MMdsMap {
    MMdsMap {
        fsid: v.fsid(),
        epoch: map.epoch,
        encoded: map.to_bytes(s.features()),
        map_fs_name: map.fs_name.clone(),
    }
}

/// The FSMap as a peer may see it: capabilities may name file systems.
fn visible_map(v: &View, peer: &Peer) -> FsMap {
    match file_systems(peer) {
        Some(names) => v.mds.map.only(&names.iter().map(String::as_str).collect::<Vec<_>>()),
        None => v.mds.map.clone(),
    }
}

/// Names of the file systems that a peer may see; `None` for all.
pub(crate) fn file_systems(peer: &Peer) -> Option<Vec<String>> {
    let cap = MonCap::parse(&peer.caps).ok().filter(|_| !peer.allow_all)?;
    Some(cap.only_fs_names()?.into_iter().map(str::to_owned).collect())
}

/// An MDS daemon gets the map of the file system it serves, or one with only itself; a client the file system
/// it names.
fn mdsmap_for(v: &View, s: &Session, what: &str) -> Option<MdsMap> {
    let m = &v.mds.map;
    let fscid = if s.kind() == EntityType::MDS {
        let gid = s.peer.global_id;
        match m.mds_roles.get(&gid).copied() {
            None | Some(FSCID_NONE) => return Some(v.mds.null_map(Some(gid))),
            Some(fscid) => fscid,
        }
    } else {
        let visible = visible_map(v, &s.peer);
        let fscid = match what.strip_prefix("mdsmap.") {
            Some(n) => n.parse().ok()?,
            None => visible.legacy_client_fscid,
        };
        visible.filesystems.contains_key(&fscid).then_some(fscid)?
    };
    m.filesystems.get(&fscid).map(|f| f.mds_map.clone())
}
