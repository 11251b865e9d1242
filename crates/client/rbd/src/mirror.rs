//! Mirroring by snapshots: all of `rbd-core`'s, and the way to a peer's cluster.

use rados::{Conf, Errno, Local, Pool, Rados};
pub use rbd_core::mirror::*;
use rbd_core::sync::within;
use std::time::Duration;

/// A peer that is silent for so many seconds counts as lost.
const PEER_SECONDS: &str = "30";
/// A promotion waits so long for a peer, which may have been switched off after its demotion.
const PEER_TIMEOUT: Duration = Duration::from_secs(10);

/// The peer's pool with the name of `local`. Without attributes, its site's name is that of a `NAME.conf`.
pub async fn connect(
    local: &Pool<Local>,
    site: &str,
    client: &str,
    attributes: &site::Attributes,
) -> Result<Pool<Local>, Error> {
    let failed = |errno, reason| Error { errno, reason: Some(reason) };
    let conf =
        Conf::new(client, site).map_err(|_| failed(Errno::EINVAL, "the peer's user has a bad name"))?;
    if !attributes.contains_key("mon_host") {
        let file = format!("/etc/ceph/{site}.conf");
        conf.read_file(Some(&file)).map_err(|_| failed(Errno::ENOENT, "the peer has no mon_host"))?;
    }

    let login = attributes.iter().map(|(name, value)| (name.as_str(), value.as_str()));
    let limits = ["client_mount_timeout", "rados_mon_op_timeout", "rados_osd_op_timeout"];
    let login = login.filter(|(name, _)| ["mon_host", "key"].contains(name));
    for (name, value) in login.chain(limits.map(|name| (name, PEER_SECONDS))) {
        conf.set(name, value).map_err(|_| failed(Errno::EINVAL, "the peer's mon_host or key is bad"))?;
    }

    let remote = Local::connect(&conf).await.map_err(|e| match e.errno() {
        errno @ (Errno::EACCES | Errno::EPERM) => failed(errno, "the peer refuses our key"),
        errno => failed(errno, "the peer's monitors cannot be reached"),
    })?;
    let name = local.rados.map().pool_name(local.id).ok_or(Errno::ENOENT)?.to_owned();
    Pool::open(remote, &name).await.map_err(|errno| failed(errno, "the peer has no pool of this name"))
}

/// Makes the site of a token and this one each other's peers for a pool.
pub async fn import(local: &Pool<Local>, token: &str, direction: Direction) -> Result<(), Error> {
    let token = site::Token::read(token)?;
    let login = [("mon_host".into(), token.mon_host.clone()), ("key".into(), token.key.clone())];
    let remote = connect(local, "ceph", &format!("client.{}", token.client_id), &login.into()).await?;
    token.import(local, &remote, direction).await
}

/// The pool or namespace that `local` copies from, if its cluster answers soon.
pub async fn reach_peer(local: &Pool<Local>) -> Option<Pool<Local>> {
    let reach = async {
        let peer = pool::peers(local).await.ok()?.into_iter().find(Peer::is_source)?;
        let attributes = site::attributes(local, &peer.uuid).await.unwrap_or_default();
        let remote = connect(local, &peer.site, &peer.client, &attributes).await.ok()?;
        Some(remote.in_namespace(local.nspace.clone()))
    };
    within(local.rados.sleep(PEER_TIMEOUT), reach).await?
}
