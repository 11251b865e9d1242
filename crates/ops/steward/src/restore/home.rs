//! [`Deputy`]: an administrator's restore as new returns a server or volume to the project that had it.
//!
//! The cloud creates resources only in a token's project, where an administrator usually has no role. So a
//! temporary member of that project creates them, with the project's quotas and rights.

use super::Restorer;
use super::leftovers::unless_gone;
use super::new::NewOptions;
use super::observer::{Declined, Observer};
use crate::accounts::{Account, find_user};
use crate::contents;
use anyhow::ensure;
use backup::Files;
use cloud_api::identity::Project;
use cloud_client::Api;

/// A temporary user. [`Deputy::dismiss`] deletes it.
pub struct Deputy<'a> {
    admin: &'a Api,
    name: String,
    pub api: Api,
}

/// The project that had the saved server, or the disk with this device. An RBD image has none.
fn saved_project(files: &Files, device: Option<&str>) -> Option<String> {
    let contents = contents::of(files)?;
    let disk = contents.disks.into_iter().find(|disk| Some(disk.device.as_str()) == device);
    Some(disk.and_then(|disk| disk.volume).map_or(contents.project, |volume| volume.project_id))
}

/// A user that stays does no harm, since nobody knows its password.
async fn delete_user(admin: &Api, name: &str, observer: &dyn Observer) {
    let delete = async {
        if let Some(user) = find_user(admin, name).await? {
            admin.delete(&user.id).await?;
        }
        anyhow::Ok(())
    };
    if let Err(error) = delete.await {
        observer.note(&format!("the temporary user {name} stays, and can be deleted: {error:#}"));
    }
}

impl Deputy<'_> {
    pub async fn dismiss(self, observer: &dyn Observer) {
        delete_user(self.admin, &self.name, observer).await;
    }
}

impl Restorer<'_> {
    /// `None` if the user's own session creates the new resources.
    pub async fn appoint_deputy<'a>(
        &self,
        files: &Files,
        options: &NewOptions<'_>,
        admin: &'a Api,
        observer: &dyn Observer,
    ) -> anyhow::Result<Option<Deputy<'a>>> {
        let user = options.api;
        let Some(saved) = saved_project(files, options.device) else { return Ok(None) };
        if saved == user.project.as_str() {
            return Ok(None);
        }

        let rights = user.backup_rights().await?;
        if !rights.is_admin {
            return Ok(None);
        }

        let Some(project) = unless_gone(admin.show::<Project>(&saved.as_str().into()).await)? else {
            observer
                .note(&format!("the cloud has no project {saved}, so the login's project gets the restore"));
            return Ok(None);
        };
        ensure!(project.enabled, Declined::because(format!("its project {} is disabled", project.name)));

        let name = format!("loligo-restore-{:016x}", runtime::System::random_u64());
        let description = format!("Restores a backup for {}", rights.user_name);
        let account =
            Account { name: &name, description: &description, project: &project.id, role: "member" };
        let ca = self.cluster.settings().await?.0.cloud.and_then(|link| link.ca);

        match account.open(admin, ca.as_deref()).await {
            Ok(api) => Ok(Some(Deputy { admin, name, api })),
            Err(error) => {
                delete_user(admin, &name, observer).await;
                Err(error.context(format!("cannot act in the project {}", project.name)))
            }
        }
    }
}
