//! The files that a guest reads about itself, with the names and keys that cloud-init and others look for.
//!
//! Two trees: `openstack/<version>/...`, and `ec2/<version>/...` for older guests. A config drive has the
//! files of `openstack`; the address 169.254.169.254 answers both.

use crate::{Address, Port, Server};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

/// Versions of the tree `openstack`, the oldest first. Guests read the last one under `latest`.
pub const VERSIONS: &[&str] = &[
    "2012-08-10",
    "2013-04-04",
    "2013-10-17",
    "2015-10-15",
    "2016-06-30",
    "2016-10-06",
    "2017-02-22",
    "2018-08-27",
    "2020-10-14",
];

/// `meta_data.json`.
pub fn meta_data(server: &Server) -> Value {
    let g = &server.guest;
    let mut all = json!({
        "uuid": server.id, "name": g.name, "hostname": g.hostname, "availability_zone": g.zone,
        "launch_index": g.launch_index, "project_id": g.project.0, "random_seed": g.seed, "meta": g.metadata,
        "devices": devices(server), "dedicated_cpus": [],
    });
    if let Some(key) = &g.key {
        let mut names = serde_json::Map::new();
        names.insert(key.name.clone(), key.public.as_str().into());
        all["public_keys"] = Value::Object(names);
        all["keys"] = json!([{"name": key.name, "type": key.kind, "data": key.public}]);
    }
    if let Some(password) = &g.admin_pass {
        all["admin_pass"] = password.as_str().into();
    }
    all
}

/// Disks and network cards that have a tag.
fn devices(server: &Server) -> Value {
    let disks = server.disks.iter().filter_map(|d| {
        let tag = d.tag.as_ref()?;
        let serial = d.serial.as_deref().unwrap_or_default();
        Some(json!({"type": "disk", "bus": d.bus, "serial": serial, "path": format!("/dev/{}", d.target), "tags": [tag]}))
    });
    let ports = server.ports.iter().filter_map(|p| {
        let tag = p.tag.as_ref()?;
        Some(json!({"type": "nic", "bus": "pci", "mac": p.mac, "tags": [tag]}))
    });
    disks.chain(ports).collect()
}

fn is_v6(a: &Address) -> bool {
    a.ip.contains(':')
}

fn mask(prefix: u8) -> String {
    let bits = u32::MAX.checked_shl(32 - u32::from(prefix.min(32))).unwrap_or(0);
    bits.to_be_bytes().map(|b| b.to_string()).join(".")
}

fn network(port: &Port, n: usize, k: usize, a: &Address) -> Value {
    let family = if is_v6(a) { "ipv6" } else { "ipv4" };
    let mut net = json!({
        "id": format!("network{}", n + k), "link": link(port), "network_id": port.network,
        "type": if a.dhcp { format!("{family}_dhcp") } else { family.to_owned() },
    });
    if !a.dhcp {
        let (netmask, any) = match is_v6(a) {
            true => (a.prefix.to_string(), "::"),
            false => (mask(a.prefix), "0.0.0.0"),
        };
        let way = |gateway| json!({"network": any, "netmask": any, "gateway": gateway});
        let dns = a.dns.iter().map(|d| json!({"type": "dns", "address": d}));
        net["ip_address"] = a.ip.as_str().into();
        net["netmask"] = netmask.into();
        net["routes"] = a.gateway.iter().map(way).collect();
        net["services"] = dns.collect();
    }
    net
}

/// The host's name for the card, which guests only repeat.
fn link(port: &Port) -> String {
    format!("tap{}", port.id.get(..11).unwrap_or(&port.id))
}

/// `network_data.json`.
pub fn network_data(server: &Server) -> Value {
    let ports: Vec<&Port> = server.ports.iter().filter(|p| !p.leaves).collect();
    let links: Value = ports
        .iter()
        .map(|p| json!({"id": link(p), "vif_id": p.id, "type": "bridge", "mtu": p.mtu, "ethernet_mac_address": p.mac}))
        .collect();
    let mut networks = Vec::new();
    for p in &ports {
        let before = networks.len();
        networks.extend(p.addresses.iter().enumerate().map(|(k, a)| network(p, before, k, a)));
    }
    let dns: std::collections::BTreeSet<&String> =
        ports.iter().flat_map(|p| &p.addresses).flat_map(|a| &a.dns).collect();
    let services: Value = dns.into_iter().map(|d| json!({"type": "dns", "address": d})).collect();
    json!({"links": links, "networks": networks, "services": services})
}

/// The user data as bytes. Other text than base64 was refused when the server was made.
pub fn user_data(server: &Server) -> Option<Vec<u8>> {
    STANDARD.decode(server.guest.user_data.as_deref()?).ok()
}

/// The files of a config drive, each with its path.
pub fn config_drive(server: &Server) -> Vec<(String, Vec<u8>)> {
    let mut files = Vec::new();
    for version in ["latest", VERSIONS.last().copied().unwrap_or_default()] {
        let mut file =
            |name: &str, bytes: Vec<u8>| files.push((format!("openstack/{version}/{name}"), bytes));
        file("meta_data.json", meta_data(server).to_string().into());
        file("network_data.json", network_data(server).to_string().into());
        file("vendor_data.json", b"{}".to_vec());
        if let Some(data) = user_data(server) {
            file("user_data", data);
        }
    }
    files
}

/// The old tree's entries: a path below `meta-data`, and its text.
fn ec2(server: &Server) -> Vec<(String, String)> {
    let g = &server.guest;
    let v4 = server.ports.iter().flat_map(|p| &p.addresses).find(|a| !is_v6(a));
    let address = v4.map(|a| a.ip.clone()).unwrap_or_default();
    let mut all = vec![
        ("ami-id".to_owned(), g.image.clone().unwrap_or_default()),
        ("ami-launch-index".to_owned(), g.launch_index.to_string()),
        ("hostname".to_owned(), g.hostname.clone()),
        ("instance-id".to_owned(), server.id.clone()),
        ("instance-type".to_owned(), g.flavor.clone()),
        ("local-hostname".to_owned(), g.hostname.clone()),
        ("local-ipv4".to_owned(), address),
        ("placement/availability-zone".to_owned(), g.zone.clone()),
    ];
    if let Some(key) = &g.key {
        all.push((format!("public-keys/0={}", key.name), String::new()));
        all.push(("public-keys/0/openssh-key".to_owned(), key.public.clone()));
    }
    all
}

/// The names directly below a path, one a line; folders end with a slash.
fn listing(all: &[(String, String)], below: &str) -> Option<String> {
    let mut names: Vec<String> = Vec::new();
    for (path, _) in all {
        let Some(rest) = path.strip_prefix(below) else { continue };
        let name = match rest.split_once('/') {
            Some((folder, _)) => format!("{folder}/"),
            None => rest.to_owned(),
        };
        if !names.contains(&name) {
            names.push(name);
        }
    }
    (!names.is_empty()).then(|| names.join("\n"))
}

fn openstack(server: &Server, path: &str) -> Option<Vec<u8>> {
    let (version, name) = path.split_once('/').unwrap_or((path, ""));
    if version.is_empty() {
        return Some([VERSIONS, &["latest"]].concat().join("\n").into());
    }
    if version != "latest" && !VERSIONS.contains(&version) {
        return None;
    }
    let files = config_drive(server);
    let of = |p: &str| files.iter().find(|(path, _)| path == &format!("openstack/latest/{p}"));
    if name.is_empty() {
        let names = files.iter().filter_map(|(p, _)| p.strip_prefix("openstack/latest/"));
        return Some(names.collect::<Vec<_>>().join("\n").into());
    }
    of(name).map(|(_, bytes)| bytes.clone())
}

/// The answer of 169.254.169.254 to a `GET` of this path; nothing is a 404.
pub fn answer(server: &Server, path: &str) -> Option<Vec<u8>> {
    let path = path.trim_matches('/');
    if path.is_empty() {
        return Some(b"1.0\n2009-04-04\nlatest\nopenstack".to_vec());
    }
    let (tree, rest) = path.split_once('/').unwrap_or((path, ""));
    match tree {
        "openstack" => openstack(server, rest),
        "latest" | "1.0" | "2009-04-04" => {
            let all = ec2(server);
            match rest {
                "" => Some(b"meta-data/\nuser-data".to_vec()),
                "user-data" => user_data(server),
                "meta-data" => listing(&all, "").map(String::into_bytes),
                _ => {
                    let name = rest.strip_prefix("meta-data/")?;
                    let text = all.iter().find(|(p, _)| p == name).map(|(_, t)| t.clone());
                    text.or_else(|| listing(&all, &format!("{name}/"))).map(String::into_bytes)
                }
            }
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Guest, Key, Power};

    fn server() -> Server {
        let address = |ip: &str, dhcp| Address {
            ip: ip.into(),
            prefix: 24,
            gateway: Some("10.0.0.1".into()),
            dhcp,
            dns: vec!["9.9.9.9".into()],
        };
        let port = |id: &str, addresses| Port {
            id: id.into(),
            mac: "fa:16:3e:00:00:01".into(),
            tap: "t".into(),
            mtu: 1450,
            addresses,
            network: "n".into(),
            leaves: false,
            tag: Some("front".into()),
        };
        Server {
            id: "s".into(),
            number: 1,
            wish: 1,
            power: Power::Running,
            start: 1,
            started: 0,
            hard: false,
            vcpus: 1,
            memory_mib: 64,
            hardware: Default::default(),
            disks: Vec::new(),
            ports: vec![
                port("12345678-1234-1", vec![address("10.0.0.5", true)]),
                port("2", vec![address("10.0.0.6", false)]),
            ],
            guest: Guest {
                name: "web".into(),
                hostname: "web.novalocal".into(),
                key: Some(Key { name: "k".into(), kind: "ssh".into(), public: "ssh-ed25519 AAAA".into() }),
                user_data: Some("I2Nsb3VkLWNvbmZpZw==".into()),
                ..Guest::default()
            },
        }
    }
    fn text(path: &str) -> Option<String> {
        answer(&server(), path).map(|b| String::from_utf8(b).unwrap())
    }

    #[test]
    fn a_guest_finds_what_cloud_init_looks_for() {
        let meta: Value = serde_json::from_str(&text("/openstack/latest/meta_data.json").unwrap()).unwrap();
        assert_eq!((&meta["uuid"], &meta["public_keys"]["k"]), (&json!("s"), &json!("ssh-ed25519 AAAA")));
        assert_eq!(meta["devices"][0]["tags"], json!(["front"]));
        assert_eq!(text("openstack/2018-08-27/user_data").as_deref(), Some("#cloud-config"));
        assert_eq!(text("/latest/user-data").as_deref(), Some("#cloud-config"));
        assert_eq!(text("/latest/meta-data/local-ipv4").as_deref(), Some("10.0.0.5"));
        assert_eq!(text("/latest/meta-data/public-keys/0/openssh-key").as_deref(), Some("ssh-ed25519 AAAA"));
        assert!(text("/latest/meta-data/").unwrap().contains("placement/\n"));
        assert!(text("/openstack").unwrap().ends_with("latest"));
        for nothing in ["/x", "/openstack/1999", "/openstack/latest/x", "/latest/meta-data/x", "/latest/x"] {
            assert_eq!(text(nothing), None, "{nothing}");
        }
    }

    #[test]
    fn the_network_is_told_with_and_without_dhcp() {
        let data = network_data(&server());
        assert_eq!(data["links"][0]["id"], "tap12345678-12");
        assert_eq!(data["networks"][0]["type"], "ipv4_dhcp");
        let fixed = &data["networks"][1];
        assert_eq!((&fixed["netmask"], &fixed["id"]), (&json!("255.255.255.0"), &json!("network1")));
        assert_eq!(fixed["routes"][0]["gateway"], "10.0.0.1");
        assert_eq!(data["services"], json!([{"type": "dns", "address": "9.9.9.9"}]));
        assert_eq!((mask(0), mask(32)), ("0.0.0.0".into(), "255.255.255.255".into()));
    }
}
