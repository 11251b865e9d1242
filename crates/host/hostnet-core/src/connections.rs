//! [`Connection`]: an entry of [`crate::flows`], as it moves to another host with its guest.
//!
//! Without them the new host would drop the replies in connections that the guest has opened.

use crate::flows;
use core::net::SocketAddr;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// Longer than any timeout of [`crate::flows`].
const SECONDS_MAX: u32 = 86_400;

/// A remembered connection.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Connection {
    /// The set that has it. Its name says the port, the direction and the state.
    pub set: String,
    /// The protocol's number.
    pub protocol: u8,
    /// Who opened it.
    pub from: SocketAddr,
    /// The other end.
    pub to: SocketAddr,
    /// Until it is forgotten.
    pub seconds: u32,
}

/// The connections in the output of `nft --json --numeric list set`.
pub fn read(set: &str, listing: &Value) -> Vec<Connection> {
    let one = |entry: &Value| {
        let key = &entry["elem"]["val"]["concat"];
        let end = |at: usize| {
            Some(SocketAddr::new(key[at].as_str()?.parse().ok()?, key[at + 1].as_u64()?.try_into().ok()?))
        };
        let protocol = key[0].as_u64()?;
        let seconds = entry["elem"]["expires"].as_u64()?;
        let protocol = protocol.try_into().ok()?;
        let seconds = seconds.try_into().ok()?;
        Some(Connection { set: set.to_owned(), protocol, from: end(1)?, to: end(3)?, seconds })
    };

    let objects = listing["nftables"].as_array().into_iter().flatten();
    objects.filter_map(|object| object["set"]["elem"].as_array()).flatten().filter_map(one).collect()
}

/// The text for `nft` that adds connections. They come from another host, so only those count that fit a
/// set of these taps.
pub fn addition(tag: &str, taps: &[String], connections: &[Connection]) -> String {
    let mut text = String::new();
    for family in flows::FAMILIES {
        let sets: BTreeSet<String> =
            taps.iter().flat_map(|tap| flows::connection_sets(family, tap)).collect();
        let mut entries: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        for Connection { set, protocol, from, to, seconds } in connections {
            if sets.contains(set) && [from, to].iter().all(|end| end.is_ipv6() == (family == flows::V6)) {
                let key =
                    format!("{protocol} . {} . {} . {} . {}", from.ip(), from.port(), to.ip(), to.port());
                let seconds = seconds.clamp(&1, &SECONDS_MAX);
                entries.entry(set).or_default().push(format!("{key} timeout {seconds}s"));
            }
        }

        for (set, all) in entries {
            text += &format!("add element bridge {} {set} {{ {} }}\n", family.table(tag), all.join(", "));
        }
    }

    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn connections_go_only_into_the_sets_of_the_guests_own_ports() {
        // As nftables 1.0.6 prints it.
        let entry =
            json!({"val": {"concat": [6, "10.0.0.1", 40000, "10.0.0.2", 22]}, "timeout": 50, "expires": 49});
        let listing = json!({"nftables": [{"metainfo": {}}, {"set": {"elem": [{"elem": entry}]}}]});
        let added = |set: &str| addition("t", &["lot-a".to_owned()], &read(set, &listing));
        assert_eq!(
            added("known4-from-lot-a"),
            "add element bridge t-flows known4-from-lot-a { 6 . 10.0.0.1 . 40000 . 10.0.0.2 . 22 timeout 49s }\n"
        );

        for other in ["known4-from-lot-b", "known6-from-lot-a", "overflow-lot-a", "x {}; flush ruleset"] {
            assert_eq!(added(other), "", "{other}");
        }
    }
}
