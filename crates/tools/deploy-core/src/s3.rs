//! [`S3`]: the table `[s3]` of the file.

use core::net::{IpAddr, SocketAddr};
use core::num::NonZeroU16;
use ipnet::IpNet;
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
    /// The proxies whose `X-Forwarded-For` and `X-Forwarded-Proto` the gateways believe. See
    /// `docs/storage/s3-tenants.md#behind-a-proxy`.
    trusted_proxies: Vec<IpNet>,
    /// Whether the metrics, which need no login, show the usage of each user and project.
    owner_metrics: bool,
    /// What holds for all tenants. Without this table the cluster's limits stay as they are.
    limits: Option<S3Limits>,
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
            None => self.limits.iter().try_for_each(S3Limits::check),
        }
    }

    pub(crate) fn listener(&self, address: IpAddr) -> SocketAddr {
        (address, self.port.map_or(PORT, u16::from)).into()
    }

    /// For `s3 serve`.
    pub(crate) fn flags(&self) -> Vec<String> {
        let mut flags = Vec::from_iter(self.domains.iter().map(|name| format!("--domain={name}")));
        flags.extend(self.website_domains.iter().map(|name| format!("--website-domain={name}")));
        flags.extend(self.trusted_proxies.iter().map(|network| format!("--trusted-proxy={network}")));
        flags.extend(self.owner_metrics.then(|| "--owner-metrics".to_owned()));
        flags
    }

    /// For `s3 limits set`, if the file has `[s3.limits]`.
    pub fn limit_flags(&self) -> Option<Vec<String>> {
        self.limits.as_ref().map(S3Limits::flags)
    }

    /// For the catalog.
    pub(crate) fn endpoint(&self, first: SocketAddr) -> String {
        self.domains
            .first()
            .map_or(format!("https://{first}"), |name| format!("https://{name}:{}", first.port()))
    }
}

/// The table `[s3.limits]`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct S3Limits {
    /// The default quota of a user or project, such as `"500G"`. [default: no limit]
    user_size: Option<String>,
    /// The same in objects. [default: no limit]
    user_objects: Option<u64>,
    /// The default quota of a bucket, such as `"100G"`. [default: no limit]
    bucket_size: Option<String>,
    /// The same in objects. [default: no limit]
    bucket_objects: Option<u64>,
    /// The longest retention of a new object lock. [default: no limit]
    retention_days: Option<NonZeroU16>,
    /// A project's buckets are deleted so many days after the project. [default: they are kept]
    deleted_project_days: Option<NonZeroU16>,
}

impl S3Limits {
    fn check(&self) -> Result<(), String> {
        let is_size = |text: &str| {
            let number = text.strip_suffix("iB").unwrap_or(text).strip_suffix(['K', 'M', 'G', 'T', 'P']);
            number
                .is_some_and(|number| !number.is_empty() && number.bytes().all(|byte| byte.is_ascii_digit()))
        };
        match self.user_size.iter().chain(&self.bucket_size).find(|text| !is_size(text)) {
            Some(bad) => Err(format!("{bad:?} in [s3.limits] is no size such as \"500G\"")),
            None => Ok(()),
        }
    }

    /// A key that has left the table lifts its limit.
    fn flags(&self) -> Vec<String> {
        fn flag(name: &str, value: Option<impl ToString>) -> String {
            format!("--{name}={}", value.map_or("none".to_owned(), |value| value.to_string()))
        }

        vec![
            flag("user-size", self.user_size.as_ref()),
            flag("user-objects", self.user_objects),
            flag("bucket-size", self.bucket_size.as_ref()),
            flag("bucket-objects", self.bucket_objects),
            flag("retention-days", self.retention_days),
            flag("deleted-project-days", self.deleted_project_days),
        ]
    }
}
