//! [`fence`]: takes a disk away from a guest whose host does not answer.
//!
//! The guest is known by its watch, or by its lock: that stays when the guest cannot reach the cluster.

use super::{At, Fail, id};
use rados_core::{Host, Pool};
use rbd_core::{blocklist_name, header, names, shut_out};
use std::collections::BTreeSet;
use types::{EntityName, Errno};

/// Seconds for which a guest is blocklisted. It would write again after the cluster's usual hour.
const BLOCKLIST_SECONDS: u64 = 365 * 86_400;

/// Blocklists all other clients of an image. The image's next writer breaks their lock.
pub async fn fence<R: Host>(pool: &Pool<R>, name: &str) -> Result<(), Fail> {
    let Some(id) = id(pool, name).await.at(name)? else { return Ok(()) };
    let what = format!("shutting the guest out of {name}");
    let clients = match clients(pool, &id).await {
        Err(Errno::ENOENT) => return Ok(()),
        clients => clients.at(&what)?,
    };
    for client in clients {
        shut_out(&pool.rados, &client, BLOCKLIST_SECONDS).await.at(&what)?;
        tracing::warn!("{client} is blocklisted: it had {name}, and its host does not answer");
    }

    Ok(())
}

/// Fails while another client has an image open.
pub async fn check_closed<R: Host>(pool: &Pool<R>, name: &str) -> Result<(), Fail> {
    let Some(id) = id(pool, name).await.at(name)? else { return Ok(()) };
    let watchers = match pool.watchers(names::header(&id)).await {
        Err(Errno::ENOENT) => return Ok(()),
        watchers => watchers.at(name)?,
    };

    let own = EntityName::client(pool.rados.global_id());
    match watchers.into_iter().find(|watcher| watcher.name != own) {
        Some(watcher) => Err(Fail::later(format!("{} still has {name} open", blocklist_name(&watcher.addr)))),
        None => Ok(()),
    }
}

async fn clients<R: Host>(pool: &Pool<R>, id: &str) -> Result<BTreeSet<String>, Errno> {
    let watchers = pool.watchers(names::header(id)).await?.into_iter().map(|w| (w.name, w.addr));
    let lockers = pool.lock_info(names::header(id), header::LOCK).await?.lockers;
    let all = watchers.chain(lockers.into_iter().map(|(id, facts)| (id.entity, facts.addr)));
    let own = EntityName::client(pool.rados.global_id());

    // (An address without a nonce stands for all clients of its host.)
    Ok(all
        .filter(|(name, addr)| *name != own && addr.nonce != 0)
        .map(|(_, addr)| blocklist_name(&addr))
        .collect())
}
