//! The link to a cloud: the gateways' user and endpoints there, and their requests to its identity service.

use crate::oidc;
use crate::session::{CA_SECRET, Session};
use anyhow::ensure;
use cloud_api::IdOf;
use cloud_api::identity::credentials::S3Signature;
use cloud_api::identity::{
    Endpoint, EndpointRequest, Project, ProjectRequest, Role, RoleRequest, Service, ServiceRequest, Token,
    User, UserRequest,
};
use cloud_api::object::Object;
use cloud_client::{Api, Auth, Error, Named, Openrc, connect};
use http_core::path_fits;
use s3_core::{
    AccessRules, CLOUD_SECRET, CloudError, CloudLink, CloudResult, CloudUser, SWIFT_ROOT, SignedText,
    Transport,
};
use s3_store::LocalFuture;
use serde_json::Value;
use std::cell::RefCell;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

const USER: &str = "loligo-s3";
/// The name of the user's project, and of its role there.
const SERVICE: &str = "service";
const DOMAIN: &str = "default";
const TIMEOUT: Duration = Duration::from_secs(10);

fn auth(link: &CloudLink) -> Auth {
    Auth::password(Named::Id(&link.user), &link.password).scoped_to(Named::Id(&link.project))
}

/// Keeps its session with the cloud while the link stays the same.
#[derive(Default)]
pub(crate) struct Connections(RefCell<Option<(CloudLink, Rc<Api>)>>);

impl Connections {
    pub(crate) fn session(&self, link: &CloudLink) -> Result<Rc<Api>, CloudError> {
        if let Some((kept_link, api)) = &*self.0.borrow()
            && kept_link == link
        {
            return Ok(api.clone());
        }

        let address = link.url.split('/').nth(2).unwrap_or_default();
        let client = connect(address, link.ca.as_deref(), TIMEOUT);
        let client = client.map_err(|e| CloudError::Unavailable(format!("{e:#}")))?;

        let api = Rc::new(Api::deferred(Rc::new(client.keeping_connections()), auth(link)));
        self.0.replace(Some((link.clone(), api.clone())));
        Ok(api)
    }
}

fn access_rules(token: &Token) -> Option<AccessRules> {
    let rules = token.application_credential.as_ref()?.access_rules.as_ref()?;
    let ours = rules.iter().filter(|rule| rule.service == "object-store");
    let allowed: Vec<_> = ours.map(|rule| (rule.method.clone(), rule.path.clone())).collect();

    Some(Rc::new(move |method, path| {
        let is_method = |named: &str| named == method || (named == "GET" && method == "HEAD");
        allowed.iter().any(|(named, pattern)| is_method(named) && path_fits(pattern, path))
    }))
}

fn cloud_result(result: Result<Token, Error>) -> CloudResult {
    let token = result.map_err(|error| match error {
        Error::Refused { response, .. } => CloudError::Refused(response.status),
        Error::LoginRefused(status) => CloudError::Unavailable(format!(
            "{status} to the gateway's login: run `loligo s3 join-cloud` again"
        )),
        other => CloudError::Unavailable(format!("{:#}", anyhow::Error::new(other))),
    })?;

    Ok(CloudUser {
        access_rules: access_rules(&token),
        id: token.user.id.to_string(),
        is_delegated: token.trust.is_some() || token.application_credential.is_some(),
        project: token.project.as_ref().map(|project| project.id.to_string()),
        project_name: token.project.and_then(|project| project.name).unwrap_or_default(),
        roles: token.roles.into_iter().flatten().map(|role| role.name).collect(),
        signing_key: token.signing_key,
        expires: Some(token.expires_at.as_nanos() / 1_000_000),
    })
}

impl Transport for Connections {
    fn fetch_issuer_keys<'a>(
        &'a self,
        url: &'a str,
        ca: Option<&'a str>,
    ) -> LocalFuture<'a, std::io::Result<String>> {
        Box::pin(
            async move { oidc::fetch(url, ca).await.map_err(|e| std::io::Error::other(format!("{e:#}"))) },
        )
    }

    fn check_signature<'a>(
        &'a self,
        link: &'a CloudLink,
        signed: SignedText<'a>,
    ) -> LocalFuture<'a, CloudResult> {
        Box::pin(async move {
            let api = self.session(link)?;
            let signature = S3Signature {
                access: signed.access.to_owned(),
                token: signed.text,
                signature: signed.signature.to_owned(),
            };
            let result = api.check_s3_signature(&signature, signed.scope).await;
            cloud_result(result)
        })
    }

    fn validate_token<'a>(&'a self, link: &'a CloudLink, token: &'a str) -> LocalFuture<'a, CloudResult> {
        Box::pin(async move {
            let api = self.session(link)?;
            let result = api.validate_subject_token(token).await;
            cloud_result(result)
        })
    }
}

/// Makes the gateways' project, role and user where they are missing, and enables the user.
async fn ensure_account(api: &Api) -> anyhow::Result<(IdOf<Project>, IdOf<User>)> {
    let projects = api.list::<Project>(&[("name", SERVICE), ("domain_id", DOMAIN)]).await?;
    let project = match projects.into_iter().next() {
        Some(project) => project,
        None => {
            let new = ProjectRequest { name: SERVICE.into(), domain_id: DOMAIN.into(), ..Default::default() };
            api.create_project(&new).await?
        }
    };

    let role = match api.list::<Role>(&[("name", SERVICE)]).await?.into_iter().next() {
        Some(role) => role,
        None => api.create_role(&RoleRequest { name: SERVICE.into(), ..Default::default() }).await?,
    };

    let wanted = UserRequest {
        name: USER.into(),
        domain_id: DOMAIN.into(),
        enabled: true.into(),
        ..Default::default()
    };
    let user = match api.list::<User>(&[("name", USER), ("domain_id", DOMAIN)]).await?.into_iter().next() {
        Some(user) => user,
        None => api.create_user(&wanted).await?,
    };
    if !user.enabled {
        api.update_user(&user.id, &wanted).await?;
    }

    api.grant_role(&project.id, &user.id, &role.id).await?;
    Ok((project.id, user.id))
}

/// Makes the gateways' user, with its role. It keeps the password of the `old` link, if that is its own.
async fn ensure_user(login: &Openrc, api: &Api, old: Option<&CloudLink>) -> anyhow::Result<CloudLink> {
    let (project, user) = ensure_account(api).await?;

    let password = match old.filter(|old| old.user == user.as_str()) {
        Some(old) => old.password.clone(),
        None => format!("S3-{:x}-{:x}", runtime::System::random_u64(), runtime::System::random_u64()),
    };
    let link = CloudLink {
        url: format!("http://{}/identity", login.server()?.1),
        ca: login.ca().map(str::to_owned),
        user: user.to_string(),
        password,
        project: project.to_string(),
    };

    // Setting a password ends the tokens of the running gateways, so one that works is left alone.
    match api.for_token("").issue_token(&auth(&link)).await {
        Err(refusal) if refusal.status() == Some(401) => {
            let exemptions = [
                "ignore_password_expiry",
                "ignore_change_password_upon_first_use",
                "ignore_lockout_failure_attempts",
            ];
            let options = Object::from_iter(exemptions.map(|name| (name.to_owned(), true.into())));
            let request = UserRequest {
                password: link.password.as_str().into(),
                options: options.into(),
                ..Default::default()
            };
            api.update_user(&user, &request).await?;
        }
        Ok(_) | Err(Error::Refused { .. }) => {}
        Err(other) => return Err(other.into()),
    }
    Ok(link)
}

/// The first service of this type, with this name and CA; or a new one.
async fn ensure_service(api: &Api, kind: &str, name: &str, ca: &Value) -> anyhow::Result<IdOf<Service>> {
    let extra = Object::from_iter([("name".to_owned(), name.into()), ("ca_sha256".to_owned(), ca.clone())]);
    let wanted = ServiceRequest { service_type: kind.into(), extra, ..Default::default() };
    let Some(found) = api.list::<Service>(&[("type", kind)]).await?.into_iter().next() else {
        return Ok(api.create_service(&wanted).await?.id);
    };

    let is_current =
        wanted.extra.iter().all(|(key, value)| found.extra.get(key).unwrap_or(&Value::Null) == value);
    if !is_current {
        api.update_service(&found.id, &wanted).await?;
    }
    Ok(found.id)
}

/// Puts S3 and Swift into the catalog. `ca` is the fingerprint of the gateways' CA, or null.
async fn ensure_endpoints(api: &Api, endpoint: &str, ca: &Value) -> anyhow::Result<()> {
    let region = api.list::<Endpoint>(&[]).await?.into_iter().next().and_then(|first| first.region_id);
    let swift = format!("{endpoint}{SWIFT_ROOT}AUTH_$(project_id)s");

    for (kind, name, url) in [("s3", "s3", endpoint), ("object-store", "swift", &swift)] {
        let service = ensure_service(api, kind, name, ca).await?;

        for interface in ["public", "internal"] {
            let wanted = EndpointRequest {
                service_id: service.clone().into(),
                interface: interface.into(),
                region_id: region.as_deref().into(),
                url: url.into(),
                ..Default::default()
            };
            let found = api.list::<Endpoint>(&[("service_id", &service), ("interface", interface)]).await?;
            match found.first() {
                Some(old) if old.region_id == region && old.url == url => {}
                Some(old) => api.update_endpoint(&old.id, &wanted).await?,
                None => drop(api.create_endpoint(&wanted).await?),
            }
        }
    }
    Ok(())
}

impl Session {
    /// Gives the gateways a user in a cloud, and puts their endpoint into its catalog.
    pub fn join_cloud<'a>(
        &'a self,
        openrc: &'a Path,
        endpoint: &'a str,
    ) -> LocalFuture<'a, anyhow::Result<()>> {
        Box::pin(async move {
            let endpoint = endpoint.trim_end_matches('/');
            let is_url = ["http://", "https://"].iter().any(|scheme| {
                endpoint.strip_prefix(scheme).is_some_and(|host| !host.is_empty() && !host.contains('/'))
            });
            ensure!(is_url, "the endpoint {endpoint:?} is not https://HOST:PORT");

            let login = Openrc::read(openrc)?;
            let api = login.open().await?;
            let old: Option<CloudLink> =
                self.secret(CLOUD_SECRET).await?.map(serde_json::from_value).transpose()?;

            let link = ensure_user(&login, &api, old.as_ref()).await?;
            if old.as_ref() != Some(&link) {
                let sealed = self.master.seal(&self.rados, CLOUD_SECRET, &serde_json::to_string(&link)?);
                self.configure(|config| {
                    config.secrets.insert(CLOUD_SECRET.to_owned(), sealed.clone());
                    Ok(())
                })
                .await?;
            }

            let own_ca = self.secret(CA_SECRET).await?.unwrap_or_default()["fingerprint"].take();
            ensure_endpoints(&api, endpoint, &own_ca).await
        })
    }
}
