//! The work for one pool: sessions with both sites, and rounds over the images.

use crate::leader::Presence;
use anyhow::{Context, anyhow};
use futures_util::StreamExt;
use futures_util::future::LocalBoxFuture;
use futures_util::stream::FuturesUnordered;
use rados::{Conf, Errno, Local, Pool, Rados};
use rbd::mirror::{self, Link, Peer, PoolMode, Replay, Report, pool as records, site};
use rbd::{directory, names};
use serde_json::{Value, json};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::{Notify, Semaphore, watch};
use tokio::time::{Instant, sleep, timeout};
use types::{PoolId, SnapId};

/// In intervals: an image is looked at so often even if the peer has no new snapshot.
const RECHECK: u32 = 6;
/// Images of a pool that are looked at at a time.
const CONCURRENT_CHECKS: usize = 16;
/// Of the images in error, so many are named to the manager.
const CALLOUTS_MAX: usize = 10;

/// What the daemon tells the manager, by pools' ids.
pub type StatusByPool = Rc<RefCell<BTreeMap<String, Value>>>;

/// What all pools share.
#[derive(Clone)]
pub struct Job {
    pub conf: Conf,
    pub interval: Duration,
    /// One for each image that is worked on.
    pub slots: Rc<Semaphore>,
    pub board: StatusByPool,
    pub stopping: watch::Receiver<bool>,
}

/// A namespace, and a global id.
type Key = (String, String);

#[derive(Default)]
struct Tracked {
    is_running: bool,
    /// What was said last, of which version of the remote image, and when.
    last: Option<(Report, Option<SnapId>, Instant)>,
    /// The image for people, while it is in error.
    title: String,
}

/// The leader's work with one peer.
struct Session<'a> {
    job: &'a Job,
    link: Link<Local>,
    images: RefCell<BTreeMap<Key, Tracked>>,
    check_permits: Semaphore,
    /// One of the pools has changed.
    changed: Rc<Notify>,
}

fn callout(text: String) -> Value {
    json!({"level": "error", "text": text})
}

fn post(job: &Job, pool: &Pool<Local>, leads: bool, callouts: Vec<Value>) {
    let callouts: BTreeMap<String, Value> = (1..).map(|id: u32| id.to_string()).zip(callouts).collect();
    let name = pool.rados.map().pool_name(pool.id).map(str::to_owned);
    let instance = pool.rados.global_id().to_string();
    let status = json!({"name": name, "instance_id": instance, "leader": leads, "callouts": callouts});
    job.board.borrow_mut().insert(pool.id.0.to_string(), status);
}

/// The peer that the pool copies from, with its login.
async fn source(pool: &Pool<Local>) -> Result<Option<(Peer, site::Attributes)>, Errno> {
    let Some(peer) = records::peers(pool).await?.into_iter().find(Peer::is_source) else { return Ok(None) };
    let login = match site::attributes(pool, &peer.uuid).await {
        Err(Errno::ENOENT) => site::Attributes::new(),
        found => found?,
    };

    // The rest changes as the peer's own daemon comes by.
    Ok(Some((Peer { uuid: peer.uuid, site: peer.site, client: peer.client, ..Peer::default() }, login)))
}

/// An image's name with its namespace. One that has no name at either site goes by its global id.
async fn title_of(link: &Link<Local>, (namespace, global): &Key) -> String {
    let name = link.image_name(global).await.unwrap_or_else(|_| global.clone());
    if namespace.is_empty() { name } else { format!("{namespace}/{name}") }
}

impl Session<'_> {
    /// Replays an image until nothing is left to do, and tells both sites.
    async fn work(&self, link: &Link<Local>, global: &str) -> Report {
        loop {
            let slot = self.job.slots.acquire().await;
            let progress = Cell::new((0, 0));
            let tell = |done, all| progress.set((done, all));
            let show = async {
                loop {
                    sleep(self.job.interval).await;
                    let (done, all) = progress.get();
                    let status =
                        json!({"replay_state": "syncing", "syncing_percent": done * 100 / all.max(1)});
                    let _ = link
                        .publish(
                            global,
                            &Report::unsettled(Replay::Replaying, format!("replaying, {status}")),
                        )
                        .await;
                }
            };

            let replayed = tokio::select! {
                replayed = link.replay(global, &tell) => replayed,
                never = show => never,
            };
            drop(slot);

            match replayed {
                Ok(None) => {}
                Ok(Some(report)) => return report,
                Err(e) => return Report::unsettled(Replay::Error, e.to_string()),
            }
        }
    }

    async fn check_image(&self, key: Key, remote_id: Option<String>) {
        let link = self.link.in_namespace(&key.0);
        let permit = self.check_permits.acquire().await;
        let version = match remote_id {
            Some(id) => link.remote_version(&id).await.ok(),
            None => None,
        };
        drop(permit);

        let last = self.images.borrow().get(&key).and_then(|image| image.last.clone());
        let holds = |(report, last_version, at): &(Report, _, Instant)| {
            report.is_settled && *last_version == version && at.elapsed() < self.job.interval * RECHECK
        };

        let mut now = last.clone();
        let mut title = self.images.borrow().get(&key).map(|image| image.title.clone()).unwrap_or_default();
        if !last.as_ref().is_some_and(holds) {
            let mut report = self.work(&link, &key.1).await;
            report.is_settled &= link.publish(&key.1, &report).await.is_ok();
            if report.state == Replay::Error {
                title = title_of(&link, &key).await;
                if last.is_none_or(|(old, ..)| old.description != report.description) {
                    tracing::warn!("image {title}: {}", report.description);
                }
            }
            now = Some((report, version, Instant::now()));
        }

        self.images.borrow_mut().insert(key, Tracked { is_running: false, last: now, title });
    }

    /// The namespaces that both sites mirror.
    async fn namespaces(&self) -> anyhow::Result<Vec<String>> {
        let named = directory::namespaces(&self.link.local).await?;
        let mut all = Vec::new();
        for name in [String::new()].into_iter().chain(named) {
            let Link { local, remote, .. } = self.link.in_namespace(&name);
            if ![records::mode(&local).await?, records::mode(&remote).await?].contains(&PoolMode::Disabled) {
                check_remote_namespace(&local).await?;
                check_remote_namespace(&remote).await?;
                all.push(name);
            }
        }

        Ok(all)
    }

    /// Daemons show that they live by watching the records at both sites.
    async fn attend(&self, namespace: &str) -> Result<LocalBoxFuture<'_, Errno>, Errno> {
        let link = self.link.in_namespace(namespace);
        let presence = Presence::begin(&link.local, names::MIRRORING).await?;
        let there = Presence::begin(&link.remote, names::MIRRORING).await?;
        Ok(Box::pin(async move {
            let heard = || self.changed.notify_one();
            tokio::select! {
                cause = presence.listen(heard) => cause,
                cause = there.listen(heard) => cause,
            }
        }))
    }

    /// The images of both sites, each with its id at the peer.
    async fn list(&self, namespaces: &[String]) -> Result<BTreeMap<Key, Option<String>>, Errno> {
        let mut all = BTreeMap::new();
        for name in namespaces {
            let link = self.link.in_namespace(name);
            let local = records::images(&link.local).await?;
            let remote = records::images(&link.remote).await?;
            all.extend(local.into_values().map(|global| ((name.clone(), global), None)));
            all.extend(remote.into_iter().map(|(id, global)| ((name.clone(), global), Some(id))));
        }

        Ok(all)
    }

    fn callouts(&self) -> Vec<Value> {
        let images = self.images.borrow();
        let reports = images.values().filter_map(|image| Some((&image.title, &image.last.as_ref()?.0)));
        let failed = reports.filter(|(_, report)| report.state == Replay::Error).take(CALLOUTS_MAX);
        failed.map(|(title, report)| callout(format!("image {title}: {}", report.description))).collect()
    }

    /// Runs until the peer is changed, or something fails.
    async fn run(&self, peer: &(Peer, site::Attributes)) -> anyhow::Result<()> {
        let namespaces = self.namespaces().await?;

        // The peer looks for daemons in the default namespace, also if that is not mirrored.
        let mut watches = FuturesUnordered::new();
        watches.push(self.attend("").await?);
        for name in namespaces.iter().filter(|name| !name.is_empty()) {
            watches.push(self.attend(name).await?);
        }

        let (sender, mut begun) = tokio::sync::mpsc::unbounded_channel();
        let rounds = async {
            while source(&self.link.local).await?.as_ref() == Some(peer)
                && self.namespaces().await? == namespaces
            {
                let all = self.list(&namespaces).await?;
                self.images.borrow_mut().retain(|key, image| image.is_running || all.contains_key(key));
                for (key, remote_id) in all {
                    if !std::mem::replace(
                        &mut self.images.borrow_mut().entry(key.clone()).or_default().is_running,
                        true,
                    ) {
                        drop(sender.send(self.check_image(key, remote_id)));
                    }
                }

                post(self.job, &self.link.local, true, self.callouts());
                if timeout(self.job.interval, self.changed.notified()).await.is_ok() {
                    let mut images = self.images.borrow_mut();
                    images
                        .values_mut()
                        .flat_map(|image| &mut image.last)
                        .for_each(|(report, ..)| report.is_settled = false);
                }
            }

            anyhow::Ok(())
        };

        let checks =
            futures_util::stream::poll_fn(|cx| begun.poll_recv(cx)).for_each_concurrent(None, |poll| poll);
        let removals = async {
            loop {
                for name in &namespaces {
                    if let Err(e) = self.link.in_namespace(name).empty_trash().await {
                        tracing::warn!("discarded copies stay in the trash: {e}");
                    }
                }
                sleep(self.job.interval * RECHECK).await;
            }
        };

        tokio::select! {
            ended = rounds => ended.context("a site does not answer"),
            Some(cause) = watches.next() => Err(anyhow!("a site has dropped this daemon: {cause}")),
            () = checks => Ok(()),
            never = removals => never,
        }
    }
}

/// Ceph 20 can pair a namespace with one of another name. This daemon would copy the wrong images then.
async fn check_remote_namespace(pool: &Pool<Local>) -> anyhow::Result<()> {
    let paired: String = match pool.call(names::MIRRORING, "rbd", "mirror_remote_namespace_get", &[]).await {
        Err(Errno::ENOENT | Errno::EOPNOTSUPP) => return Ok(()),
        reply => denc::from_bytes(&reply?)?,
    };

    let name = String::from_utf8_lossy(&pool.nspace);
    anyhow::ensure!(
        paired == name,
        "namespace '{name}' has the remote namespace '{paired}': use Ceph's rbd-mirror"
    );
    Ok(())
}

/// Waits for a peer and for the leadership, and then copies. False when the pool is no longer mirrored.
async fn lead(job: &Job, pool: &Pool<Local>, candidate: &Presence) -> anyhow::Result<bool> {
    loop {
        if !records::is_enabled(pool).await? {
            return Ok(false);
        }

        if let Some(peer @ (Peer { site: name, client, .. }, login)) = &source(pool).await?
            && candidate.lead().await?
        {
            let open = async {
                let remote = mirror::connect(pool, name, client, login).await?;
                Link::open(pool.clone(), remote, &site::name(&pool.rados).await?).await
            };
            let link = match open.await {
                Ok(link) => link,
                // The leadership stays, since a new leader would have to fence this one.
                Err(e) => {
                    post(job, pool, true, vec![callout(format!("peer {name}: {e}"))]);
                    sleep(job.interval).await;
                    continue;
                }
            };

            tracing::info!("pool {}: copying from {name}", pool.id.0);
            let session = Session {
                job,
                link,
                images: RefCell::default(),
                check_permits: Semaphore::new(CONCURRENT_CHECKS),
                changed: Rc::default(),
            };
            return session.run(peer).await.with_context(|| format!("peer {name}")).map(|()| true);
        }

        post(job, pool, false, Vec::new());
        sleep(job.interval).await;
    }
}

/// One run of the pool's sessions. Whatever it leaves open is fenced by the next leader.
async fn live(job: &Job, id: PoolId) -> anyhow::Result<bool> {
    let pool = Pool::new(Local::connect(&job.conf).await?, id);
    let mut stopping = job.stopping.clone();
    if pool.rados.map().pool(id).is_none() {
        return Ok(false);
    }

    let candidate = Presence::of_candidate(&pool).await?;
    let ended = tokio::select! {
        ended = lead(job, &pool, &candidate) => ended,
        cause = candidate.listen(|| ()) => Err(anyhow!("the cluster has dropped this daemon: {cause}")),
        _ = stopping.wait_for(|stops| *stops) => Ok(false),
    };

    if let Err(e) = &ended {
        post(job, &pool, false, vec![callout(format!("{e:#}"))]);
    }

    // Without it, the next leader waits for the watch's timeout.
    drop(timeout(job.interval, candidate.end()).await);
    ended
}

/// Serves a pool until its mirroring ends, or the daemon does.
pub async fn serve(job: Job, id: PoolId) {
    loop {
        match live(&job, id).await {
            Ok(true) => {}
            Ok(false) => return drop(job.board.borrow_mut().remove(&id.0.to_string())),
            Err(e) => {
                tracing::warn!("pool {}: {e:#}", id.0);
                sleep(job.interval).await;
            }
        }
    }
}
