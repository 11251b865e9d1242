//! `loligo s3 oidc`: the issuers whose tokens tenants may trade for sessions, and the fetch of their keys.

use anyhow::{Context, bail, ensure};
use bytes::Bytes;
use cmdline::Output;
use http::Client;
use runtime::say;
use s3_core::iam::KeySet;
use s3_store::Store;
use s3_store::iam::IssuerKeys;
use s3_store::records::Config;
use s3_store::registry::{Update, key};
use serde::Deserialize;
use std::path::{Path, PathBuf};
use std::time::Duration;
use url::{Host, Position, Url};

const TIMEOUT: Duration = Duration::from_secs(5);
const BODY_BYTES_MAX: usize = 256 << 10;

#[derive(clap::Subcommand)]
pub enum OidcCommand {
    /// Let tenants trust an issuer, or change where its keys come from
    Allow(Allow),
    /// Refuse an issuer's tokens from now on; sessions that have begun stay
    Remove {
        /// The issuer
        url: String,
    },
    /// List the allowed issuers
    List {
        #[command(flatten)]
        output: Output,
    },
}

#[derive(clap::Args)]
pub struct Allow {
    /// The issuer, exactly as the claim iss of its tokens has it
    url: String,
    /// Its public keys as a JSON Web Key Set; the issuer is then never contacted
    #[arg(long, value_name = "FILE", conflicts_with_all = ["keys_url", "ca"])]
    keys: Option<PathBuf>,
    /// Where gateways fetch its keys [default: as its discovery document says, on the same server]
    #[arg(long, value_name = "URL")]
    keys_url: Option<String>,
    /// The CAs of its server, as PEM [default: those of each gateway's host]
    #[arg(long, value_name = "FILE")]
    ca: Option<PathBuf>,
    #[command(flatten)]
    output: Output,
}

#[derive(Deserialize)]
struct Discovery {
    issuer: String,
    jwks_uri: String,
}

fn parse_url(text: &str) -> anyhow::Result<Url> {
    let url = Url::parse(text).ok().filter(|url| ["http", "https"].contains(&url.scheme()));
    url.with_context(|| format!("{text:?} is not https://HOST/PATH"))
}

/// A small document. Redirects are not followed.
pub(crate) async fn fetch(url: &str, ca: Option<&str>) -> anyhow::Result<String> {
    let url = parse_url(url)?;
    let is_local = match url.host() {
        Some(Host::Ipv4(address)) => address.is_loopback(),
        Some(Host::Ipv6(address)) => address.is_loopback(),
        name => name == Some(Host::Domain("localhost")),
    };
    ensure!(is_local || url.scheme() == "https", "keys from {url} could be forged: use https, or --keys");

    let client = Client::foreign(&url, ca, TIMEOUT)?.with_body_max(BODY_BYTES_MAX);
    let answer =
        client.request("GET", &url[Position::BeforePath..Position::AfterQuery], &[], Bytes::new()).await;
    let answer = answer.with_context(|| format!("cannot fetch {url}"))?;
    ensure!(answer.status == 200, "{url} answers {}", answer.status);
    Ok(String::from_utf8(answer.body.to_vec())?)
}

/// The URL of an issuer's keys. It is looked up once, so the issuer cannot send the gateways elsewhere later.
async fn discover(issuer: &str, ca: Option<&str>) -> anyhow::Result<String> {
    let url = format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'));
    let found: Discovery = serde_json::from_str(&fetch(&url, ca).await?).context(url)?;

    ensure!(found.issuer == issuer, "the issuer calls itself {:?}", found.issuer);
    if parse_url(&found.jwks_uri)?.origin() != parse_url(issuer)?.origin() {
        bail!("the issuer's keys are on another server: confirm it with --keys-url {:?}", found.jwks_uri);
    }
    Ok(found.jwks_uri)
}

fn read(path: &Path) -> anyhow::Result<String> {
    std::fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))
}

impl Allow {
    async fn checked_keys(&self) -> anyhow::Result<IssuerKeys> {
        parse_url(&self.url)?;
        if let Some(path) = &self.keys {
            let keys = read(path)?;
            KeySet::parse(&keys).with_context(|| path.display().to_string())?;
            return Ok(IssuerKeys::Fixed(keys));
        }

        let ca = self.ca.as_deref().map(read).transpose()?;
        let url = match &self.keys_url {
            Some(url) => url.clone(),
            None => discover(&self.url, ca.as_deref()).await?,
        };
        KeySet::parse(&fetch(&url, ca.as_deref()).await?).with_context(|| url.clone())?;
        Ok(IssuerKeys::Fetched { url, ca })
    }
}

fn describe(issuer: &str, keys: &IssuerKeys) -> String {
    match keys {
        IssuerKeys::Fixed(_) => format!("{issuer}: its keys are stored"),
        IssuerKeys::Fetched { url, .. } => format!("{issuer}: gateways fetch its keys from {url}"),
    }
}

/// Allows an issuer, or removes it.
pub(crate) async fn set(store: &Store, issuer: &str, keys: Option<&IssuerKeys>) -> anyhow::Result<()> {
    store.require_level_4("An OIDC issuer").await?;

    let change = async |update: &mut Update<'_>| {
        let mut config: Config = update.get(key::CONFIG).await?.ok_or(s3_store::Error::Unprepared)?;
        if let Some(keys) = keys {
            config.issuers.insert(issuer.to_owned(), keys.clone());
        } else if config.issuers.remove(issuer).is_none() {
            bail!("{issuer} is not among the allowed issuers");
        }
        update.put(key::CONFIG, &config);
        Ok(())
    };
    store.registry.update(change).await
}

pub(crate) async fn run(store: &Store, command: OidcCommand) -> anyhow::Result<()> {
    match command {
        OidcCommand::Allow(allow) => {
            let keys = allow.checked_keys().await?;
            set(store, &allow.url, Some(&keys)).await?;
            allow.output.line(&describe(&allow.url, &keys))?;
            allow.output.document(&keys)?;
        }
        OidcCommand::Remove { url } => set(store, &url, None).await?,
        OidcCommand::List { output } if output.json => output.document(&store.config().await?.issuers)?,
        OidcCommand::List { .. } => {
            for (issuer, keys) in &store.config().await?.issuers {
                say::line(&describe(issuer, keys))?;
            }
        }
    }
    Ok(())
}
