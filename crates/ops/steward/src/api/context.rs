//! [`Context`]: the sessions and settings that the API's parts share. [`Caller`]: who has sent a request.

use crate::restore::hold::Hold;
use crate::{Cluster, ClusterArgs, cloud, jobs};
use anyhow::Context as _;
use backup::{Backup, Repository};
use backup_api::Timestamp;
use cloud_api::compute::operator::BackupRights;
use cloud_client::{Api, Error};
use http_core::Fault;
use levels::{Level, StorageLevel};
use serde_json::json;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::rc::Rc;
use steward_core::catalog::Scope;
use steward_core::{CloudLink, Runs, StoreSettings};
use tokio::sync::{Mutex, watch};

/// What the leader's loop hands over.
#[derive(Clone, PartialEq, Eq)]
pub struct Inputs {
    pub cloud: CloudLink,
    pub stores: BTreeMap<String, StoreSettings>,
    /// When one ends, its store has changed.
    pub runs: BTreeMap<String, Runs>,
}

pub struct Context {
    pub cluster_args: ClusterArgs,
    pub cluster: Cluster,
    /// The steward's folder.
    pub dir: PathBuf,
    inputs: watch::Receiver<Inputs>,
    /// The steward's session at one of the cloud's nodes, with the link that it was opened by.
    session: Mutex<Option<(CloudLink, Rc<Api>)>>,
}

pub struct Caller {
    pub rights: BackupRights,
    /// A session with the caller's token.
    pub api: Api,
}

pub fn now() -> Timestamp {
    Timestamp::from_second(backup::now()).unwrap_or_default()
}

impl Caller {
    /// All that the caller may see.
    pub fn scope(&self) -> Scope<'_> {
        if self.rights.is_admin { Scope::All } else { Scope::Project(&self.api.project) }
    }

    /// For all but lists.
    pub fn check_member(&self) -> Result<(), Fault> {
        if self.rights.may_restore {
            return Ok(());
        }
        Err(Fault::forbidden("A reader may only list backups. All else needs the role member."))
    }
}

impl Context {
    pub fn new(
        cluster_args: ClusterArgs,
        cluster: Cluster,
        dir: PathBuf,
        inputs: watch::Receiver<Inputs>,
    ) -> Context {
        Context { cluster_args, cluster, dir, inputs, session: Mutex::new(None) }
    }

    pub fn stores(&self) -> BTreeMap<String, StoreSettings> {
        self.inputs.borrow().stores.clone()
    }

    pub async fn open_store(&self, settings: &StoreSettings) -> anyhow::Result<Repository> {
        Repository::open(jobs::store(settings, &self.dir)?, &settings.key).await
    }

    /// A listed backup, in a repository of its own. `None` if it was removed since.
    pub async fn open_backup(
        &self,
        listed: &backup_api::Backup,
    ) -> anyhow::Result<Option<(Repository, Backup)>> {
        let settings = self.stores().remove(&listed.store).context("its store is removed")?;
        let repository = self.open_store(&settings).await?;
        let backup = repository.backup(listed.id.parse()?).await?;
        Ok(backup.map(|backup| (repository, backup)))
    }

    /// The steward's own session.
    pub async fn admin(&self) -> anyhow::Result<Rc<Api>> {
        let link = self.inputs.borrow().cloud.clone();
        let mut session = self.session.lock().await;
        if let Some((_, api)) = session.as_ref().filter(|(opened_by, _)| *opened_by == link) {
            return Ok(api.clone());
        }

        let api = Rc::new(cloud::log_in(Some(&link)).await?);
        *session = Some((link, api.clone()));
        Ok(api)
    }

    /// Does work with that session. If the work fails, the next session may be at another node.
    pub async fn as_admin<T>(&self, work: impl AsyncFnOnce(&Api) -> anyhow::Result<T>) -> anyhow::Result<T> {
        let result = work(&*self.admin().await?).await;
        if result.is_err() {
            self.session.lock().await.take();
        }
        result
    }

    /// Restores need the cloud's hold, and a key that release 0.4 does not know.
    pub async fn is_finalized(&self) -> anyhow::Result<bool> {
        let status = self.cluster.json(json!({"prefix": "format-level status"})).await?;
        if serde_json::from_value::<levels::Status>(status)?.in_use < StorageLevel::V4.number() {
            return Ok(false);
        }
        self.as_admin(async |api| Hold::is_offered(api).await).await
    }

    /// The inner error is the cloud's verdict on the token.
    async fn ask_rights(&self, token: &str) -> anyhow::Result<Result<Caller, Error>> {
        let ask = async |admin: &Api| {
            let mut api = admin.for_token(token);
            match api.backup_rights().await {
                Ok(rights) => {
                    api.project = rights.project_id.clone().unwrap_or_default().into();
                    Ok(Ok(Caller { rights, api }))
                }
                Err(refusal) if refusal.status().is_some_and(|status| status < 500) => Ok(Err(refusal)),
                Err(error) => Err(error.into()),
            }
        };
        self.as_admin(ask).await
    }

    pub async fn authenticate(&self, token: Option<&str>) -> Result<Caller, Fault> {
        let token = token.filter(|token| !token.is_empty()).ok_or_else(Fault::unauthorized)?;
        let verdict = match self.ask_rights(token).await {
            // The node of the session may have failed alone.
            Err(_) => self.ask_rights(token).await,
            verdict => verdict,
        };

        let caller =
            verdict.map_err(|_| Fault::busy("The steward does not reach the cloud. Ask again later."))??;
        if caller.rights.project_id.is_none() && !caller.rights.is_admin {
            return Err(Fault::forbidden("The token is for no project."));
        }
        Ok(caller)
    }
}
