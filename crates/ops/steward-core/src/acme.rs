//! [`Acme`]: the table `[acme]`, which says what gets a certificate from which CA.

use crate::Entry;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use core::net::{IpAddr, SocketAddr};
use schedule::Span;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use tls_core::acme::Service;
use tls_core::{Fingerprint, is_server_name};
use url::Url;

/// The program for DNS challenges, in each steward's folder. The settings name no command, so that whoever
/// may change the monitors' keys cannot run one on their hosts.
pub const DNS_HOOK: &str = "dns-hook";

/// Of one certificate, as at Let's Encrypt.
const NAMES_MAX: usize = 100;
const DNS_DELAY: Span = Span::from_secs(30);
const DNS_DELAY_MAX: Span = Span::from_secs(3600);

/// How the CA checks that a name is ours.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum Challenge {
    /// HTTP-01: the CA connects to port 80 of each name, where a steward answers.
    #[default]
    Http,
    /// DNS-01: your hook publishes a TXT record for each name. The CA connects to no host.
    Dns,
}

/// The CA, and the names of each service.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(default, deny_unknown_fields)]
pub struct Acme {
    /// The URL of the CA's directory. [default: required]
    pub directory: String,
    /// `true` accepts the CA's terms of service. [default: required]
    pub agree_tos: bool,
    /// The mail addresses at which the CA may reach you.
    pub contact: Vec<String>,
    /// The DNS names of the cloud's API and web page.
    pub cloud: Vec<String>,
    /// The DNS names of the S3 gateways.
    pub s3: Vec<String>,
    /// The DNS names of the web page beside the monitors.
    pub dashboard: Vec<String>,
    /// Each compute host serves its consoles as `HOST.DOMAIN`, with a certificate of its own.
    pub console_domain: Option<String>,
    /// The compute hosts that do so. [default: all that run guests]
    pub console_hosts: Vec<String>,
    /// How the CA checks the names. [default: `"dns"` with a hook, or else `"http"`]
    pub challenge: Challenge,
    /// Where the stewards answer HTTP challenges. [default: port 80 of all addresses]
    pub http_listen: Option<SocketAddr>,
    /// The time that a new TXT record needs to reach all name servers of its zone. [default: 30 seconds]
    pub dns_delay: Option<Span>,
    /// The CA of a private directory's own certificate, in PEM. [default: the system's CAs]
    pub ca: Option<String>,
    /// The key id for external account binding (EAB).
    pub eab_kid: Option<String>,
    /// The HMAC key for that binding, in base64.
    pub eab_key: Option<String>,
}

fn check_dns_name(name: &str, challenge: Challenge) -> Result<(), String> {
    let base = name.strip_prefix("*.").unwrap_or(name);
    if base.parse::<IpAddr>().is_ok() {
        return Err(format!("{name} is an address, and only DNS names get certificates"));
    }
    if !name.is_ascii() {
        return Err(format!("write {name:?} in its ASCII form, with xn--"));
    }
    if !is_server_name(base) {
        return Err(format!("{name:?} is no DNS name"));
    }
    if base != name && challenge != Challenge::Dns {
        return Err(format!("the wildcard {name} needs the DNS challenge"));
    }
    Ok(())
}

fn is_mail_address(text: &str) -> bool {
    let is_plain = text.bytes().all(|byte| byte.is_ascii_graphic() && !b"<>,;:?".contains(&byte));
    is_plain && text.split_once('@').is_some_and(|(user, host)| !user.is_empty() && is_server_name(host))
}

impl Acme {
    /// Of the only entry.
    pub const NAME: &str = "settings";

    /// The services that shall have a certificate, each with its names.
    pub fn certificates(&self) -> BTreeMap<Service, BTreeSet<String>> {
        let mut all = BTreeMap::new();
        let shared =
            [(Service::Cloud, &self.cloud), (Service::S3, &self.s3), (Service::Dashboard, &self.dashboard)];
        for (service, names) in shared {
            if !names.is_empty() {
                all.insert(service, names.iter().map(|name| name.to_ascii_lowercase()).collect());
            }
        }

        if let Some(domain) = &self.console_domain {
            for host in &self.console_hosts {
                let name = format!("{host}.{domain}").to_ascii_lowercase();
                all.insert(Service::Console(host.clone()), [name].into());
            }
        }

        all
    }

    pub fn directory_url(&self) -> Result<Url, String> {
        let url = Url::parse(&self.directory).ok();
        let url = url.filter(|url| url.scheme() == "https" && url.username().is_empty());
        url.ok_or_else(|| {
            "directory must be the URL of the CA's directory, which begins with https://".into()
        })
    }

    /// The key id and the key for external account binding. CAs hand the key out in either alphabet of
    /// base64, with or without padding.
    pub fn external_account(&self) -> Result<Option<(&str, Vec<u8>)>, String> {
        let (id, key) = match (&self.eab_kid, &self.eab_key) {
            (None, None) => return Ok(None),
            (Some(id), Some(key)) if !id.is_empty() => (id, key),
            _ => return Err("external account binding needs both the key id and the key".into()),
        };

        let text = key.trim_end_matches('=').replace('+', "-").replace('/', "_");
        match URL_SAFE_NO_PAD.decode(text) {
            Ok(key) if !key.is_empty() => Ok(Some((id, key))),
            _ => Err("the key for external account binding is not one line of base64".into()),
        }
    }

    pub fn dns_delay(&self) -> Span {
        self.dns_delay.unwrap_or(DNS_DELAY)
    }

    /// It changes with each setting.
    pub fn digest(&self) -> Fingerprint {
        Fingerprint::of(serde_json::json!(self).to_string().as_bytes())
    }

    fn check_names(&self) -> Result<(), String> {
        if self.console_domain.is_some() == self.console_hosts.is_empty() {
            return Err("consoles need both a domain and compute hosts".into());
        }

        let certificates = self.certificates();
        if certificates.is_empty() {
            return Err("give names for cloud, s3 or dashboard, or a domain for consoles".into());
        }

        for (service, names) in certificates {
            if names.len() > NAMES_MAX {
                return Err(format!("{service} has more than {NAMES_MAX} names"));
            }
            for name in names {
                check_dns_name(&name, self.challenge).map_err(|why| format!("{service}: {why}"))?;
            }
        }
        Ok(())
    }
}

impl Entry for Acme {
    const TABLE: &str = "acme";

    fn field_of_level_5(&self) -> Option<&'static str> {
        Some("ACME")
    }

    fn check(&self) -> Result<(), String> {
        self.directory_url()?;
        self.external_account()?;
        self.check_names()?;
        if let Some(bad) = self.contact.iter().find(|address| !is_mail_address(address)) {
            return Err(format!("{bad:?} in contact is not one mail address"));
        }

        let refusal = match self.challenge {
            _ if !self.agree_tos => {
                "read the CA's terms of service, and accept them by agree_tos or --agree-tos"
            }
            _ if self.ca.as_ref().is_some_and(|ca| !ca.contains("BEGIN CERTIFICATE")) => {
                "the CA's file has no block BEGIN CERTIFICATE"
            }
            _ if self.dns_delay().secs() > DNS_DELAY_MAX.secs() => "dns_delay is at most one hour",
            Challenge::Http if self.dns_delay.is_some() => "dns_delay needs the DNS challenge",
            Challenge::Dns if self.http_listen.is_some() => "http_listen needs the HTTP challenge",
            _ => return Ok(()),
        };
        Err(refusal.into())
    }
}
