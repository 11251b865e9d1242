//! PCI devices that a host can pass through to its guests. From format level 5 on.

use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

/// A host reports so many devices at most, since the cloud bounds the size of a report.
pub const DEVICES_MAX: usize = 128;

/// The place of a function in its host: `0000:3b:00.1`.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[serde(try_from = "String", into = "String")]
pub struct PciAddress {
    pub domain: u32,
    pub bus: u8,
    pub slot: u8,
    pub function: u8,
}

impl PciAddress {
    fn parse(text: &str) -> Option<PciAddress> {
        let (rest, function) = text.rsplit_once('.')?;
        let (rest, slot) = rest.rsplit_once(':')?;
        // `lspci` leaves the first domain out.
        let (domain, bus) = rest.split_once(':').unwrap_or(("0", rest));

        Some(PciAddress {
            domain: u32::from_str_radix(domain, 16).ok()?,
            bus: u8::from_str_radix(bus, 16).ok()?,
            slot: u8::from_str_radix(slot, 16).ok().filter(|slot| *slot < 32)?,
            function: function.parse().ok().filter(|function| *function < 8)?,
        })
    }
}

impl FromStr for PciAddress {
    type Err = String;

    fn from_str(text: &str) -> Result<PciAddress, String> {
        PciAddress::parse(text).ok_or_else(|| format!("{text:.40} is no PCI address such as 0000:3b:00.0"))
    }
}

impl TryFrom<String> for PciAddress {
    type Error = String;

    fn try_from(text: String) -> Result<PciAddress, String> {
        text.parse()
    }
}

impl fmt::Display for PciAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:04x}:{:02x}:{:02x}.{}", self.domain, self.bus, self.slot, self.function)
    }
}

impl From<PciAddress> for String {
    fn from(address: PciAddress) -> String {
        address.to_string()
    }
}

/// One line of `lspci`.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct PciFunction {
    pub address: PciAddress,
    pub vendor_id: u16,
    pub product_id: u16,
    /// Class and subclass: `0x0108` for NVMe.
    pub class: u16,
    /// Of an NVMe drive. The host cannot read it while a guest has the drive.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub serial: Option<String>,
}

impl PciFunction {
    /// True if drives can be behind it. That includes USB and Fibre Channel.
    pub fn is_storage(&self) -> bool {
        self.class >> 8 == 0x01 || matches!(self.class, 0x0c03 | 0x0c04)
    }

    pub fn is_display(&self) -> bool {
        self.class >> 8 == 0x03
    }

    fn model(&self) -> (u16, u16) {
        (self.vendor_id, self.product_id)
    }
}

/// Functions that only one guest can have, and only together: an IOMMU group, with all parts of a graphics
/// card.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct PciDevice {
    /// That of its first function.
    pub address: PciAddress,
    /// Maker and model, for people.
    pub name: String,
    pub functions: Vec<PciFunction>,
    /// Why the host needs it itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub obstacle: Option<String>,
    /// One of its drives is not blank, or the host cannot tell.
    #[serde(default, skip_serializing_if = "crate::hardware::is_default")]
    pub has_data: bool,
}

impl PciDevice {
    /// True if it is still the device that had these functions. Addresses shift when cards come or go.
    pub fn has_functions(&self, functions: &[PciFunction]) -> bool {
        self.matches(functions, |own, known| {
            own.address == known.address && (own.serial.is_none() || own.serial == known.serial)
        })
    }

    /// True if its serial numbers prove that it is the device with these functions, at whatever address.
    pub fn has_serials(&self, functions: &[PciFunction]) -> bool {
        self.matches(functions, |own, known| own.serial.is_some() && own.serial == known.serial)
    }

    fn matches(&self, functions: &[PciFunction], is_same: fn(&PciFunction, &PciFunction) -> bool) -> bool {
        let mut pairs = self.functions.iter().zip(functions);
        self.functions.len() == functions.len()
            && pairs.all(|(own, known)| own.model() == known.model() && is_same(own, known))
    }
}

/// A device that a guest gets.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct PciAssignment {
    /// The name by which its flavor has asked for it.
    pub alias: String,
    /// None if the host has no such device left. Then the guest must not start.
    pub functions: Vec<PciFunction>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_read_as_lspci_and_sysfs_write_it() {
        for (text, canonical) in [
            ("0000:3b:00.1", "0000:3b:00.1"),
            ("3B:1f.7", "0000:3b:1f.7"),
            ("10000:01:00.0", "10000:01:00.0"),
        ] {
            assert_eq!(text.parse::<PciAddress>().unwrap().to_string(), canonical);
        }

        for text in ["", "3b:00", "3b:20.0", "3b:00.8", "100:00.0", "../3b:00.0", "0:0:3b:00.0"] {
            assert!(text.parse::<PciAddress>().is_err(), "{text}");
        }
    }
}
