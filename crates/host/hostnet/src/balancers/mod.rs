//! [`Balancers`]: a host's load balancers. Each has a task of its own, so a change of one costs the same
//! beside hundreds, and one that fails holds up no other.
//!
//! `namespace`: its devices and rules. `proxy`: its HAProxy. `keys`: that one's files.
//! `probes`: its monitors.

mod keys;
mod namespace;
pub mod probes;
mod proxy;

use crate::devices;
use hostnet_core::balancer::devices::{Link, links};
use hostnet_core::balancer::{Balancer, Health, Report};
use hostnet_core::{Plan, names};
use namespace::Namespace;
use probes::Probes;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::{Semaphore, watch};
use tokio::task::{JoinHandle, spawn_blocking, spawn_local};
use tokio::time::{MissedTickBehavior, interval};

/// Statistics are read so often. What has failed is tried again then, and so is a proxy that has died.
const INTERVAL: Duration = Duration::from_secs(5);
/// The same report is sent again after so many intervals: the cloud may have been restored from a backup.
const REPETITION: u64 = 12;
/// Balancers that change at a time.
static WORKERS: Semaphore = Semaphore::const_new(4);

/// Takes the report of a balancer, with its id.
pub type Reporter = Rc<dyn Fn(&str, Report)>;

/// A balancer with its devices on the host.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Desired {
    balancer: Balancer,
    /// `None`: the host lacks one of its networks.
    links: Option<Vec<Link>>,
    /// The indexes of their bridges. One that is made anew has lost its ports.
    bridges: Vec<Option<u32>>,
}

/// See the module's documentation. It lives on one thread, in a `LocalSet`. The balancers outlive it.
pub struct Balancers {
    tag: String,
    reporter: Reporter,
    /// By the ids of the balancers.
    running: BTreeMap<String, (watch::Sender<Option<Desired>>, JoinHandle<()>)>,
    has_swept: bool,
}

/// Does blocking work on a namespace.
async fn work<T: Send + 'static>(
    mut namespace: Namespace,
    work: impl FnOnce(&mut Namespace) -> T + Send + 'static,
) -> (Namespace, T) {
    let _permit = WORKERS.acquire().await;
    let done = spawn_blocking(move || {
        let result = work(&mut namespace);
        (namespace, result)
    });
    match done.await {
        Ok(done) => done,
        Err(e) if e.is_panic() => std::panic::resume_unwind(e.into_panic()),
        // The process ends.
        Err(_) => std::future::pending().await,
    }
}

/// Keeps one balancer as it is desired, and removes it when it is `None`.
async fn keep(id: String, netns: String, mut desired: watch::Receiver<Option<Desired>>, reporter: Reporter) {
    let mut namespace = Namespace::new(&netns);
    let mut reported = None::<Report>;
    let (health, mut health_changes) = watch::channel(Health::new());
    let mut probes = Probes::new(netns, health);
    let mut ticks = interval(INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    ticks.tick().await;

    for round in 0_u64.. {
        let Some(now) = desired.borrow_and_update().clone() else { break };
        probes.retain(&now.balancer);
        let health = health_changes.borrow_and_update().clone();
        let balancer = now.balancer.clone();
        let report;
        (namespace, report) = work(namespace, move |namespace| namespace.apply(&now, health)).await;

        match &report.fault {
            None => probes.start(&balancer),
            Some(fault) if reported.as_ref().is_none_or(|old| old.fault != report.fault) => {
                tracing::error!("load balancer {id} has failed. {fault}");
            }
            Some(_) => {}
        }

        if reported.as_ref() != Some(&report) || round.is_multiple_of(REPETITION) {
            reporter(&id, reported.insert(report).clone());
        }

        tokio::select! {
            changed = desired.changed() => if changed.is_err() { return },
            _ = health_changes.changed() => {}
            _ = ticks.tick() => {}
        }
    }

    drop(probes);
    if let (_, Err(e)) = work(namespace, Namespace::remove).await {
        tracing::error!("load balancer {id} was not removed: {e}");
    }
}

/// Removes the balancers that an earlier process has left, except these.
pub fn sweep(tag: &str, kept: &[String]) -> Result<(), crate::Failure> {
    let prefix = names::balancer_netns(tag, "");
    let namespaces = std::fs::read_dir("/run/netns").into_iter().flatten().flatten();
    let namespaces = namespaces.filter_map(|entry| entry.file_name().into_string().ok());
    let is_stale =
        |netns: &String| netns.strip_prefix(&prefix).is_some_and(|id| !kept.iter().any(|k| k == id));
    namespaces.filter(is_stale).try_for_each(|netns| Namespace::new(&netns).remove())
}

impl Balancers {
    /// `tag` is the one that [`crate::Kernel`] has.
    pub fn new(tag: &str, reporter: Reporter) -> Balancers {
        Balancers { tag: tag.to_owned(), reporter, running: BTreeMap::new(), has_swept: false }
    }

    /// Removes all but these. They are gone when it returns.
    pub async fn retain(&mut self, balancers: &[Balancer]) {
        let ids: std::collections::BTreeSet<&String> =
            balancers.iter().map(|balancer| &balancer.id).collect();
        let gone: BTreeMap<_, _>;
        (self.running, gone) =
            std::mem::take(&mut self.running).into_iter().partition(|(id, _)| ids.contains(id));
        gone.iter().for_each(|(_, (desired, _))| drop(desired.send_replace(None)));

        for (_, (_, task)) in gone {
            drop(task.await);
        }

        if !self.has_swept {
            let tag = self.tag.clone();
            let kept: Vec<_> = ids.into_iter().cloned().collect();
            let swept = spawn_blocking(move || sweep(&tag, &kept)).await;
            self.has_swept = matches!(swept, Ok(Ok(())));
            if !self.has_swept {
                tracing::error!("old load balancers were not removed: {swept:?}");
            }
        }
    }

    /// Starts these, or changes them, in the background. The host must have the plan's networks.
    pub fn update(&mut self, plan: &Plan, balancers: Vec<Balancer>, is_refused: impl Fn(&str) -> bool) {
        let mut indexes = BTreeMap::new();
        for balancer in balancers {
            let is_safe =
                !balancer.interfaces.iter().any(|interface| is_refused(&interface.endpoint.network));
            let id = balancer.id.clone();
            let links = links(plan, &balancer).filter(|_| is_safe);
            let index =
                |l: &Link| *indexes.entry(l.bridge.clone()).or_insert_with(|| devices::index(&l.bridge).ok());
            let bridges = links.iter().flatten().map(index).collect();
            let new = Some(Desired { balancer, links, bridges });

            match self.running.get(&id) {
                Some((desired, _)) if *desired.borrow() == new => {}
                Some((desired, _)) => drop(desired.send_replace(new)),
                None => {
                    let netns = names::balancer_netns(&self.tag, &id);
                    let (sender, receiver) = watch::channel(new);
                    let task = spawn_local(keep(id.clone(), netns, receiver, self.reporter.clone()));
                    self.running.insert(id, (sender, task));
                }
            }
        }
    }
}
