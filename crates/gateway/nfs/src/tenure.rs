//! One tenure of the lease: the predecessor is fenced, the address is taken, and one Ganesha runs.

use crate::daemon::{Changes, Daemon, failed};
use crate::exports::Served;
use crate::ganesha::{self, Ganesha};
use crate::watchdog::Watchdog;
use crate::{ipv6, sessions};
use anyhow::{Context, ensure};
use hostnet::HeldIp;
use nfs_core::lease::{RENEW, Record, Tenure};
use rados::monitors;
use serde_json::{Value, json};
use std::cell::{Cell, RefCell};
use std::net::SocketAddr;
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until, timeout};

/// Between two renewals of the address.
const ADDRESS_RENEW: Duration = Duration::from_millis(500);
/// A start that has mounted no further export for so long waits for an MDS.
const START_STALL: Duration = Duration::from_secs(20);
/// What Ganesha gets for an orderly end.
const STOP_PATIENCE: Duration = Duration::from_secs(3);
/// For the release of the lease. Without it, a standby waits for the lease to run out.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(5);

/// A lease that this daemon has won.
pub struct Claim {
    pub tenure: Tenure,
    pub record: Record,
    pub address: SocketAddr,
    /// Unless the address is one of the host's own.
    pub ip: Option<HeldIp>,
}

pub enum End {
    /// The daemon was told to stop.
    Stopped,
    /// A change needs a new Ganesha.
    Changed,
    Failed(anyhow::Error),
}

struct Holding<'a> {
    daemon: &'a Daemon,
    tenure: Cell<Tenure>,
    record: RefCell<Record>,
    address: SocketAddr,
}

impl Holding<'_> {
    async fn lapsed(&self) {
        while self.tenure.get().is_valid(self.daemon.now()) {
            sleep_until(self.daemon.started + self.tenure.get().end()).await;
        }
    }

    async fn keep_lease(&self, watchdog: Option<&Watchdog>) -> anyhow::Result<()> {
        let daemon = self.daemon;
        loop {
            let mut tenure = self.tenure.get();
            if let Some(watchdog) = watchdog {
                watchdog.kill_in(tenure.deadline().saturating_sub(daemon.now()))?;
            }
            sleep(RENEW).await;

            let sent = daemon.now();
            let record = self.record.borrow().clone();
            daemon.store.rewrite_lease(&record).await.map_err(failed).context("the lease is lost")?;
            tenure.renewed(daemon.now(), sent);
            self.tenure.set(tenure);
        }
    }

    async fn renew_address(&self, ip: &mut HeldIp) -> anyhow::Result<()> {
        ensure!(self.tenure.get().is_valid(self.daemon.now()), "the lease has run out");
        ip.renew().await.with_context(|| format!("cannot hold the address {}", self.address.ip()))
    }

    async fn keep_address(&self, ip: Option<&mut HeldIp>) -> anyhow::Result<()> {
        let Some(ip) = ip else { return std::future::pending().await };
        loop {
            sleep(ADDRESS_RENEW).await;
            self.renew_address(ip).await?;

            // The lease may go by another network than the clients.
            ensure!(ip.has_carrier().await?, "the link of {} is down", self.address.ip());
        }
    }

    /// The monitors of today, as `mon_host` has them.
    async fn mon_host(&self) -> anyhow::Result<String> {
        let command = json!({"prefix": "mon dump", "format": "json"}).to_string();
        let answer = monitors::command(&self.daemon.store.pool.rados, &command, Default::default()).await;
        let map: Value =
            serde_json::from_slice(&answer.output).with_context(|| format!("mon dump: {}", answer.text))?;

        let one = |addr: &Value| Some(format!("{}:{}", addr["type"].as_str()?, addr["addr"].as_str()?));
        let addrs = |mon: &Value| {
            let all = mon["public_addrs"]["addrvec"].as_array().into_iter().flatten();
            format!("[{}]", Vec::from_iter(all.filter_map(one)).join(","))
        };
        Ok(Vec::from_iter(map["mons"].as_array().into_iter().flatten().map(addrs)).join(","))
    }

    /// Notes the sessions of a starting Ganesha, and fails when it stands still.
    ///
    /// Its grace period runs from before it mounts its exports. If it went on after a long wait, clients
    /// would have no time left to reclaim their locks.
    async fn watch_start(&self) -> anyhow::Result<()> {
        let mut progress = Instant::now();
        loop {
            sleep(RENEW).await;

            let sessions = sessions::list(&self.daemon.folder.sockets()).await?;
            let mut record = self.record.borrow_mut();
            for session in sessions {
                if !record.sessions.contains(&session.address) {
                    record.sessions.push(session.address);
                    progress = Instant::now();
                }
            }

            ensure!(
                progress.elapsed() < START_STALL,
                "Ganesha cannot mount an export: see `ceph fs status`. It starts anew, so that clients get \
                 their grace period"
            );
        }
    }

    /// Returns when a change needs a new Ganesha.
    async fn serve(
        &self,
        ip: &mut Option<HeldIp>,
        ganesha: &mut Option<Ganesha>,
        changes: &mut Changes,
    ) -> anyhow::Result<()> {
        let daemon = self.daemon;
        let former = self.record.borrow().sessions.clone();
        sessions::fence(&daemon.store.pool.rados, &former).await?;

        let mon_host = self.mon_host().await?;
        daemon.folder.prepare(&daemon.conf, &mon_host)?;
        let mut served = Served::prepare(daemon, &self.record, self.address).await?;

        // Ganesha listens at this address alone, so that must come first.
        if let Some(ip) = ip {
            self.renew_address(ip).await?;
        }
        let Record { epoch, node, .. } = *self.record.borrow();
        let uses_ipv6 = ipv6::is_configured() || mon_host.contains("[::1]");
        let ganesha = ganesha.insert(Ganesha::spawn(&daemon.folder, epoch, node, uses_ipv6)?);

        let run = async {
            tokio::select! {
                started = ganesha.started() => started?,
                stalled = self.watch_start() => stalled?,
            }
            served.inspect().await?;
            tracing::info!("this host serves at {}", self.address);
            tokio::select! {
                changed = served.follow(ganesha, changes) => changed,
                silent = ganesha::keep_probing(self.address) => silent,
            }
        };
        tokio::select! {
            ended = run => ended,
            lost = self.keep_address(ip.as_mut()) => lost,
        }
    }

    /// Ganesha leaves its sessions open. If no successor came, they would block other clients for minutes.
    async fn release(&self, has_served: bool) -> anyhow::Result<()> {
        let store = &self.daemon.store;
        let record = self.record.take();
        if has_served {
            sessions::evict(&store.pool.rados, &record.sessions).await?;
        } else {
            // The record may still name the former holder's sessions.
            sessions::fence(&store.pool.rados, &record.sessions).await?;
        }

        let released = Record { epoch: record.epoch, node: record.node, ..Record::default() };
        store.rewrite_lease(&released).await.map_err(failed)
    }
}

/// Serves until the tenure ends, and then gives everything up.
pub async fn hold(
    daemon: &Daemon,
    claim: Claim,
    changes: &mut Changes,
    stop: impl Future<Output = ()>,
) -> End {
    let Claim { tenure, record, address, mut ip } = claim;
    let holding = Holding { daemon, tenure: Cell::new(tenure), record: RefCell::new(record), address };

    // A daemon that hangs must not leave a Ganesha behind. Without a moving address the fence is enough.
    let watchdog = match ip.as_ref().map(|_| Watchdog::new()).transpose() {
        Ok(watchdog) => watchdog,
        Err(e) => return End::Failed(anyhow::Error::new(e).context("cannot make a timer")),
    };

    let mut ganesha = None;
    let ended = |result: anyhow::Result<()>| result.map_or_else(End::Failed, |()| End::Changed);
    let end = tokio::select! {
        biased;
        () = holding.lapsed() => End::Failed(anyhow::anyhow!("the lease could not be renewed in time")),
        () = stop => End::Stopped,
        lost = holding.keep_lease(watchdog.as_ref()) => ended(lost),
        served = holding.serve(&mut ip, &mut ganesha, changes) => ended(served),
    };
    let has_served = ganesha.is_some();

    // The address outlasts Ganesha, so that clients see their connections end.
    if let Some(ganesha) = ganesha {
        let left = holding.tenure.get().end().saturating_sub(daemon.now());
        let patience = if matches!(end, End::Failed(_)) { Duration::ZERO } else { STOP_PATIENCE.min(left) };
        ganesha.stop(patience).await;
    }
    drop(ip);
    drop(watchdog);
    daemon.folder.clear();

    match timeout(RELEASE_TIMEOUT, holding.release(has_served)).await {
        Ok(Ok(())) => tracing::info!("the lease is released"),
        Ok(Err(e)) => tracing::info!("the lease is not released: {e:#}"),
        Err(_) => tracing::info!("the lease is left to run out"),
    }
    end
}
