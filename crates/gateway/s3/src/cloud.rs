//! The link to a cloud: the gateways' user and endpoints there, and their requests to its identity service.

use crate::session::{CA_SECRET, Session};
use anyhow::{Context, ensure};
use cloud_client::{Api, Login};
use http::Client;
use http_core::Answer;
use s3_core::{CLOUD_SECRET, CloudLink, SWIFT_ROOT, Transport};
use s3_store::LocalFuture;
use serde_json::{Value, json};
use std::cell::RefCell;
use std::io;
use std::path::Path;
use std::time::Duration;
use tls::client_files::{FINGERPRINT_VARIABLE, variable};

const USER: &str = "loligo-s3";
const TIMEOUT: Duration = Duration::from_secs(10);

/// Keeps its connections while the link stays the same.
#[derive(Default)]
pub(crate) struct Connections(RefCell<Option<(CloudLink, Client)>>);

impl Connections {
    fn client(&self, link: &CloudLink) -> Option<Client> {
        let mut kept = self.0.borrow_mut();
        if kept.as_ref().is_none_or(|(of, _)| of != link) {
            let client = Client::new(&link.url, TIMEOUT)?.keeping_connections();
            *kept = Some((
                link.clone(),
                link.ca.as_ref().map_or(Some(client.clone()), |ca| Some(client.pinned(ca.parse().ok()?)))?,
            ));
        }
        kept.as_ref().map(|(_, client)| client.clone())
    }
}

impl Transport for Connections {
    fn ask<'a>(
        &'a self,
        link: &'a CloudLink,
        path: &'a str,
        headers: &'a [(&'a str, &'a str)],
        body: &'a Value,
    ) -> LocalFuture<'a, io::Result<Answer>> {
        Box::pin(async move {
            let (method, body) =
                if body.is_null() { ("GET", String::new()) } else { ("POST", body.to_string()) };
            let headers = [headers, &[("content-type", "application/json")]].concat();
            self.client(link)
                .ok_or(io::ErrorKind::InvalidInput)?
                .ask(method, path, &headers, body.into())
                .await
        })
    }
}

/// The id of the first thing that a query finds, after it was given these fields; or that of a new one.
async fn ensure_one(api: &Api, kind: &str, query: &str, fields: Value) -> anyhow::Result<String> {
    let path = format!("/identity/v3/{kind}s");
    let found = api.get(&format!("{path}?{query}")).await?[format!("{kind}s")][0].clone();
    let has_fields = fields.as_object().into_iter().flatten().all(|(name, value)| found[name] == *value);
    let stored = match found["id"].as_str() {
        Some(_) if has_fields => found,
        Some(id) => api.ask("PATCH", &format!("{path}/{id}"), json!({kind: fields})).await?[kind].take(),
        None => api.ask("POST", &path, json!({kind: fields})).await?[kind].take(),
    };
    Ok(stored["id"].as_str().with_context(|| format!("the cloud's {kind} has no id"))?.to_owned())
}

impl Session {
    /// Gives the gateways a user in a cloud, and puts their endpoint into its catalog.
    pub async fn join_cloud(&self, openrc: &Path, endpoint: &str) -> anyhow::Result<()> {
        let endpoint = endpoint.trim_end_matches('/');
        let is_url = ["http://", "https://"].iter().any(|scheme| {
            endpoint.strip_prefix(scheme).is_some_and(|host| !host.is_empty() && !host.contains('/'))
        });
        ensure!(is_url, "the endpoint {endpoint:?} is not https://HOST:PORT");
        let (login, text) = (Login::read(openrc)?, std::fs::read_to_string(openrc)?);
        let (api, ca) = (
            login.open().await?,
            variable(&text, FINGERPRINT_VARIABLE).filter(|_| login.is_tls()).map(str::to_owned),
        );
        let old: Option<CloudLink> =
            self.secret(CLOUD_SECRET).await?.map(serde_json::from_value).transpose()?;

        let project = ensure_one(
            &api,
            "project",
            "name=service&domain_id=default",
            json!({"name": "service", "domain_id": "default"}),
        )
        .await?;
        let role = ensure_one(&api, "role", "name=service", json!({"name": "service"})).await?;
        let (query, mut fields) = (
            format!("name={USER}&domain_id=default"),
            json!({"name": USER, "domain_id": "default", "enabled": true}),
        );
        let user = ensure_one(&api, "user", &query, fields.clone()).await?;
        let kept = old.as_ref().filter(|old| old.user == user).map(|old| old.password.clone());
        let password = kept.clone().unwrap_or_else(|| {
            format!("S3-{:x}-{:x}", runtime::System::random_u64(), runtime::System::random_u64())
        });
        let link =
            CloudLink { url: format!("http://{}/identity", login.server()?.1), ca, user, password, project };
        api.ask(
            "PUT",
            &format!("/identity/v3/projects/{}/users/{}/roles/{role}", link.project, link.user),
            json!({}),
        )
        .await?;
        if Connections::default().ask(&link, "/v3/auth/tokens?nocatalog", &[], &link.login()).await?.status
            == 401
        {
            let exempt = [
                "ignore_password_expiry",
                "ignore_change_password_upon_first_use",
                "ignore_lockout_failure_attempts",
            ];
            (fields["password"], fields["options"]) =
                (link.password.as_str().into(), exempt.map(|name| (name, true)).into_iter().collect());
            ensure_one(&api, "user", &query, fields).await?;
        }
        if old.as_ref() != Some(&link) {
            let sealed = self.master.seal(&self.rados, CLOUD_SECRET, &serde_json::to_string(&link)?);
            self.configure(|config| {
                config.secrets.insert(CLOUD_SECRET.to_owned(), sealed.clone());
                Ok(())
            })
            .await?;
        }

        let region = api.get("/identity/v3/endpoints").await?["endpoints"][0]["region_id"].clone();
        let own_ca = self.secret(CA_SECRET).await?.unwrap_or_default()["fingerprint"].take();
        let swift = format!("{endpoint}{SWIFT_ROOT}AUTH_$(project_id)s");
        for (kind, name, url) in [("s3", "s3", endpoint), ("object-store", "swift", &swift)] {
            let service = ensure_one(
                &api,
                "service",
                &format!("type={kind}"),
                json!({"type": kind, "name": name, "ca_sha256": own_ca}),
            )
            .await?;
            for interface in ["public", "internal"] {
                let fields =
                    json!({"service_id": service, "interface": interface, "region_id": region, "url": url});
                ensure_one(&api, "endpoint", &format!("service_id={service}&interface={interface}"), fields)
                    .await?;
            }
        }
        Ok(())
    }
}
