//! [`Openrc`]: an operator's `openrc`.

use crate::{Api, Auth, LocalFuture, Named, connect};
use anyhow::{Context, anyhow, ensure};
use bytes::Bytes;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use tls::client_files::{FINGERPRINT_VARIABLE, variable};
use tls_core::OFFER_HEADER;

/// An `openrc`.
pub struct Openrc {
    path: PathBuf,
    text: String,
    passcode: Option<String>,
}

impl Openrc {
    pub fn read(path: &Path) -> anyhow::Result<Openrc> {
        let text =
            std::fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))?;
        Ok(Openrc { path: path.to_owned(), text, passcode: None })
    }

    /// The `OS_*` variables of this process, as a shell has them after it has read an `openrc`.
    pub fn of_environment() -> anyhow::Result<Openrc> {
        let mut text = String::new();
        for (name, value) in std::env::vars_os() {
            let Some(name) = name.to_str().filter(|name| name.starts_with("OS_")) else { continue };
            let value = value.to_str().filter(|value| !value.contains('\n'));
            text += &format!(
                "export {name}='{}'\n",
                value.with_context(|| format!("{name} is no line of text"))?
            );
        }

        let openrc = Openrc { path: "the environment".into(), text, passcode: None };
        openrc.need("OS_AUTH_URL")?;
        Ok(openrc)
    }

    /// Sends an authenticator's passcode with its password. That makes one login.
    #[must_use]
    pub fn with_passcode(self, passcode: Option<String>) -> Openrc {
        Openrc { passcode, ..self }
    }

    fn need(&self, name: &str) -> anyhow::Result<&str> {
        variable(&self.text, name).with_context(|| format!("{} exports no {name}", self.path.display()))
    }

    /// True if its URL begins with `https`.
    pub fn is_tls(&self) -> bool {
        self.need("OS_AUTH_URL").is_ok_and(|url| url.starts_with("https://"))
    }

    /// The host of its URL, without brackets, and `HOST:PORT`.
    pub fn server(&self) -> anyhow::Result<(&str, &str)> {
        let url = self.need("OS_AUTH_URL")?;
        let authority = url.split('/').nth(2).unwrap_or_default();
        let host = authority.rsplit_once(':').filter(|(_, port)| port.parse::<u16>().is_ok());
        let (host, _) = host.with_context(|| format!("OS_AUTH_URL={url} names no host and port"))?;
        Ok((host.trim_matches(['[', ']']), authority))
    }

    /// The fingerprint of the cloud's CA, if it has TLS.
    pub fn ca(&self) -> Option<&str> {
        self.need(FINGERPRINT_VARIABLE).ok().filter(|_| self.is_tls())
    }

    /// The URL of the cloud's web page.
    pub fn dashboard(&self) -> anyhow::Result<String> {
        Ok(format!("http{}://{}/dashboard/", if self.is_tls() { "s" } else { "" }, self.server()?.1))
    }

    /// Logs in at its URL.
    pub async fn open(&self) -> anyhow::Result<Api> {
        self.open_at(self.server()?.1).await
    }

    /// The user or the project, as `kind` says. An id goes before a name, as it does for `openstack`.
    fn named(&self, kind: &str, name_variable: &str) -> Named<'_> {
        let given = |name: &str| variable(&self.text, name).filter(|value| !value.is_empty());
        if let Some(id) = given(&format!("OS_{kind}_ID")) {
            return Named::Id(id);
        }

        let name = given(name_variable).unwrap_or("admin");
        match given(&format!("OS_{kind}_DOMAIN_ID")) {
            Some(domain) => Named::InDomainWithId(name, domain),
            None => Named::InDomain(name, given(&format!("OS_{kind}_DOMAIN_NAME")).unwrap_or("Default")),
        }
    }

    /// Its user, password and project, or its application credential.
    pub fn auth(&self) -> anyhow::Result<Auth> {
        if variable(&self.text, "OS_AUTH_TYPE") == Some("v3applicationcredential") {
            let id = self.need("OS_APPLICATION_CREDENTIAL_ID")?;
            return Ok(Auth::application_credential(id, self.need("OS_APPLICATION_CREDENTIAL_SECRET")?));
        }

        let user = self.named("USER", "OS_USERNAME");
        let project = self.named("PROJECT", "OS_PROJECT_NAME");
        let password = self.need("OS_PASSWORD")?;
        let auth = match &self.passcode {
            Some(passcode) => Auth::password_and_passcode(user, password, passcode),
            None => Auth::password(user, password),
        };
        Ok(auth.scoped_to(project))
    }

    fn open_at<'a>(&'a self, server: &'a str) -> LocalFuture<'a, anyhow::Result<Api>> {
        Box::pin(async move {
            let file = self.path.display();
            let remedy = "take the openrc and ca.pem from the first member's folder";

            let mut client = connect(server, None, Api::TIMEOUT)?;
            if self.is_tls() {
                let ca = self.need(FINGERPRINT_VARIABLE).context(remedy)?.parse();
                client = client.pinned(ca.map_err(|e| anyhow!("{file}: {e}"))?);
            } else {
                // A cloud that refuses plain HTTP shall not be sent the password by it.
                let probe = client.request("GET", "/identity/v3", &[], Bytes::new()).await;
                let probe = probe.with_context(|| format!("the cloud does not answer at {server}"))?;
                let is_refused = probe.status == 400 && probe.header(OFFER_HEADER).is_some();
                ensure!(!is_refused, "the cloud requires TLS, and {file} is older: {remedy}");
            }

            Api::open(Rc::new(client), self.auth()?).await.with_context(|| format!("no login by {file}"))
        })
    }
}

impl Api {
    /// Logs in at this address, with the password and the CA of an `openrc`.
    pub async fn log_in(at: SocketAddr, openrc: &Path) -> anyhow::Result<Api> {
        Openrc::read(openrc)?.open_at(&at.to_string()).await
    }
}
