//! [`Initial`]: the table `[initial]` of the file, with the first resources of a cloud.

use core::net::Ipv4Addr;
use ipnet::Ipv4Net;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::fmt;

/// The external network's name, and that of the physical network below it.
pub const PUBLIC: &str = "public";

const PRIVATE_RANGE: Ipv4Net = Ipv4Net::new_assert(Ipv4Addr::new(10, 0, 0, 0), 24);

/// `[initial]`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Initial {
    /// Creates the flavors `m1.tiny`, `m1.small`, `m1.medium` and `m1.large`.
    pub flavors: bool,
    /// Creates the networks `public` and `private`, a router between them, and the security group `ssh`.
    pub networks: Option<FirstNetworks>,
    /// Creates a public image from each file, as in `{ debian = "debian.qcow2" }`. Paths are relative to
    /// `cluster.toml`.
    pub images: BTreeMap<String, String>,
}

/// `[initial.networks]`: the networks `public` and `private`, a router, and the security group `ssh`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FirstNetworks {
    /// The address of your physical router, with the prefix length of its network.
    pub gateway: Ipv4Net,
    /// The first and the last address of that network that the cloud may use.
    #[serde(deserialize_with = "required")]
    pub floating: Option<(Ipv4Addr, Ipv4Addr)>,
    /// The address range of the network `private`. [default: `10.0.0.0/24`]
    #[serde(default = "private_range")]
    pub private: Ipv4Net,
    /// The DNS servers for its guests.
    #[serde(default)]
    pub dns: Vec<Ipv4Addr>,
}

fn private_range() -> Ipv4Net {
    PRIVATE_RANGE
}

fn required<'de, D: serde::Deserializer<'de>>(from: D) -> Result<Option<(Ipv4Addr, Ipv4Addr)>, D::Error> {
    match Vec::deserialize(from)?[..] {
        [first, last] => Ok(Some((first, last))),
        _ => Err(serde::de::Error::custom("expected two addresses: the first and the last")),
    }
}

impl FirstNetworks {
    /// For a physical network that belongs to the cloud alone.
    pub fn behind(gateway: Ipv4Net) -> FirstNetworks {
        FirstNetworks { gateway, floating: None, private: PRIVATE_RANGE, dns: Vec::new() }
    }

    fn check(&self) -> Result<(), String> {
        let FirstNetworks { gateway, floating, private, .. } = self;
        let is_host = |ip: Ipv4Addr| gateway.network() < ip && ip < gateway.broadcast();
        if !is_host(gateway.addr()) {
            return Err(format!(
                "gateway: {gateway} is no host's address with its prefix, as 192.0.2.1/24 is"
            ));
        }

        if let Some((first, last)) = *floating {
            if first > last || !is_host(first) || !is_host(last) {
                return Err(format!(
                    "floating: {first} to {last} is no range of hosts in {}",
                    gateway.trunc()
                ));
            }
            if (first..=last).contains(&gateway.addr()) {
                return Err(format!("floating: the range includes the gateway {}", gateway.addr()));
            }
        }

        if *private != private.trunc() || !(1..=29).contains(&private.prefix_len()) {
            return Err(format!(
                "private: {private} is no subnet with room for guests, as {PRIVATE_RANGE} is"
            ));
        }
        if private.contains(&gateway.addr()) || gateway.contains(&private.addr()) {
            return Err(format!("private: {private} overlaps {}; choose another subnet", gateway.trunc()));
        }

        Ok(())
    }
}

/// What `apply` creates through the API, unless the administrator's project has it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Resource {
    Flavors,
    /// The networks, their router, and the security group.
    Networks(FirstNetworks),
    /// A public image.
    Image {
        name: String,
        file: String,
    },
}

impl fmt::Display for Resource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Resource::Flavors => write!(f, "the flavors m1.tiny to m1.large"),
            Resource::Networks(n) => {
                write!(f, "the networks {PUBLIC} ({}) and private ({})", n.gateway.trunc(), n.private)
            }
            Resource::Image { name, file } => write!(f, "the image {name} from {file}"),
        }
    }
}

impl Initial {
    /// All that the table asks for.
    pub fn resources(&self) -> Vec<Resource> {
        let images = self.images.clone().into_iter().map(|(name, file)| Resource::Image { name, file });
        let flavors = self.flavors.then_some(Resource::Flavors);
        flavors.into_iter().chain(self.networks.clone().map(Resource::Networks)).chain(images).collect()
    }

    /// An error names the key.
    pub(crate) fn check(&self) -> Result<(), String> {
        if let Some(name) = self.images.keys().find(|name| !crate::target::is_word(name, "-_.")) {
            return Err(format!("initial.images: {name:?} is no name of letters, digits, dots and dashes"));
        }
        self.networks.iter().try_for_each(FirstNetworks::check).map_err(|e| format!("initial.networks.{e}"))
    }
}
