//! The daemon's life: it stands by until it wins the lease, and listens for the cluster's changes throughout.

use crate::args::Serve;
use crate::daemon::{Changes, Daemon, failed};
use crate::folder::Folder;
use crate::ganesha;
use crate::tenure::{self, Claim, End};
use anyhow::{Context, ensure};
use cmdline::CephArgs;
use hostnet::{HeldIp, VirtualIp, VirtualIpError};
use levels::{Level, StorageLevel};
use nfs_core::Store;
use nfs_core::lease::{Holder, Record, Standby, Tenure};
use nfs_core::store::{Endpoint, WATCH_TIMEOUT, daemon_user};
use rados::{Local, Rados, WatchEvent, monitors};
use runtime::Service;
use std::pin::pin;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::sync::{mpsc, oneshot};
use tokio::task::{spawn_blocking, spawn_local};
use tokio::time::{Instant, sleep, timeout};

/// Between a standby's reads of the lease.
const POLL: Duration = Duration::from_millis(250);
/// After a failure a daemon lets the others claim first.
const PAUSE: Duration = Duration::from_secs(3);

pub async fn run(ceph: &CephArgs, args: &Serve) -> anyhow::Result<()> {
    let (conf, warnings) = ceph.load()?;
    warnings.iter().for_each(|warning| runtime::say::aside(warning));
    conf.set("rados_osd_op_timeout", "0")?;

    let id = &args.cluster_id;
    nfs_core::commands::check_cluster_id(id).map_err(failed)?;
    ensure!(
        conf.name.id == daemon_user(id),
        "the daemon hands its key to Ganesha, and so must run with --name client.{}",
        daemon_user(id)
    );
    ganesha::check_installed()?;

    let folder = Folder::open(&args.state_dir).with_context(|| args.state_dir.display().to_string())?;
    let mut service = Service::start(&conf.config(), args.log_file.as_deref(), args.pid_file.as_deref())?;
    runtime::daemon::abort_on_panic();
    let mut stop = pin!(service.stopped());

    let daemon = tokio::select! {
        daemon = start(conf, folder, args) => daemon?,
        () = &mut stop => return Ok(()),
    };
    let rados = &daemon.store.pool.rados;
    rados.open_admin();

    let (announce, mut changes) = mpsc::unbounded_channel();
    let watching = spawn_local(keep_watching(daemon.store.clone(), daemon.host.clone(), announce));
    let result = attend(&daemon, &mut changes, stop).await;
    watching.abort();
    rados.close_admin();
    result.inspect(|()| tracing::info!("the daemon has stopped"))
}

async fn start(conf: rados::Conf, folder: Folder, args: &Serve) -> anyhow::Result<Daemon> {
    let rados = Local::connect(&conf).await?;
    let store = Store::open(&rados, &args.cluster_id).await.map_err(failed)?;
    let daemon = Daemon {
        conf,
        store: store.context("there is no NFS cluster: see `ceph nfs cluster create`")?,
        folder,
        host: args.host.clone().unwrap_or_else(runtime::short_host),
        listen: args.listen,
        started: Instant::now(),
    };

    // A standby that could never serve shall say so now.
    let endpoint = endpoint(&daemon).await?;
    daemon.address(endpoint)?;
    virtual_ip(endpoint).await?;

    if let Some(address) = args.monitor {
        let listener =
            TcpListener::bind(address).await.with_context(|| format!("cannot listen on {address}"))?;
        spawn_local(async move {
            loop {
                if listener.accept().await.is_err() {
                    sleep(POLL).await;
                }
            }
        });
    }
    Ok(daemon)
}

async fn endpoint(daemon: &Daemon) -> anyhow::Result<Endpoint> {
    Ok(daemon.store.index().await.map_err(failed)?.with_context(|| daemon.no_cluster())?.endpoint)
}

/// The IP that this host has to add. A cluster of one host may have that host's own address.
async fn virtual_ip(endpoint: Endpoint) -> anyhow::Result<Option<HeldIp>> {
    let Some(ip) = endpoint.virtual_ip.filter(|ip| !ip.is_loopback()) else { return Ok(None) };
    match spawn_blocking(move || VirtualIp::new(ip)).await? {
        Err(VirtualIpError::Permanent(_)) => Ok(None),
        found => Ok(Some(HeldIp::new(found?))),
    }
}

async fn attend(
    daemon: &Daemon,
    changes: &mut Changes,
    stop: impl Future<Output = ()>,
) -> anyhow::Result<()> {
    let mut stop = pin!(stop);
    let mut pause = Duration::ZERO;
    loop {
        tracing::info!("this host stands by");

        // A standby serves nothing, so it confirms each change at once.
        let confirm = async {
            while changes.recv().await.is_some() {}
            std::future::pending().await
        };
        let claim = tokio::select! {
            claim = contend(daemon, pause) => claim?,
            never = confirm => never,
            () = &mut stop => return Ok(()),
        };

        pause = match tenure::hold(daemon, claim, changes, &mut stop).await {
            End::Stopped => return Ok(()),
            End::Changed => Duration::ZERO,
            End::Failed(e) => {
                tracing::warn!("this host has stopped serving: {e:#}");
                PAUSE
            }
        };
    }
}

async fn contend(daemon: &Daemon, pause: Duration) -> anyhow::Result<Claim> {
    sleep(pause).await;
    let mut standby = Standby::default();
    loop {
        if let Some(claim) = try_claim(daemon, &mut standby).await? {
            return Ok(claim);
        }
        sleep(POLL).await;
    }
}

/// The node id for the next Ganesha.
///
/// A silent holder's Ganesha may only be frozen. It does not tell the address by which it writes its list of
/// clients, so that cannot be blocklisted. Its successor gets a copy of the list under another id.
async fn next_node(store: &Store<Local>, record: &Record) -> u32 {
    if record.holder.is_none() {
        return record.node;
    }

    let rados = &store.pool.rados;
    let command = r#"{"prefix": "format-level status", "format": "json"}"#;
    let answer = monitors::command(rados, command, Default::default()).await;
    let status = serde_json::from_slice::<levels::Status>(&answer.output);
    if !status.is_ok_and(|status| status.in_use >= StorageLevel::V5.number()) {
        return record.node;
    }

    // Ganesha reads it as a signed number of 32 bits.
    let node = (rados.random() >> 33) as u32;
    match store.copy_client_list(record.node, node).await {
        Ok(()) => node,
        // A full cluster must not prevent a failover.
        Err((_, why)) => {
            tracing::warn!("the former Ganesha can still change the list of clients: {why}");
            record.node
        }
    }
}

async fn try_claim(daemon: &Daemon, standby: &mut Standby) -> anyhow::Result<Option<Claim>> {
    let store = &daemon.store;
    let (version, record) = store.lease().await.map_err(failed)?.with_context(|| daemon.no_cluster())?;
    if !standby.should_claim(daemon.now(), version, &record) {
        return Ok(None);
    }

    let endpoint = endpoint(daemon).await?;
    let address = daemon.address(endpoint)?;
    let ip = virtual_ip(endpoint).await?;
    if let Some(ip) = &ip
        && !ip.has_carrier().await?
    {
        return Ok(None);
    }

    let holder = Holder { host: daemon.host.clone(), id: store.pool.rados.global_id(), address };
    let node = next_node(store, &record).await;
    let claimed = Record { node, ..record.claimed_by(holder, store.pool.rados.now().sec) };
    let sent = daemon.now();
    let has_won = store.claim(version, &claimed).await.map_err(failed)?;

    if node != record.node {
        // It runs beside the tenure, whose time has begun. A list that stays does no harm.
        let unused = if has_won { record.node } else { node };
        let store = store.clone();
        spawn_local(async move { store.remove_client_list(unused).await });
    }
    if !has_won {
        return Ok(None);
    }

    match record.holder {
        Some(former) => tracing::warn!("this host takes over from {}, which is silent", former.host),
        None => tracing::info!("this host has the lease"),
    }
    Ok(Some(Claim { tenure: Tenure::claimed(sent), record: claimed, address, ip }))
}

/// Passes the commands' announcements on, and answers each when the daemon has followed it.
async fn keep_watching(
    store: Store<Local>,
    host: String,
    announce: mpsc::UnboundedSender<oneshot::Sender<Vec<String>>>,
) {
    const RETRY: Duration = Duration::from_secs(1);

    let follow = async || {
        let (waiter, problems) = oneshot::channel();
        // A waiter that is dropped stands for a daemon that serves nothing.
        let _ = announce.send(waiter);
        problems.await.unwrap_or_default()
    };

    let object = store.index_object();
    let watch_once = async || {
        store.register(&host).await.map_err(|(errno, _)| errno)?;
        let watch = store.pool.watch(object.clone(), WATCH_TIMEOUT).await?;

        // An announcement may have been missed.
        follow().await;
        while let Some(WatchEvent::Notified { notify, .. }) = watch.next().await {
            let reply = serde_json::json!(follow().await).to_string();
            // The command asks again if it gets no answer.
            let _ = store.pool.notify_ack(object.clone(), notify, watch.id, reply.as_bytes()).await;
        }
        timeout(WATCH_TIMEOUT, store.pool.unwatch(object.clone(), watch.id)).await.unwrap_or(Ok(()))
    };

    loop {
        if let Err(errno) = watch_once().await {
            tracing::debug!("the watch of {object} has failed: {errno}");
        }
        sleep(RETRY).await;
    }
}
