//! The stewards' first step with a cloud, which `up` and `deploy` take once it runs.

use crate::accounts::{Account, find_user};
use crate::{Cluster, check, cloud};
use anyhow::Context;
use cloud_client::{Api, Auth, Error, Openrc};
use runtime::say;
use std::path::Path;
use steward_core::CloudLink;

/// Of the stewards' user, and of its application credential. The cloud knows it, too.
const NAME: &str = "loligo-steward";

/// False also for a link of release 0.5, whose credential belongs to an administrator.
async fn has_own_login(admin: &Api, link: &CloudLink) -> anyhow::Result<bool> {
    let Some(user) = find_user(admin, NAME).await? else { return Ok(false) };

    // A new login ends the runs under way, so a failure that may pass is no reason for one.
    let auth = Auth::application_credential(&link.id, &link.secret);
    match cloud::open(admin.server(), link.ca.as_deref(), auth).await {
        Ok(session) => Ok(session.user == user.id),
        Err(error) if matches!(error.downcast_ref(), Some(Error::LoginRefused(400..500))) => Ok(false),
        Err(error) => Err(error),
    }
}

async fn delete_credentials(session: &Api) -> anyhow::Result<()> {
    for credential in session.application_credentials(NAME).await? {
        session.delete_application_credential(&credential.id).await?;
    }
    Ok(())
}

/// Deletes the administrator's credential that release 0.5 has made for the stewards. A run that has logged
/// in with it would fail, so it stays while one may be under way.
async fn retire_former_login(cluster: &Cluster, admin: &Api, is_just_replaced: bool) -> anyhow::Result<()> {
    if admin.application_credentials(NAME).await?.is_empty() {
        return Ok(());
    }

    // The monitors know nothing of a command that runs, so the join that replaces the link never deletes it.
    let is_running = cluster.settings().await?.1.runs.values().any(|runs| runs.running.is_some());
    if is_just_replaced || is_running {
        say::aside(&format!(
            "the administrator's application credential {NAME} stays for backups that are under way. When \
             those have ended, repeat this command to delete it"
        ));
        return Ok(());
    }
    delete_credentials(admin).await
}

/// Gives the stewards a user of their own at the cloud of an `openrc`, unless theirs works. `records_key` is
/// what `loligo cloud records-key` prints.
pub async fn join_cloud(cluster: &Cluster, openrc: &Path, records_key: &str) -> anyhow::Result<()> {
    let login = Openrc::read(openrc)?;
    let admin = login.open().await?;
    let old = cluster.settings().await?.0.cloud;

    let mut nodes = vec![admin.server().to_owned()];
    nodes.extend(admin.health().await?.nodes.into_iter().filter(|node| node != admin.server()));
    let (id, secret) = old.clone().map(|old| (old.id, old.secret)).unwrap_or_default();
    let mut link = CloudLink {
        nodes,
        ca: login.ca().map(str::to_owned),
        id,
        secret,
        records_key: records_key.trim().into(),
    };

    if old.is_none() || !has_own_login(&admin, &link).await? {
        let description = "Health, snapshots and backups";
        let account = Account { name: NAME, description, project: &admin.project, role: "admin" };
        let own = account.open(&admin, login.ca()).await.context("cannot make the steward's user")?;

        delete_credentials(&own).await?;
        let credential = own.create_application_credential(NAME, description).await?;
        link.id = credential.id.to_string();
        link.secret = credential.secret.context("the cloud has made a credential without a secret")?;
    }

    if old.as_ref() != Some(&link) {
        cluster.set(CloudLink::NAME, &link).await?;
    }
    let is_replaced = old.is_some_and(|old| old.id != link.id);
    if let Err(error) = retire_former_login(cluster, &admin, is_replaced).await {
        say::aside(&format!("the administrator keeps the unused application credential {NAME}: {error:#}"));
    }

    if let Err(error) = check::withdraw_lost_after_restore(cluster, &admin).await {
        say::aside(&format!(
            "records without data are still listed: {error:#}. Run `loligo backup check --mend`"
        ));
    }
    Ok(())
}
