//! Addresses and lists of OSDs, as commands show them.

use serde_json::{Value, json};
use types::{AddrVec, EntityAddr, OsdId};

/// `{"type":"v2","addr":"127.0.0.1:3300","nonce":0}` of each.
pub fn addrvec(a: &AddrVec) -> Value {
    let list: Vec<Value> = a
        .0
        .iter()
        .map(|a| {
            let kind = match a.kind {
                types::AddrType::None => "none",
                types::AddrType::Legacy => "v1",
                types::AddrType::Msgr2 => "v2",
                types::AddrType::Any => "any",
                types::AddrType::Cidr => "cidr",
            };
            let addr = a.sock.map_or_else(|| "(unrecognized address family 0)".to_owned(), |s| s.to_string());
            json!({"type": kind, "addr": addr, "nonce": a.nonce})
        })
        .collect();
    json!({"addrvec": list})
}

/// `127.0.0.1:6789/0`: the v1 address, without its type.
pub fn legacy(a: &AddrVec) -> String {
    bare(&a.legacy_or_front())
}

/// An address without its type.
pub fn bare(a: &EntityAddr) -> String {
    match a.sock {
        Some(s) => format!("{s}/{}", a.nonce),
        // Stock prints the family of a socket that it never opened.
        None => "(unrecognized address family 0)/0".to_owned(),
    }
}

/// `[0,2,1]`; holes print as 2147483647, as stock's vectors do.
pub fn osd_list(osds: &[OsdId]) -> String {
    let v: Vec<String> = osds.iter().map(|o| o.0.to_string()).collect();
    format!("[{}]", v.join(","))
}
