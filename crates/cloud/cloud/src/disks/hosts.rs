//! Fences whole hosts in Ceph. A blocklist entry with the nonce 0 stands for all clients at its address,
//! or for all guests of a host if that is the address of its identity.

use super::Fail;
use bytes::Bytes;
use cloud_core::compute::FenceTarget;
use futures_util::future::join_all;
use rados::Local;
use rados_core::fence::{self, FenceError};
use rados_core::{Pool, Rados, monitors};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;
use types::{AddrVec, Errno, ObjectLocator, OsdId};

/// A fence ends when it is lifted, so its entries outlast any host.
const EXPIRY: Duration = Duration::from_secs(10 * 365 * 86_400);
/// The OSDs of a dead machine are marked down within so many seconds of the probe.
const OSD_DOWN_SECONDS: u32 = 20;
/// An OSD has so long to learn of a fence.
const BARRIER_TIMEOUT: Duration = Duration::from_secs(5);

fn entry(address: IpAddr, nonce: u32) -> String {
    format!("{}/{nonce}", SocketAddr::new(address, 0))
}

fn failure(user: &str, address: IpAddr, error: FenceError) -> Fail {
    match error {
        FenceError::Refused(Errno::EPERM | Errno::EACCES) => {
            Fail::later(format!("{user} needs mon 'profile rbd' to blocklist a host"))
        }
        error => Fail::later(format!("blocklisting {address}: {error}")),
    }
}

/// Succeeds if the user may blocklist. The entry hits nobody, because no client has that nonce.
pub async fn try_blocklist(rados: &Local, user: &str, address: IpAddr) -> Result<(), Fail> {
    let result = fence::blocklist(rados, &entry(address, 1), Some(Duration::from_secs(1))).await;
    result.map_err(|errno| failure(user, address, FenceError::Refused(errno)))
}

fn among(addresses: &BTreeSet<IpAddr>, all: &AddrVec) -> Option<IpAddr> {
    all.0.iter().filter_map(|a| Some(a.sock?.ip())).find(|ip| addresses.contains(ip))
}

/// Fails for good if this member has one of the addresses.
fn check_not_leader(rados: &Local, addresses: &BTreeSet<IpAddr>) -> Result<(), Fail> {
    match among(addresses, &rados.addrs()).or(addresses.iter().copied().find(IpAddr::is_loopback)) {
        Some(address) => Err(Fail::never(format!("it shares the address {address} with the cloud's leader"))),
        None => Ok(()),
    }
}

async fn is_ours(rados: &Local, osd: OsdId) -> bool {
    let command = serde_json::json!({"prefix": "osd metadata", "id": osd.0, "format": "json"});
    let response = monitors::command(rados, &command.to_string(), Bytes::new()).await;
    let metadata: serde_json::Value = serde_json::from_slice(&response.output).unwrap_or_default();
    metadata["osd_objectstore"] == "loligo"
}

/// The target without its identity, if an OSD might ignore that. One that is down may return.
pub async fn effective(rados: &Local, target: FenceTarget) -> Result<FenceTarget, Fail> {
    if target.identity.is_none() {
        return Ok(target);
    }

    let response =
        monitors::command(rados, r#"{"prefix":"osd metadata","format":"json"}"#, Bytes::new()).await;
    let all: Vec<serde_json::Value> = serde_json::from_slice(&response.output)
        .map_err(|_| Fail::later(format!("the monitors do not describe the OSDs: {}", response.text)))?;

    // An OSD that has never booted has no metadata, and no data either.
    let is_cephs =
        |osd: &serde_json::Value| osd["osd_objectstore"].as_str().is_some_and(|store| store != "loligo");
    Ok(FenceTarget { identity: target.identity.filter(|_| !all.iter().any(is_cephs)), ..target })
}

/// The addresses of a target that has no identity.
fn own_addresses(target: FenceTarget) -> Result<BTreeSet<IpAddr>, Fail> {
    let why = "it shares its address with another host, and Ceph's own OSDs know no identities";
    target.addresses.ok_or_else(|| Fail::never(why))
}

/// Fails for good if one of Ceph's OSDs has one of the addresses, and is not marked down within some seconds.
/// They refuse each other's requests by the blocklist. Ours apply it only to clients.
async fn check_no_osd(rados: &Local, addresses: &BTreeSet<IpAddr>, seconds: u32) -> Result<(), Fail> {
    rados.await_map(None).await;
    let map = rados.map();
    for osd in map.osds().filter(|osd| map.is_up(*osd)) {
        let Some(address) = map.addrs(osd).and_then(|all| among(addresses, all)) else { continue };
        if !is_ours(rados, osd).await && !goes_down(rados, osd, seconds).await {
            let why = format!("it shares the address {address} with osd.{}, which is up", osd.0);
            return Err(Fail::never(why));
        }
    }

    Ok(())
}

async fn goes_down(rados: &Local, osd: OsdId, seconds: u32) -> bool {
    for _ in 0..seconds {
        if !rados.map().is_up(osd) {
            break;
        }
        rados.sleep(Duration::from_secs(1)).await;
        rados.await_map(None).await;
    }

    !rados.map().is_up(osd)
}

/// Succeeds if an [`effective`] target can be blocklisted. The OSDs of a dead machine get time to be marked
/// down.
pub async fn check_can_raise(
    rados: Local,
    user: &str,
    target: FenceTarget,
    machine_answers: bool,
) -> Result<(), Fail> {
    // A fence cannot be called off. So it is shown first that the monitors take an entry.
    if let Some(identity) = target.identity {
        return try_blocklist(&rados, user, identity.address()).await;
    }

    let addresses = own_addresses(target)?;
    check_not_leader(&rados, &addresses)?;
    check_no_osd(&rados, &addresses, if machine_answers { 0 } else { OSD_DOWN_SECONDS }).await?;
    match addresses.first() {
        Some(address) => try_blocklist(&rados, user, *address).await,
        None => Ok(()),
    }
}

/// Blocklists a host's identity, or else its addresses. Unless a probe has done that, it makes sure first
/// that those are the host's alone.
pub async fn raise(rados: Local, user: &str, target: FenceTarget, is_probed: bool) -> Result<(), Fail> {
    let target = effective(&rados, target).await?;
    let addresses = match target.identity {
        Some(identity) => BTreeSet::from([identity.address()]),
        None => own_addresses(target.clone())?,
    };

    if target.identity.is_none() && !is_probed {
        check_not_leader(&rados, &addresses)?;
        check_no_osd(&rados, &addresses, 0).await?;
    }

    for address in addresses {
        match fence::raise(&rados, &entry(address, 0), EXPIRY).await {
            Err(FenceError::EndsEarly(end)) if end >= rados.now() + fence::GUEST_TERM => {}
            result => result.map_err(|error| failure(user, address, error))?,
        }

        match target.identity {
            Some(identity) => tracing::warn!("the guests of host-{identity} are blocklisted as {address}"),
            None => tracing::warn!("all Ceph clients at {address} are blocklisted: their host has failed"),
        }
    }

    Ok(())
}

/// Brings the OSDs of a pool, and of its data pool, to the newest map.
///
/// An OSD answers a request only when it has the request's map. So each primary is asked for an object.
///
/// One that does not answer cannot hold up all servers. It is safe to go on: the requests of their new copies
/// carry the map, too, so no old write follows them.
pub async fn barrier(mut pool: Pool<Local>) -> Result<(), Fail> {
    pool.timeout = Some(BARRIER_TIMEOUT);
    pool.rados.await_map(None).await;

    let of_data = async {
        if let Ok(Some(data)) = super::data_pool(&pool).await {
            query_primaries(&Pool { id: data.id, ..pool.clone() }).await;
        }
    };
    tokio::join!(query_primaries(&pool), of_data);
    Ok(())
}

async fn query_primaries(pool: &Pool<Local>) {
    let map = pool.rados.map();
    let locator = ObjectLocator::pool(pool.id);
    let mut objects = BTreeMap::new();
    let count = map.pool(pool.id).map_or(0, |pool| pool.pg_num as usize);
    let mut pgs = BTreeSet::new();
    for object in (0..64 * count).map(|n| format!("fence.{n}")) {
        let pg = map.object_to_pg(&locator, object.as_bytes()).filter(|pg| pgs.insert(*pg));
        if let Some(osd) = pg.and_then(|pg| map.acting_primary(pg)) {
            objects.entry(osd).or_insert(object);
        }
        if pgs.len() == count {
            break;
        }
    }

    let requests = objects.into_iter().map(async |(osd, object)| match pool.stat(object).await {
        Ok(_) | Err(Errno::ENOENT) => {}
        Err(e) => tracing::warn!("osd.{} has not confirmed the fence: {e}", osd.0),
    });
    join_all(requests).await;
}

/// Takes the addresses off the blocklist. An operator may have done that.
pub async fn lift(rados: Local, user: &str, addresses: BTreeSet<IpAddr>) -> Result<(), Fail> {
    rados.await_map(None).await;
    for address in addresses {
        let addr = entry(address, 0);
        if fence::end(&rados.map(), &addr).is_none() {
            continue;
        }

        let command = serde_json::json!({"prefix": "osd blocklist", "blocklistop": "rm", "addr": addr});
        let response = monitors::command(&rados, &command.to_string(), Bytes::new()).await;
        if response.code < 0 {
            return Err(Fail::later(format!(
                "{user} cannot lift the fence ({}). Run `ceph osd blocklist rm {addr}`, or give it the \
                 right (docs/cloud/host-failure.md)",
                response.text
            )));
        }

        tracing::info!("{address} is off the blocklist: its host has destroyed its old guests");
    }

    Ok(())
}
