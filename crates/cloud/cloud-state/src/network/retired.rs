//! [`RetiredPort`]: addresses that a load balancer has given up, and its host may still have.

use super::rows::Fixed;
use crate::feed::{Generations, Topic};
use crate::index::{Entries, IndexKey};
use crate::table::Row;
use core::net::IpAddr;
use levels::CloudLevel;
use serde::{Deserialize, Serialize};

/// A former port of a load balancer. Nothing else gets the port or its addresses until the host has confirmed
/// their removal, or is fenced or forced down.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct RetiredPort {
    pub port: String,
    pub network: String,
    pub ips: Vec<Fixed>,
    pub balancer: String,
    pub host: String,
    /// The balancer's first revision without the port.
    pub revision: u64,
}

impl Row for RetiredPort {
    const PREFIX: &'static str = "network/retired-port/";
    const SINCE: CloudLevel = CloudLevel::V4;

    fn key(&self) -> String {
        self.port.clone()
    }

    fn index(&self, entries: &mut Entries<RetiredPort>) {
        entries.add(RetiredPortsBy::Host(&self.host));
        entries.add(RetiredPortsBy::Balancer(&self.balancer));
        for fixed in &self.ips {
            entries.add(RetiredPortsBy::Ip(&self.network, fixed.address));
            entries.add(RetiredPortsBy::Subnet(&fixed.subnet));
        }
    }

    fn topics(&self, generations: &mut Generations) {
        generations.add(Topic::Host(&self.host), self);
    }
}

/// The indexes of [`RetiredPort`].
#[derive(Hash)]
pub enum RetiredPortsBy<'a> {
    Host(&'a str),
    Balancer(&'a str),
    /// Network and IP address.
    Ip(&'a str, IpAddr),
    Subnet(&'a str),
}

impl IndexKey<RetiredPort> for RetiredPortsBy<'_> {}
