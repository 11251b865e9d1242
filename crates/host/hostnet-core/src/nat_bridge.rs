//! [`NatBridge`]: an external network whose gateway is the host itself, as `loligo up --cloud` makes one.

use crate::names;
use core::str::FromStr;
use ipnet::Ipv4Net;

/// A bridge whose guests reach other machines behind the host's address, and none of the host's services.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NatBridge {
    name: String,
    network: Ipv4Net,
}

impl FromStr for NatBridge {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<NatBridge, &'static str> {
        // The name is also that of a table, which must begin with a letter.
        let is_name =
            |name: &str| names::is_device(name) && name.starts_with(|c: char| c.is_ascii_alphabetic());
        let (name, network) = text.split_once(':').unwrap_or_default();
        match network.parse::<Ipv4Net>() {
            Ok(network) if is_name(name) => Ok(NatBridge { name: name.to_owned(), network: network.trunc() }),
            _ => Err("the form is BRIDGE:CIDR, such as br0:172.24.4.0/24"),
        }
    }
}

impl NatBridge {
    /// The name of the bridge, and of its table.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Guests may ping the host and answer it. With `br_netfilter`, packets on all bridges pass this chain,
    /// so the rule names the device.
    pub(crate) fn input_chain(&self) -> String {
        let rule = format!("iifname \"{}\" ct state new meta l4proto != icmp drop", self.name);
        format!("chain input {{ type filter hook input priority 0; {rule}; }}")
    }

    /// The text for `nft`; it replaces the table that is there.
    pub fn rules(&self) -> String {
        let NatBridge { name, network } = self;
        let rule = format!("iifname \"{name}\" oifname != \"{name}\" ip saddr {network} masquerade");
        let leaving = format!("chain leaving {{ type nat hook postrouting priority 100; {rule}; }}");
        let input = self.input_chain();
        format!("table inet {name}\ndelete table inet {name}\ntable inet {name} {{\n{leaving}\n{input}\n}}\n")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_device_name_and_a_network_are_taken() {
        let bridge: NatBridge = "br0:172.24.4.1/24".parse().unwrap();
        assert!(bridge.rules().contains("ip saddr 172.24.4.0/24 masquerade"));
        for bad in ["", "br0", "br0:", ":10.0.0.0/8", "0br:10.0.0.0/8", "a\"b:10.0.0.0/8", "br0:fd00::/64"] {
            assert!(bad.parse::<NatBridge>().is_err(), "{bad}");
        }
    }
}
