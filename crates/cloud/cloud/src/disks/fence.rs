//! [`fence`]: takes a disk away from a guest whose host does not answer.
//!
//! The guest is known by its watch, or by its lock: that stays when the guest cannot reach the cluster.
//! After somebody has broken that lock, only a short blocklist entry at the host's address is left of it.

use super::{At, Fail, id};
use rados_core::fence::{self, DAEMON_TERM, GUEST_TERM, entry_name};
use rados_core::{Host, Pool};
use rbd_core::notify::News;
use rbd_core::{header, names};
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;
use types::{EntityAddr, EntityName, Errno, OsdMap};

/// Blocklists all other clients of an image. The image's next writer breaks their lock.
///
/// `hosts` has the addresses at which the guest may be, if they are known.
pub async fn fence<R: Host>(pool: &Pool<R>, name: &str, hosts: Option<BTreeSet<IpAddr>>) -> Result<(), Fail> {
    let Some(id) = id(pool, name).await.at(name)? else { return Ok(()) };
    let what = format!("shutting the guest out of {name}");
    let clients = match clients(pool, &id).await {
        Err(Errno::ENOENT) => return Ok(()),
        clients => clients.at(&what)?,
    };
    for client in clients {
        fence::raise_or_renew(&pool.rados, &client, GUEST_TERM).await.at(&what)?;
        tracing::warn!("{client} is blocklisted: it had {name}, and its host does not answer");
    }

    // A lock is broken only after its owner is blocklisted, so this map has the entry.
    pool.rados.await_map(None).await;
    for client in briefly_blocklisted(&pool.rados.map(), hosts.as_ref()) {
        fence::raise_or_renew(&pool.rados, &client, GUEST_TERM).await.at(&what)?;
        tracing::warn!("{client} stays blocklisted: it may have had {name}");
    }

    Ok(())
}

/// The single clients at some addresses whose entries end soon.
fn briefly_blocklisted(map: &OsdMap, hosts: Option<&BTreeSet<IpAddr>>) -> BTreeSet<String> {
    let mut clients = BTreeSet::new();
    for addr in map.blocklist.keys() {
        // A daemon's address has a port.
        let Some(sock) = addr.sock.filter(|sock| sock.port() == 0 && addr.nonce != 0) else { continue };
        let name = entry_name(addr);
        let ends_soon = fence::end(map, &name) < Some(map.modified + DAEMON_TERM / 2);
        if ends_soon && hosts.is_none_or(|hosts| hosts.contains(&sock.ip())) {
            clients.insert(name);
        }
    }
    clients
}

/// Fails while another client that may write has an image open.
pub async fn check_closed<R: Host>(pool: &Pool<R>, name: &str) -> Result<(), Fail> {
    let Some(id) = id(pool, name).await.at(name)? else { return Ok(()) };
    let watchers = match pool.watchers(names::header(&id)).await {
        Err(Errno::ENOENT) => return Ok(()),
        watchers => watchers.at(name)?,
    };

    // A mirror daemon keeps a primary image open for good, and only reads it.
    let daemons = match pool.watchers(names::MIRRORING).await {
        Err(Errno::ENOENT | Errno::EPERM) => Vec::new(),
        daemons => daemons.at(name)?,
    };

    let own = EntityName::client(pool.rados.global_id());
    let is_harmless = |client| client == own || daemons.iter().any(|daemon| daemon.name == client);
    match watchers.into_iter().find(|watcher| !is_harmless(watcher.name)) {
        Some(watcher) => Err(Fail::later(format!("{} still has {name} open", entry_name(&watcher.addr)))),
        None => Ok(()),
    }
}

/// True if a client of some host watches an image, and answers a notify in time.
pub async fn client_lives<R: Host>(
    pool: &Pool<R>,
    name: &str,
    is_of_host: impl Fn(EntityName, &EntityAddr) -> bool,
    time: Duration,
) -> Result<bool, Errno> {
    let header = names::header(&id(pool, name).await?.ok_or(Errno::ENOENT)?);
    let mut watchers = pool.watchers(header.clone()).await?;
    watchers.retain(|watcher| is_of_host(watcher.name, &watcher.addr));
    if watchers.is_empty() {
        return Ok(false);
    }

    // Each librbd answers this one, and only reads the header again.
    let (result, replies) = pool.notify(header, News::HeaderUpdated.write(), time).await;
    if let Err(errno) = result
        && replies.missing.is_empty()
    {
        return Err(errno);
    }

    let has_replied = |id: &u64| watchers.iter().any(|watcher| watcher.name == EntityName::client(*id));
    Ok(replies.replies.keys().any(|(global_id, _)| has_replied(global_id)))
}

async fn clients<R: Host>(pool: &Pool<R>, id: &str) -> Result<BTreeSet<String>, Errno> {
    let watchers = pool.watchers(names::header(id)).await?.into_iter().map(|w| (w.name, w.addr));
    let lockers = pool.lock_info(names::header(id), header::LOCK).await?.lockers;
    let all = watchers.chain(lockers.into_iter().map(|(id, facts)| (id.entity, facts.addr)));
    let own = EntityName::client(pool.rados.global_id());

    // (An address without a nonce stands for all clients of its host.)
    Ok(all
        .filter(|(name, addr)| *name != own && addr.nonce != 0)
        .map(|(_, addr)| entry_name(&addr))
        .collect())
}
