//! [`S3`]: the table `[s3]` of the file.

use core::net::{IpAddr, SocketAddr};
use core::num::NonZeroU16;
use serde::Deserialize;

const PORT: u16 = 7480;

/// The settings of all S3 gateways.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct S3 {
    /// The gateways' port. [default: 7480]
    port: Option<NonZeroU16>,
    /// The DNS names under which clients reach the gateways. The first goes into the cloud's catalog.
    pub domains: Vec<String>,
    /// The DNS names under which buckets' static websites are served, each as `BUCKET.NAME`.
    pub website_domains: Vec<String>,
    /// An existing pool for large objects, which may be erasure coded. [default: a new replicated pool]
    pub data_pool: Option<String>,
}

impl S3 {
    pub(crate) fn check(&self, gateways: usize) -> Result<(), String> {
        for website in &self.website_domains {
            let suffix = format!(".{website}").to_ascii_lowercase();
            if let Some(api) =
                self.domains.iter().find(|api| format!(".{api}").to_ascii_lowercase().ends_with(&suffix))
            {
                return Err(format!(
                    "{api:?} in [s3] lies in the website domain {website:?}, where no API answers"
                ));
            }
            if website.split('.').any(str::is_empty) || website.parse::<IpAddr>().is_ok() {
                return Err(format!("{website:?} in [s3] is no DNS name"));
            }
        }

        let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
        let is_name =
            |name: &&String| !name.is_empty() && !name.starts_with('-') && name.chars().all(is_plain);
        match self
            .domains
            .iter()
            .chain(&self.website_domains)
            .chain(&self.data_pool)
            .find(|name| !is_name(name))
        {
            Some(bad) => Err(format!("{bad:?} in [s3] is no name")),
            None if gateways == 0 => Err("[s3] needs a host with the role \"s3\"".into()),
            None => Ok(()),
        }
    }

    pub(crate) fn listener(&self, address: IpAddr) -> SocketAddr {
        (address, self.port.map_or(PORT, u16::from)).into()
    }

    /// For `s3 serve`.
    pub(crate) fn flags(&self) -> Vec<String> {
        let mut flags = Vec::from_iter(self.domains.iter().map(|name| format!("--domain={name}")));
        flags.extend(self.website_domains.iter().map(|name| format!("--website-domain={name}")));
        flags
    }

    /// For the catalog.
    pub(crate) fn endpoint(&self, first: SocketAddr) -> String {
        self.domains
            .first()
            .map_or(format!("https://{first}"), |name| format!("https://{name}:{}", first.port()))
    }
}
