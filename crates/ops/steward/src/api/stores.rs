//! [`Stores`]: the catalog of all stores' backups, which a task for each store keeps up to date.
//!
//! Requests are answered from memory. A store is listed again after a run, when somebody looks, and now and
//! then. Each backup is read once.

use super::context::{Context, now};
use crate::contents;
use backup::{Backup, Repository};
use backup_api::{Item, StoreStatus, Timestamp};
use backup_core::{Id, Kind};
use futures_util::future::join_all;
use futures_util::{StreamExt, TryStreamExt, stream};
use std::cell::{Cell, RefCell};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;
use steward_core::catalog::{Catalog, Contents};
use steward_core::{LOCAL_STORE, StoreSettings};
use tokio::sync::{Notify, watch};
use tokio::task::AbortHandle;
use tokio::time::{Instant, timeout};

const IDLE_PERIOD: Duration = Duration::from_secs(600);
/// A listing is fresh for so many times as long as it took, within these bounds.
const FRESH_FACTOR: u32 = 20;
const FRESH_MIN: Duration = Duration::from_secs(1);
const FRESH_MAX: Duration = Duration::from_secs(60);
/// A request waits so long for a listing that it has caused. That is enough for a store nearby.
const REQUEST_WAIT: Duration = Duration::from_millis(200);
/// A store counts as unreachable while its listing takes longer.
const SILENCE_MAX: Duration = Duration::from_secs(15);
/// So often the repository is opened anew, and what was unreadable is read again.
const REOPEN_PERIOD: Duration = Duration::from_secs(3600);
const READS_AT_ONCE: usize = 16;

enum Health {
    Ok,
    Reading,
    Failed(String),
}

struct Entry {
    listed: backup_api::Backup,
    /// It orders the backups of one second.
    began: Option<u64>,
}

struct Store {
    name: String,
    settings: StoreSettings,
    /// `None` for a snapshot that is of no server or volume, or cannot be read.
    entries: RefCell<BTreeMap<Id, Option<Entry>>>,
    health: RefCell<Health>,
    listed_at: Cell<Option<Timestamp>>,
    /// Set while the store is asked for its listing.
    asked_at: Cell<Option<Instant>>,
    /// `None` while a pass is under way or due.
    fresh_until: watch::Sender<Option<Instant>>,
    wake: Notify,
    /// That of all stores. It is dropped at each change, and built when it is needed.
    catalog: Rc<RefCell<Option<Rc<Catalog>>>>,
}

fn entry(store: &str, backup: &Backup, contents: Contents) -> Entry {
    let server = (backup.item.kind == Kind::Server).then(|| Item {
        kind: backup_api::Kind::Server,
        id: backup.item.id.clone(),
        name: backup.name().to_owned(),
        project_id: contents.project,
    });

    let listed = backup_api::Backup {
        id: backup.id.to_string(),
        store: store.to_owned(),
        time: backup.snapshot.time,
        schedule: backup.schedule().to_owned(),
        server,
        disks: contents.disks,
    };
    Entry { listed, began: backup.began() }
}

impl Store {
    fn insert(&self, id: Id, entry: Option<Entry>) {
        self.entries.borrow_mut().insert(id, entry);
        self.catalog.take();
    }

    fn set_health(&self, health: Health) {
        // The catalog prefers the copy in a store that answers.
        let was_failed = matches!(self.health.replace(health), Health::Failed(_));
        if was_failed != matches!(*self.health.borrow(), Health::Failed(_)) {
            self.catalog.take();
        }
    }

    /// Reads the snapshots that are new, and gives the backups whose tags do not say what they have.
    async fn read_tags(&self, repository: &Repository, new: Vec<Id>) -> anyhow::Result<Vec<Backup>> {
        let read = async |id| anyhow::Ok((id, repository.backup(id).await?));
        let mut snapshots = stream::iter(new).map(read).buffer_unordered(READS_AT_ONCE);

        let mut untagged = Vec::new();
        while let Some((id, backup)) = snapshots.try_next().await? {
            match backup.filter(|backup| matches!(backup.item.kind, Kind::Server | Kind::Volume)) {
                None => self.insert(id, None),
                Some(backup) => match Contents::from_tags(&backup.snapshot.tags) {
                    Some(contents) => self.insert(id, Some(entry(&self.name, &backup, contents))),
                    None => untagged.push(backup),
                },
            }
        }

        Ok(untagged)
    }

    /// For the backups of release 0.4. It needs the store's lock and its index.
    async fn read_manifests(&self, repository: &Repository, backups: &[Backup]) -> anyhow::Result<()> {
        let read = async |backup| (backup, repository.files(backup).await);
        let mut manifests = stream::iter(backups).map(read).buffer_unordered(READS_AT_ONCE);

        while let Some((backup, files)) = manifests.next().await {
            if let Err(error) = &files {
                // It is the backup that is damaged only if the store still answers.
                repository.snapshot_ids().await?;
                tracing::warn!("backup {} in {} is not listed: {error:#}", backup.id.short(), self.name);
            }

            let contents = files.ok().as_ref().and_then(contents::of);
            self.insert(backup.id, contents.map(|contents| entry(&self.name, backup, contents)));
        }

        Ok(())
    }

    async fn refresh(&self, context: &Context, opened: &mut Option<Repository>) -> anyhow::Result<()> {
        self.asked_at.set(Some(Instant::now()));
        let repository = match opened.take() {
            Some(repository) => repository,
            None => context.open_store(&self.settings).await?,
        };
        let ids = repository.snapshot_ids().await?;
        if ids.is_empty() && !self.entries.borrow().is_empty() {
            // An empty mount point lists nothing, too.
            context.open_store(&self.settings).await?;
        }
        self.asked_at.set(None);
        self.listed_at.set(Some(now()));

        let known = self.entries.borrow().len();
        self.entries.borrow_mut().retain(|id, _| ids.contains(id));
        if self.entries.borrow().len() != known {
            self.catalog.take();
        }

        let new = Vec::from_iter(ids.into_iter().filter(|id| !self.entries.borrow().contains_key(id)));
        if !new.is_empty() {
            self.set_health(Health::Reading);
        }
        let untagged = self.read_tags(&repository, new).await?;
        if !untagged.is_empty() {
            repository.reading(self.read_manifests(&repository, &untagged)).await?;
        }

        *opened = Some(repository);
        Ok(())
    }

    async fn follow(self: Rc<Self>, context: Rc<Context>) {
        let mut repository = None;
        let mut opened_at = Instant::now();
        loop {
            let began = Instant::now();
            if began - opened_at > REOPEN_PERIOD {
                repository = None;
                opened_at = began;
                self.entries.borrow_mut().retain(|_, entry| entry.is_some());
            }

            let refreshed = self.refresh(&context, &mut repository).await;
            self.asked_at.set(None);
            self.set_health(
                refreshed.map_or_else(|error| Health::Failed(format!("{error:#}")), |()| Health::Ok),
            );

            let fresh_for = (began.elapsed() * FRESH_FACTOR).clamp(FRESH_MIN, FRESH_MAX);
            self.fresh_until.send_replace(Some(Instant::now() + fresh_for));
            drop(timeout(IDLE_PERIOD, self.wake.notified()).await);
            self.fresh_until.send_replace(None);
        }
    }

    async fn refresh_if_stale(&self) {
        if self.fresh_until.borrow().is_none_or(|until| until > Instant::now()) {
            return;
        }

        self.fresh_until.send_replace(None);
        self.wake.notify_one();
        let mut fresh_until = self.fresh_until.subscribe();
        drop(timeout(REQUEST_WAIT, fresh_until.wait_for(Option::is_some)).await);
    }

    fn describe(&self) -> backup_api::Store {
        let silence = self.asked_at.get().map_or(Duration::ZERO, |asked_at| asked_at.elapsed());
        let (status, detail) = match &*self.health.borrow() {
            Health::Failed(why) => (StoreStatus::Unreachable, Some(why.clone())),
            _ if silence > SILENCE_MAX => {
                (StoreStatus::Unreachable, Some(format!("it has not answered for {} s", silence.as_secs())))
            }
            Health::Reading => (StoreStatus::Reading, None),
            Health::Ok => (StoreStatus::Ok, None),
        };
        backup_api::Store { name: self.name.clone(), status, listed_at: self.listed_at.get(), detail }
    }
}

pub struct Stores {
    context: Rc<Context>,
    followed: RefCell<BTreeMap<String, (Rc<Store>, AbortHandle)>>,
    catalog: Rc<RefCell<Option<Rc<Catalog>>>>,
}

impl Stores {
    pub fn new(context: Rc<Context>) -> Stores {
        Stores { context, followed: RefCell::default(), catalog: Rc::default() }
    }

    fn all(&self) -> Vec<Rc<Store>> {
        self.followed.borrow().values().map(|(store, _)| store.clone()).collect()
    }

    /// Follows the stores that the cluster has now, and lists each again.
    pub fn follow(&self) {
        let mut wanted = self.context.stores();
        // A steward makes its local store with its first backup.
        wanted.retain(|_, settings| settings.url != LOCAL_STORE || self.context.dir.join("backups").exists());

        let mut followed = self.followed.borrow_mut();
        followed.retain(|name, (store, task)| {
            let is_wanted = wanted.get(name) == Some(&store.settings);
            if is_wanted {
                store.wake.notify_one();
            } else {
                task.abort();
                self.catalog.take();
            }
            is_wanted
        });

        for (name, settings) in wanted {
            followed.entry(name.clone()).or_insert_with(|| {
                let store = Rc::new(Store {
                    name,
                    settings,
                    entries: RefCell::default(),
                    health: RefCell::new(Health::Reading),
                    listed_at: Cell::new(None),
                    asked_at: Cell::new(None),
                    fresh_until: watch::Sender::new(None),
                    wake: Notify::new(),
                    catalog: self.catalog.clone(),
                });
                let task = tokio::task::spawn_local(store.clone().follow(self.context.clone()));
                (store, task.abort_handle())
            });
        }
    }

    pub async fn catalog(&self) -> Rc<Catalog> {
        join_all(self.all().iter().map(|store| store.refresh_if_stale())).await;

        let build = || {
            let mut stores = self.all();
            stores.sort_by_key(|store| matches!(*store.health.borrow(), Health::Failed(_)));

            let mut backups = Vec::new();
            for store in stores {
                let entries = store.entries.borrow();
                backups.extend(entries.values().flatten().map(|entry| (entry.began, entry.listed.clone())));
            }

            backups.sort_by_key(|(began, _)| Reverse(*began));
            Rc::new(Catalog::new(backups.into_iter().map(|(_, listed)| listed).collect()))
        };
        self.catalog.borrow_mut().get_or_insert_with(build).clone()
    }

    /// Only administrators learn why a store is unreachable.
    pub fn describe(&self, is_admin: bool) -> Vec<backup_api::Store> {
        let describe = |store: &Rc<Store>| {
            let whole = store.describe();
            if is_admin { whole } else { backup_api::Store { detail: None, ..whole } }
        };
        self.all().iter().map(describe).collect()
    }
}
