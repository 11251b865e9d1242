//! The agent's loops towards the cloud: one waits for the desired state, one reports the observed state. A
//! third answers the questions of a cloud of release adac8ea. None of them ever ends.

use crate::addresses::CephAddresses;
use crate::answers;
use crate::cloud::Cloud;
use crate::folder::Folder;
use crate::isolation::Isolation;
use crate::networks::{HostNetworks, Wiring};
use crate::peers::Peers;
use crate::poll::{Desired, Poll};
use crate::record::RecordKeeper;
use agent_core::Closing;
use anyhow::{Context, anyhow, bail};
use host_state::cpu::Processor;
use host_state::identity::IdentityStage;
use host_state::pci::PciDevice;
use host_state::sequence::Sequence;
use host_state::source::Credential;
use host_state::{
    AgentReport, BalancerReport, DesiredHostState, Facts, ObservedServer, Reply, TpmReport, UefiReport,
};
use hostnet::Reporter;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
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

/// What the cloud has not received yet. A newer report about a server replaces an older one.
#[derive(Default)]
pub struct PendingReport {
    /// By the server's id.
    pub servers: BTreeMap<String, ObservedServer>,
    /// All ports and routers.
    wired: Option<Wiring>,
    /// Where browsers find the consoles now.
    pub console_url: Option<String>,
    /// As [`Facts::cpu_features`], once libvirt has named them.
    pub cpu_features: Option<BTreeSet<String>>,
    /// As [`AgentReport::processor`].
    pub processor: Option<Processor>,
    /// As [`AgentReport::pci_devices`].
    pub pci_devices: Option<Vec<PciDevice>>,
    /// As [`AgentReport::guest_cpus`].
    pub guest_cpus: BTreeMap<String, BTreeSet<String>>,
    /// As [`TpmReport::state`], by the server's id.
    pub tpms: BTreeMap<String, Credential>,
    /// As [`UefiReport::variables`], likewise.
    pub uefi: BTreeMap<String, Credential>,
    /// As [`AgentReport::balancers`].
    balancers: BTreeMap<String, BalancerReport>,
    /// As [`AgentReport::has_booted`].
    has_booted: bool,
    /// As [`AgentReport::identity_stage`].
    pub identity_stage: Option<IdentityStage>,
}

impl PendingReport {
    pub fn new(has_booted: bool) -> PendingReport {
        PendingReport { has_booted, ..PendingReport::default() }
    }
}

/// Adds the reports of balancers to the pending report.
pub fn balancer_reporter(pending: watch::Sender<PendingReport>) -> Reporter {
    Rc::new(move |id, report| {
        pending.send_modify(|pending| drop(pending.balancers.insert(id.to_owned(), report)))
    })
}

/// The reports that fit into a request. They begin behind the last one that was sent, so none waits for ever.
fn some_balancers(pending: &PendingReport, last: &mut String) -> BTreeMap<String, BalancerReport> {
    let (sent, waiting): (Vec<_>, Vec<_>) = pending.balancers.iter().partition(|(id, _)| *id <= last);
    let mut some = BTreeMap::new();
    let mut bytes = 0;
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
    let mut pause = PAUSE;
    let mut logged = String::new();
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

/// Closes a host that is cut off. False if a part of it must be tried again.
async fn close(networks: &mut HostNetworks, closing: Closing) -> anyhow::Result<bool> {
    match closing {
        Closing::State(closed) => Ok(networks.update(&closed).await?.is_whole),
        Closing::Leftovers => networks.remove_leftovers().await.map(|()| true),
    }
}

/// Waits for new desired states. Networks are reconciled first, and then servers follow.
pub async fn listen(
    mut poll: Poll,
    mut networks: HostNetworks,
    addresses: Rc<CephAddresses>,
    isolation: Isolation,
    to: mpsc::Sender<DesiredHostState>,
    pending: watch::Sender<PendingReport>,
) {
    let mut version = String::new();
    let mut is_whole = true;
    let mut reported = None;
    if let Err(e) = networks.start().await {
        tracing::warn!("the guests' filters are not watched: {e:#}");
    }

    isolation.await_first_heartbeat().await;

    // The cloud holds guests back for their start order only when it knows of the boot.
    drop(pending.subscribe().wait_for(|pending| !pending.has_booted).await);

    for_ever(async move || {
        let contact = isolation.contact();
        let (desired, mut closing) = tokio::select! {
            desired = poll.next(&version) => (desired, None),
            closing = isolation.until_cut_off() => (Err(anyhow!("the host is cut off")), Some(closing)),
        };
        if desired.is_err() && closing.is_none() {
            closing = isolation.check().await;
        }
        if let Some(closing) = closing {
            version.clear();
            if close(&mut networks, closing).await.context("the routers and ports were not closed")? {
                isolation.closed();
            }
        }

        let desired = desired.context("no desired state came")?;
        let Some(Desired { state: desired_state, has_local_changes }) = desired else {
            // Nothing has changed for a while. What has failed or was removed gets another try.
            if !is_whole || addresses.is_outdated() || networks.notice_lost_devices() {
                version.clear();
            }
            return Ok(());
        };

        // The cloud forgets that a port is wired when it binds the port.
        reported.take_if(|_| has_local_changes);
        addresses.report(&desired_state).await?;
        if !isolation.admit(contact, &desired_state) {
            version.clear();
            bail!("the host starts no router or balancer until the cloud has acknowledged a heartbeat");
        }

        let new = desired_state.version.clone();
        let wired = networks.update(&desired_state).await;
        // A broken network must not hold up all servers. The same state is asked for again.
        to.send(desired_state).await?;
        version.clear();
        let wired = wired.context("the networks are not as they should be")?;
        is_whole = wired.is_whole;
        if reported.replace(wired.clone()).as_ref() != Some(&wired) {
            pending.send_modify(|pending| pending.wired = Some(wired));
        }
        version = new;
        Ok(())
    })
    .await;
}

/// Sends reports, and heartbeats between them. Facts without an address get the one towards the cloud.
pub async fn report_loop(
    cloud: Cloud,
    mut facts: Facts,
    peers: Peers,
    isolation: Isolation,
    record: Rc<RecordKeeper>,
    pending: watch::Sender<PendingReport>,
) {
    let mut changes = pending.subscribe();
    let mut is_known = false;
    let has_address = !facts.address.is_empty();
    let mut sequence = Sequence::default();
    let mut last_balancer = String::new();
    for_ever(async move || {
        if is_known {
            let any = changes.wait_for(|pending| {
                let has_facts = pending.console_url.is_some() || pending.cpu_features.is_some();
                let has_cpus = pending.processor.is_some() || !pending.guest_cpus.is_empty();
                !pending.servers.is_empty()
                    || pending.wired.is_some()
                    || has_facts
                    || has_cpus
                    || pending.pci_devices.is_some()
                    || !pending.tpms.is_empty()
                    || !pending.uefi.is_empty()
                    || !pending.balancers.is_empty()
                    || pending.identity_stage.is_some()
            });
            drop(timeout(host_state::sync::HEARTBEAT_INTERVAL, any).await);
        } else if !has_address {
            facts.address = cloud.own_address().await?.to_string();
        }

        if let Some(url) = pending.borrow().console_url.clone() {
            (facts.console_url, is_known) = (Some(url), false);
        }

        if let Some(features) = pending.borrow().cpu_features.clone() {
            (facts.cpu_features, is_known) = (features, false);
        }

        if !is_known {
            let endpoint = peers.listen(facts.address.parse()?);
            facts.migration = endpoint.inspect_err(|e| tracing::warn!("no guest can migrate: {e:#}")).ok();
        }

        let wiring = pending.borrow().wired.clone();
        let mut agent_report = AgentReport {
            sequence: None,
            host: (!is_known).then(|| facts.clone()),
            servers: pending.borrow().servers.values().take(SERVERS_MAX).cloned().collect(),
            wired: wiring.as_ref().map(|w| w.wired.clone()),
            faults: wiring.as_ref().map(|w| w.faults.clone()).unwrap_or_default(),
            router_withdrawals: wiring.as_ref().map(|w| w.router_withdrawals.clone()).unwrap_or_default(),
            processor: pending.borrow().processor.clone(),
            pci_devices: pending.borrow().pci_devices.clone(),
            guest_cpus: (pending.borrow().guest_cpus.iter().take(GUEST_CPUS_MAX))
                .map(|(server, features)| (server.clone(), features.clone()))
                .collect(),
            balancers: some_balancers(&pending.borrow(), &mut last_balancer),
            has_lost_storage: record.has_lost_storage(),
            has_booted: pending.borrow().has_booted,
            identity_stage: pending.borrow().identity_stage,
        };

        // A large report leaves little of the body.
        let has_large_balancer =
            agent_report.balancers.values().any(|report| report.size() > BALANCER_BYTES_MAX);
        agent_report.pci_devices.take_if(|_| has_large_balancer);
        if has_large_balancer || agent_report.pci_devices.as_ref().is_some_and(|all| !all.is_empty()) {
            agent_report.servers.truncate(1);
            agent_report.guest_cpus.clear();
        }

        // Before the reports of their servers, which are no younger than these.
        let tpms = pending.borrow().tpms.clone();
        for (server, state) in tpms {
            let report = TpmReport { server, state };
            cloud
                .post_guest_state("/tpm", &serde_json::to_value(&report)?)
                .await
                .context("a TPM's state was not reported")?;
            pending.send_modify(|pending| {
                pending.tpms.retain(|id, state| (id, &*state) != (&report.server, &report.state))
            });
        }

        let uefi = pending.borrow().uefi.clone();
        for (server, variables) in uefi {
            let report = UefiReport { server, variables };
            cloud
                .post_guest_state("/uefi", &serde_json::to_value(&report)?)
                .await
                .context("UEFI variables were not reported")?;
            pending.send_modify(|pending| {
                pending.uefi.retain(|id, variables| (id, &*variables) != (&report.server, &report.variables))
            });
        }

        agent_report.sequence = (agent_report != AgentReport::default()).then(|| sequence.advance());
        is_known = false;
        let sent = Instant::now();
        let response = cloud.report(&agent_report).await.context("the report was not delivered")?;
        isolation.acknowledged(sent);

        if !sequence.acknowledge(&response.unwrap_or_default()) {
            return Ok(());
        }

        is_known = true;
        pending.send_modify(|pending| {
            pending.servers.retain(|_, observed| !agent_report.servers.contains(observed));
            pending.console_url.take_if(|url| facts.console_url.as_ref() == Some(url));
            pending.cpu_features.take_if(|features| facts.cpu_features == *features);
            pending.processor.take_if(|processor| agent_report.processor.as_ref() == Some(processor));
            pending.pci_devices.take_if(|devices| agent_report.pci_devices.as_ref() == Some(devices));
            pending
                .guest_cpus
                .retain(|server, features| agent_report.guest_cpus.get(server) != Some(features));
            pending.balancers.retain(|id, report| agent_report.balancers.get(id) != Some(report));
            pending.wired.take_if(|wired| wiring.as_ref() == Some(wired));
            pending.has_booted = false;
            pending.identity_stage.take_if(|stage| agent_report.identity_stage == Some(*stage));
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
