//! What a guest reads about itself, under Nova's paths: from the metadata service at 169.254.169.254
//! ([`get`]), or from its [`ConfigDrive`].
//!
//! There are two trees, `openstack/<version>` and `ec2/<version>`. Versions only ever added keys and files,
//! and readers skip what they do not know. So every version has all that the latest has.

mod ec2;
mod network;
#[cfg(test)]
mod tests;

use crate::{Disk, Port, Server};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

/// The versions of the tree `openstack`, the oldest first.
const VERSIONS: &[&str] = &[
    "2012-08-10",
    "2013-04-04",
    "2013-10-17",
    "2015-10-15",
    "2016-06-30",
    "2016-10-06",
    "2017-02-22",
    "2018-08-27",
    "2020-10-14",
    "latest",
];
/// The files of each version. A config drive has no `password`.
const FILES: &[&str] = &[
    "meta_data.json",
    "user_data",
    "password",
    "vendor_data.json",
    "network_data.json",
    "vendor_data2.json",
];

/// The longest encrypted password that a guest may post, as in Nova.
pub const PASSWORD_BYTES_MAX: usize = 1020;

/// Entropy for the guest's random number generator. The caller draws it anew for each use.
pub type RandomSeed = [u8; 512];

/// A response of the metadata service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Document {
    /// Its `Content-Type`.
    pub content_type: &'static str,
    pub body: Vec<u8>,
}

impl Document {
    /// Plain text, or bytes of an unknown kind.
    pub fn text(body: impl Into<Vec<u8>>) -> Document {
        Document { content_type: "text/plain; charset=UTF-8", body: body.into() }
    }

    fn json(value: &Value) -> Document {
        Document { content_type: "application/json", body: value.to_string().into() }
    }
}

/// The content of a config drive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigDrive {
    /// The server that it describes.
    pub server: Server,
    /// The guest's root password. Any process of a guest can ask the metadata service, so only the drive
    /// has it.
    pub admin_pass: Option<String>,
}

impl ConfigDrive {
    /// The drive's files, each with its path.
    pub fn files(&self, seed: &RandomSeed) -> Vec<(String, Vec<u8>)> {
        let server = &self.server;
        let mut files = Vec::new();
        for version in ec2::DRIVE_VERSIONS {
            files.push((format!("ec2/{version}/meta-data.json"), ec2::meta_data(server).to_string().into()));
            files.extend(user_data(server).map(|data| (format!("ec2/{version}/user-data"), data)));
        }

        for name in FILES.iter().filter(|name| **name != "password") {
            let Some(document) = file(server, name, seed, self.admin_pass.as_deref()) else { continue };
            files.extend(VERSIONS.iter().map(|v| (format!("openstack/{v}/{name}"), document.body.clone())));
        }

        files
    }
}

/// The response to a `GET` of this path; `None` is a 404.
pub fn get(server: &Server, path: &str, seed: &RandomSeed) -> Option<Document> {
    match segments(path)[..] {
        ["openstack"] => Some(Document::text(VERSIONS.join("\n"))),
        ["openstack", version] if VERSIONS.contains(&version) => {
            let exists = |name: &&str| *name != "user_data" || server.guest.user_data.is_some();
            Some(Document::text(FILES.iter().copied().filter(exists).collect::<Vec<_>>().join("\n")))
        }
        ["openstack", version, name] if VERSIONS.contains(&version) => file(server, name, seed, None),
        ["ec2", ref rest @ ..] | ref rest => ec2::get(server, rest).map(Document::text),
    }
}

/// True for the paths to which a guest posts its encrypted password.
pub fn is_password_path(path: &str) -> bool {
    matches!(segments(path)[..], ["openstack", version, "password"] if VERSIONS.contains(&version))
}

/// Clients double slashes, and put one at the end.
fn segments(path: &str) -> Vec<&str> {
    path.split('/').filter(|segment| !segment.is_empty()).collect()
}

/// A file of the tree `openstack`.
fn file(server: &Server, name: &str, seed: &RandomSeed, admin_pass: Option<&str>) -> Option<Document> {
    match name {
        "meta_data.json" => Some(Document::json(&meta_data(server, seed, admin_pass))),
        "user_data" => user_data(server).map(Document::text),
        "password" => Some(Document::text(server.guest.password.clone().unwrap_or_default())),
        "network_data.json" => Some(Document::json(&network::network_data(server))),
        "vendor_data.json" => Some(Document::json(&json!({}))),
        "vendor_data2.json" => Some(Document::json(&json!({"static": {}}))),
        _ => None,
    }
}

fn user_data(server: &Server) -> Option<Vec<u8>> {
    STANDARD.decode(server.guest.user_data.as_deref()?).ok()
}

fn meta_data(server: &Server, seed: &RandomSeed, admin_pass: Option<&str>) -> Value {
    let guest = &server.guest;
    let disks = server.disks.iter().filter(|d| !d.leaves).filter_map(tagged_disk);
    let nics = server.ports.iter().filter(|p| !p.leaves).filter_map(tagged_nic);
    let mut all = json!({
        "uuid": server.id, "name": guest.name, "hostname": guest.hostname, "availability_zone": guest.zone,
        "launch_index": guest.launch_index, "project_id": guest.project.0, "meta": guest.metadata,
        "random_seed": STANDARD.encode(seed), "devices": nics.chain(disks).collect::<Value>(),
        "dedicated_cpus": [],
    });

    if let Some(key) = &guest.key {
        all["public_keys"] = json!({key.name.as_str(): key.public});
        all["keys"] = json!([{"name": key.name, "type": key.kind, "data": key.public}]);
    }

    if let Some(password) = admin_pass {
        all["admin_pass"] = password.into();
    }

    all
}

/// Nova's value for a bus or an address that it does not know. libvirt chooses the addresses on the host.
const UNKNOWN: &str = "none";

fn tagged_disk(disk: &Disk) -> Option<Value> {
    let bus = match disk.bus.as_str() {
        "virtio" => "pci",
        bus @ ("ide" | "scsi" | "usb") => bus,
        _ => UNKNOWN,
    };

    let mut device = json!({
        "type": "disk", "bus": bus, "address": UNKNOWN, "path": format!("/dev/{}", disk.target),
        "tags": [disk.tag.as_ref()?],
    });
    if let Some(serial) = &disk.serial {
        device["serial"] = serial.as_str().into();
    }

    Some(device)
}

fn tagged_nic(port: &Port) -> Option<Value> {
    Some(json!({
        "type": "nic", "bus": "pci", "address": UNKNOWN, "mac": port.mac, "vf_trusted": false,
        "tags": [port.tag.as_ref()?],
    }))
}
