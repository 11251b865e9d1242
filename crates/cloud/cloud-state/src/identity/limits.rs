//! The records of unified limits, and the limit that counts for a project.

use super::rows::{EndpointsBy, Tables};
use crate::index::{Entries, IndexKey};
use crate::table::Row;
use levels::CloudLevel;
use serde::{Deserialize, Serialize};

/// The types of this cloud's services, each with the resources whose limits it enforces. The names are those
/// of Glance and Nova; the other services of OpenStack know only their own quotas.
pub const LIMITED_RESOURCES: &[(&str, &[&str])] = &[
    ("identity", &[]),
    ("image", &["image_count_total", "image_count_uploading", "image_size_total", "image_stage_total"]),
    ("volumev3", &[]),
    ("network", &[]),
    ("compute", &["servers", "class:VCPU", "class:MEMORY_MB"]),
    ("placement", &[]),
];

/// The limit of a resource for projects that have none of their own.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct RegisteredLimit {
    pub id: String,
    pub service: String,
    pub region: Option<String>,
    pub resource: String,
    /// -1 is no limit.
    pub default: i64,
    pub description: Option<String>,
}

impl Row for RegisteredLimit {
    const PREFIX: &'static str = "identity/registered_limit/";
    const SINCE: CloudLevel = CloudLevel::V2;

    fn key(&self) -> String {
        self.id.clone()
    }

    fn index(&self, entries: &mut Entries<RegisteredLimit>) {
        entries.add(RegisteredLimitsBy::Resource(&self.resource));
        entries.add(RegisteredLimitsBy::Service(&self.service));
        entries.extend(self.region.as_deref().map(RegisteredLimitsBy::Region));
    }
}

/// The indexes of [`RegisteredLimit`].
#[derive(Hash)]
pub enum RegisteredLimitsBy<'a> {
    Resource(&'a str),
    Service(&'a str),
    Region(&'a str),
}

impl IndexKey<RegisteredLimit> for RegisteredLimitsBy<'_> {}

/// The limit of one project or domain, in the place of a registered one.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct Limit {
    pub id: String,
    pub registered: String,
    /// The project or domain.
    pub holder: String,
    /// -1 is no limit.
    pub value: i64,
    pub description: Option<String>,
}

impl Row for Limit {
    const PREFIX: &'static str = "identity/limit/";
    const SINCE: CloudLevel = CloudLevel::V2;

    fn key(&self) -> String {
        self.id.clone()
    }

    fn index(&self, entries: &mut Entries<Limit>) {
        entries.add(LimitsBy::Registered(&self.registered));
        entries.add(LimitsBy::Holder(&self.holder));
        entries.add(LimitsBy::Both(&self.registered, &self.holder));
    }
}

/// The indexes of [`Limit`].
#[derive(Hash)]
pub enum LimitsBy<'a> {
    Registered(&'a str),
    Holder(&'a str),
    /// The registered limit and the holder.
    Both(&'a str, &'a str),
}

impl IndexKey<Limit> for LimitsBy<'_> {}

impl Tables {
    /// A project's limit for a resource of the service of this type; `None` if it has none. A limit for a
    /// region counts if the service has an endpoint there, and then before one without a region.
    pub fn limit(&self, service_type: &str, project: &str, resource: &str) -> Option<u64> {
        let applies = |limit: &&RegisteredLimit| {
            let mut endpoints = self.endpoints.by(EndpointsBy::Service(&limit.service));
            self.services.get(&limit.service).is_some_and(|service| service.kind == service_type)
                && (limit.region.is_none() || endpoints.any(|endpoint| endpoint.region == limit.region))
        };

        let candidates = self.registered_limits.by(RegisteredLimitsBy::Resource(resource));
        let registered = candidates.filter(applies).max_by_key(|limit| limit.region.is_some())?;
        let own = self.limits.by(LimitsBy::Both(&registered.id, project)).next();
        u64::try_from(own.map_or(registered.default, |limit| limit.value)).ok()
    }
}
