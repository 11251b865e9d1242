//! [`OwnerMetrics`]: what each user and project has stored and transferred, in Prometheus' text format.
//!
//! No request pays for them. Traffic comes from the usage log's batches, and the rest from a survey.

use crate::error::Result;
use s3_store::records::{DeletedProject, Quota, User};
use s3_store::registry::key;
use s3_store::{Store, Traffic, Usage};
use std::collections::BTreeMap;
use std::fmt::Write;

/// What a survey has found of one owner.
pub struct Holdings {
    is_project: bool,
    is_deleted: bool,
    buckets: u64,
    usage: Usage,
    quota: Option<Quota>,
}

/// Its name, its help, and its value for an owner.
type Family = (&'static str, &'static str, fn(&Holdings, &Traffic) -> Option<u64>);

const FAMILIES: &[Family] = &[
    ("buckets", "Buckets.", |owner, _| Some(owner.buckets)),
    ("objects", "Versions and delete markers.", |owner, _| Some(owner.usage.objects)),
    ("bytes", "Bytes of versions and uploaded parts.", |owner, _| Some(owner.usage.bytes)),
    ("index_bytes", "Bytes in the indexes.", |owner, _| Some(owner.usage.index_bytes)),
    ("quota_objects", "The quota of objects.", |owner, _| owner.quota.as_ref()?.max_objects),
    ("quota_bytes", "The quota of bytes.", |owner, _| owner.quota.as_ref()?.max_bytes),
    ("deleted", "The cloud no longer has the project.", |owner, _| owner.is_deleted.then_some(1)),
    ("requests_total", "Requests to this gateway.", |_, traffic| Some(traffic.requests)),
    ("received_bytes_total", "Bytes in the bodies of requests.", |_, traffic| Some(traffic.received)),
    ("sent_bytes_total", "Bytes that responses have announced.", |_, traffic| Some(traffic.sent)),
];

/// Reads the header of each shard.
pub async fn survey(store: &Store) -> Result<BTreeMap<String, Holdings>> {
    let registry = &store.registry;
    registry.refresh().await?;
    let config = store.config().await?;

    let mut all = BTreeMap::new();
    for (id, user) in registry.list::<User>(&key::user(""), "", usize::MAX).await? {
        let buckets = registry.get::<u64>(&key::count(&id)).await?.map_or(0, |count| *count);
        let holdings = Holdings {
            is_project: user.is_project,
            is_deleted: registry.get::<DeletedProject>(&key::deleted_project(&id)).await?.is_some(),
            buckets,
            usage: if buckets > 0 { store.usage_of(&id).await? } else { Usage::default() },
            quota: Some(config.limits.quota_of(&user).clone()).filter(|quota| quota.is_enabled),
        };
        all.insert(id, holdings);
    }
    Ok(all)
}

/// By the owner's id.
#[derive(Default)]
pub struct OwnerMetrics {
    holdings: BTreeMap<String, Holdings>,
    traffic: BTreeMap<String, Traffic>,
}

impl OwnerMetrics {
    pub fn count<'a>(&mut self, owner: &str, added: impl Iterator<Item = &'a Traffic>) {
        let sum = self.traffic.entry(owner.to_owned()).or_default();
        added.for_each(|traffic| sum.add(traffic));
    }

    /// Takes a survey's result, and forgets the owners that were removed since the last one.
    pub fn update(&mut self, survey: BTreeMap<String, Holdings>) {
        self.traffic.retain(|owner, _| survey.contains_key(owner) || !self.holdings.contains_key(owner));
        self.holdings = survey;
    }

    pub fn text(&self) -> String {
        if self.holdings.is_empty() {
            return String::new();
        }

        let idle = Traffic::default();
        let mut text = String::new();
        for (name, help, value) in FAMILIES {
            let name = format!("loligo_s3_owner_{name}");
            let metric_type = if name.ends_with("_total") { "counter" } else { "gauge" };
            _ = writeln!(text, "# HELP {name} {help}\n# TYPE {name} {metric_type}");

            for (id, holdings) in &self.holdings {
                let Some(value) = value(holdings, self.traffic.get(id).unwrap_or(&idle)) else { continue };
                let owner = id.replace('\\', r"\\").replace('"', r#"\""#);
                let kind = if holdings.is_project { "project" } else { "user" };
                _ = writeln!(text, r#"{name}{{owner="{owner}",kind="{kind}"}} {value}"#);
            }
        }
        text
    }
}
