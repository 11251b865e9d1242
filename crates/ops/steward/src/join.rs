//! The stewards' first step with a cloud, which `up` and `deploy` take once it runs.

use crate::accounts::{Account, find_user};
use crate::cloud::log_in;
use crate::{Cluster, lost_snapshots};
use anyhow::Context;
use cloud_client::{Api, Openrc};
use runtime::say;
use std::path::Path;
use steward_core::CloudLink;

/// Of the stewards' user, and of its application credential. The cloud knows it, too.
const NAME: &str = "loligo-steward";

/// False also for a link of release 0.5, whose credential belongs to an administrator.
async fn has_own_login(admin: &Api, link: &CloudLink) -> anyhow::Result<bool> {
    let Some(user) = find_user(admin, NAME).await? else { return Ok(false) };
    Ok(log_in(Some(link)).await.is_ok_and(|session| session.user == user.id))
}

async fn delete_credentials(session: &Api) -> anyhow::Result<()> {
    for credential in session.application_credentials(NAME).await? {
        session.delete_application_credential(&credential.id).await?;
    }
    Ok(())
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
    if let Err(error) = delete_credentials(&admin).await {
        say::aside(&format!("the administrator keeps the unused application credential {NAME}: {error:#}"));
    }

    if let Err(error) = lost_snapshots::delete_if_expected(cluster, &admin).await {
        say::aside(&format!("lost snapshots are still listed: {error:#}. Run `loligo backup check --mend`"));
    }
    Ok(())
}
