//! The names of floating IPs in Designate: its options, what is published there, and the jobs that do it.

use crate::index::{Entries, IndexKey};
use crate::table::Row;
use core::net::Ipv4Addr;
use http_core::query::parse_bool;
use levels::CloudLevel;
use serde::{Deserialize, Serialize};

/// `[designate]` of `cloud.conf`, with Neutron's names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DesignateOptions {
    /// The root of its API, without `/v2`.
    pub url: String,
    /// The cloud calls it as this user of the default domain, who is `admin` in `project_name`.
    pub username: String,
    /// The project that owns the reverse zones.
    pub project_name: String,
    pub allow_reverse_dns_lookup: bool,
    /// The contact of the reverse zones that the cloud creates.
    pub ptr_zone_email: Option<String>,
}

impl Default for DesignateOptions {
    fn default() -> DesignateOptions {
        DesignateOptions {
            url: String::new(),
            username: "designate".into(),
            project_name: "service".into(),
            allow_reverse_dns_lookup: false,
            ptr_zone_email: None,
        }
    }
}

impl DesignateOptions {
    /// Takes an option.
    pub fn set(&mut self, key: &str, value: &str) -> Result<(), &'static str> {
        match key {
            _ if value.is_empty() => return Err("it is empty"),
            "url" => self.url = value.trim_end_matches('/').trim_end_matches("/v2").into(),
            "username" => self.username = value.into(),
            "project_name" => self.project_name = value.into(),
            "allow_reverse_dns_lookup" => {
                self.allow_reverse_dns_lookup = parse_bool(value).ok_or("expected true or false")?;
            }
            "ptr_zone_email" if value.contains('@') => self.ptr_zone_email = Some(value.into()),
            "ptr_zone_email" => return Err("it is no mail address"),
            _ => return Err("there is no such option"),
        }

        Ok(())
    }
}

/// The name that a floating IP has in an external DNS.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct ExternalName {
    pub floating: String,
    /// The floating IP's project, which must own the zone.
    pub project: String,
    /// With its last dot.
    pub zone: String,
    /// The whole name, with its last dot.
    pub fqdn: String,
    pub address: Ipv4Addr,
    /// It is made of the name of a port and the domain of that port's network.
    pub is_inherited: bool,
}

#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum PublicationStatus {
    Publishing,
    Published,
    Withdrawing,
}

/// Why the last job of a publication failed.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct PublicationFailure {
    pub why: String,
    /// Designate works, but a zone or a record of the project stands in the way.
    pub is_refusal: bool,
}

/// A name that Designate may have. It is stored before the name's records are made, and removed after they
/// are, so it outlives its floating IP.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Publication {
    pub name: ExternalName,
    pub has_ptr: bool,
    pub status: PublicationStatus,
    pub failure: Option<PublicationFailure>,
}

impl Row for Publication {
    const PREFIX: &'static str = "network/publication/";
    const SINCE: CloudLevel = CloudLevel::V4;

    fn key(&self) -> String {
        self.name.floating.clone()
    }

    fn index(&self, entries: &mut Entries<Publication>) {
        entries.extend((self.status != PublicationStatus::Published).then_some(PublicationsBy::Pending));
    }
}

/// The indexes of [`Publication`].
#[derive(Hash)]
pub enum PublicationsBy {
    /// Those that want a job.
    Pending,
}

impl IndexKey<Publication> for PublicationsBy {}

/// Work in Designate. It touches only the record sets that were made for this floating IP.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DnsJob {
    /// Makes the A record. Makes the PTR record, or removes it.
    Publish { name: ExternalName, has_ptr: bool },
    /// Removes both.
    Withdraw(ExternalName),
}
