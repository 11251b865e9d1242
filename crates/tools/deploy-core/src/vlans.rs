//! [`VlanRanges`]: the table `[vlan_ranges]` of the file, with the VLAN ids for projects' networks.

use crate::spec::Spec;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::fmt;

/// The first and last id of each range, by the names of physical networks.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(transparent)]
pub struct VlanRanges(BTreeMap<String, Vec<Range>>);

/// Not a tuple, which would take the first two of any number of ids.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "Vec<u16>")]
struct Range(u16, u16);

impl TryFrom<Vec<u16>> for Range {
    type Error = &'static str;

    fn try_from(ids: Vec<u16>) -> Result<Range, Self::Error> {
        match ids[..] {
            [first @ 1..=4094, last @ 1..=4094] if first <= last => Ok(Range(first, last)),
            _ => Err("expected the first and the last VLAN id of a range, from 1 to 4094"),
        }
    }
}

impl VlanRanges {
    /// Each range: its physical network, its first and its last id.
    pub fn iter(&self) -> impl Iterator<Item = (&str, u16, u16)> {
        self.0
            .iter()
            .flat_map(|(name, ranges)| ranges.iter().map(move |range| (name.as_str(), range.0, range.1)))
    }

    /// A project's server may come to any host, so all need the physical networks.
    pub(crate) fn check(&self, spec: &Spec) -> Result<(), String> {
        for (n, (name, first, last)) in self.iter().enumerate() {
            if self.iter().take(n).any(|other| other.0 == name && other.1 <= last && first <= other.2) {
                return Err(format!("vlan_ranges.{name}: {first} to {last} overlaps another range"));
            }
            let mut hosts = spec.hosts.iter().filter(|(_, host)| host.runs_guests());
            if let Some((host, _)) = hosts.find(|(_, host)| !host.bridges.contains_key(name)) {
                return Err(format!(
                    "vlan_ranges.{name} needs bridges = {{ {name} = \"DEVICE\" }} of {host}"
                ));
            }
        }

        Ok(())
    }
}

impl fmt::Display for VlanRanges {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let all: Vec<String> =
            self.iter().map(|(name, first, last)| format!("{name} {first} to {last}")).collect();
        f.write_str(&if all.is_empty() { "none".to_owned() } else { all.join(", ") })
    }
}
