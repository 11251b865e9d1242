//! What a pool keeps of mirroring: its mode, its peers, the mirrored images, and what daemons say of them.
//!
//! Each namespace has its own mode and images. Peers and the uuid that they know are the default one's.

use crate::error::{Error, refuse};
use crate::header::input;
use crate::names::MIRRORING;
use crate::notify::NOTIFY;
use denc::{Decode, Encoder};
use rados_core::{Pool, Rados};
use std::collections::{BTreeMap, BTreeSet};
use types::rbd::mirror::{Direction, ImageState, Mirror, Peer, PoolMode, Replay, SiteStatus, Status};
use types::{EntityAddr, EntityName, Errno, Fsid};

/// The number of Ceph 20's mode `init-only`. It is no [`PoolMode`], since programs match on all of those.
pub const INIT_ONLY: u32 = 3;
const DISABLED: u32 = PoolMode::Disabled as u32;
const BY_JOURNAL: u32 = PoolMode::Pool as u32;

const PAGE: u64 = 1024;
pub(super) const JOURNALS: &str = "mirroring by the journal is not in loligo: use the mode snapshot";

pub(super) fn new_uuid(rados: &impl Rados) -> String {
    let bits = u128::from(rados.random()) << 64 | u128::from(rados.random());
    Fsid::from_random(bits.to_le_bytes()).to_string()
}

/// `None` for what is not there.
async fn get<R: Rados, T: Decode>(
    pool: &Pool<R>,
    method: &str,
    args: impl FnOnce(&mut Encoder),
) -> Result<Option<T>, Errno> {
    match pool.call(MIRRORING, "rbd", method, &input(args)).await {
        Ok(found) => denc::from_bytes(&found).map(Some).map_err(|_| Errno::EIO),
        Err(Errno::ENOENT | Errno::EOPNOTSUPP) => Ok(None),
        Err(e) => Err(e),
    }
}

async fn set<R: Rados>(pool: &Pool<R>, method: &str, args: impl FnOnce(&mut Encoder)) -> Result<(), Errno> {
    pool.call_write(MIRRORING, "rbd", method, &input(args)).await
}

/// Tells the daemons. One that misses it has lost its watch, and reads all again.
async fn announce<R: Rados>(pool: &Pool<R>, payload: impl FnOnce(&mut Encoder)) {
    let _ = pool.notify(MIRRORING, input(|e| e.versioned(1, 1, payload)), NOTIFY).await;
}

/// The mode's stored number: that of a [`PoolMode`], or [`INIT_ONLY`].
pub async fn mode_number<R: Rados>(pool: &Pool<R>) -> Result<u32, Errno> {
    Ok(get(pool, "mirror_mode_get", |_| {}).await?.unwrap_or(DISABLED))
}

/// Which of its images are mirrored. In the mode init-only, none are.
pub async fn mode<R: Rados>(pool: &Pool<R>) -> Result<PoolMode, Errno> {
    match mode_number(pool).await? {
        INIT_ONLY => Ok(PoolMode::Disabled),
        number => u8::try_from(number).ok().and_then(PoolMode::of).ok_or(Errno::EIO),
    }
}

/// Whether mirroring is set up, in any mode. Only then can a pool have peers.
pub async fn is_enabled<R: Rados>(pool: &Pool<R>) -> Result<bool, Errno> {
    Ok(mode_number(pool).await? != DISABLED)
}

/// Lets its images be mirrored, or ends that.
pub async fn set_mode<R: Rados>(pool: &Pool<R>, new: PoolMode) -> Result<(), Error> {
    change_mode(pool, new as u32).await
}

/// Lets the pool have peers and mirrored namespaces, while its default namespace is not mirrored.
pub async fn set_init_only<R: Rados>(pool: &Pool<R>) -> Result<(), Error> {
    if !pool.nspace.is_empty() {
        return refuse(Errno::EINVAL, "the mode init-only cannot be set on a namespace");
    }

    match change_mode(pool, INIT_ONLY).await {
        Err(Error { errno: Errno::EINVAL, reason: None }) => {
            refuse(Errno::EINVAL, "the mode init-only needs Ceph 20, or a finalized upgrade of loligo")
        }
        result => result,
    }
}

async fn change_mode<R: Rados>(pool: &Pool<R>, new: u32) -> Result<(), Error> {
    match (mode_number(pool).await?, new) {
        (old, new) if old == new => return Ok(()),
        (_, BY_JOURNAL) => return refuse(Errno::EOPNOTSUPP, "the mode pool needs journals: use image"),
        (DISABLED, _) => set(pool, "mirror_uuid_set", |e| e.put(&new_uuid(&pool.rados))).await?,
        (_, DISABLED) if pool.nspace.is_empty() && !peers(pool).await?.is_empty() => {
            return refuse(Errno::EBUSY, "the pool still has peers");
        }
        (_, DISABLED | INIT_ONLY) if !images(pool).await?.is_empty() => {
            return refuse(Errno::EBUSY, "one or more images are still mirrored");
        }
        _ => {}
    }

    set(pool, "mirror_mode_set", |e| e.u32(new)).await?;
    announce(pool, |e| e.put(&(0u32, new))).await;
    Ok(())
}

/// The uuid of a pool or namespace. ENOENT while it is not mirrored.
pub async fn uuid<R: Rados>(pool: &Pool<R>) -> Result<String, Errno> {
    get(pool, "mirror_uuid_get", |_| {}).await?.ok_or(Errno::ENOENT)
}

// ---- peers ------------------------------------------------------------------------------------------------

/// The pool's peers.
pub async fn peers<R: Rados>(pool: &Pool<R>) -> Result<Vec<Peer>, Errno> {
    Ok(get(&pool.in_namespace(""), "mirror_peer_list", |_| {}).await?.unwrap_or_default())
}

/// The uuids of the peers that copy this site's images.
pub(super) async fn targets<R: Rados>(pool: &Pool<R>) -> Result<Vec<String>, Errno> {
    Ok(peers(pool).await?.into_iter().filter(Peer::is_target).map(|peer| peer.uuid).collect())
}

/// Adds a peer, and gives its uuid.
pub async fn add_peer<R: Rados>(
    pool: &Pool<R>,
    site: &str,
    client: &str,
    direction: Direction,
) -> Result<String, Error> {
    if !is_enabled(pool).await? {
        return refuse(Errno::EINVAL, "mirroring is not enabled on the pool");
    }
    if peers(pool).await?.iter().any(|peer| peer.is_source() && peer.site != site) {
        return refuse(Errno::EINVAL, "a pool receives from one peer only");
    }

    let uuid = new_uuid(&pool.rados);
    let site = site.to_owned();
    let client = client.to_owned();
    let peer = Peer { uuid, site, client, direction: direction as u8, ..Peer::default() };
    set(pool, "mirror_peer_add", |e| e.put(&peer)).await?;
    Ok(peer.uuid)
}

/// A change of a peer.
#[derive(Clone, Debug)]
pub enum PeerChange {
    /// Its site's name.
    Site(String),
    /// Our user there.
    Client(String),
    /// Who copies from whom.
    Direction(Direction),
}

/// ENOENT without the peer.
pub async fn change_peer<R: Rados>(pool: &Pool<R>, uuid: &str, change: PeerChange) -> Result<(), Errno> {
    let (method, value) = match change {
        PeerChange::Site(name) => ("mirror_peer_set_cluster", input(|e| e.put(&name))),
        PeerChange::Client(name) => ("mirror_peer_set_client", input(|e| e.put(&name))),
        PeerChange::Direction(direction) => ("mirror_peer_set_direction", input(|e| e.u8(direction as u8))),
    };

    set(pool, method, |e| {
        e.put(uuid);
        e.raw(&value);
    })
    .await
}

pub(super) async fn remove_peer<R: Rados>(pool: &Pool<R>, uuid: &str) -> Result<(), Errno> {
    set(pool, "mirror_peer_remove", |e| e.put(uuid)).await
}

/// Tells a remote pool that a site copies from it. Gives that pool's uuid for the site as its peer.
pub(super) async fn ping<R: Rados>(remote: &Pool<R>, site: &str, uuid: &str) -> Result<String, Errno> {
    set(remote, "mirror_peer_ping", |e| {
        e.put(site);
        e.put(uuid);
        e.u8(Direction::Tx as u8);
    })
    .await?;

    let found = peers(remote).await?.into_iter().find(|peer| peer.mirror_uuid == uuid);
    found.map(|peer| peer.uuid).ok_or(Errno::ENOENT)
}

// ---- images -----------------------------------------------------------------------------------------------

/// The global ids of the mirrored images, by their ids.
pub async fn images<R: Rados>(pool: &Pool<R>) -> Result<BTreeMap<String, String>, Errno> {
    let mut all: BTreeMap<String, String> = BTreeMap::new();
    loop {
        let after = all.keys().next_back().cloned().unwrap_or_default();
        let before = all.len();
        let page: Option<BTreeMap<_, _>> = get(pool, "mirror_image_list", |e| e.put(&(after, PAGE))).await?;
        all.extend(page.unwrap_or_default());
        if all.len() - before < PAGE as usize {
            return Ok(all);
        }
    }
}

/// An image's mirroring, if it has any.
pub async fn image<R: Rados>(pool: &Pool<R>, id: &str) -> Result<Option<Mirror>, Errno> {
    get(pool, "mirror_image_get", |e| e.put(id)).await
}

/// The same with its id, by the global one.
pub(super) async fn find<R: Rados>(pool: &Pool<R>, global: &str) -> Result<Option<(String, Mirror)>, Errno> {
    let id: Option<String> = get(pool, "mirror_image_get_image_id", |e| e.put(global)).await?;
    let Some(id) = id else { return Ok(None) };
    Ok(image(pool, &id).await?.map(|mirror| (id, mirror)))
}

pub(super) async fn set_image<R: Rados>(
    pool: &Pool<R>,
    id: &str,
    mirror: &Mirror,
    state: ImageState,
) -> Result<(), Errno> {
    set(pool, "mirror_image_set", |e| {
        e.put(id);
        e.put(&Mirror { state: state as u8, ..mirror.clone() });
    })
    .await?;

    if state != ImageState::Creating {
        announce_image(pool, id, mirror, state).await;
    }

    Ok(())
}

pub(super) async fn announce_image<R: Rados>(pool: &Pool<R>, id: &str, mirror: &Mirror, state: ImageState) {
    announce(pool, |e| {
        e.put(&(1u32, state as u32));
        e.put(id);
        e.put(&mirror.global_id);
    })
    .await;
}

/// Takes an image off the list. Its peers then remove their copies.
pub(crate) async fn remove_image<R: Rados>(pool: &Pool<R>, id: &str, mirror: &Mirror) -> Result<(), Errno> {
    set_image(pool, id, mirror, ImageState::Disabling).await?;
    set(pool, "mirror_image_remove", |e| e.put(id)).await
}

// ---- what daemons say -------------------------------------------------------------------------------------

/// The clients that are mirror daemons: they watch the pool's records.
pub(crate) async fn daemons<R: Rados>(pool: &Pool<R>) -> Result<BTreeSet<EntityName>, Errno> {
    match pool.watchers(MIRRORING).await {
        Ok(watchers) => Ok(watchers.into_iter().map(|watcher| watcher.name).collect()),
        Err(Errno::ENOENT | Errno::EPERM) => Ok(BTreeSet::new()),
        Err(e) => Err(e),
    }
}

/// What the sites say of an image.
pub async fn status<R: Rados>(pool: &Pool<R>, global: &str) -> Result<Status, Errno> {
    let mut status: Status =
        get(pool, "mirror_image_status_get", |e| e.put(global)).await?.unwrap_or_default();
    if status.local().is_none() {
        status
            .sites
            .insert(0, SiteStatus { description: "status not found".into(), ..SiteStatus::default() });
    }

    Ok(status)
}

pub(super) async fn set_status<R: Rados>(
    pool: &Pool<R>,
    global: &str,
    status: SiteStatus,
) -> Result<(), Errno> {
    set(pool, "mirror_image_status_set", |e| {
        e.put(global);
        e.put(&status);
    })
    .await
}

/// How many images are in each state, at all sites together.
pub async fn summary<R: Rados>(pool: &Pool<R>) -> Result<BTreeMap<Replay, u32>, Errno> {
    let peers = peers(pool).await?;
    let counts: Option<BTreeMap<u8, u32>> =
        get(pool, "mirror_image_status_get_summary", |e| e.put(&peers)).await?;
    let known = |(state, count)| (Replay::of(state).unwrap_or(Replay::Unknown), count);
    Ok(counts.into_iter().flatten().map(known).collect())
}

/// The global id of the daemon that has an image here, while it runs.
pub async fn instance<R: Rados>(pool: &Pool<R>, global: &str) -> Result<Option<String>, Errno> {
    let found: Result<Option<(EntityName, EntityAddr)>, _> =
        get(pool, "mirror_image_instance_get", |e| e.put(global)).await;
    match found {
        Err(Errno::ESTALE) => Ok(None),
        found => Ok(found?.map(|(name, _)| name.num.to_string())),
    }
}
