//! [`Job`]: one restore that a user has asked for, from its first check to its stored outcome.
//!
//! A token may expire or be revoked long before a restore ends. So the user's session creates all new
//! resources first, with the server stopped, and the steward's own session fills them and finishes.
//!
//! The steward that has run a restore and one that takes it over end it in the same way: [`Job::conclude`]
//! asks the cloud what the hold has done.

use super::context::{Caller, Context, now};
use crate::cluster::to_json;
use crate::contents::is_generated;
use crate::restore::hold::{self, Ending};
use crate::restore::leftovers::Leftovers;
use crate::restore::new::{Blueprint, NewOptions};
use crate::restore::new_volumes::name_volumes;
use crate::restore::observer::{Declined, Observer};
use crate::restore::plan::{Refused, Request};
use crate::restore::{Report, Restorer};
use anyhow::{bail, ensure};
use backup::{Backup, Files};
use backup_api::{Kind, Mode, NewRestore, Restore, RestoreStatus};
use cloud_api::compute::operator::Requester;
use cloud_client::{Api, LocalFuture, ServerAction};
use http_core::Fault;
use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;
use steward_core::catalog::Scope;
use steward_core::ownership::Refusal;
use steward_core::restores::{Created, PREFIX, Record};
use tokio::sync::{Mutex, watch};
use tokio::time::sleep;

const RETRY: Duration = Duration::from_secs(2);
const INTERRUPTED: &str = "The restore was interrupted, because the steward that ran it has stopped.";
const UNFINISHED: &str =
    "The disks are replaced, but the restore has ended before their server's settings were. Repeat it.";
const HIDDEN: &str = "The backup could not be read or written. An administrator can see the cause.";

pub struct Job {
    context: Rc<Context>,
    record: RefCell<Record>,
    /// The key's value at the monitors. Each write replaces exactly that, so a former leader writes nothing.
    stored: Mutex<Option<String>>,
    /// `Ok` once its client may be told that it has begun. `Err` if it has ended before that.
    pub admission: watch::Sender<Option<Result<(), Fault>>>,
}

/// What was asked for, and the part of the backup that the caller may see.
pub struct Order {
    pub caller: Caller,
    pub request: NewRestore,
    pub backup: backup_api::Backup,
}

struct Running<'a> {
    job: &'a Job,
    order: &'a Order,
}

/// A message of ours as a sentence.
pub fn sentence(text: &str) -> String {
    let mut letters = text.trim_end_matches('.').chars();
    letters.next().into_iter().flat_map(char::to_uppercase).chain(letters).chain(['.']).collect()
}

/// What a project's member may know of an error.
fn explain(error: anyhow::Error) -> Fault {
    if let Some(declined) = error.downcast_ref::<Declined>() {
        return Fault::conflict(sentence(&declined.reason));
    }

    if let Some(refused) = error.downcast_ref::<Refused>() {
        return Fault::conflict(sentence(&match refused.refusal {
            Refusal::Detached => {
                format!("{} is no longer attached: restore the disks one by one", refused.disk)
            }
            _ => refused.to_string(),
        }));
    }

    match error.downcast::<cloud_client::Error>() {
        // Quotas and rights. A 401 or 404 to one of our calls would be taken for the request's own.
        Ok(refusal) if refusal.status().is_some_and(|status| status < 500) => match Fault::from(refusal) {
            fault if matches!(fault.status, 401 | 404) => Fault::conflict(fault.message),
            fault => fault,
        },
        _ => Fault::new(502, HIDDEN),
    }
}

impl Observer for Running<'_> {
    fn requester(&self) -> Option<Requester> {
        let Caller { rights, api } = &self.order.caller;
        Some(Requester {
            user_id: rights.user_id.clone(),
            project_id: api.project.to_string(),
            is_admin: rights.is_admin,
        })
    }

    fn note(&self, text: &str) {
        self.job.record.borrow_mut().restore.notes.push(sentence(text));
    }

    fn leave_out(&self, item: &str, reason: &str) {
        let text = sentence(&format!("{item} is not restored: {reason}"));
        self.job.record.borrow_mut().restore.left_out.push(text);
    }

    fn set_unfinished(&self, is_unfinished: bool) {
        let left_out = &mut self.job.record.borrow_mut().restore.left_out;
        left_out.retain(|text| text != UNFINISHED);
        left_out.extend(is_unfinished.then(|| UNFINISHED.to_owned()));
    }

    fn filled(&self, bytes: u64) {
        self.job.record.borrow_mut().restore.bytes_done += bytes;
    }

    fn created<'a>(&'a self, all: &'a Created) -> LocalFuture<'a, anyhow::Result<()>> {
        let mut record = self.job.record.borrow_mut();
        record.created = all.clone();
        record.restore.item_id = match record.restore.kind {
            Kind::Server => all.server.clone(),
            Kind::Volume => all.volumes.first().map(|volume| volume.id.clone()),
        };
        Box::pin(self.job.save())
    }

    fn held<'a>(&'a self, id: &'a str) -> LocalFuture<'a, anyhow::Result<()>> {
        self.job.record.borrow_mut().hold = Some(id.to_owned());
        Box::pin(self.job.acknowledge())
    }
}

impl Running<'_> {
    /// The backup's files, without the disks that the caller may not see.
    async fn visible_files(&self, restorer: &Restorer<'_>, backup: &Backup) -> anyhow::Result<Files> {
        let Order { backup: visible, request, .. } = self.order;
        let mut files = restorer.repository.files(backup).await?;

        files.manifest.disks.retain(|device, disk| {
            visible.disks.iter().any(|disk| disk.device == *device)
                || visible.server.is_some() && is_generated(disk)
        });
        files.nodes.retain(|name, _| files.manifest.disks.contains_key(name));

        let is_wanted = |device: &String| request.disk.as_ref().is_none_or(|only| only == device);
        for node in files.nodes.values().filter(|node| is_wanted(&node.name)) {
            if let Err(error) = restorer.repository.check_disk(node) {
                return Err(error
                    .context(Declined::because("the store has lost parts of this backup: choose another")));
            }
        }
        Ok(files)
    }

    async fn as_new(&self, restorer: &Restorer<'_>, backup: &Backup, files: &Files) -> anyhow::Result<()> {
        let Order { caller, request, .. } = self.order;
        let options = NewOptions {
            api: &caller.api,
            device: request.disk.as_deref(),
            name: request.name.as_deref(),
            is_stopped: request.stopped,
            network: request.network.as_deref(),
        };
        let admin = self.job.context.admin().await?;
        let deputy = Box::pin(restorer.appoint_deputy(files, &options, &admin, self)).await?;
        let Some(deputy) = deputy else {
            return Box::pin(self.create(restorer, backup, files, &options, &admin)).await;
        };

        self.job.record.borrow_mut().restore.project_id = deputy.api.project.to_string();
        let options = NewOptions { api: &deputy.api, ..options };
        let restored = Box::pin(self.create(restorer, backup, files, &options, &admin)).await;
        deputy.dismiss(self).await;
        restored
    }

    async fn create(
        &self,
        restorer: &Restorer<'_>,
        backup: &Backup,
        files: &Files,
        options: &NewOptions<'_>,
        admin: &Api,
    ) -> anyhow::Result<()> {
        let blueprint = Blueprint::of(backup, files, options, admin, self).await?;
        self.job.record.borrow_mut().restore.name = blueprint.name().unwrap_or_default().to_owned();

        let mut created = Created::default();
        blueprint.create_volumes(&mut created).await?;
        blueprint.complete(&mut created).await?;
        blueprint.fill(restorer, &created).await
    }

    async fn restore(&self) -> anyhow::Result<()> {
        let context = &self.job.context;
        let Some((repository, backup)) = context.open_backup(&self.order.backup).await? else {
            bail!(Declined::because("the backup has just been removed from its store"));
        };
        // A client that is blocklisted for one restore must not fail the others.
        let cluster = context.cluster_args.connect().await?;
        let restorer = Restorer {
            repository: &repository,
            cluster: &cluster,
            is_dry_run: false,
            report: &Report::default(),
        };

        let work = async {
            let files = self.visible_files(&restorer, &backup).await?;
            match self.order.request.mode {
                Mode::New => self.as_new(&restorer, &backup, &files).await,
                Mode::InPlace => {
                    let devices = self.order.request.disk.as_slice();
                    restorer
                        .replace(&Request {
                            backup: &backup,
                            files: &files,
                            devices,
                            new_volumes: &[],
                            observer: self,
                        })
                        .await
                }
            }
        };
        repository.reading_only(&backup, Box::pin(work)).await
    }
}

/// How a restore has left the cloud.
enum Aftermath {
    Restored,
    /// With the sentence that says what became of the disks.
    Failed(String),
    /// Nothing is left of the new server or volume.
    Removed,
}

impl Job {
    /// `stored` is the key's value, if the record comes from there.
    pub fn new(context: Rc<Context>, record: Record, stored: Option<String>) -> Job {
        let admission = watch::Sender::new(stored.is_some().then_some(Ok(())));
        Job { context, record: RefCell::new(record), stored: Mutex::new(stored), admission }
    }

    pub fn restore(&self) -> Restore {
        let mut restore = self.record.borrow().restore.clone();
        if restore.status == RestoreStatus::Running {
            restore.left_out.clear();
        }
        restore
    }

    pub fn is_within(&self, scope: Scope<'_>) -> bool {
        scope.contains(&self.record.borrow().restore.project_id)
    }

    fn key(&self) -> String {
        format!("{PREFIX}{}", self.record.borrow().restore.id)
    }

    /// A restore that was refused before it stored anything leaves no record.
    pub async fn is_stored(&self) -> bool {
        self.stored.lock().await.is_some()
    }

    /// Stores the record, so that its client may be told that the restore has begun.
    pub async fn acknowledge(&self) -> anyhow::Result<()> {
        self.save().await?;
        if self.admission.borrow().is_none() {
            self.admission.send_replace(Some(Ok(())));
        }
        Ok(())
    }

    async fn save(&self) -> anyhow::Result<()> {
        let mut stored = self.stored.lock().await;
        let key = self.key();
        let value = to_json(&*self.record.borrow());

        let changes = [(key.clone(), Some(value.clone()))].into();
        let is_saved = self.context.cluster.swap(&key, stored.as_deref(), &changes).await?;
        ensure!(is_saved, "another steward has taken the restore over");
        *stored = Some(value);
        Ok(())
    }

    /// Stores the record over whatever is there, unless that has an outcome already.
    async fn save_anyway(&self) {
        let key = self.key();
        while let Err(error) = self.save().await {
            tracing::warn!("{key} is not stored yet: {error:#}");
            sleep(RETRY).await;

            // A write that got no answer may have been made.
            let Ok(mut keys) = self.context.cluster.keys(&key).await else { continue };
            let value = keys.remove(&key);
            let other = value.as_deref().and_then(|value| serde_json::from_str::<Record>(value).ok());
            *self.stored.lock().await = value;
            match other {
                Some(ended) if ended.restore.status != RestoreStatus::Running => {
                    return *self.record.borrow_mut() = ended;
                }
                Some(later) if self.record.borrow().restore.status == RestoreStatus::Running => {
                    let mut record = self.record.borrow_mut();
                    record.hold = later.hold;
                    record.created = later.created;
                    record.restore.notes = later.restore.notes;
                    record.restore.left_out = later.restore.left_out;
                }
                _ => {}
            }
        }
    }

    /// Finishes a new server or volume, or removes it. `user` is the session of the user who has asked.
    async fn settle(&self, admin: &Api, user: Option<&Api>) -> anyhow::Result<Aftermath> {
        let Record { restore, hold, created, starts } = self.record.borrow().clone();
        let ending = match &hold {
            Some(id) => hold::conclude(admin, id).await?,
            None => Ending::Failed { swapped: 0 },
        };

        let fate = match (ending, restore.mode) {
            (Ending::Swapped, _) => {
                name_volumes(admin, &created).await?;
                if let Some(server) = created.server.as_ref().filter(|_| starts) {
                    self.start_server(server, admin, user).await;
                }
                return Ok(Aftermath::Restored);
            }
            (Ending::Unknown, _) => "It is no longer known whether the disks were replaced.".to_owned(),
            (Ending::Failed { swapped: 0 }, Mode::InPlace) => "No disk was changed.".to_owned(),
            (Ending::Failed { swapped }, Mode::InPlace) => {
                format!("Only {swapped} of the disks were replaced. Repeat the restore before you use them.")
            }
            (Ending::Failed { .. }, Mode::New) => {
                let cluster = &self.context.cluster;
                let leftovers =
                    Leftovers { cluster, api: admin, project: &restore.project_id, created: &created };
                if leftovers.remove().await? {
                    return Ok(Aftermath::Removed);
                }
                format!(
                    "The new {} lacks the backup's data. It may be in use, so delete it yourself.",
                    restore.kind.as_str()
                )
            }
        };
        Ok(Aftermath::Failed(fate))
    }

    /// In the user's name while the token lasts.
    async fn start_server(&self, id: &str, admin: &Api, user: Option<&Api>) {
        let mut refusal = None;
        for api in user.into_iter().chain([admin]) {
            match api.act_on_server(&id.into(), ServerAction::Start).await {
                Ok(()) => return,
                Err(error) => refusal = Some(Fault::from(error).message),
            }
        }

        let note = refusal.map(|message| format!("The server was not started: {message}"));
        self.record.borrow_mut().restore.notes.extend(note);
    }

    /// Ends the restore. `cause` says why its work has stopped. The cloud may have swapped all the same.
    async fn conclude(&self, cause: Fault, user: Option<&Api>) {
        let aftermath = loop {
            match self.context.as_admin(async |admin| self.settle(admin, user).await).await {
                Ok(aftermath) => break aftermath,
                Err(error) => tracing::warn!("{} is not concluded yet: {error:#}", self.key()),
            }
            sleep(RETRY).await;
        };

        let mut restore = self.record.borrow().restore.clone();
        let left_out = std::mem::take(&mut restore.left_out);
        restore.ended_at = Some(now());
        restore.status = RestoreStatus::Failed;
        match aftermath {
            Aftermath::Restored => {
                restore.status = RestoreStatus::Done;
                restore.bytes_done = restore.bytes_total;
                restore.reason = None;
                restore.detail = None;
                restore.notes.splice(..0, left_out.clone());
                restore.left_out = left_out;
            }
            Aftermath::Failed(fate) => restore.reason = Some(format!("{} {fate}", sentence(&cause.message))),
            Aftermath::Removed => {
                let kind = restore.kind.as_str();
                restore.reason = Some(format!("{} No new {kind} is left.", sentence(&cause.message)));
                restore.item_id = None;
            }
        }

        let outcome = restore.reason.as_deref().unwrap_or("it is done");
        tracing::info!("restore {} of user {}: {}", restore.id, restore.user_id, outcome.escape_debug());
        self.record.borrow_mut().restore = restore;
        if self.is_stored().await {
            self.save_anyway().await;
        }

        if self.admission.borrow().is_none() {
            self.admission.send_replace(Some(Err(cause)));
        }
    }

    pub async fn run(&self, order: Order) {
        let cause = match (Running { job: self, order: &order }).restore().await {
            Ok(()) => Fault::new(502, HIDDEN),
            Err(error) => {
                tracing::warn!("{}: {}", self.key(), format!("{error:#}").escape_debug());
                self.record.borrow_mut().restore.detail = Some(format!("{error:#}"));
                explain(error)
            }
        };
        self.conclude(cause, Some(&order.caller.api)).await;
    }

    /// For a restore that a former leader has left running.
    pub async fn take_over(&self) {
        // From this write on, the former leader can store no hold, and so begins no swap unknown to us.
        self.record.borrow_mut().restore.detail =
            Some(format!("a new leader has found it unfinished at {}", now()));
        self.save_anyway().await;

        if self.restore().status == RestoreStatus::Running {
            self.conclude(Fault::busy(INTERRUPTED), None).await;
        }
    }
}
