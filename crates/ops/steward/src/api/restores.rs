//! [`Restores`]: the restores of the last days, and the admission of new ones.

use super::context::{Caller, Context, now};
use super::restore_job::{Job, Order, sentence};
use crate::restore::new::check_name;
use backup_api::{Backup, Item, Kind, Mode, NewRestore, Restore, RestoreStatus};
use backup_core::Id;
use http_core::Fault;
use std::cell::RefCell;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;
use steward_core::catalog::Scope;
use steward_core::restores::{self, Created, PREFIX, Record};
use tokio::task::spawn_local;
use tokio::time::timeout;

/// A request waits so long for the checks, so that their refusal is its response.
const ADMISSION_WAIT: Duration = Duration::from_secs(20);

pub struct Restores {
    context: Rc<Context>,
    jobs: Rc<RefCell<BTreeMap<String, Rc<Job>>>>,
}

/// Refuses fields that would have no effect. It names the only disk of a caller who cannot see the server.
fn complete(mut request: NewRestore, backup: &Backup) -> Result<NewRestore, Fault> {
    let devices = Vec::from_iter(backup.disks.iter().map(|disk| disk.device.as_str()));
    match (&request.disk, &devices[..]) {
        (Some(disk), _) if devices.contains(&disk.as_str()) => {}
        (None, _) if backup.server.is_some() => {}
        (None, [only]) => request.disk = Some((*only).to_owned()),
        _ => return Err(Fault::bad_request(format!("'disk' must be one of: {}.", devices.join(", ")))),
    }

    if request.mode == Mode::InPlace && (request.name.is_some() || request.stopped) {
        return Err(Fault::bad_request("'name' and 'stopped' are only for the mode 'new'."));
    }
    if request.stopped && request.disk.is_some() {
        return Err(Fault::bad_request("'stopped' is only for a new server, and this becomes a volume."));
    }
    if request.network.is_some() && (request.mode == Mode::InPlace || request.disk.is_some()) {
        return Err(Fault::bad_request("'network' is only for a new server."));
    }
    if let Some(name) = &request.name {
        check_name(name).map_err(|declined| Fault::bad_request(sentence(&declined.reason)))?;
    }
    Ok(request)
}

fn new_record(id: String, order: &Order) -> Result<Record, Fault> {
    let Order { caller, request, backup } = order;
    let is_wanted = |device: &String| request.disk.as_ref().is_none_or(|only| only == device);
    let disks = Vec::from_iter(backup.disks.iter().filter(|disk| is_wanted(&disk.device)));

    let volume = request.disk.as_ref().and_then(|_| disks.first()?.volume.as_ref());
    let saved: &Item =
        volume.or(backup.server.as_ref()).ok_or_else(|| Fault::conflict("The backup is damaged."))?;
    let (kind, item_id, project_id) = match request.mode {
        Mode::InPlace => (saved.kind, Some(saved.id.clone()), saved.project_id.clone()),
        Mode::New => {
            let project = caller.rights.project_id.clone();
            let kind = if request.disk.is_some() { Kind::Volume } else { Kind::Server };
            (kind, None, project.ok_or_else(|| Fault::forbidden("The token is for no project."))?)
        }
    };

    let restore = Restore {
        id,
        name: request.name.clone().unwrap_or_else(|| saved.name.clone()),
        kind,
        item_id,
        project_id,
        user_id: caller.rights.user_id.clone(),
        user_name: caller.rights.user_name.clone(),
        backup_id: backup.id.clone(),
        backup_time: backup.time,
        mode: request.mode,
        status: RestoreStatus::Running,
        reason: None,
        detail: None,
        notes: Vec::new(),
        left_out: Vec::new(),
        bytes_done: 0,
        bytes_total: disks.iter().map(|disk| disk.bytes).sum(),
        created_at: now(),
        ended_at: None,
    };
    Ok(Record { restore, hold: None, created: Created::default(), starts: !request.stopped })
}

/// A repeated request with an `Idempotency-Key` gets the id of the first.
fn restore_id(caller: &Caller, http: &http_core::Request) -> String {
    let seed = match http.header("idempotency-key") {
        Some(key) => {
            [caller.rights.user_id.as_bytes(), caller.api.project.as_bytes(), key.as_bytes(), &http.body]
                .join(&0)
        }
        None => http.random.to_vec(),
    };
    Id::of(&seed).to_string()[..32].to_owned()
}

fn view(restore: Restore, is_admin: bool) -> Restore {
    if is_admin { restore } else { Restore { detail: None, ..restore } }
}

impl Restores {
    /// Reads the records, and concludes the restores that a former leader has left running.
    pub async fn load(context: Rc<Context>) -> anyhow::Result<Restores> {
        let mut jobs = BTreeMap::new();
        for (key, value) in context.cluster.keys(PREFIX).await? {
            let Ok(record) = serde_json::from_str::<Record>(&value) else {
                tracing::warn!("{key} is no record of a restore");
                continue;
            };

            let job = Rc::new(Job::new(context.clone(), record, Some(value)));
            let restore = job.restore();
            if restore.status == RestoreStatus::Running {
                let job = job.clone();
                spawn_local(async move { job.take_over().await });
            }
            jobs.insert(restore.id, job);
        }

        Ok(Restores { context, jobs: Rc::new(RefCell::new(jobs)) })
    }

    fn all(&self) -> Vec<Restore> {
        self.jobs.borrow().values().map(|job| job.restore()).collect()
    }

    /// Newest first. One that may still be refused is not listed yet.
    pub fn list(&self, caller: &Caller, scope: Scope<'_>) -> Vec<Restore> {
        let jobs = self.jobs.borrow();
        let own = jobs.values().filter(|job| job.is_within(scope) && job.admission.borrow().is_some());

        let mut restores = Vec::from_iter(own.map(|job| view(job.restore(), caller.rights.is_admin)));
        restores.sort_by_key(|restore| Reverse(restore.created_at));
        restores
    }

    pub fn show(&self, caller: &Caller, id: &str) -> Result<Restore, Fault> {
        let job = self.jobs.borrow().get(id).filter(|job| job.is_within(caller.scope())).cloned();
        let job = job.ok_or_else(|| Fault::not_found("The restore could not be found."))?;
        Ok(view(job.restore(), caller.rights.is_admin))
    }

    async fn forget_expired(&self) {
        let expired = restores::expired(&Vec::from_iter(&self.all()), now());
        let changes = expired.iter().map(|id| (format!("{PREFIX}{id}"), None)).collect();
        if !expired.is_empty() && self.context.cluster.change(&changes).await.is_ok() {
            self.jobs.borrow_mut().retain(|id, _| !expired.contains(id));
        }
    }

    fn admit(&self, id: String, order: Order) -> Result<Rc<Job>, Fault> {
        let record = new_record(id.clone(), &order)?;
        let new = &record.restore;
        let known = self.all();

        let is_rival =
            |other: &Restore| other.status == RestoreStatus::Running && other.item_id == new.item_id;
        if new.mode == Mode::InPlace && known.iter().any(is_rival) {
            return Err(Fault::conflict(format!("This {} is being restored already.", new.kind.as_str())));
        }
        restores::admit(&Vec::from_iter(&known), new, order.caller.rights.is_admin)
            .map_err(|limit| Fault::new(429, limit.to_string()))?;

        let job = Rc::new(Job::new(self.context.clone(), record, None));
        self.jobs.borrow_mut().insert(id.clone(), job.clone());

        // It goes on if the client leaves.
        let jobs = self.jobs.clone();
        let running = job.clone();
        spawn_local(async move {
            running.run(order).await;
            if !running.is_stored().await {
                jobs.borrow_mut().remove(&id);
            }
        });
        Ok(job)
    }

    /// Begins a restore of the part of a backup that the caller may see.
    pub async fn start(
        &self,
        caller: Caller,
        http: &http_core::Request,
        request: NewRestore,
        backup: Backup,
    ) -> Result<Restore, Fault> {
        self.forget_expired().await;

        let id = restore_id(&caller, http);
        let is_admin = caller.rights.is_admin;
        let repeated = self.jobs.borrow().get(&id).cloned();
        let job = match repeated {
            Some(job) => job,
            None => self.admit(id, Order { caller, request: complete(request, &backup)?, backup })?,
        };

        let mut admission = job.admission.subscribe();
        drop(timeout(ADMISSION_WAIT, admission.wait_for(Option::is_some)).await);
        if admission.borrow().is_none() {
            job.acknowledge()
                .await
                .map_err(|_| Fault::busy("The monitors do not answer. The restore may still begin."))?;
        }
        admission.borrow().clone().transpose()?;

        Ok(view(job.restore(), is_admin))
    }
}
