//! The agent's loops towards the cloud: one waits for the desired state, one reports the observed state. A
//! third answers the questions of a cloud of release adac8ea. None of them ever ends.

use crate::addresses::CephAddresses;
use crate::answers;
use crate::cloud::Cloud;
use crate::folder::Folder;
use crate::isolation::Isolation;
use crate::nets::{Nets, Wiring};
use crate::peers::Peers;
use crate::poll::{Desired, Poll};
use anyhow::{Context, anyhow, bail};
use host_state::cpu::Processor;
use host_state::sequence::Sequence;
use host_state::source::Credential;
use host_state::{BalancerReport, Facts, Reply, Seen, Told, TpmReport, Wanted};
use hostnet::Reporter;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep, timeout};

/// The pause after a first failure. It doubles with each further one.
const PAUSE: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(2);
/// Servers in one request: the cloud bounds the size of a body.
const SERVERS_MAX: usize = 50;
/// The same for guests' CPU features, of which each has up to 4 KiB.
const GUEST_CPUS_MAX: usize = 8;
/// The same for the bytes of balancers' reports. The first is sent in any case.
const BALANCER_BYTES_MAX: usize = 32 << 10;

/// News that the cloud has not heard. Newer news of a server take the place of older ones.
#[derive(Default)]
pub struct News {
    /// By the server's id.
    pub servers: BTreeMap<String, Seen>,
    /// All ports and routers.
    wired: Option<Wiring>,
    /// Where browsers find the consoles now.
    pub console_url: Option<String>,
    /// As [`Facts::cpu_features`], once libvirt has named them.
    pub cpu_features: Option<BTreeSet<String>>,
    /// As [`Told::processor`].
    pub processor: Option<Processor>,
    /// As [`Told::guest_cpus`].
    pub guest_cpus: BTreeMap<String, BTreeSet<String>>,
    /// As [`TpmReport::state`], by the server's id.
    pub tpms: BTreeMap<String, Credential>,
    /// As [`Told::balancers`].
    balancers: BTreeMap<String, BalancerReport>,
}

/// Adds the reports of balancers to the news.
pub fn balancer_reporter(news: watch::Sender<News>) -> Reporter {
    std::rc::Rc::new(move |id, report| {
        news.send_modify(|news| drop(news.balancers.insert(id.to_owned(), report)))
    })
}

/// The reports that fit into a request. They begin behind the last one that was sent, so none waits for ever.
fn some_balancers(news: &News, last: &mut String) -> BTreeMap<String, BalancerReport> {
    let (sent, waiting): (Vec<_>, Vec<_>) = news.balancers.iter().partition(|(id, _)| *id <= last);
    let (mut some, mut bytes) = (BTreeMap::new(), 0);
    for (id, report) in waiting.into_iter().chain(sent) {
        bytes += report.size();
        if bytes > BALANCER_BYTES_MAX && !some.is_empty() {
            break;
        }
        some.insert(id.clone(), report.clone());
        last.clone_from(id);
    }
    some
}

/// Repeats a step for ever. It pauses after failures, and logs each reason once.
pub async fn for_ever(mut step: impl AsyncFnMut() -> anyhow::Result<()>) {
    let (mut pause, mut logged) = (PAUSE, String::new());
    loop {
        let Err(e) = step().await else {
            (pause, logged) = (PAUSE, String::new());
            continue;
        };
        let why = format!("{e:#}");
        if why != logged {
            tracing::warn!("{why}");
        }
        sleep(pause).await;
        (pause, logged) = ((pause * 2).min(PAUSE_MAX), why);
    }
}

/// Waits for new states. Networks become as they are wanted, and then servers follow.
pub async fn listen(
    mut poll: Poll,
    mut nets: Nets,
    mut addresses: CephAddresses,
    isolation: Isolation,
    to: mpsc::Sender<Wanted>,
    news: watch::Sender<News>,
) {
    let (mut version, mut is_whole, mut reported) = (String::new(), true, None);
    if let Err(e) = nets.start().await {
        tracing::warn!("the guests' filters are not watched: {e:#}");
    }
    for_ever(async move || {
        let contact = isolation.contact();
        let (desired, mut closed) = tokio::select! {
            desired = poll.next(&version) => (desired, None),
            closed = isolation.until_cut_off() => (Err(anyhow!("the host is cut off")), Some(closed)),
        };
        if desired.is_err() && closed.is_none() {
            closed = isolation.check().await;
        }
        if let Some(closed) = closed {
            version.clear();
            let wiring = nets.update(&closed).await.context("the routers and ports were not closed")?;
            if wiring.is_whole {
                isolation.closed();
            }
        }
        let desired = desired.context("no desired state came")?;
        let Some(Desired { state: wanted, has_local_changes }) = desired else {
            // Nothing has changed for a while. What failed gets another try.
            if !is_whole {
                version.clear();
            }
            return Ok(());
        };
        addresses.report(&wanted).await?;
        if !isolation.admit(contact, &wanted) {
            bail!("the host stays closed until the cloud has acknowledged a heartbeat");
        }

        // The cloud forgets that a port is wired when it binds the port.
        reported.take_if(|_| has_local_changes);
        let (new, wired) = (wanted.version.clone(), nets.update(&wanted).await);
        // A broken network must not hold up all servers. The same state is asked for again.
        to.send(wanted).await?;
        version.clear();
        let wired = wired.context("the networks are not as they should be")?;
        is_whole = wired.is_whole;
        if reported.replace(wired.clone()).as_ref() != Some(&wired) {
            news.send_modify(|news| news.wired = Some(wired));
        }
        version = new;
        Ok(())
    })
    .await;
}

/// Tells news, and signs of life between them. Facts without an address get the one towards the cloud.
pub async fn tell(
    cloud: Cloud,
    mut facts: Facts,
    peers: Peers,
    isolation: Isolation,
    news: watch::Sender<News>,
) {
    let (mut changes, mut is_known, has_address) = (news.subscribe(), false, !facts.address.is_empty());
    let (mut sequence, mut last_balancer) = (Sequence::default(), String::new());
    for_ever(async move || {
        if is_known {
            let any = changes.wait_for(|news| {
                let has_facts = news.console_url.is_some() || news.cpu_features.is_some();
                let has_cpus = news.processor.is_some() || !news.guest_cpus.is_empty();
                !news.servers.is_empty()
                    || news.wired.is_some()
                    || has_facts
                    || has_cpus
                    || !news.tpms.is_empty()
                    || !news.balancers.is_empty()
            });
            drop(timeout(host_state::sync::HEARTBEAT_INTERVAL, any).await);
        } else if !has_address {
            facts.address = cloud.own_address().await?.to_string();
        }
        if let Some(url) = news.borrow().console_url.clone() {
            (facts.screens, is_known) = (Some(url), false);
        }
        if let Some(features) = news.borrow().cpu_features.clone() {
            (facts.cpu_features, is_known) = (features, false);
        }
        if !is_known {
            let endpoint = peers.listen(facts.address.parse()?);
            facts.migration = endpoint.inspect_err(|e| tracing::warn!("no guest can migrate: {e:#}")).ok();
        }
        let wiring = news.borrow().wired.clone();
        let mut told = Told {
            sequence: None,
            host: (!is_known).then(|| facts.clone()),
            servers: news.borrow().servers.values().take(SERVERS_MAX).cloned().collect(),
            wired: wiring.as_ref().map(|w| w.wired.clone()),
            faults: wiring.as_ref().map(|w| w.faults.clone()).unwrap_or_default(),
            processor: news.borrow().processor.clone(),
            guest_cpus: (news.borrow().guest_cpus.iter().take(GUEST_CPUS_MAX))
                .map(|(server, features)| (server.clone(), features.clone()))
                .collect(),
            balancers: some_balancers(&news.borrow(), &mut last_balancer),
        };
        // A large report leaves little of the body.
        if told.balancers.values().any(|report| report.size() > BALANCER_BYTES_MAX) {
            told.servers.truncate(1);
            told.guest_cpus.clear();
        }
        // Before the news of their servers, which are no younger than these.
        let tpms = news.borrow().tpms.clone();
        for (server, state) in tpms {
            let report = TpmReport { server, state };
            cloud
                .post("/tpm", &serde_json::to_value(&report)?)
                .await
                .context("a TPM's state was not told")?;
            news.send_modify(|news| {
                news.tpms.retain(|id, state| (id, &*state) != (&report.server, &report.state))
            });
        }
        told.sequence = (told != Told::default()).then(|| sequence.advance());
        is_known = false;
        let sent = Instant::now();
        let response =
            cloud.post("/told", &serde_json::to_value(&told)?).await.context("the news were not told")?;
        isolation.acknowledged(sent);
        if !sequence.acknowledge(&response.unwrap_or_default()) {
            return Ok(());
        }
        is_known = true;
        news.send_modify(|news| {
            news.servers.retain(|_, seen| !told.servers.contains(seen));
            news.console_url.take_if(|url| facts.screens.as_ref() == Some(url));
            news.cpu_features.take_if(|features| facts.cpu_features == *features);
            news.processor.take_if(|processor| told.processor.as_ref() == Some(processor));
            news.guest_cpus.retain(|server, features| told.guest_cpus.get(server) != Some(features));
            news.balancers.retain(|id, report| told.balancers.get(id) != Some(report));
            news.wired.take_if(|wired| wiring.as_ref() == Some(wired));
        });
        Ok(())
    })
    .await;
}

/// Answers questions about servers while they do not come with the desired state.
pub async fn answer(cloud: Cloud, folder: Folder, mut is_legacy: watch::Receiver<bool>) {
    let mut replies: Vec<Reply> = Vec::new();
    for_ever(async move || {
        is_legacy.wait_for(|is| *is).await?;
        // Replies are sent once: a body that the cloud refuses must not block all later ones.
        let body = serde_json::to_value(std::mem::take(&mut replies))?;
        if let Some(body) = cloud.post("/questions", &body).await.context("no questions came")? {
            replies = answers::from_files(&folder, serde_json::from_slice(&body)?);
        }
        Ok(())
    })
    .await;
}
