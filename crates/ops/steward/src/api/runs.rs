//! [`Runs`]: the backups that users have asked for in the last days, and the making of new ones.

use super::context::{Caller, Context, now};
use super::stores::Stores;
use crate::cloud::Resource;
use crate::cluster::to_json;
use crate::jobs::selection::is_selected;
use crate::jobs::{self, Running};
use backup_api::{NewRun, ON_REQUEST, Run, RunStatus, ServerStores};
use backup_core::{Id, Kind};
use cloud_api::compute::servers::{Server, ServerStatus};
use http_core::Fault;
use levels::{Level, StorageLevel};
use schedule::Retention;
use std::cell::RefCell;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use steward_core::catalog::Scope;
use steward_core::on_request::{self, KEPT, PREFIX, Refusal};
use steward_core::{Job, Outcome, Schedule, Selector, Settings};
use tokio::task::spawn_local;

const INTERRUPTED: &str = "The backup was interrupted, because the steward that made it has stopped.";
const NOT_MADE: &str = "No backup was made. An administrator can see the cause.";
const FLAWED: &str = "A backup was made, but not all has worked. An administrator can see the cause.";

pub struct Runs {
    context: Rc<Context>,
    stores: Rc<Stores>,
    all: RefCell<BTreeMap<String, Run>>,
}

fn no_monitors(_: anyhow::Error) -> Fault {
    Fault::busy("The monitors do not answer. Ask again later.")
}

fn view(run: Run, caller: &Caller) -> Run {
    if caller.rights.is_admin { run } else { Run { detail: None, ..run } }
}

fn offered_stores(settings: &Settings, server: &Server, caller: &Caller) -> Vec<String> {
    let resource = Resource {
        id: server.id.to_string(),
        project: server.project.clone(),
        tags: server.tags.clone(),
        ..Resource::default()
    };
    on_request::stores(
        settings,
        |selector| is_selected(selector, Kind::Server, &resource),
        caller.rights.is_admin,
    )
}

fn choose_store(offered: Vec<String>, wanted: Option<String>) -> Result<String, Fault> {
    match (wanted, offered.first()) {
        (_, None) => Err(Fault::conflict(
            "No store takes this server's backups. An administrator adds it to a schedule of backups.",
        )),
        (None, Some(first)) => Ok(first.clone()),
        (Some(wanted), _) if offered.contains(&wanted) => Ok(wanted),
        (Some(_), _) => Err(Fault::bad_request(format!("'store' must be one of: {}.", offered.join(", ")))),
    }
}

impl Runs {
    /// Reads the records. A run that a former leader has left is over.
    pub async fn load(context: Rc<Context>, stores: Rc<Stores>) -> anyhow::Result<Runs> {
        let mut all = BTreeMap::new();
        for (key, value) in context.cluster.keys(PREFIX).await? {
            let Ok(mut run) = serde_json::from_str::<Run>(&value) else {
                tracing::warn!("{key} is no record of a backup");
                continue;
            };

            if run.status == RunStatus::Running {
                run.status = RunStatus::Failed;
                run.reason = Some(INTERRUPTED.into());
            }
            all.insert(run.id.clone(), run);
        }
        Ok(Runs { context, stores, all: RefCell::new(all) })
    }

    /// Newest first.
    pub fn list(&self, caller: &Caller, scope: Scope<'_>, server: Option<&str>) -> Vec<Run> {
        let is_wanted = |run: &&Run| {
            server.is_none_or(|id| id == run.server_id)
                && !matches!(scope, Scope::Project(project) if project != run.project_id)
        };

        let mut runs =
            Vec::from_iter(self.all.borrow().values().filter(is_wanted).map(|run| view(run.clone(), caller)));
        runs.sort_by_key(|run| (Reverse(run.created_at), run.status != RunStatus::Running));
        runs
    }

    /// The server, if the cloud shows it to the caller, and the cluster's settings.
    async fn look_up(&self, caller: &Caller, id: &str) -> Result<(Server, Settings), Fault> {
        caller.check_member()?;
        if !cloud_api::is_uuid(id) {
            return Err(Fault::not_found("The server could not be found."));
        }

        let server = caller.api.show::<Server>(&id.into()).await?;
        Ok((server, self.context.cluster.settings().await.map_err(no_monitors)?.0))
    }

    pub async fn stores_of(&self, caller: &Caller, id: &str) -> Result<ServerStores, Fault> {
        let (server, settings) = self.look_up(caller, id).await?;
        Ok(ServerStores { stores: offered_stores(&settings, &server, caller), kept: KEPT })
    }

    /// How many other servers of its project have backups on request.
    async fn other_servers(&self, server: &Server) -> usize {
        let catalog = self.stores.catalog().await;
        let backups = catalog.list(Scope::Project(&server.project), None);
        let servers =
            backups.filter(|backup| backup.schedule == ON_REQUEST).filter_map(|backup| backup.server);
        BTreeSet::from_iter(servers.map(|other| other.id).filter(|id| id != server.id.as_str())).len()
    }

    /// Writes a run's record, and removes the old ones.
    async fn store(&self, run: &Run) -> anyhow::Result<()> {
        let expired = on_request::expired(&Vec::from_iter(self.all.borrow().values()), now());
        let mut changes = BTreeMap::from_iter(expired.iter().map(|id| (format!("{PREFIX}{id}"), None)));
        changes.insert(format!("{PREFIX}{}", run.id), Some(to_json(run)));

        self.context.cluster.change(&changes).await?;
        self.all.borrow_mut().retain(|id, _| !expired.contains(id));
        Ok(())
    }

    /// Runs a schedule that has only this server.
    async fn back_up(&self, run: &Run, mut settings: Settings) -> anyhow::Result<Outcome> {
        let schedule = Schedule {
            job: Job::Backup,
            when: "daily".parse()?,
            timezone: None,
            store: Some(run.store.clone()),
            select: vec![Selector::Server(run.server_id.clone())],
            keep: Retention { last: KEPT, ..Retention::default() },
        };
        settings.schedules = [(ON_REQUEST.to_owned(), schedule)].into();

        let dir = self.context.dir.clone();
        let job = jobs::Run::new(ON_REQUEST.into(), run.created_at.as_second(), settings, dir);
        Ok(Running::start(self.context.cluster_args.clone(), job)?.end().await)
    }

    async fn execute(&self, mut run: Run, settings: Settings) {
        let outcome = self.back_up(&run, settings).await;
        let outcome = outcome.unwrap_or_else(|error| Outcome::failure(format!("{error:#}")));

        // A server that is deleted meanwhile is no failure of a schedule, but it has no backup.
        let reason = match (outcome.made, outcome.is_ok) {
            (0, _) => Some(NOT_MADE),
            (_, false) => Some(FLAWED),
            (_, true) => None,
        };
        run.status = if reason.is_some() { RunStatus::Failed } else { RunStatus::Done };
        run.reason = reason.map(str::to_owned);
        run.detail = Some(outcome.summary);
        run.ended_at = Some(now());

        if let Err(error) = self.store(&run).await {
            tracing::warn!("the end of the backup of server {} is not stored: {error:#}", run.server_id);
        }
        self.all.borrow_mut().insert(run.id.clone(), run);
        self.stores.follow();
    }

    /// Begins a backup of a server. `seed` is random.
    pub async fn start(self: &Rc<Self>, caller: &Caller, request: NewRun, seed: &[u8]) -> Result<Run, Fault> {
        let (server, settings) = self.look_up(caller, &request.server_id).await?;
        if self.context.cluster.level().await.map_err(no_monitors)? < StorageLevel::V5.number() {
            return Err(Fault::conflict("A backup on request needs the cluster's upgrade to be finalized."));
        }
        if server.status == ServerStatus::Build {
            return Err(Fault::conflict("The server is still being built."));
        }

        let store = choose_store(offered_stores(&settings, &server, caller), request.store)?;
        let other_servers = self.other_servers(&server).await;
        let run = Run {
            id: Id::of(seed).to_string()[..32].to_owned(),
            server_id: server.id.to_string(),
            project_id: server.project,
            user_id: caller.rights.user_id.clone(),
            user_name: caller.rights.user_name.clone(),
            store,
            status: RunStatus::Running,
            reason: None,
            detail: None,
            created_at: now(),
            ended_at: None,
        };

        // Nothing is awaited between the check and the entry, so a second click meets the first.
        on_request::admit(
            &Vec::from_iter(self.all.borrow().values()),
            &run,
            other_servers,
            caller.rights.is_admin,
        )
        .map_err(|why| Fault::new(if why == Refusal::SameServer { 409 } else { 429 }, why.to_string()))?;
        self.all.borrow_mut().insert(run.id.clone(), run.clone());

        // It goes on if the client leaves.
        let runs = self.clone();
        let begin = spawn_local(async move {
            if let Err(error) = runs.store(&run).await {
                runs.all.borrow_mut().remove(&run.id);
                return Err(no_monitors(error));
            }

            let begun = run.clone();
            spawn_local(async move { runs.execute(begun, settings).await });
            Ok(run)
        });
        begin.await.map_err(|_| Fault::new(500, "The backup has not begun."))?
    }
}
