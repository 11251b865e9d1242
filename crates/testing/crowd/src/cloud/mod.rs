//! Many compute hosts and their tenants, for `cargo xtask scale --cloud`. The commands:
//!
//! - `{"do": "join", "hosts": N}`: N hosts register, and get their first state.
//! - `{"do": "fill", "projects": N}`: N more projects, each with all its servers running.
//! - `{"do": "batch"}`: one more project, with most of its servers from one request.
//! - `{"do": "singles"}`: the rest of that project's servers, one after the other.
//! - `{"do": "pages"}`: times of some lists.

mod admin;
mod host;

use admin::{Admin, Project, SERVERS_PER_PROJECT};
use anyhow::{Context, bail, ensure};
use cloud_api::compute::servers::Server;
use cloud_api::network::ports::Port;
use cloud_client::{Api, Query, Resource};
use futures_util::{StreamExt, TryStreamExt, stream};
use host::{Counters, Host};
use serde_json::{Value, json};
use std::rc::Rc;
use std::time::{Duration, Instant};

/// Requests of which the median counts.
const SAMPLES: usize = 21;
/// Hosts that register at a time.
const AT_ONCE: usize = 8;
/// Projects that are filled at a time.
const FILLED_AT_ONCE: usize = 25;
/// While the cloud is filled, hosts take so long for an update. Else the filling is mostly their polls.
const FILL_APPLY_TIME: Duration = Duration::from_secs(1);
/// Without any progress for so long, a run has failed.
const STALL: Duration = Duration::from_secs(120);
/// The hosts are up to date when none has had an update for so long.
const QUIET: Duration = Duration::from_millis(300);
/// The same between two single creates.
const BRIEFLY_QUIET: Duration = Duration::from_millis(50);
const POLL_INTERVAL: Duration = Duration::from_millis(2);

struct Crowd {
    admin: Admin,
    counters: Rc<Counters>,
    projects: usize,
    servers: usize,
    last: Option<Project>,
}

/// Reads, does, answers. `openrc` is the administrator's.
pub async fn serve(openrc: String) -> anyhow::Result<()> {
    let admin = Admin::log_in(&openrc).await?;
    let mut crowd = Crowd { admin, counters: Rc::default(), projects: 0, servers: 0, last: None };
    crate::control::answer_lines(async |command| crowd.handle_command(command).await).await
}

async fn timed<T>(work: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<f64> {
    let start = Instant::now();
    work.await?;
    Ok(start.elapsed().as_secs_f64() * 1000.0)
}

fn median(mut times: Vec<f64>) -> f64 {
    times.sort_by(f64::total_cmp);
    times[times.len() / 2]
}

/// The median time of a page of 100 resources: the first, or one from the middle of the list.
async fn page_time<R: Resource>(api: &Api, filter: Query<'_>, is_first: bool) -> anyhow::Result<f64> {
    let mut query = [filter, &[("limit", "100")]].concat();
    let marker;
    if !is_first {
        marker = api.list::<R>(&query).await?.get(50).context("a short page")?.id();
        query.push(("marker", marker.as_str()));
    }

    let list = api.list::<R>(&query);
    let mut times = Vec::new();
    for _ in 0..SAMPLES {
        let start = Instant::now();
        let response = list.send().await?;
        times.push(start.elapsed().as_secs_f64() * 1000.0);
        ensure!(list.read(response)?.len() == 100, "{}: a short page", list.request());
    }
    Ok(median(times))
}

/// Waits until a counter has reached a number.
async fn reach(what: &str, counter: impl Fn() -> usize, target: usize) -> anyhow::Result<()> {
    let mut last = counter();
    let mut since = Instant::now();
    while last < target {
        tokio::time::sleep(POLL_INTERVAL).await;
        if counter() != last {
            (last, since) = (counter(), Instant::now());
        }
        ensure!(since.elapsed() < STALL, "only {last} of {target} {what}");
    }

    Ok(())
}

impl Crowd {
    async fn handle_command(&mut self, command: &Value) -> anyhow::Result<Value> {
        let count = |name: &str| command[name].as_u64().map(|n| n as usize).context("a number is missing");
        let bytes = self.counters.bytes.get();
        let mut answer = match command["do"].as_str().unwrap_or_default() {
            "join" => json!({"ms": timed(self.join(count("hosts")?)).await?}),
            "fill" => json!({"ms": timed(self.fill(count("projects")?)).await?}),
            "batch" => self.batch().await?,
            "singles" => self.singles().await?,
            "pages" => self.pages().await?,
            other => bail!("no such order: {other}"),
        };

        self.settle(QUIET).await;
        answer["bytes"] = (self.counters.bytes.get() - bytes).into();
        answer["failures"] = self.counters.failures.get().into();
        Ok(answer)
    }

    async fn settle(&self, quiet: Duration) {
        let mut before = None;
        while before.replace(self.counters.bytes.get()) != Some(self.counters.bytes.get()) {
            tokio::time::sleep(quiet).await;
        }
    }

    async fn running(&self, servers: usize) -> anyhow::Result<()> {
        reach("servers run", || self.counters.servers.get(), servers).await
    }

    /// All register before any polls: each new host is an update for all others.
    async fn join(&self, count: usize) -> anyhow::Result<()> {
        self.admin.prepare().await?;
        let hosts = stream::iter(0..count).map(|n| Host::register(&self.admin, n, self.counters.clone()));
        let hosts: Vec<Host> = hosts.buffered(AT_ONCE).try_collect().await?;
        for (n, host) in hosts.into_iter().enumerate() {
            tokio::task::spawn_local(host.run());
            reach("hosts have a state", || self.counters.hosts.get(), n.saturating_sub(AT_ONCE)).await?;
        }

        reach("hosts have a state", || self.counters.hosts.get(), count).await
    }

    async fn fill(&mut self, projects: usize) -> anyhow::Result<()> {
        self.counters.apply_time.set(FILL_APPLY_TIME);
        let this = &*self;
        let one = async |n: usize| {
            let project = this.admin.new_project(this.projects + n).await?;
            this.running(this.servers + n.saturating_sub(FILLED_AT_ONCE) * SERVERS_PER_PROJECT).await?;
            project.create(SERVERS_PER_PROJECT).await
        };

        stream::iter(0..projects).map(one).buffer_unordered(FILLED_AT_ONCE).try_collect::<()>().await?;
        self.projects += projects;
        self.servers += projects * SERVERS_PER_PROJECT;
        self.running(self.servers).await?;
        tokio::time::sleep(self.counters.apply_time.take()).await;
        Ok(())
    }

    async fn batch(&mut self) -> anyhow::Result<Value> {
        let project = self.admin.new_project(self.projects).await?;
        let count = SERVERS_PER_PROJECT - SAMPLES;
        let ms = timed(project.create(count)).await?;
        (self.projects, self.servers, self.last) = (self.projects + 1, self.servers + count, Some(project));
        self.running(self.servers).await?;
        Ok(json!({"ms": ms, "servers": count}))
    }

    async fn singles(&mut self) -> anyhow::Result<Value> {
        let project = self.last.as_ref().context("no batch came before")?;
        let mut times = Vec::new();
        for _ in 0..SAMPLES {
            times.push(timed(project.create(1)).await?);
            self.servers += 1;
            self.running(self.servers).await?;
            // The hosts share this thread, so their last updates would count as the next create's time.
            self.settle(BRIEFLY_QUIET).await;
        }

        Ok(json!({"ms": median(times), "servers": SAMPLES}))
    }

    async fn pages(&self) -> anyhow::Result<Value> {
        let admin = &self.admin.api;
        let project = self.last.as_ref().context("no batch came before")?;

        let unready = [("all_tenants", "1"), ("status", "BUILD"), ("status", "ERROR"), ("limit", "1")];
        if let Some(server) = admin.list::<Server>(&unready).await?.first() {
            bail!("server {} is {}", server.id, server.status.as_str());
        }

        let project_ms = page_time::<Server>(&project.api, &[], true).await?;
        let all_ms = page_time::<Server>(admin, &[("all_tenants", "1")], false).await?;
        let ports_ms = page_time::<Port>(admin, &[], false).await?;
        Ok(json!({"project_ms": project_ms, "all_ms": all_ms, "ports_ms": ports_ms}))
    }
}
