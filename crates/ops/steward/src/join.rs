//! The stewards' first step with a cloud, which `up` and `deploy` take once it runs.

use crate::cloud::log_in;
use crate::{Cluster, lost_snapshots};
use anyhow::Context;
use cloud_client::Openrc;
use runtime::say;
use std::path::Path;
use steward_core::CloudLink;

/// Gives the stewards a login at the cloud of an `openrc`, unless theirs works. `records_key` is what
/// `loligo cloud records-key` prints.
pub async fn join_cloud(cluster: &Cluster, openrc: &Path, records_key: &str) -> anyhow::Result<()> {
    const NAME: &str = "loligo-steward";
    let login = Openrc::read(openrc)?;
    let api = login.open().await?;
    let old = cluster.settings().await?.0.cloud;

    let mut nodes = vec![api.server().to_owned()];
    nodes.extend(api.health().await?.nodes.into_iter().filter(|node| node != api.server()));
    let (id, secret) = old.clone().map(|old| (old.id, old.secret)).unwrap_or_default();
    let mut link = CloudLink {
        nodes,
        ca: login.ca().map(str::to_owned),
        id,
        secret,
        records_key: records_key.trim().into(),
    };

    if old.is_none() || log_in(Some(&link)).await.is_err() {
        for former in api.application_credentials(NAME).await? {
            api.delete_application_credential(&former.id).await?;
        }
        let credential = api.create_application_credential(NAME, "Health, snapshots and backups").await?;
        link.id = credential.id.to_string();
        link.secret = credential.secret.context("the cloud has made a credential without a secret")?;
    }

    if old.as_ref() != Some(&link) {
        cluster.set(CloudLink::NAME, &link).await?;
    }

    if let Err(error) = lost_snapshots::delete_if_expected(cluster, &api).await {
        say::aside(&format!("lost snapshots are still listed: {error:#}. Run `loligo backup check --mend`"));
    }
    Ok(())
}
