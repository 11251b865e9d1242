//! [`FormerAddress`]: an address that a router has given up, and its host may still answer at.

use crate::feed::{Generations, Topic};
use crate::index::{Entries, IndexKey};
use crate::table::Row;
use crate::timestamp::Timestamp;
use core::net::IpAddr;
use levels::CloudLevel;
use serde::{Deserialize, Serialize};

/// Nothing else gets the address until the host has confirmed its removal, or is fenced or forced down.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct FormerAddress {
    pub network: String,
    pub address: IpAddr,
    pub host: String,
    /// Of the series of [`super::WithdrawnRouter::number`]. A host that confirms one has applied all before
    /// it.
    pub number: u32,
    pub since: Timestamp,
}

impl Row for FormerAddress {
    const PREFIX: &'static str = "network/former-address/";
    const SINCE: CloudLevel = CloudLevel::V5;

    fn key(&self) -> String {
        format!("{}/{}/{}", self.network, self.address, self.host)
    }

    fn index(&self, entries: &mut Entries<FormerAddress>) {
        entries.add(FormerAddressesBy::Host(&self.host));
        entries.add(FormerAddressesBy::Network(&self.network));
        entries.add(FormerAddressesBy::Ip(&self.network, self.address));
    }

    fn topics(&self, generations: &mut Generations) {
        generations.add(Topic::Host(&self.host), self);
    }
}

/// The indexes of [`FormerAddress`].
#[derive(Hash)]
pub enum FormerAddressesBy<'a> {
    Host(&'a str),
    Network(&'a str),
    /// With the network.
    Ip(&'a str, IpAddr),
}

impl IndexKey<FormerAddress> for FormerAddressesBy<'_> {}
