//! The object `rbd_mirroring`: mode, uuid, peers and mirrored images. This module also has the mirroring
//! state of an image's snapshots. Reports of mirror daemons are in `mirror_status`.

use super::snapshot;
use super::util::{
    Listing, bytes_of, has_tentacle, read_key, read_opt, remove_key, require_tentacle, start_and_max,
    write_key,
};
use crate::{ClsContext, ClsError};
use bytes::Bytes;
use denc::Decoder;
use std::collections::BTreeMap;
use types::rbd::mirror::{Direction, ImageState, Mirror, Peer, SnapState};
use types::rbd::{MirrorNamespace, snap_ns};
use types::{Errno, SnapId, Utime};

type Out = Result<Bytes, ClsError>;

const DONE: Bytes = Bytes::new();
const MODE: &str = "mirror_mode";
const UUID: &str = "mirror_uuid";
const REMOTE_NAMESPACE: &str = "remote_namespace";
const PEER: &str = "mirror_peer_";
/// Prefix of mirrored images.
pub const IMAGE: &str = "image_";

const MODE_OFF: u32 = 0;
const MODE_POOL: u32 = 2;
/// The pool has peers for its other namespaces, and its default namespace is not mirrored.
const MODE_INIT_ONLY: u32 = 3;

fn image_key(id: &str) -> String {
    format!("{IMAGE}{id}")
}

fn global_key(id: &str) -> String {
    format!("global_{id}")
}

fn peer_key(uuid: &str) -> String {
    format!("{PEER}{uuid}")
}

fn invalid<T>() -> Result<T, ClsError> {
    Err(Errno::EINVAL.into())
}

fn is_valid(peer: &Peer) -> bool {
    let may_be_named =
        Direction::of(peer.direction).is_some() && (!peer.is_source() || !peer.client.is_empty());
    may_be_named && !peer.uuid.is_empty() && !peer.site.is_empty()
}

/// -> u32.
pub fn mirror_mode_get(ctx: &mut dyn ClsContext, _input: &Bytes) -> Out {
    let mode: u32 = read_key(ctx, MODE)?;
    Ok(bytes_of(&mode))
}

/// u32: 0 off (no peers may be left), 1 image, 2 pool, 3 init-only (a uuid must be set).
pub fn mirror_mode_set(ctx: &mut dyn ClsContext, input: &Bytes) -> Out {
    let mode = Decoder::new(input).u32()?;
    let last_mode = if has_tentacle(ctx) { MODE_INIT_ONLY } else { MODE_POOL };
    if mode > last_mode {
        return invalid();
    }

    if mode == MODE_OFF {
        if !peers(ctx)?.is_empty() {
            return Err(Errno::EBUSY.into());
        }
        remove_key(ctx, MODE)?;
        remove_key(ctx, UUID)?;
        remove_key(ctx, REMOTE_NAMESPACE)?;
    } else {
        if !super::util::has_key(ctx, UUID)? {
            return invalid();
        }
        write_key(ctx, MODE, &mode)?;
    }

    Ok(DONE)
}

/// -> string: the peer's namespace that this one is mirrored with. `ENOENT` means the one of the same name.
pub fn mirror_remote_namespace_get(ctx: &mut dyn ClsContext, _input: &Bytes) -> Out {
    require_tentacle(ctx)?;
    let namespace: Bytes = read_key(ctx, REMOTE_NAMESPACE)?;
    Ok(bytes_of(&namespace))
}

/// string; only while this namespace is not mirrored.
pub fn mirror_remote_namespace_set(ctx: &mut dyn ClsContext, input: &Bytes) -> Out {
    require_tentacle(ctx)?;
    let namespace = Decoder::new(input).blob()?;
    if !matches!(read_opt::<u32>(ctx, MODE)?, None | Some(MODE_OFF | MODE_INIT_ONLY)) {
        return invalid();
    }

    write_key(ctx, REMOTE_NAMESPACE, &namespace)?;
    Ok(DONE)
}

/// -> string.
pub fn mirror_uuid_get(ctx: &mut dyn ClsContext, _input: &Bytes) -> Out {
    // Stored raw, answered as a string.
    let raw = ctx.omap_get_val(UUID.as_bytes())?;
    Ok(bytes_of(&raw))
}

/// string; only while mirroring is off.
pub fn mirror_uuid_set(ctx: &mut dyn ClsContext, input: &Bytes) -> Out {
    let uuid = Decoder::new(input).blob()?;
    if uuid.is_empty() || read_opt::<u32>(ctx, MODE)?.is_some_and(|m| m != MODE_OFF) {
        return invalid();
    }
    ctx.omap_set_val(UUID.as_bytes(), uuid)?;
    Ok(DONE)
}

fn peers(ctx: &mut dyn ClsContext) -> Result<Vec<Peer>, ClsError> {
    let listing = Listing::gather(ctx, PEER, "", u64::MAX)?;
    Ok(listing.typed()?.into_iter().map(|(_, p)| p).collect())
}

/// -> vector of MirrorPeer.
pub fn mirror_peer_list(ctx: &mut dyn ClsContext, _input: &Bytes) -> Out {
    Ok(bytes_of(&peers(ctx)?))
}

fn must_be_enabled(ctx: &mut dyn ClsContext) -> Result<(), ClsError> {
    if read_opt::<u32>(ctx, MODE)?.unwrap_or(MODE_OFF) == MODE_OFF { invalid() } else { Ok(()) }
}

/// MirrorPeer.
pub fn mirror_peer_add(ctx: &mut dyn ClsContext, input: &Bytes) -> Out {
    let peer: Peer = Decoder::new(input).get()?;
    must_be_enabled(ctx)?;
    if !is_valid(&peer) {
        return invalid();
    }

    let ours = ctx.omap_get_val(UUID.as_bytes())?;
    if peer.uuid.as_bytes() == ours || peer.direction == Direction::Tx as u8 {
        return invalid();
    }

    for p in peers(ctx)? {
        if p.uuid == peer.uuid {
            return Err(Errno::ESTALE.into());
        }
        let same_cluster = !peer.mirror_uuid.is_empty() && p.mirror_uuid == peer.mirror_uuid;
        if p.site == peer.site || same_cluster {
            return Err(Errno::EEXIST.into());
        }
    }

    write_key(ctx, &peer_key(&peer.uuid), &peer)?;
    Ok(DONE)
}

/// string uuid.
pub fn mirror_peer_remove(ctx: &mut dyn ClsContext, input: &Bytes) -> Out {
    let uuid = Decoder::new(input).string()?;
    remove_key(ctx, &peer_key(&uuid))?;
    Ok(DONE)
}

/// string site, string mirror uuid, u8 direction (TX only): a mirror daemon of that site was here.
pub fn mirror_peer_ping(ctx: &mut dyn ClsContext, input: &Bytes) -> Out {
    let mut d = Decoder::new(input);
    let site = d.string()?;
    let mirror_uuid = d.string()?;
    let dir = d.u8()?;
    if dir != Direction::Tx as u8 {
        return invalid();
    }

    must_be_enabled(ctx)?;
    if site.is_empty() || mirror_uuid.is_empty() {
        return invalid();
    }

    let all = peers(ctx)?;
    let by_site = all.iter().find(|p| p.site == site);
    let by_uuid = match by_site {
        Some(p) if p.mirror_uuid.is_empty() || p.mirror_uuid == mirror_uuid => None,
        _ => all.iter().find(|p| p.mirror_uuid == mirror_uuid),
    };
    let mut peer = match (by_site, by_uuid) {
        (Some(_), Some(p)) => p.clone(),
        (None, Some(p)) => Peer { site, ..p.clone() },
        (Some(p), None) => Peer { mirror_uuid, ..p.clone() },
        (None, None) => {
            let mut uuid = [0u8; 16];
            ctx.random_bytes(&mut uuid);
            Peer {
                uuid: types::Fsid::from_random(uuid).to_string(),
                site,
                client: String::new(),
                direction: Direction::Tx as u8,
                mirror_uuid,
                last_seen: Utime::ZERO,
            }
        }
    };

    if peer.direction == Direction::Rx as u8 {
        peer.direction = Direction::RxTx as u8;
    }

    peer.last_seen = ctx.now();
    if !is_valid(&peer) {
        return invalid();
    }

    write_key(ctx, &peer_key(&peer.uuid), &peer)?;
    Ok(DONE)
}

fn change_peer(ctx: &mut dyn ClsContext, uuid: &str, change: impl FnOnce(&mut Peer)) -> Out {
    let mut peer: Peer = read_key(ctx, &peer_key(uuid))?;
    change(&mut peer);
    write_key(ctx, &peer_key(&peer.uuid), &peer)?;
    Ok(DONE)
}

/// string uuid, string client.
pub fn mirror_peer_set_client(ctx: &mut dyn ClsContext, input: &Bytes) -> Out {
    let mut d = Decoder::new(input);
    let uuid = d.string()?;
    let client = d.string()?;
    change_peer(ctx, &uuid, |p| p.client = client)
}

/// string uuid, string site.
pub fn mirror_peer_set_cluster(ctx: &mut dyn ClsContext, input: &Bytes) -> Out {
    let mut d = Decoder::new(input);
    let uuid = d.string()?;
    let site = d.string()?;
    if peers(ctx)?.iter().any(|p| p.uuid != uuid && p.site == site) {
        return Err(Errno::EEXIST.into());
    }

    change_peer(ctx, &uuid, |p| p.site = site)
}

/// string uuid, u8 direction.
pub fn mirror_peer_set_direction(ctx: &mut dyn ClsContext, input: &Bytes) -> Out {
    let mut d = Decoder::new(input);
    let uuid = d.string()?;
    let dir = d.u8()?;
    change_peer(ctx, &uuid, |p| p.direction = dir)
}

/// string start, u64 max -> map of image id to global id.
pub fn mirror_image_list(ctx: &mut dyn ClsContext, input: &Bytes) -> Out {
    let (start, max) = start_and_max(input)?;
    let listing = Listing::gather(ctx, IMAGE, &start, max)?;
    let ids: Vec<(Bytes, String)> =
        listing.typed::<Mirror>()?.into_iter().map(|(k, i)| (k, i.global_id)).collect();
    Ok(bytes_of(&ids))
}

/// string image id -> MirrorImage.
pub fn mirror_image_get(ctx: &mut dyn ClsContext, input: &Bytes) -> Out {
    let id = Decoder::new(input).string()?;
    let image: Mirror = read_key(ctx, &image_key(&id))?;
    Ok(bytes_of(&image))
}

/// string global id -> string image id.
pub fn mirror_image_get_image_id(ctx: &mut dyn ClsContext, input: &Bytes) -> Out {
    let id = Decoder::new(input).string()?;
    let image_id: String = read_key(ctx, &global_key(&id))?;
    Ok(bytes_of(&image_id))
}

/// The mirrored image of a global id.
pub fn image_of_global(ctx: &mut dyn ClsContext, global_id: &str) -> Result<Mirror, ClsError> {
    let id: String = read_key(ctx, &global_key(global_id))?;
    read_key(ctx, &image_key(&id))
}

/// string image id, MirrorImage. A global id is one image's for good.
pub fn mirror_image_set(ctx: &mut dyn ClsContext, input: &Bytes) -> Out {
    let mut d = Decoder::new(input);
    let id: String = d.string()?;
    let image: Mirror = d.get()?;
    let global = global_key(&image.global_id);

    match read_opt::<Mirror>(ctx, &image_key(&id))? {
        Some(there) if there.global_id != image.global_id => return invalid(),
        Some(_) => {}
        None => {
            if read_opt::<String>(ctx, &global)?.is_some() {
                return Err(Errno::EEXIST.into());
            }
            // It was disabled before this came.
            if image.is(ImageState::Disabling) {
                return Err(Errno::ENOENT.into());
            }
        }
    }

    write_key(ctx, &image_key(&id), &image)?;
    write_key(ctx, &global, &id)?;
    Ok(DONE)
}

/// string image id; it must be in state "disabling".
pub fn mirror_image_remove(ctx: &mut dyn ClsContext, input: &Bytes) -> Out {
    let id = Decoder::new(input).string()?;
    let image: Mirror = read_key(ctx, &image_key(&id))?;
    if !image.is(ImageState::Disabling) {
        return Err(Errno::EBUSY.into());
    }

    remove_key(ctx, &image_key(&id))?;
    remove_key(ctx, &global_key(&image.global_id))?;
    super::mirror_status::remove_statuses(ctx, &image.global_id)?;
    Ok(DONE)
}

/// Changes the mirror namespace of a snapshot; `EINVAL` when it has another.
fn change_snapshot(
    ctx: &mut dyn ClsContext,
    id: SnapId,
    change: impl FnOnce(&mut MirrorNamespace) -> Result<(), ClsError>,
) -> Out {
    let mut snap = snapshot::load(ctx, id)?;
    if snap.namespace.kind != snap_ns::MIRROR {
        return invalid();
    }

    let mut ns: MirrorNamespace = denc::from_bytes(&snap.namespace.rest)?;
    change(&mut ns)?;
    snap.namespace.rest = bytes_of(&ns);
    snapshot::store(ctx, snap)?;
    Ok(DONE)
}

/// u64 snap, string peer uuid: that peer has the snapshot and needs it no more.
pub fn mirror_image_snapshot_unlink_peer(ctx: &mut dyn ClsContext, input: &Bytes) -> Out {
    let mut d = Decoder::new(input);
    let id: SnapId = d.get()?;
    let uuid: String = d.string()?;
    change_snapshot(ctx, id, |ns| if ns.peers.remove(&uuid) { Ok(()) } else { Err(Errno::ENOENT.into()) })
}

/// u64 snap, u8 complete, u64 last copied object (kept for non-primary snapshots only).
pub fn mirror_image_snapshot_set_copy_progress(ctx: &mut dyn ClsContext, input: &Bytes) -> Out {
    let mut d = Decoder::new(input);
    let id: SnapId = d.get()?;
    let complete: bool = d.bool()?;
    let object: u64 = d.u64()?;
    change_snapshot(ctx, id, |ns| {
        ns.complete = complete;
        if matches!(SnapState::of(ns.state), Some(SnapState::NonPrimary | SnapState::NonPrimaryDemoted)) {
            ns.last_copied_object = object;
        }
        Ok(())
    })
}

/// Mirrored images by local id, from `start`, at most `max`.
pub fn images(ctx: &mut dyn ClsContext, start: &str, max: u64) -> Result<BTreeMap<Bytes, Mirror>, ClsError> {
    Ok(Listing::gather(ctx, IMAGE, start, max)?.typed()?.into_iter().collect())
}
