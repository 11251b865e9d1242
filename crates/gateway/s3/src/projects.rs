//! The cloud's projects, as the gateways' user there sees them, and `loligo s3 deleted-projects`.

use crate::cloud::Connections;
use crate::session::Session;
use anyhow::Context;
use cloud_api::identity::Project;
use cmdline::Output;
use runtime::say;
use s3_core::deleted_projects::{self, Fate, Projects};
use s3_core::{CLOUD_SECRET, CloudError, CloudLink, Code, Error};
use s3_store::records::{BUCKETS_DEFAULT, User};
use s3_store::{DAY_MS, LocalFuture};
use serde_json::json;
use std::rc::Rc;
use std::time::Duration;

/// Between two looks at whose turn it is.
const POLL: Duration = Duration::from_secs(60);

struct Cloud {
    link: CloudLink,
    connections: Connections,
}

fn unavailable(cause: impl std::fmt::Display) -> Error {
    Error::new(Code::ServiceUnavailable, format!("The cloud does not show its projects: {cause:#}."))
}

impl Cloud {
    /// `None` if the gateways have joined no cloud.
    async fn of(session: &Session) -> anyhow::Result<Option<Cloud>> {
        session.store.registry.refresh().await?;
        let Some(link) = session.secret(CLOUD_SECRET).await? else { return Ok(None) };
        Ok(Some(Cloud { link: serde_json::from_value(link)?, connections: Connections::default() }))
    }
}

impl Projects for Cloud {
    fn name<'a>(&'a self, id: &'a str) -> LocalFuture<'a, s3_core::Result<Option<String>>> {
        Box::pin(async move {
            let api = self.connections.session(&self.link).map_err(|error| match error {
                CloudError::Refused(status) => unavailable(status),
                CloudError::Unavailable(reason) => unavailable(reason),
            })?;

            let name = match api.show::<Project>(&id.into()).await {
                Ok(project) => Ok(Some(project.name)),
                // Any other server at that address would say 404, too. Only the cloud has our own project.
                Err(error) if error.status() == Some(404) => {
                    api.show::<Project>(&self.link.project.as_str().into()).await.map(|_| None)
                }
                Err(error) => Err(error),
            };
            name.map_err(|error| unavailable(anyhow::Error::new(error)))
        })
    }
}

/// Makes the user of a project that has sent no request yet. Any other id is left alone.
pub async fn enroll(session: &Session, id: &str) -> anyhow::Result<()> {
    if session.store.user(id).await == Err(s3_store::Error::NoSuchUser)
        && let Some(cloud) = Cloud::of(session).await?
        && let Some(display_name) = cloud.name(id).await.with_context(|| format!("S3 has no user {id}"))?
    {
        let id = id.to_owned();
        let user =
            User { id, display_name, is_project: true, max_buckets: BUCKETS_DEFAULT, ..User::default() };
        session.store.import_user(&user, None).await?;
    }
    Ok(())
}

async fn take_turn(session: &Session) -> anyhow::Result<()> {
    let Session { store, master, .. } = session;
    let Some(cloud) = Cloud::of(session).await? else { return Ok(()) };

    if store.claim("review projects", store.tuning.sweep).await? {
        deleted_projects::review(store, &cloud).await?;
    }
    if store.claim("purge projects", store.tuning.lifecycle).await? {
        deleted_projects::purge(store, master, &cloud).await?;
    }
    Ok(())
}

/// Looks after deleted projects, in turns with the other gateways.
pub async fn watch(session: Rc<Session>) {
    loop {
        if let Err(e) = take_turn(&session).await {
            tracing::warn!("deleted projects: {e:#}");
        }
        tokio::time::sleep(POLL).await;
    }
}

/// Runs `loligo s3 deleted-projects`.
pub async fn report(session: &Session, output: Output) -> anyhow::Result<()> {
    let store = &session.store;
    let cloud = Cloud::of(session).await?.context("S3 has joined no cloud")?;

    let mut all = Vec::new();
    for Fate { user, buckets, purge_at } in deleted_projects::review(store, &cloud).await? {
        let bytes = store.usage_of(&user.id).await?.bytes;
        let days = purge_at.map(|time| time.saturating_sub(store.now()).div_ceil(DAY_MS));

        let state = if user.is_suspended { "closed" } else { "open" };
        let fate = days.map_or("kept".to_owned(), |days| format!("purged in {days} days"));
        let name = user.display_name.escape_debug();
        output.line(&format!(
            "{} ({name}): {} buckets, {bytes} bytes, {state}, {fate}",
            user.id,
            buckets.len()
        ))?;
        all.push(json!({
            "id": user.id, "name": user.display_name, "buckets": buckets, "bytes": bytes,
            "closed": user.is_suspended, "purged_in_days": days,
        }));
    }

    if all.is_empty() && !output.json {
        say::line("S3 has nothing of a deleted project.")?;
    }
    output.document(&all)
}
