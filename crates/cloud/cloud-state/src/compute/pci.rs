//! The records of PCI passthrough: what hosts have, what the operator offers, and which server has it.
//!
//! A device has one [`PciOffer`], and that has one claim. So two servers never have the same device.

use crate::index::{Entries, IndexKey};
use crate::table::Row;
use host_state::hardware::is_default;
use host_state::pci::{PciAddress, PciDevice, PciFunction};
use levels::CloudLevel;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// What a flavor asks for, by the aliases.
pub type PciRequests = BTreeMap<String, PciRequest>;

#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PciRequest {
    pub count: usize,
    /// The devices keep the server's data, so no others can stand in for them.
    pub is_storage: bool,
}

/// A host's devices, as its agent has last reported them.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct PciInventory {
    pub host: String,
    pub devices: Vec<PciDevice>,
}

impl Row for PciInventory {
    const PREFIX: &'static str = "compute/pci-inventory/";
    const SINCE: CloudLevel = CloudLevel::V5;

    fn key(&self) -> String {
        self.host.clone()
    }
}

/// A device that servers may get.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct PciOffer {
    pub host: String,
    pub address: PciAddress,
    pub alias: String,
    /// As they were when the operator offered it.
    pub functions: Vec<PciFunction>,
    /// The operator knows that its drives are not blank.
    #[serde(default, skip_serializing_if = "is_default")]
    pub allows_data: bool,
    /// Its drives have the data of a former server. It stays out of use until the operator has cleaned it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub needs_cleaning: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub claim: Option<PciClaim>,
}

#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct PciClaim {
    pub server: String,
    /// Rises with each claim. A server that needs fewer devices keeps its oldest.
    pub number: u32,
}

impl PciOffer {
    pub fn key_of(host: &str, address: PciAddress) -> String {
        format!("{host}/{address}")
    }

    pub fn is_storage(&self) -> bool {
        self.functions.iter().any(PciFunction::is_storage)
    }
}

impl Row for PciOffer {
    const PREFIX: &'static str = "compute/pci-offer/";
    const SINCE: CloudLevel = CloudLevel::V5;

    fn key(&self) -> String {
        PciOffer::key_of(&self.host, self.address)
    }

    fn index(&self, entries: &mut Entries<PciOffer>) {
        entries.add(PciOffersBy::Alias(&self.alias));
        if let Some(claim) = &self.claim {
            entries.add(PciOffersBy::Server(&claim.server)).rank(claim.number.into());
        }
    }
}

/// The indexes of [`PciOffer`].
#[derive(Hash)]
pub enum PciOffersBy<'a> {
    Alias(&'a str),
    /// Those that it has claimed, the oldest first.
    Server(&'a str),
}

impl IndexKey<PciOffer> for PciOffersBy<'_> {}
