//! `ceph nfs cluster`. Stock has an orchestrator start the daemons; here `loligo deploy` does that.

use super::{check_cluster_id, ensure_user, existing, export_user, indented, mon_command, remove_user};
use crate::failure::{Result, invalid};
use crate::server_conf::check_user_conf;
use crate::store::{self, Endpoint, POOL, Store, daemon_user};
use command::{Answer, CommandRequest, Format, done, fail, need, text, text_outs};
use core::net::Ipv4Addr;
use ipnet::Ipv4Net;
use rados_core::Rados;
use serde_json::{Map, Value, json};
use types::Errno;

/// Those of Ceph 18. Clients see no difference: each gives them one address.
const INGRESS_MODES: [&str; 4] = ["default", "keepalive-only", "haproxy-standard", "haproxy-protocol"];

fn virtual_ip(request: &CommandRequest) -> Result<Option<Ipv4Addr>> {
    let has_ingress = request.flag("ingress");
    match request.str("ingress_mode") {
        Some(_) if !has_ingress => return invalid("--ingress-mode requires --ingress"),
        Some(mode) if !INGRESS_MODES.contains(&mode.as_str()) => {
            return invalid(format!("the ingress mode {mode} is none of {}", INGRESS_MODES.join(", ")));
        }
        _ => {}
    }

    let text = match (request.str("virtual_ip"), has_ingress) {
        (Some(text), true) => text,
        (None, false) => return Ok(None),
        (Some(_), false) => return invalid("virtual_ip can only be provided with ingress enabled"),
        (None, true) => return invalid("ingress currently requires a virtual_ip"),
    };

    // The subnet is that of the hosts' own addresses.
    let ip = text.parse().ok().or_else(|| text.parse::<Ipv4Net>().ok().map(|net| net.addr()));
    match ip {
        Some(ip) if !ip.is_unspecified() && !ip.is_multicast() && !ip.is_broadcast() => Ok(Some(ip)),
        _ => invalid(format!("virtual_ip {text} is no IPv4 address of a host")),
    }
}

fn port(request: &CommandRequest) -> Result<Option<u16>> {
    let parse = |text: String| match text.parse() {
        Ok(port @ 1..) => Ok(port),
        _ => invalid(format!("port {text} is not between 1 and 65535")),
    };
    request.str("port").map(parse).transpose()
}

async fn create_pool(rados: &impl Rados) -> Result<()> {
    rados.await_map(None).await;
    if rados.map().pool_by_name(POOL).is_none() {
        // It holds a few kilobytes.
        mon_command(rados, json!({"prefix": "osd pool create", "pool": POOL, "pg_num": 1, "pg_num_min": 1}))
            .await?;
    }

    mon_command(rados, json!({"prefix": "osd pool application enable", "pool": POOL, "app": "nfs"})).await?;
    rados.await_map(None).await;
    Ok(())
}

/// For a cluster that exists, an address or port that is given replaces the former one.
pub async fn create<R: Rados>(rados: &R, request: &CommandRequest) -> Answer {
    let id = need(request, "cluster_id")?;
    let virtual_ip = virtual_ip(request)?;
    let port = port(request)?;
    check_cluster_id(&id)?;
    if !request.input.is_empty() {
        return fail(Errno::EOPNOTSUPP, "a cluster takes no input file: NFS over TLS is not supported");
    }

    create_pool(rados).await?;
    let store = Store::open(rados, &id).await?.ok_or((Errno::ENOENT, format!("the pool {POOL} is gone")))?;

    // `profile rbd` lets a daemon blocklist its predecessor's sessions.
    let osd = format!("allow rw pool={POOL} namespace={id}");
    ensure_user(rados, &daemon_user(&id), &["mon".into(), "profile rbd".into(), "osd".into(), osd]).await?;

    let former = store.index().await?.map(|index| index.endpoint);
    let base = former.unwrap_or_default();
    let endpoint = Endpoint { virtual_ip: virtual_ip.or(base.virtual_ip), port: port.unwrap_or(base.port) };
    store.create(endpoint).await?;

    match former {
        Some(former) if former == endpoint => done(format!("{id} cluster already exists")),
        Some(_) => {
            store.announce().await?;
            done(format!("{id} cluster already exists, and has moved to the new address"))
        }
        None if request.has("placement") => text_outs(
            "NFS Cluster Created Successfully",
            "the placement is not used: a cluster is served by the hosts that run `loligo nfs serve`",
        ),
        None => text("NFS Cluster Created Successfully"),
    }
}

pub async fn remove<R: Rados>(store: &Store<R>) -> Answer {
    let rados = &store.pool.rados;
    store.unlink_exports().await?;
    store.announce().await?;

    // The daemons stop when the lease is gone. The index goes last, so that the command can be repeated.
    let index = store.index_object();
    for object in store.objects().await?.iter().filter(|object| **object != index) {
        if let Some(export_id) = object.strip_prefix("export-") {
            remove_user(rados, &export_user(&store.id, export_id)).await?;
        }
        store.remove(object).await?;
    }

    remove_user(rados, &daemon_user(&store.id)).await?;
    store.remove(&index).await?;
    text("NFS Cluster Deleted Successfully")
}

pub async fn list<R: Rados>(rados: &R, request: &CommandRequest) -> Answer {
    let ids = store::clusters(rados).await?;
    if request.format() == Format::Plain { text(ids.join("\n")) } else { indented(&ids, 2) }
}

/// `backend` has only the daemon that serves, since Manila sends clients to all that it lists.
async fn describe<R: Rados>(store: &Store<R>) -> Result<Value> {
    let endpoint = store.index().await?.map(|index| index.endpoint).unwrap_or_default();
    let daemons = store.daemons().await?;
    let (_, lease) = store.lease().await?.unwrap_or_default();
    let active = lease.holder.filter(|holder| daemons.iter().any(|(_, id)| *id == holder.id));

    let backend = active.iter().map(
        |holder| json!({"hostname": holder.host, "ip": holder.address.ip(), "port": holder.address.port()}),
    );
    let mut info = json!({"virtual_ip": endpoint.virtual_ip, "backend": Vec::from_iter(backend)});
    if endpoint.virtual_ip.is_some() {
        info["port"] = endpoint.port.into();
    }

    let standbys = daemons.iter().filter(|(_, id)| active.as_ref().is_none_or(|holder| holder.id != *id));
    info["standby"] = standbys.map(|(host, _)| host.as_str()).collect();
    if active.is_some() && !lease.problems.is_empty() {
        info["problems"] = lease.problems.into();
    }
    Ok(info)
}

pub async fn info<R: Rados>(rados: &R, request: &CommandRequest) -> Answer {
    let ids = match request.str("cluster_id") {
        Some(id) => vec![id],
        None => store::clusters(rados).await?,
    };

    let mut all = Map::new();
    for id in ids {
        let store =
            existing(rados, &id).await?.ok_or((Errno::ENOENT, "cluster does not exist".to_owned()))?;
        all.insert(id, describe(&store).await?);
    }
    indented(&all, 4)
}

pub async fn get_config<R: Rados>(store: &Store<R>) -> Answer {
    text(store.read_text(&store.user_conf_object()).await?.unwrap_or_default())
}

pub async fn set_config<R: Rados>(store: &Store<R>, config: &str) -> Answer {
    check_user_conf(config)?;
    let object = store.user_conf_object();
    let exists = store.read_text(&object).await?.is_some();
    if !exists {
        store.write_text(&object, config.to_owned()).await?;
    }

    // Also for one that exists: its command may have been cut off here.
    store.link(&object).await?;
    store.announce().await?;
    if exists {
        done("NFS-Ganesha User Config already exists")
    } else {
        text("NFS-Ganesha Config Set Successfully")
    }
}

pub async fn reset_config<R: Rados>(store: &Store<R>) -> Answer {
    let object = store.user_conf_object();
    if store.read_text(&object).await?.is_none() {
        return done("NFS-Ganesha User Config does not exist");
    }

    store.unlink(&object).await?;
    store.announce().await?;
    store.remove(&object).await?;
    text("NFS-Ganesha Config Reset Successfully")
}
