//! [`Origin`]: the cluster that an alert is about.

use core::net::SocketAddr;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeSet;

#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(default)]
pub struct Origin {
    pub fsid: String,
    pub name: String,
    /// The folder of a cluster of `loligo up`. All others have the package's units and paths.
    pub up_folder: Option<String>,
    /// The codes of the checks that are muted. Their alerts end although the problems may go on.
    #[serde(skip)]
    pub muted: BTreeSet<String>,
}

impl Origin {
    /// `monmap` is the output of `mon dump`. A cluster without a name is called after its first monitor,
    /// which `deploy` names after its host. One that listens only on loopback is called after this machine.
    pub fn new(name: Option<&str>, monmap: &Value, this_host: &str) -> Origin {
        let first = &monmap["mons"][0];
        let address = first["public_addrs"]["addrvec"][0]["addr"].as_str().unwrap_or_default();
        let is_local = address.parse::<SocketAddr>().is_ok_and(|address| address.ip().is_loopback());
        let default = first["name"].as_str().filter(|_| !is_local).unwrap_or(this_host);

        Origin {
            fsid: monmap["fsid"].as_str().unwrap_or_default().to_owned(),
            name: name.unwrap_or(default).to_owned(),
            ..Origin::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_cluster_without_a_name_is_called_after_a_host() {
        let name = |set, address: &str| {
            let mon = json!({"name": "ceph1", "public_addrs": {"addrvec": [{"addr": address}]}});
            Origin::new(set, &json!({"fsid": "f", "mons": [mon]}), "laptop").name
        };

        assert_eq!(name(None, "192.0.2.1:3300"), "ceph1");
        assert_eq!(name(None, "127.0.0.1:3300"), "laptop");
        assert_eq!(name(Some("berlin"), "192.0.2.1:3300"), "berlin");
    }
}
