//! The checks of what lies beside the storage: the cloud, the gateways, and their certificates.

use crate::cloud;
use anyhow::Context;
use cloud_client::Api;
use futures_util::future::join_all;
use std::time::Duration;
use steward_core::{Check, CloudLink, Gateway, Settings};
use tokio::net::TcpStream;
use tokio::time::timeout;

const TIMEOUT: Duration = Duration::from_secs(10);
/// A certificate's end is a warning, and then an error, from so many days before. Ours last 30 days, and
/// ACME's clients renew when 30 are left.
const WARNING_DAYS: i64 = 21;
const ERROR_DAYS: i64 = 7;
/// The checks that only the cloud can end.
const OF_CLOUD: &[&str] = &[
    "CLOUD_MEMBER_DOWN",
    STORE_DAMAGED,
    "CLOUD_HOST_DOWN",
    "CLOUD_HOST_MEMORY_LOW",
    "CLOUD_FAILOVER_NO_ROOM",
    "CLOUD_BACKEND_DOWN",
    "CLOUD_DIRECTORY_DOWN",
    "CLOUD_DNS_FAILED",
    "CLOUD_DNS_REFUSED",
    "CLOUD_AGENT_UNKNOWN",
    "CLOUD_ADMIN_UNSCOPED",
    "CLOUD_SERVER_CRASHED",
    "CLOUD_ROUTER_FAILED",
    "CLOUD_NETWORK_FAILED",
    "CLOUD_CERTIFICATE_EXPIRING",
    "CLOUD_CERTIFICATE_EXPIRED",
];
/// The only one of them that is an error.
const STORE_DAMAGED: &str = "CLOUD_STORE_DAMAGED";
const EXPIRING: &str = "CERTIFICATE_EXPIRING";

fn expiring(owner: &str, end: i64) -> Option<Check> {
    let days = (end - backup::now()).div_euclid(86_400);
    let message =
        format!("{owner} has a certificate that ends on {}", schedule::timestamp(end).strftime("%F"));
    (days < WARNING_DAYS).then(|| Check { is_error: days < ERROR_DAYS, ..Check::warning(EXPIRING, message) })
}

/// What was known of an owner's certificate stays while the owner is down.
fn still_expiring<'a>(owner: &'a str, before: &'a [Check]) -> impl Iterator<Item = Check> + 'a {
    before
        .iter()
        .filter(move |check| check.code == EXPIRING && check.message.split(' ').next() == Some(owner))
        .cloned()
}

async fn gateway(name: &str, Gateway { address, tls }: &Gateway, before: &[Check]) -> Vec<Check> {
    let probe = async {
        let tcp = TcpStream::connect(address).await?;
        if *tls { tls::expiry(tcp).await.map(Some) } else { Ok(None) }
    };
    match timeout(TIMEOUT, probe).await.unwrap_or_else(|late| Err(late.into())) {
        Ok(end) => Vec::from_iter(end.and_then(|end| expiring(name, end))),
        Err(e) => {
            let down = Check::warning("GATEWAY_DOWN", format!("{name} does not answer at {address}: {e}"));
            still_expiring(name, before).chain([down]).collect()
        }
    }
}

/// It keeps its session with the cloud from one round to the next.
#[derive(Default)]
pub struct Probes {
    session: Option<(CloudLink, Api)>,
}

impl Probes {
    async fn query_cloud(&mut self, link: &CloudLink) -> anyhow::Result<Vec<Check>> {
        let api = match self.session.take().filter(|(old, _)| old == link) {
            Some((_, api)) => api,
            None => cloud::log_in(Some(link)).await?,
        };

        let request = async {
            let health = api.health().await?;
            let own = if link.ca.is_some() {
                Some(tls::expiry(TcpStream::connect(api.server()).await?).await?)
            } else {
                None
            };

            let end = own.into_iter().chain(health.certificate_ends).min();
            let checks = health.checks.iter().map(|check| Check {
                is_error: check.code == STORE_DAMAGED,
                ..Check::warning(check.code.as_str(), check.message.as_str())
            });
            anyhow::Ok(checks.chain(end.and_then(|end| expiring("cloud", end))).collect())
        };
        let checks = timeout(TIMEOUT, request).await.context("it does not answer")??;
        self.session = Some((link.clone(), api));
        Ok(checks)
    }

    async fn cloud(&mut self, link: &CloudLink, before: &[Check]) -> Vec<Check> {
        // The node of the session may be the one that has failed.
        let first = if self.session.is_some() { self.query_cloud(link).await.ok() } else { None };
        let failure = match first {
            Some(checks) => return checks,
            None => match self.query_cloud(link).await {
                Ok(checks) => return checks,
                Err(e) if matches!(e.downcast_ref(), Some(cloud_client::Error::LoginRefused(401))) => {
                    Check::error("CLOUD_DOWN", "the cloud refuses the login of the user loligo-steward")
                }
                Err(e) => Check::error("CLOUD_DOWN", format!("the cloud's API is down: {e:#}")),
            },
        };

        let unknown = before.iter().filter(|check| OF_CLOUD.contains(&check.code.as_str())).cloned();
        unknown.chain(still_expiring("cloud", before)).chain([failure]).collect()
    }

    /// One round. `before` are the checks of the last one, which may have been another steward's.
    pub async fn run(&mut self, settings: &Settings, before: &[Check]) -> Vec<Check> {
        let gateways = join_all(settings.gateways.iter().map(|(name, entry)| gateway(name, entry, before)));
        let cloud = async {
            let Some(link) = &settings.cloud else { return Vec::new() };
            self.cloud(link, before).await
        };
        let (gateways, cloud) = tokio::join!(gateways, cloud);
        [cloud, gateways.concat()].concat()
    }
}
