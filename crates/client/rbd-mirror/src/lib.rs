//! `loligo rbd-mirror`: the daemon that copies the peers' mirrored images to this site.
//!
//! Ring 4. It stores nothing of its own. Each pool has its own sessions and its own leader, so a lost peer
//! or a blocklisting ends one pool's work only. What is done with an image is `rbd_core::mirror::Link`'s.

mod leader;
mod pool;

use anyhow::Context;
use monc::Service;
use pool::{Job, StatusByPool};
use rados::{Conf, Local, Pool, Rados};
use rbd::mirror::pool as records;
use runtime::spawn_local;
use serde_json::json;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::{Notify, Semaphore};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};
use types::PoolId;

/// For the pools' leaders to step down.
const LEAVE: Duration = Duration::from_secs(3);

/// The command line.
#[derive(clap::Args)]
pub struct Args {
    /// The cluster's configuration file [default: $CEPH_CONF, or /etc/ceph/ceph.conf]
    #[arg(short, long, value_name = "FILE")]
    conf: Option<String>,
    /// Its user, without `client.`
    #[arg(long, default_value = "admin")]
    id: String,
    /// The user's keyring [default: as configured]
    #[arg(short, long, value_name = "FILE")]
    keyring: Option<String>,
    /// Seconds between two looks for new mirror snapshots
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..=3600))]
    interval: u64,
    /// Log into this file, and reopen it at SIGHUP [default: stderr]
    #[arg(long, value_name = "FILE")]
    log_file: Option<String>,
    /// Write the process id into this file
    #[arg(long, value_name = "FILE")]
    pid_file: Option<PathBuf>,
}

impl Args {
    fn conf(&self) -> anyhow::Result<Conf> {
        let conf = Conf::new(&format!("client.{}", self.id), "ceph")?;
        conf.read_optional_file(self.conf.as_deref())?;
        conf.read_env()?;
        self.keyring.iter().try_for_each(|file| conf.set("keyring", file))?;

        // `debug_rbd` would log each image that is opened.
        for (name, value) in [("log_file", ""), ("debug_rbd", "0")] {
            conf.set(name, value)?;
        }

        Ok(conf)
    }
}

/// Tells the manager what stock's `rbd mirror pool status` asks it.
async fn report(conf: Conf, id: String, instance: u64, board: StatusByPool, leaves: Rc<Notify>) {
    let mut metadata = runtime::host::metadata();
    let daemon = instance.to_string();
    metadata.extend([("id".into(), id), ("instance_id".into(), daemon.clone())]);

    let service = || Service {
        service: "rbd-mirror".into(),
        daemon: daemon.clone(),
        metadata: metadata.clone(),
        status: [("json".into(), json!(*board.borrow()).to_string())].into(),
    };

    loop {
        if let Ok(tell_client) = conf.teller().await
            && tell_client.report(service, &leaves).await
        {
            return;
        }
        sleep(Service::PERIOD).await;
    }
}

async fn is_mirrored(local: &Local, id: PoolId) -> bool {
    let pool = Pool::new(local.clone(), id);
    records::is_enabled(&pool).await == Ok(true)
}

/// Starts a task for each mirrored pool. Each ends by itself with its pool's mirroring.
async fn follow_pools(local: &Local, job: &Job, tasks: &mut BTreeMap<PoolId, JoinHandle<()>>) {
    loop {
        tasks.retain(|_, task| !task.is_finished());
        local.await_map(None).await;
        let map = local.map();
        for (id, _) in map.pools.iter().filter(|(_, pool)| !pool.is_erasure()) {
            // A pool that is down must not hold up the others.
            if !tasks.contains_key(id) && timeout(job.interval, is_mirrored(local, *id)).await == Ok(true) {
                tasks.insert(*id, spawn_local(pool::serve(job.clone(), *id)));
            }
        }

        sleep(job.interval).await;
    }
}

/// Runs until it is told to end. A kill spoils nothing.
pub fn main(args: Args) -> anyhow::Result<()> {
    runtime::block_on(run(args))
}

async fn run(args: Args) -> anyhow::Result<()> {
    let conf = args.conf()?;
    let mut service =
        runtime::Service::start(&conf.config(), args.log_file.as_deref(), args.pid_file.as_deref())?;
    let local = tokio::select! {
        local = Local::connect(&conf) => local.context("cannot log in")?,
        () = service.stopped() => return Ok(()),
    };

    let limit =
        conf.get("rbd_mirror_concurrent_image_syncs").and_then(|text| text.parse().ok()).unwrap_or(1usize);
    let (stop, stopping) = tokio::sync::watch::channel(false);
    let board = StatusByPool::default();
    let leaves = Rc::new(Notify::new());
    let mut tasks = BTreeMap::new();

    let reporter =
        spawn_local(report(conf.clone(), args.id, local.global_id(), board.clone(), leaves.clone()));
    let slots = Rc::new(Semaphore::new(limit.clamp(1, 1024)));
    let job = Job { conf, interval: Duration::from_secs(args.interval), slots, board, stopping };
    tokio::select! {
        () = follow_pools(&local, &job, &mut tasks) => {}
        () = service.stopped() => {}
    }

    stop.send_replace(true);
    leaves.notify_one();
    drop(timeout(LEAVE, futures_util::future::join_all(tasks.into_values().chain([reporter]))).await);
    Ok(())
}
