//! [`Directories`]: the domains' LDAP directories, as a member works with them.
//!
//! The leader reads each one periodically, and commits the differences. Any member checks a login at the
//! directory, and first commits what has changed about that user. `ldap-core` decides what is asked, and
//! `cloud_identity::mirror` what the answers change.

pub mod cli;
mod connection;
mod servers;
mod thread;

use crate::random::random;
use crate::requests::Requests;
use anyhow::{Context, anyhow, bail, ensure};
use cloud_core::CloudEvent;
use cloud_core::identity::mirror::{
    DirectoryAction, DirectoryChange, Mirror, Update, check_level, domain_like, version,
};
use cloud_core::identity::{Directory, DirectoryLogin, DirectoryVerdict, MirroredKind, Tables};
use cloud_core::members::Command;
use data_encoding::HEXLOWER;
use ldap_core::{Listing, Options, Settings};
use runtime::spawn_local;
use serde::{Deserialize, Serialize};
use servers::Servers;
use sha2::{Digest, Sha256};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::rc::Rc;
use std::time::Duration;
use tokio::task::{JoinHandle, yield_now};
use tokio::time::sleep;

/// The leader follows new settings after so long.
const SETTINGS_POLL: Duration = Duration::from_millis(500);
/// The rows that one commit changes, about. Other requests wait for no more.
const BATCH_ROWS: usize = 1000;
/// The users that are compared before other requests get their turn.
const COMPARED_AT_ONCE: usize = 200;
/// A report names so many entries that were left out.
const SKIPPED_SHOWN: usize = 10;
const DOMAIN_NAME_CHARS_MAX: usize = 64;

/// A request of `loligo cloud directory`. Domains are given by name. Each gives a [`Report`] for each
/// directory that it leaves.
#[derive(Serialize, Deserialize, Debug)]
pub enum Operation {
    List,
    Apply(String, Options),
    Sync(String),
    Remove(String),
}

#[derive(Serialize, Deserialize, Debug)]
pub struct Report {
    pub domain: String,
    pub users: usize,
    pub groups: usize,
    pub servers: Vec<String>,
    /// Of its options but the password. `deploy apply` tells a change by it.
    #[serde(default)]
    pub digest: String,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

fn digest(options: &Options) -> String {
    let mut hash = Sha256::new();
    for (key, value) in options.0.iter().filter(|(key, _)| *key != ldap_core::PASSWORD) {
        hash.update(format!("{key}={value}\n"));
    }
    HEXLOWER.encode(&hash.finalize()[..8])
}

/// What a read that has succeeded has to say.
#[derive(Default)]
struct Findings {
    /// The errors of servers.
    down: Vec<String>,
    /// Why entries were left out.
    skipped: Vec<String>,
}

pub struct Directories {
    requests: Rc<Requests>,
    /// By domain, each with the settings that it was made of.
    servers: RefCell<BTreeMap<String, (Options, Rc<Servers>)>>,
}

fn rows(update: &Update) -> usize {
    match update {
        Update::User { new: Some(user), .. } => 2 + user.groups.len(),
        Update::User { .. } | Update::Group { .. } => 2,
    }
}

fn skipped(mirror: Mirror<'_>, listing: &Listing) -> Vec<String> {
    // (Only those that are not here can be shadowed, which spares most of the work.)
    let is_new =
        |kind, id: &str| mirror.all.mirror_of(mirror.domain, kind, id).is_none_or(|old| old.is_removed);
    let users = listing.users.values().filter(|user| is_new(MirroredKind::User, &user.id));
    let users = users.filter(|user| mirror.shadows_user(user)).map(|user| ("user", &user.name));
    let groups = listing.groups.values().filter(|group| mirror.shadows_group(group));
    let shadowed = users.chain(groups.map(|group| ("group", &group.name)));
    let shadowed =
        shadowed.map(|(kind, name)| format!("the {kind} {name} has the name or id of a local one"));

    let mut causes = listing.skipped.iter().cloned().chain(shadowed);
    let shown = causes.by_ref().take(SKIPPED_SHOWN);
    let mut lines =
        Vec::from_iter(shown.map(|cause| format!("left out: {}", cause.replace(char::is_control, " "))));
    lines.extend(Some(causes.count()).filter(|more| *more > 0).map(|more| format!("left out: {more} more")));
    lines
}

impl Directories {
    pub fn new(requests: Rc<Requests>) -> Rc<Directories> {
        Rc::new(Directories { requests, servers: RefCell::default() })
    }

    /// A copy of the committed records, which costs nothing.
    fn tables(&self) -> Tables {
        self.requests.raft_group.machine().state().identity.clone()
    }

    fn servers_of(&self, domain: &str, options: &Options) -> anyhow::Result<Rc<Servers>> {
        let mut all = self.servers.borrow_mut();
        if all.get(domain).is_none_or(|(known, _)| known != options) {
            let servers = Servers::new(Settings::parse(options, domain)?);
            all.insert(domain.to_owned(), (options.clone(), Rc::new(servers)));
        }
        Ok(all[domain].1.clone())
    }

    async fn commit(&self, domain: &str, action: DirectoryAction) -> anyhow::Result<()> {
        let command = Command::Directory(DirectoryChange { domain: domain.to_owned(), action });
        self.requests.command(&command).await.map_err(|fault| anyhow!(fault.message))?;
        self.requests.catch_up().await
    }

    async fn commit_updates(&self, directory: &Directory, updates: Vec<Update>) -> anyhow::Result<()> {
        if updates.is_empty() {
            return Ok(());
        }
        self.commit(&directory.domain, DirectoryAction::Mirror { version: version(directory), updates }).await
    }

    /// Commits what the listing has changed. `before` are the records from before its read began.
    async fn mirror(&self, directory: &Directory, before: &Tables, listing: &Listing) -> anyhow::Result<()> {
        let mirror = Mirror { all: before, domain: &directory.domain };
        let mut batch = Vec::new();
        let mut batch_rows = 0;
        let mut changed = 0;
        for (compared, update) in mirror.updates(listing).enumerate() {
            if let Some(update) = update {
                batch_rows += rows(&update);
                changed += 1;
                batch.push(update);
            }

            if batch_rows >= BATCH_ROWS {
                self.commit_updates(directory, std::mem::take(&mut batch)).await?;
                batch_rows = 0;
            } else if compared.is_multiple_of(COMPARED_AT_ONCE) {
                yield_now().await;
            }
        }

        self.commit_updates(directory, batch).await?;
        if changed > 0 {
            tracing::info!("{changed} users or groups have changed in the directory of {}", directory.domain);
        }
        Ok(())
    }

    /// Reads a domain's directory, and commits the differences. For one that leaves, it ends the removal.
    async fn sync(&self, domain: &str) -> anyhow::Result<Findings> {
        self.requests.catch_up().await?;
        let before = self.tables();
        let Some(directory) = before.directories.get(domain) else { return Ok(Findings::default()) };
        if directory.is_leaving {
            self.servers.borrow_mut().remove(domain);
            self.mirror(directory, &before, &Listing::default()).await?;
            self.commit(domain, DirectoryAction::Forget).await?;
            return Ok(Findings::default());
        }

        let servers = self.servers_of(domain, &directory.options)?;
        let (listing, down) = servers.read_all().await.map_err(anyhow::Error::msg)?;
        self.mirror(directory, &before, &listing).await?;
        Ok(Findings { down, skipped: skipped(Mirror { all: &self.tables(), domain }, &listing) })
    }

    async fn try_login(&self, login: DirectoryLogin) -> anyhow::Result<DirectoryVerdict> {
        let DirectoryLogin { domain, name, password } = login;
        let before = self.tables();
        let Some(directory) = before.directories.get(&domain) else { return Ok(DirectoryVerdict::Refused) };

        let servers = self.servers_of(&domain, &directory.options)?;
        let Some(user) = servers.log_in(name, password).await.map_err(anyhow::Error::msg)? else {
            return Ok(DirectoryVerdict::Refused);
        };

        let id = user.id.clone();
        let update = Mirror { all: &before, domain: &domain }.after_login(user);
        self.commit_updates(directory, Vec::from_iter(update)).await?;
        Ok(DirectoryVerdict::Accepted(id))
    }

    pub async fn log_in(&self, login: DirectoryLogin) -> DirectoryVerdict {
        let domain = login.domain.clone();
        self.try_login(login).await.unwrap_or_else(|e| {
            tracing::warn!("a login fails at the directory of {domain}: {e:#}");
            DirectoryVerdict::Unavailable
        })
    }

    /// Syncs one directory again and again, and tells the machine how that goes.
    async fn follow(self: Rc<Self>, directory: Directory) {
        let domain = &directory.domain;
        let servers = self.servers_of(domain, &directory.options).ok().filter(|_| !directory.is_leaving);
        let interval = servers.map_or(SETTINGS_POLL, |servers| servers.settings.sync_interval);

        let mut logged = Vec::new();
        loop {
            let (fault, skipped) = match self.sync(domain).await {
                Ok(Findings { down, skipped }) if down.is_empty() => (None, skipped),
                Ok(Findings { down, skipped }) => {
                    (Some(format!("has a server down: {}", down.join("; "))), skipped)
                }
                Err(e) => (Some(format!("cannot be read: {e:#}")), Vec::new()),
            };

            let lines = Vec::from_iter(fault.iter().cloned().chain(skipped));
            for line in lines.iter().filter(|line| !logged.contains(*line)) {
                tracing::warn!("the directory of {domain}: {line}");
            }
            logged = lines;

            self.requests.event(CloudEvent::Directory(domain.clone(), fault));
            sleep(interval).await;
        }
    }

    /// Follows each directory while this member leads.
    pub async fn watch(self: Rc<Self>) -> Infallible {
        let mut followers: Vec<(Directory, JoinHandle<()>)> = Vec::new();
        loop {
            let all = self.tables().directories;
            let leads = self.requests.raft_group.info().leads;
            let is_outdated = |(directory, _): &mut (Directory, _)| {
                !leads || all.get(&directory.domain) != Some(&*directory)
            };
            for (directory, task) in followers.extract_if(.., is_outdated) {
                task.abort();
                self.requests.event(CloudEvent::Directory(directory.domain, None));
            }

            for directory in all.iter().filter(|_| leads) {
                if followers.iter().all(|(known, _)| known.domain != directory.domain) {
                    followers.push((directory.clone(), spawn_local(self.clone().follow(directory.clone()))));
                }
            }

            sleep(SETTINGS_POLL).await;
        }
    }

    /// Stores settings only after they have read the whole directory.
    async fn apply(&self, name: &str, options: Options) -> anyhow::Result<Findings> {
        let is_name = !name.trim().is_empty() && name.chars().count() <= DOMAIN_NAME_CHARS_MAX;
        ensure!(is_name, "a domain's name has 1 to {DOMAIN_NAME_CHARS_MAX} characters");
        check_level(self.requests.raft_group.machine().state()).map_err(|fault| anyhow!(fault.message))?;

        let before = self.tables();
        if let (None, Some(other)) = (before.domain_named(name), domain_like(&before, name)) {
            bail!("there is no domain {name}, but one named {other}: write that, or choose another name");
        }

        let new_id = || HEXLOWER.encode(&random()[..16]);
        let domain = before.domain_named(name).map_or_else(new_id, str::to_owned);
        let directory = Directory { domain: domain.clone(), options: options.clone(), is_leaving: false };

        // `deploy apply` must also work while the directory is down.
        if before.directories.get(&domain) == Some(&directory) {
            return Ok(Findings::default());
        }

        let servers = Servers::new(Settings::parse(&options, &domain)?);
        let (listing, down) = servers.read_all().await.map_err(anyhow::Error::msg)?;
        let mirror = Mirror { all: &before, domain: &domain };
        if let Some(count) = mirror.unmatched_users(&listing) {
            bail!(
                "none of the {count} users that the domain has from a directory is found by its id, so all would \
                 lose their roles. Check user_id_attribute, user_tree_dn and backward_compatible_ids"
            );
        }
        if let Some(count) = mirror.unmatched_groups(&listing) {
            bail!("{count} groups would get other ids, and so lose their roles. Check group_id_attribute");
        }

        self.commit(&domain, DirectoryAction::Set { name: name.to_owned(), options }).await?;
        self.mirror(&directory, &self.tables(), &listing).await?;
        Ok(Findings { down, skipped: skipped(Mirror { all: &self.tables(), domain: &domain }, &listing) })
    }

    fn domain_with_directory(&self, name: &str) -> anyhow::Result<String> {
        let all = self.tables();
        let domain = all.domain_named(name).filter(|id| all.directories.get(id).is_some());
        domain.map(str::to_owned).with_context(|| format!("there is no domain {name} with a directory"))
    }

    async fn remove(&self, domain: &str) -> anyhow::Result<Findings> {
        self.commit(domain, DirectoryAction::Leave).await?;
        match self.sync(domain).await {
            // The leader was quicker.
            Err(_) if self.tables().directories.get(domain).is_none() => Ok(Findings::default()),
            result => result,
        }
    }

    pub async fn operate(&self, operation: Operation) -> anyhow::Result<Vec<Report>> {
        self.requests.catch_up().await?;
        let (findings, only) = match operation {
            Operation::List => (Findings::default(), None),
            Operation::Apply(name, options) => (self.apply(&name, options).await?, Some(name)),
            Operation::Sync(name) => (self.sync(&self.domain_with_directory(&name)?).await?, Some(name)),
            Operation::Remove(name) => (self.remove(&self.domain_with_directory(&name)?).await?, Some(name)),
        };

        let all = self.tables();
        let report = |Directory { domain, options, .. }: &Directory| {
            let name = &all.projects.get(domain)?.name;
            let settings = Settings::parse(options, domain).ok()?;
            only.as_ref().is_none_or(|only| only == name).then(|| Report {
                domain: name.clone(),
                users: all.mirrored_in(domain, MirroredKind::User).count(),
                groups: all.mirrored_in(domain, MirroredKind::Group).count(),
                servers: settings.servers.into_iter().map(|address| address.url).collect(),
                digest: digest(options),
                warnings: [findings.down.as_slice(), &findings.skipped].concat(),
            })
        };
        Ok(all.directories.iter().filter_map(report).collect())
    }
}
