//! Requests to the server for single sign-on. What its answers mean is `cloud-identity`'s business.

use anyhow::{Context, bail, ensure};
use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use cloud_core::identity::{Provider, Question};
use serde_json::{Value, json};
use std::time::Duration;
use url::{Host, Position, Url};

const TIMEOUT: Duration = Duration::from_secs(5);
const BODY_MAX: usize = 1 << 20;

/// No token's signature is checked, since TLS vouches for the server (OpenID Connect Core 3.1.3.7).
fn secure_url(text: &str) -> anyhow::Result<Url> {
    let url = Url::parse(text).with_context(|| format!("{text:?} is no URL"))?;
    let is_local = match url.host() {
        Some(Host::Ipv4(address)) => address.is_loopback(),
        Some(Host::Ipv6(address)) => address.is_loopback(),
        name => name == Some(Host::Domain("localhost")),
    };
    ensure!(url.scheme() == "https" || url.scheme() == "http" && is_local, "{text} is not https");
    Ok(url)
}

fn cas(provider: &Provider) -> anyhow::Result<Option<String>> {
    let read = |file| std::fs::read_to_string(file).with_context(|| format!("cannot read {file}"));
    provider.ca_file.as_ref().map(read).transpose()
}

/// Refuses options that no login could pass with. A new or restored member may lack the CA's file as yet.
pub fn check(provider: &Provider) -> anyhow::Result<()> {
    let needed = [provider.issuer.as_str(), &provider.client_id, provider.client_secret.as_str()];
    ensure!(!needed.contains(&""), "it needs issuer, client_id and client_secret");
    secure_url(&provider.issuer).map(drop)
}

/// A GET, or with a form a POST. Nothing if the server refuses.
async fn request(
    provider: &Provider,
    url: &str,
    authorization: Option<&str>,
    form: &[(&str, &str)],
) -> anyhow::Result<Option<Value>> {
    let parsed = secure_url(url)?;
    let client = http::Client::foreign(&parsed, cas(provider)?.as_deref(), TIMEOUT)?.with_body_max(BODY_MAX);
    let mut headers = vec![("accept", "application/json")];
    headers.extend(authorization.map(|value| ("authorization", value)));
    headers.extend((!form.is_empty()).then_some(("content-type", "application/x-www-form-urlencoded")));

    let body = form_urlencoded::Serializer::new(String::new()).extend_pairs(form).finish();
    let method = if form.is_empty() { "GET" } else { "POST" };
    let path = &parsed[Position::BeforePath..Position::AfterQuery];
    let answer = client.request(method, path, &headers, body.into()).await.with_context(|| url.to_owned())?;
    match answer.status {
        200 => {
            Ok(Some(serde_json::from_slice(&answer.body).with_context(|| format!("{url} answers no JSON"))?))
        }
        status @ (400 | 401 | 403) => {
            tracing::info!(
                "{url} refuses a login with {status}: {:.100}",
                answer.value()["error"].to_string()
            );
            Ok(None)
        }
        status => bail!("{url} answers {status}"),
    }
}

fn claims(jwt: &Value) -> Option<Value> {
    serde_json::from_slice(&URL_SAFE_NO_PAD.decode(jwt.as_str()?.split('.').nth(1)?).ok()?).ok()
}

/// Nothing if the server refuses.
pub async fn query(provider: &Provider, question: Question) -> anyhow::Result<Option<Value>> {
    let url = format!("{}/.well-known/openid-configuration", provider.issuer.trim_end_matches('/'));
    let metadata = request(provider, &url, None, &[]).await?.with_context(|| format!("{url} is refused"))?;
    ensure!(metadata["issuer"] == provider.issuer, "it calls itself {}", metadata["issuer"]);

    let endpoint = |name: &str| metadata[name].as_str().with_context(|| format!("it has no {name}"));
    let escape = |text: &[u8]| form_urlencoded::byte_serialize(text).collect::<String>();
    let login = [provider.client_id.as_bytes(), provider.client_secret.as_bytes()].map(escape).join(":");
    let basic = format!("Basic {}", STANDARD.encode(login));
    let (token, access) = match question {
        Question::Discover => {
            return secure_url(endpoint("authorization_endpoint")?).map(|_| Some(metadata.clone()));
        }
        Question::Redeem { code, verifier, redirect_uri } => {
            let form = [
                ("grant_type", "authorization_code"),
                ("code", code.as_str()),
                ("code_verifier", verifier.as_str()),
                ("redirect_uri", &redirect_uri),
            ];

            let Some(tokens) = request(provider, endpoint("token_endpoint")?, Some(&basic), &form).await?
            else {
                return Ok(None);
            };
            let token = claims(&tokens["id_token"]).context("it gives no ID token")?;
            (token, tokens["access_token"].as_str().unwrap_or_default().to_owned())
        }
        Question::Introspect(access) => {
            let form = [("token", access.as_str()), ("token_type_hint", "access_token")];
            let found = request(provider, endpoint("introspection_endpoint")?, Some(&basic), &form).await?;
            let Some(token) = found else { return Ok(None) };
            if token["active"] != true {
                tracing::info!(
                    "the identity provider calls an access token inactive: it has expired or was revoked, or its \
                     audience lacks the client {}; Keycloak needs an Audience mapper for that",
                    provider.client_id
                );
                return Ok(None);
            }

            (token, access.as_str().to_owned())
        }
    };

    let user =
        request(provider, endpoint("userinfo_endpoint")?, Some(&format!("Bearer {access}")), &[]).await?;
    Ok(user.map(|user| json!({"token": token, "user": user})))
}
