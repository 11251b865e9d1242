//! The tree `ec2`: metadata in the form of Amazon's EC2. CirrOS and Afterburn read it, and cloud-init finds
//! swap and ephemeral disks by it.

use crate::Server;
use serde_json::{Map, Value, json};

const VERSIONS: &[&str] = &[
    "1.0",
    "2007-01-19",
    "2007-03-01",
    "2007-08-29",
    "2007-10-10",
    "2007-12-15",
    "2008-02-01",
    "2008-09-01",
    "2009-04-04",
    "latest",
];
/// The versions that Nova puts on a config drive.
pub const DRIVE_VERSIONS: &[&str] = &["2009-04-04", "latest"];

/// The key by which Nova names a directory's line in its parent's listing.
const LISTED_AS: &str = "_name";

/// All below `meta-data`, as the config drive's `meta-data.json` has it.
pub fn meta_data(server: &Server) -> Value {
    let guest = &server.guest;
    let fixed = server.ports.iter().flat_map(|p| &p.addresses).find(|a| !a.ip.contains(':'));
    let ami = guest.image.as_ref().map(|id| format!("ami-{id:.8}"));
    let mut all = json!({
        "ami-id": ami.unwrap_or_default(),
        "ami-launch-index": guest.launch_index,
        "ami-manifest-path": "unknown",
        "block-device-mapping": block_device_mapping(server),
        "hostname": guest.hostname,
        "instance-action": "none",
        "instance-id": guest.ec2_id.as_ref().unwrap_or(&server.id),
        "instance-type": guest.flavor,
        "local-hostname": guest.hostname,
        "local-ipv4": fixed.map_or("", |a| a.ip.as_str()),
        "placement": {"availability-zone": guest.zone},
        "public-hostname": guest.hostname,
        "public-ipv4": guest.floating_ip.as_deref().unwrap_or_default(),
        "reservation-id": guest.reservation,
        "security-groups": guest.security_groups,
    });

    if let Some(key) = &guest.key {
        all["public-keys"] = json!({"0": {LISTED_AS: format!("0={}", key.name), "openssh-key": key.public}});
    }

    all
}

/// The guest's devices by their roles. Local disks have Nova's names, which end in the role.
fn block_device_mapping(server: &Server) -> Map<String, Value> {
    let mut roles = Map::new();
    if let Some(root) = server.disks.first() {
        roles.insert("ami".into(), root.target.as_str().into());
        roles.insert("root".into(), format!("/dev/{}", root.target).into());
    }

    let mut volumes = 0;
    for disk in server.disks.iter().filter(|d| !d.leaves) {
        let role = match disk.id.split_once("_disk").map(|(_, suffix)| suffix) {
            Some(".swap") => Some("swap".to_owned()),
            Some(suffix) => suffix.strip_prefix(".eph").map(|n| format!("ephemeral{n}")),
            None => {
                volumes += 1;
                Some(format!("ebs{}", volumes - 1))
            }
        };
        roles.extend(role.map(|role| (role, format!("/dev/{}", disk.target).into())));
    }

    roles
}

/// The body for a path that begins with the version.
pub fn get(server: &Server, path: &[&str]) -> Option<Vec<u8>> {
    let Some((version, path)) = path.split_first() else { return Some(VERSIONS.join("\n").into()) };
    if !VERSIONS.contains(version) {
        return None;
    }

    match path {
        [] if server.guest.user_data.is_some() => Some("meta-data/\nuser-data".into()),
        [] => Some("meta-data/".into()),
        ["user-data"] => super::user_data(server),
        ["meta-data", keys @ ..] => {
            let all = meta_data(server);
            Some(render(keys.iter().try_fold(&all, |node, key| node.get(*key))?).into())
        }
        _ => None,
    }
}

/// A value as text. Directories and lists have one entry a line.
fn render(node: &Value) -> String {
    let line = |(name, entry): (&String, &Value)| match entry.get(LISTED_AS) {
        Some(alias) => render(alias),
        None if entry.is_object() => format!("{name}/"),
        None => name.clone(),
    };

    let lines: Vec<String> = match node {
        Value::Object(entries) => entries.iter().filter(|(name, _)| *name != LISTED_AS).map(line).collect(),
        Value::Array(items) => items.iter().map(render).collect(),
        Value::String(text) => vec![text.clone()],
        other => vec![other.to_string()],
    };
    lines.join("\n")
}
