//! The paths and forms that cloud-init, Afterburn, CirrOS and cloudbase-init rely on.

use super::*;

const SEED: RandomSeed = [7; 512];

fn server() -> Server {
    let disk = |id: &str, target: &str| json!({"id": id, "image": "", "target": target, "bus": "virtio"});
    let mut disks =
        [disk("s_disk", "vda"), disk("s_disk.eph0", "vdb"), disk("s_disk.swap", "vdc"), disk("v", "vdd")];
    (disks[1]["tag"], disks[3]["tag"], disks[3]["serial"]) = (json!("scratch"), json!("data"), json!("v"));

    let addresses = json!([
        {"ip": "10.0.0.5", "prefix": 24, "gateway": "10.0.0.1", "dhcp": true, "dns": ["192.0.2.9"]},
        {
            "ip": "10.1.0.5", "prefix": 20, "gateway": "10.1.0.1", "dhcp": false,
            "dns": ["192.0.2.1", "192.0.2.9"],
            "routes": [{"network": "198.51.100.7", "prefix": 32, "gateway": "10.1.0.9"}],
        },
        {"ip": "fd00:1::5", "prefix": 64, "gateway": "fd00:1::1", "dhcp": false},
        {"ip": "fd00:2::5", "prefix": 64, "gateway": null, "dhcp": true, "ipv6_mode": "slaac"},
    ]);

    let server = json!({
        "id": "s", "number": 15, "wish": 1, "power": "running", "start": 1, "started": 0, "hard": false,
        "vcpus": 1, "memory_mib": 64, "disks": disks,
        "ports": [{
            "id": "12345678-1234-1", "mac": "fa:16:3e:00:00:01", "tap": "t", "mtu": 1450, "network": "n",
            "tag": "front", "addresses": addresses,
        }],
        "guest": {
            "name": "Web", "hostname": "web", "project": ["p", ""], "user": ["u", ""], "flavor": "small",
            "image": null, "created": "", "zone": "nova", "launch_index": 0, "ec2_id": "i-0000000f",
            "key": {"name": "mine", "kind": "ssh", "public": "ssh-ed25519 AAAA"},
            "user_data": STANDARD.encode("#cloud-config"), "floating_ip": "203.0.113.4",
            "security_groups": ["default", "web"], "admin_pass": "from an older cloud",
        },
    });
    serde_json::from_value(server).unwrap()
}

#[track_caller]
fn text(path: &str) -> String {
    String::from_utf8(get(&server(), path, &SEED).expect(path).body).unwrap()
}

fn value(path: &str) -> Value {
    serde_json::from_str(&text(path)).unwrap()
}

#[test]
fn every_listed_version_has_every_listed_file() {
    for version in text("/openstack").lines() {
        let files = text(&format!("/openstack/{version}/"));
        assert_eq!(files.lines().collect::<Vec<_>>(), FILES);
        files.lines().for_each(|name| drop(text(&format!("/openstack/{version}/{name}"))));
    }

    assert_eq!(text("/openstack/2018-08-27/user_data"), "#cloud-config");
    assert_eq!(value("/openstack/2018-08-27/vendor_data2.json"), json!({"static": {}}));

    for version in text("/").lines() {
        assert_eq!(text(&format!("/{version}/user-data")), "#cloud-config");
        assert_eq!(text(&format!("/ec2/{version}//meta-data/hostname/")), "web");
    }
}

#[test]
fn what_is_absent_is_neither_listed_nor_served() {
    let mut bare = server();
    (bare.guest.user_data, bare.guest.key) = (None, None);
    for (directory, name) in
        [("openstack/latest", "user_data"), ("latest", "user-data"), ("latest/meta-data", "public-keys")]
    {
        let listing = get(&bare, directory, &SEED).unwrap().body;
        assert!(!String::from_utf8(listing).unwrap().contains(name), "{name}");
        assert_eq!(get(&bare, &format!("{directory}/{name}"), &SEED), None, "{name}");
    }

    for path in ["x", "openstack/1999", "openstack/latest/x", "latest/meta-data/hostname/x", "2021-03-23"] {
        assert_eq!(get(&server(), path, &SEED), None, "{path}");
    }
}

#[test]
fn the_ec2_tree_can_be_crawled() {
    fn crawl(directory: &str, leaves: &mut Vec<String>) {
        for line in text(directory).lines() {
            match line.split_once('=').map(|(index, _)| index).or(line.strip_suffix('/')) {
                Some(name) => crawl(&format!("{directory}/{name}"), leaves),
                None => leaves.push(format!("{line}: {}", text(&format!("{directory}/{line}")))),
            }
        }
    }

    let mut leaves = Vec::new();
    crawl("2009-04-04/meta-data", &mut leaves);
    for leaf in [
        "openssh-key: ssh-ed25519 AAAA",
        "instance-id: i-0000000f",
        "ami-launch-index: 0",
        "local-ipv4: 10.0.0.5",
        "public-ipv4: 203.0.113.4",
        "security-groups: default\nweb",
        "availability-zone: nova",
        "root: /dev/vda",
        "ephemeral0: /dev/vdb",
        "swap: /dev/vdc",
        "ebs0: /dev/vdd",
    ] {
        assert!(leaves.iter().any(|l| l == leaf), "{leaf} is not in {leaves:?}");
    }

    // Afterburn fails at a line without `=`.
    assert_eq!(text("latest/meta-data/public-keys"), "0=mine");
}

#[test]
fn a_server_without_an_ec2_id_keeps_its_uuid_as_instance_id() {
    let mut older = server();
    older.guest.ec2_id = None;
    assert_eq!(get(&older, "latest/meta-data/instance-id", &SEED).unwrap().body, b"s");
}

#[test]
fn only_the_config_drive_has_the_root_password() {
    let mut served = value("openstack/latest/meta_data.json");
    assert_eq!(served.get("admin_pass"), None);
    assert_eq!(STANDARD.decode(served["random_seed"].as_str().unwrap()).unwrap(), SEED);

    let files = ConfigDrive { server: server(), admin_pass: Some("secret".into()) }.files(&SEED);
    let read = |path: &str| files.iter().find(|(p, _)| p == path).map(|(_, bytes)| &bytes[..]);
    let parse = |path| serde_json::from_slice::<Value>(read(path).unwrap()).unwrap();

    served["admin_pass"] = "secret".into();
    assert_eq!(parse("openstack/2012-08-10/meta_data.json"), served);
    assert_eq!(parse("ec2/latest/meta-data.json")["block-device-mapping"]["swap"], "/dev/vdc");
    assert_eq!(
        (read("ec2/latest/user-data"), read("openstack/latest/password")),
        (Some(&b"#cloud-config"[..]), None)
    );
}

#[test]
fn tagged_devices_are_listed_until_they_leave() {
    let devices = |server: &Server| meta_data(server, &SEED, None)["devices"].take();
    let mut server = server();
    let listed = devices(&server);
    assert_eq!((&listed[0]["mac"], &listed[0]["tags"]), (&json!("fa:16:3e:00:00:01"), &json!(["front"])));
    assert_eq!((&listed[1]["path"], listed[1].get("serial")), (&json!("/dev/vdb"), None));
    assert_eq!((&listed[2]["bus"], &listed[2]["serial"]), (&json!("pci"), &json!("v")));
    (server.ports[0].leaves, server.disks[3].leaves) = (true, true);
    assert_eq!(devices(&server), json!([listed[1]]));
}

#[test]
fn network_data_has_modes_masks_routes_and_ordered_name_servers() {
    let data = value("openstack/latest/network_data.json");
    let column =
        |list: &Value, key: &str| list.as_array().unwrap().iter().map(|v| v[key].clone()).collect::<Value>();
    let networks = &data["networks"];
    assert_eq!(column(networks, "type"), json!(["ipv4_dhcp", "ipv4", "ipv6", "ipv6_slaac"]));

    let v6 = "ffff:ffff:ffff:ffff::";
    assert_eq!(column(networks, "netmask"), json!([null, "255.255.240.0", v6, v6]));
    assert_eq!((&networks[3]["id"], &networks[3]["link"]), (&json!("network3"), &data["links"][0]["id"]));

    let routes = json!([
        {"network": "0.0.0.0", "netmask": "0.0.0.0", "gateway": "10.1.0.1"},
        {"network": "198.51.100.7", "netmask": "255.255.255.255", "gateway": "10.1.0.9"},
    ]);
    assert_eq!(networks[1]["routes"], routes);
    assert_eq!(networks[2]["routes"], json!([{"network": "::", "netmask": "::", "gateway": "fd00:1::1"}]));
    assert_eq!(column(&data["services"], "address"), json!(["192.0.2.9", "192.0.2.1"]));
}
