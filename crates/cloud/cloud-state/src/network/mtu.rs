//! [`MtuOptions`]: how long a packet the hosts' wires carry, and what that leaves for a network.

use super::rows::Wire;
use core::ops::RangeInclusive;
use std::collections::BTreeMap;

/// From the least that every IPv4 host takes to the most that a tap does.
const MTU_RANGE: RangeInclusive<u32> = 576..=65_521;
/// The headers of UDP, VXLAN and the inner frame.
const VXLAN_OVERHEAD: u32 = 30;
const IPV4_HEADER: u32 = 20;
const IPV6_HEADER: u32 = 40;

/// Neutron's options for the MTU of the physical networks. A new network gets the most that they allow.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MtuOptions {
    /// `[DEFAULT] global_physnet_mtu`: that of all wires.
    pub global_physnet_mtu: u32,
    /// `[ml2] path_mtu`: a lower one between the ends of tunnels.
    pub path_mtu: Option<u32>,
    /// `[ml2] physical_network_mtus`: lower ones of flat and VLAN networks, by the physical network's name.
    pub physical_network_mtus: BTreeMap<String, u32>,
    /// `[ml2] overlay_ip_version` is 6: tunnels have the longer header.
    pub is_overlay_ipv6: bool,
}

impl Default for MtuOptions {
    fn default() -> MtuOptions {
        MtuOptions {
            global_physnet_mtu: 1500,
            path_mtu: None,
            physical_network_mtus: BTreeMap::new(),
            is_overlay_ipv6: false,
        }
    }
}

fn parse_mtu(text: &str) -> Result<u32, String> {
    let mtu = text.trim().parse().ok().filter(|mtu| MTU_RANGE.contains(mtu));
    mtu.ok_or_else(|| format!("an MTU is a number from {} to {}", MTU_RANGE.start(), MTU_RANGE.end()))
}

impl MtuOptions {
    /// Sets an option from its text in a file.
    ///
    /// # Errors
    /// What is wrong with the name or the value.
    pub fn set(&mut self, name: &str, value: &str) -> Result<(), String> {
        match (name, value) {
            ("global_physnet_mtu", _) => self.global_physnet_mtu = parse_mtu(value)?,
            ("path_mtu", "0") => self.path_mtu = None,
            ("path_mtu", _) => self.path_mtu = Some(parse_mtu(value)?),
            ("overlay_ip_version", "4" | "6") => self.is_overlay_ipv6 = value == "6",
            ("overlay_ip_version", _) => return Err("it is 4 or 6".to_owned()),
            ("physical_network_mtus", _) => {
                for item in value.split(',').filter(|item| !item.trim().is_empty()) {
                    let (network, mtu) = item.split_once(':').ok_or("its form is NETWORK:MTU,NETWORK:MTU")?;
                    self.physical_network_mtus.insert(network.trim().to_owned(), parse_mtu(mtu)?);
                }
            }
            _ => return Err("there is no such option".to_owned()),
        }

        Ok(())
    }

    /// The largest MTU of a network on this wire.
    pub fn max(&self, wire: &Wire) -> u32 {
        let within = |bound: Option<u32>| bound.unwrap_or(u32::MAX).min(self.global_physnet_mtu);
        match wire {
            Wire::Vxlan(_) => {
                let header = if self.is_overlay_ipv6 { IPV6_HEADER } else { IPV4_HEADER };
                within(self.path_mtu).saturating_sub(header + VXLAN_OVERHEAD)
            }
            Wire::Flat(name) | Wire::Vlan(name, _) => within(self.physical_network_mtus.get(name).copied()),
            Wire::Local => self.global_physnet_mtu,
        }
    }
}
