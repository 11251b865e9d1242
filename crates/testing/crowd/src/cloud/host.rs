//! [`Host`]: an agent as the cloud sees it. Of its desired state it keeps only the generations, and all that
//! is wanted is true at once.

use super::admin::Admin;
use anyhow::ensure;
use cloud_client::{Api, Method, Request};
use host_state::sync::{HEARTBEAT_INTERVAL, SyncRequest, SyncResponse};
use host_state::{AgentReport, Facts, ObservedServer};
use http_core::Answer;
use levels::{CloudLevel, Level};
use std::cell::Cell;
use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::rc::Rc;
use std::time::Duration;
use tokio::time::sleep;

const RETRY: Duration = Duration::from_secs(1);

/// Of all hosts together.
#[derive(Default)]
pub struct Counters {
    /// Hosts that have had a state.
    pub hosts: Cell<usize>,
    /// Servers that were reported as running.
    pub servers: Cell<usize>,
    /// Bytes of updates.
    pub bytes: Cell<usize>,
    /// Requests that failed.
    pub failures: Cell<usize>,
    /// The time that a host takes for an update. Meanwhile its changes add up to one.
    pub apply_time: Cell<Duration>,
}

fn add(counter: &Cell<usize>, more: usize) {
    counter.set(counter.get() + more);
}

/// One simulated host.
pub struct Host {
    api: Api,
    path: String,
    counters: Rc<Counters>,
}

/// What it has of its desired state.
#[derive(Default)]
struct Applied {
    request: SyncRequest,
    /// The generations of its servers.
    servers: Vec<u64>,
    running: BTreeSet<String>,
}

impl Host {
    pub async fn register(admin: &Admin, number: usize, counters: Rc<Counters>) -> anyhow::Result<Host> {
        let name = format!("host-{number}");
        let api = admin.admit(&name).await?;
        let host = Host { api, path: format!("/compute/agents/{name}"), counters };

        // Only plans name the address. Nothing is sent to it.
        let address = Ipv4Addr::from_bits(Ipv4Addr::new(127, 1, 0, 1).to_bits() + number as u32).to_string();
        let facts = Facts {
            address,
            vcpus: 64,
            memory_mib: 256 << 10,
            hypervisor: "QEMU".into(),
            ..Facts::default()
        };
        host.report(&AgentReport { host: Some(facts), ..AgentReport::default() }).await?;
        Ok(host)
    }

    /// A request of the agents' own protocol, whose types are those of `host-state`.
    async fn post(&self, route: &str, body: Vec<u8>) -> anyhow::Result<Answer> {
        let path = format!("{}/{route}", self.path);
        let request = Request { body: body.into(), ..Request::new(Method::Post, path) };
        let response =
            self.api.send(request.with_header(levels::HEADER, &CloudLevel::NEWEST.to_string())).await?;

        ensure!(response.status < 400, "{}/{route}: {}", self.path, String::from_utf8_lossy(&response.body));
        Ok(response)
    }

    async fn report(&self, report: &AgentReport) -> anyhow::Result<()> {
        self.post("told", serde_json::to_vec(report)?).await.map(drop)
    }

    /// Polls, and sends heartbeats, for ever.
    pub async fn run(self) {
        let polls = async {
            let mut applied = Applied::default();
            loop {
                self.note(self.poll(&mut applied).await).await;
            }
        };

        let heartbeats = async {
            loop {
                self.note(self.report(&AgentReport::default()).await).await;
                sleep(HEARTBEAT_INTERVAL).await;
            }
        };
        tokio::join!(polls, heartbeats);
    }

    async fn note(&self, result: anyhow::Result<()>) {
        if let Err(e) = result {
            eprintln!("{e:#}");
            add(&self.counters.failures, 1);
            sleep(RETRY).await;
        }
    }

    async fn poll(&self, applied: &mut Applied) -> anyhow::Result<()> {
        let body = serde_json::to_vec(&applied.request)?;
        let answer = self.post("sync", body).await?;
        if answer.status == 304 {
            return Ok(());
        }
        add(&self.counters.bytes, answer.body.len());

        let Some(update) = serde_json::from_slice::<SyncResponse>(&answer.body)?.update else {
            return Ok(());
        };

        if let Some(local) = &update.local.content {
            let changed = local.servers.iter().filter_map(|part| part.content.as_ref());
            let report = AgentReport {
                servers: changed.map(ObservedServer::as_desired).collect(),
                wired: Some(local.plan.ports.iter().map(|port| port.id.clone()).collect()),
                ..AgentReport::default()
            };
            self.report(&report).await?;

            let new = report.servers.into_iter().filter(|server| applied.running.insert(server.id.clone()));
            add(&self.counters.servers, new.count());
            applied.servers = local.servers.iter().map(|part| part.generation).collect();
        }

        add(&self.counters.hosts, applied.request.version.is_empty().into());
        let generations = update.generations().chain(applied.servers.iter().copied()).collect();
        applied.request = SyncRequest { version: update.version, generations, replies: Vec::new() };
        if !self.counters.apply_time.get().is_zero() {
            sleep(self.counters.apply_time.get()).await;
        }

        Ok(())
    }
}
