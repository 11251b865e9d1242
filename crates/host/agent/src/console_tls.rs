//! [`ConsoleTls`]: keeps the certificate of the consoles' listener up to date. It is the operator's, or one
//! from the cloud once that has TLS. The cloud may also have one from ACME for this host.

use crate::cloud::Cloud;
use crate::cloud_sync::{self, PendingReport};
use anyhow::Context;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;
use tls::{Acceptor, authority, pem};
use tls_core::{Checked, Identity};
use tokio::sync::watch;
use tokio::time::timeout;

/// Between two checks of the operator's files.
const RELOAD: Duration = Duration::from_secs(2);
/// Between two requests for the certificate from ACME.
const ACME_POLL: Duration = Duration::from_secs(30);

/// `--console-cert` and `--console-key`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Files {
    pub chain: Option<PathBuf>,
    pub key: Option<PathBuf>,
}

/// The TLS of one listener.
pub struct ConsoleTls {
    pub acceptor: Acceptor,
    /// Where browsers find the listener.
    pub url: String,
    at: SocketAddr,
    files: Files,
    /// The operator's files as they are served.
    served: Option<Identity>,
    /// The certificate of the cloud's CA that is served, and since when.
    own: Option<(Identity, i64)>,
    acme: Option<Checked>,
}

impl ConsoleTls {
    /// Fails if the operator's certificate cannot be served.
    pub fn new(at: SocketAddr, files: Files, cloud: &Cloud) -> anyhow::Result<ConsoleTls> {
        let url = format!("http://{at}");
        let mut this =
            ConsoleTls { acceptor: Acceptor::default(), url, at, files, served: None, own: None, acme: None };
        if cloud.trust().ca().borrow().is_some() {
            this.require_tls(&at.ip().to_string());
        }
        this.reload()?;
        Ok(this)
    }

    fn require_tls(&mut self, host: &str) {
        self.acceptor.refuse_plain(true);
        self.url = match host.parse() {
            Ok(address) => format!("https://{}", SocketAddr::new(address, self.at.port())),
            Err(_) => format!("https://{host}:{}", self.at.port()),
        };
    }

    fn reload(&mut self) -> anyhow::Result<()> {
        let Some(path) = &self.files.chain else { return Ok(()) };
        let given = pem::read(path, self.files.key.as_deref())?;
        if self.served.as_ref() != Some(&given) {
            let checked = pem::check(&given, tls::now());
            let checked = checked.with_context(|| format!("--console-cert {} is refused", path.display()))?;
            self.acceptor.serve(&checked.identity, None)?;
            self.require_tls(&host_name(&checked.validity.names, self.at, &runtime::short_host()));
            tracing::info!("consoles are at {}, until {}", self.url, pem::expiry(&checked.validity));
            self.served = Some(given);
        }

        Ok(())
    }

    async fn fetch_acme(cloud: &Cloud) -> anyhow::Result<Option<Checked>> {
        let body = cloud.get("/console-certificate?source=acme").await?;
        Ok(serde_json::from_slice(&body.unwrap_or_default())?)
    }

    /// Serves the certificate of the cloud's CA at the address, and that from ACME at its name.
    async fn follow_cloud(&mut self, cloud: &Cloud) -> anyhow::Result<()> {
        // A cloud of release 0.5 refuses the request.
        let acme = ConsoleTls::fetch_acme(cloud).await.unwrap_or_else(|e| {
            tracing::debug!("the consoles' certificate from ACME stays as it is: {e:#}");
            self.acme.clone()
        });

        let now = tls::now();
        let (own, since) =
            match self.own.clone().filter(|(_, since)| (now - since).abs() < authority::RENEW_AFTER) {
                Some(_) if acme == self.acme => return Ok(()),
                Some(fresh) => fresh,
                None => {
                    let body = cloud.get(&format!("/console-certificate?address={}", self.at.ip())).await;
                    let body = body.context("the consoles got no certificate")?.unwrap_or_default();
                    (serde_json::from_slice(&body)?, now)
                }
            };
        self.acceptor.serve(&own, acme.as_ref().map(|checked| &checked.identity))?;

        let host = match &acme {
            Some(checked) => host_name(&checked.validity.names, self.at, &runtime::short_host()),
            None => self.at.ip().to_string(),
        };
        self.require_tls(&host);
        self.own = Some((own, since));
        self.acme = acme;
        Ok(())
    }

    /// Renews for ever. After a failure the old certificate goes on serving.
    pub async fn renew(mut self, cloud: Cloud, pending: watch::Sender<PendingReport>) {
        let mut announced = self.url.clone();
        cloud_sync::for_ever(async move || {
            let mut ca = cloud.trust().ca();
            let pause = if self.files.chain.is_some() {
                self.reload()?;
                RELOAD
            } else {
                ca.wait_for(Option::is_some).await?;
                self.follow_cloud(&cloud).await?;
                ACME_POLL
            };

            if announced != self.url {
                announced.clone_from(&self.url);
                pending.send_modify(|pending| pending.console_url = Some(self.url.clone()));
            }

            // The consoles' CA is replaced together with the API's.
            if timeout(pause, ca.changed()).await.is_ok() {
                self.own = None;
            }
            Ok(())
        })
        .await;
    }
}

/// The name of a certificate that goes into URLs: the listener's address or this host's name, or else its
/// first. A wildcard stands for this host.
fn host_name(names: &[String], at: SocketAddr, host: &str) -> String {
    let names: Vec<String> = names.iter().map(|name| name.replacen('*', host, 1)).collect();
    let address = names.iter().find(|name| **name == at.ip().to_string());
    let own = || names.iter().find(|name| name.split('.').next() == Some(host));
    address.or_else(own).or(names.first()).cloned().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_have_a_name_of_the_certificate_that_leads_to_this_host() {
        let chosen = |names: &str| {
            let names: Vec<String> = names.split(' ').map(str::to_owned).collect();
            host_name(&names, "192.0.2.2:6080".parse().unwrap(), "b")
        };
        assert_eq!(chosen("b.example 192.0.2.1 192.0.2.2"), "192.0.2.2");
        assert_eq!(chosen("a.example b.example"), "b.example");
        assert_eq!(chosen("example.org *.example.org"), "b.example.org");
        assert_eq!(chosen("console.example"), "console.example");
    }
}
