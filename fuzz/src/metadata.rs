//! The target for the paths that a guest sends to the metadata service.

use crate::mutate::with_words;
use host_state::Server;
use host_state::metadata::{self, Document};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::LazyLock;

/// It stands in all fields that a guest must not read.
const SECRET: &str = "for the host only";

static SERVER: LazyLock<Server> = LazyLock::new(|| {
    let address = json!({"ip": "10.0.0.5", "prefix": 24, "gateway": "10.0.0.1", "dhcp": true});
    let port = json!({
        "id": "p", "mac": "fa:16:3e:00:00:01", "tap": "t", "mtu": 1450, "network": "n", "addresses": [address],
    });
    let server = json!({
        "id": "s", "number": 1, "wish": 1, "power": "running", "start": 1, "started": 0, "hard": false,
        "vcpus": 1, "memory_mib": 64, "ports": [port],
        "disks": [{"id": "v", "image": SECRET, "target": "vda", "bus": "virtio", "tag": "root"}],
        "guest": {
            "name": "Web", "hostname": "web", "project": ["p", SECRET], "user": [SECRET, SECRET],
            "flavor": "small", "image": "i", "created": "", "zone": "nova", "launch_index": 0,
            "key": {"name": "mine", "kind": "ssh", "public": "ssh-ed25519 AAAA"}, "user_data": "IyE=",
            "security_groups": ["default", "web"],
        },
    });
    serde_json::from_value(server).expect("a server")
});

fn get(path: &str) -> Option<Document> {
    metadata::get(&SERVER, path, &[7; _])
}

/// All that a guest finds by following the listings, by paths without outer slashes.
static LISTED: LazyLock<BTreeMap<String, Document>> = LazyLock::new(|| {
    let mut found = BTreeMap::new();
    let mut directories = Vec::from(["", "ec2", "openstack"].map(|root| (root.to_owned(), true)));
    while let Some((path, is_directory)) = directories.pop() {
        let document = get(&path).unwrap_or_else(|| panic!("{path} is listed, but not served"));
        for line in String::from_utf8_lossy(&document.body).lines().filter(|_| is_directory) {
            // A version is a directory, and so is a key's line `0=NAME`.
            let is_directory = ["", "ec2", "openstack"].contains(&&*path) || line.contains(['/', '=']);
            let name = line.split(['/', '=']).next().unwrap_or_default();
            directories.push((format!("{path}/{name}").trim_start_matches('/').to_owned(), is_directory));
            // That line is a file in the key's directory, too.
            directories.extend(line.contains('=').then(|| (format!("{path}/{name}/_name"), false)));
        }

        found.insert(path, document);
    }

    found
});

/// Exactly what is listed is served, however many slashes a path has.
pub fn run(data: &[u8]) {
    let words = [
        "/",
        "/..",
        "/.",
        "/ec2",
        "/openstack",
        "/latest",
        "/2009-04-04",
        "/2018-08-27",
        "/meta-data",
        "/user-data",
        "/public-keys",
        "/0",
        "/_name",
        "/security-groups",
        "/password",
        "/meta_data.json",
        "%2F",
        "é",
    ];

    let path = with_words(data, &words);
    let normal = Vec::from_iter(path.split('/').filter(|segment| !segment.is_empty())).join("/");
    let document = get(&path);
    assert_eq!(document.as_ref(), LISTED.get(&normal), "{path}");
    assert_eq!(metadata::is_password_path(&path), document.is_some() && normal.ends_with("/password"));

    if let Some(Document { content_type, body }) = document {
        assert!(!String::from_utf8_lossy(&body).contains(SECRET), "{path} shows too much");
        assert_eq!(content_type == "application/json", normal.ends_with(".json"));
        assert!(!normal.ends_with(".json") || serde_json::from_slice::<Value>(&body).is_ok());
    }
}

/// The paths of the latest versions.
pub fn samples() -> Vec<Vec<u8>> {
    LISTED.keys().filter(|path| path.contains("latest")).map(|path| format!("/{path}").into()).collect()
}
