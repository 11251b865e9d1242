//! The first resources of a new cloud: flavors, networks, a security group and images. Flavors and networks
//! have DevStack's names. Each function leaves alone what an earlier run has made.

use anyhow::{Context, ensure};
use cloud_client::{Api, Login};
use deploy_core::initial::Resource;
pub use deploy_core::initial::{FirstNetworks, PUBLIC};
use deploy_core::{Failure, files};
use serde_json::{Value, json};
use std::fs::File;
use std::io::Read;
use std::path::Path;

/// An image is uploaded from memory.
const IMAGE_BYTES_MAX: u64 = 2 << 30;

const NETWORK: &str = "/network/v2.0";
const FLAVORS_PATH: &str = "/compute/v2.1/flavors";
const IMAGES: &str = "/image/v2/images";

/// Name, processors, MiB of memory, GiB of disk.
const FLAVORS: [(&str, u32, u32, u32); 4] = [
    ("m1.tiny", 1, 512, 1),
    ("m1.small", 1, 2048, 20),
    ("m1.medium", 2, 4096, 40),
    ("m1.large", 4, 8192, 80),
];

fn id(thing: &Value) -> anyhow::Result<String> {
    thing["id"].as_str().map(str::to_owned).with_context(|| format!("{thing} has no id"))
}

/// Makes a resource of the network service, unless the project has one of its name, and gives its id. Rules
/// go by their groups and descriptions.
async fn have(api: &Api, kind: &str, thing: Value) -> anyhow::Result<String> {
    let path = format!("{NETWORK}/{}s", kind.replace('_', "-"));
    let all = api.get(&format!("{path}?project_id={}", api.project)).await?;
    let keys: &[&str] =
        if thing["name"].is_null() { &["security_group_id", "description"] } else { &["name"] };
    let is_same = |old: &&Value| keys.iter().all(|key| old[key] == thing[key]);
    match all[format!("{kind}s")].as_array().into_iter().flatten().find(is_same) {
        Some(old) => id(old),
        None => id(&api.ask("POST", &path, json!({kind: thing})).await?[kind]),
    }
}

/// Makes the flavors whose names and ids are free.
pub async fn flavors(api: &Api) -> anyhow::Result<()> {
    let all = api.get(&format!("{FLAVORS_PATH}?is_public=None")).await?;
    for (id, (name, vcpus, ram, disk)) in (1..).map(|id: u32| id.to_string()).zip(FLAVORS) {
        if !all["flavors"].as_array().into_iter().flatten().any(|old| old["id"] == id || old["name"] == name)
        {
            let flavor = json!({"id": id, "name": name, "vcpus": vcpus, "ram": ram, "disk": disk});
            api.ask("POST", FLAVORS_PATH, json!({"flavor": flavor})).await?;
        }
    }
    Ok(())
}

/// Makes the networks `public` and `private`, a router between them, and the security group.
pub async fn networks(api: &Api, wanted: &FirstNetworks) -> anyhow::Result<()> {
    let have = async |kind, thing| have(api, kind, thing).await;
    let public = json!({
        "name": PUBLIC, "router:external": true,
        "provider:network_type": "flat", "provider:physical_network": PUBLIC,
    });
    let public = have("network", public).await?;
    let mut subnet = json!({
        "name": "public-subnet", "network_id": public, "ip_version": 4,
        "cidr": wanted.gateway.trunc(), "gateway_ip": wanted.gateway.addr(), "enable_dhcp": false,
    });
    if let Some((start, end)) = wanted.floating {
        subnet["allocation_pools"] = json!([{"start": start, "end": end}]);
    }
    have("subnet", subnet).await?;
    let private = have("network", json!({"name": "private"})).await?;
    let subnet = json!({
        "name": "private-subnet", "network_id": private, "ip_version": 4,
        "cidr": wanted.private, "dns_nameservers": wanted.dns,
    });
    let subnet = have("subnet", subnet).await?;
    let router = json!({"name": "router1", "external_gateway_info": {"network_id": public}});
    let router = have("router", router).await?;
    let legs = api.get(&format!("{NETWORK}/ports?device_id={router}&network_id={private}")).await?;
    if legs["ports"][0].is_null() {
        let path = format!("{NETWORK}/routers/{router}/add_router_interface");
        api.ask("PUT", &path, json!({"subnet_id": subnet})).await?;
    }
    security_group(api).await
}

/// Makes the group `ssh`, which lets ssh and ping in. The group `default` stays closed.
async fn security_group(api: &Api) -> anyhow::Result<()> {
    let group = json!({"name": "ssh", "description": "Lets ssh and ping in"});
    let group = have(api, "security_group", group).await?;
    for (description, protocol, port) in [("ssh", "tcp", Some(22)), ("ping", "icmp", None)] {
        let rule = json!({
            "security_group_id": group, "description": description, "direction": "ingress",
            "protocol": protocol, "port_range_min": port, "port_range_max": port,
        });
        have(api, "security_group_rule", rule).await?;
    }
    Ok(())
}

/// Makes a public image, unless the project has one of this name. Only then is its file read.
pub async fn image(
    api: &Api,
    name: &str,
    file: &str,
    read: impl FnOnce() -> anyhow::Result<Vec<u8>>,
) -> anyhow::Result<()> {
    let all = api.get(&format!("{IMAGES}?name={name}&owner={}", api.project)).await?;
    let all = all["images"].as_array().map_or(&[][..], Vec::as_slice);
    let is_unfinished = |old: &Value| ["queued", "saving", "killed"].iter().any(|s| old["status"] == *s);
    if !all.iter().all(is_unfinished) {
        return Ok(());
    }
    for old in all {
        api.ask("DELETE", &format!("{IMAGES}/{}", id(old)?), json!({})).await?;
    }
    let disk = read()?;
    let format = disk_format(file, &disk);
    let image =
        json!({"name": name, "disk_format": format, "container_format": "bare", "visibility": "public"});
    let path = format!("{IMAGES}/{}/file", id(&api.ask("POST", IMAGES, image).await?)?);
    api.send("PUT", &path, "application/octet-stream", disk.into()).await.map(drop)
}

/// The format to declare; the cloud checks it. Distributions also ship qcow2 as `.img`.
fn disk_format(file: &str, disk: &[u8]) -> &'static str {
    if disk.starts_with(b"QFI\xfb") {
        return "qcow2";
    }
    let ending = Path::new(file).extension().unwrap_or_default();
    let known = ["qcow2", "iso", "vmdk", "vdi", "vhd", "vhdx"];
    known.into_iter().find(|format| ending.eq_ignore_ascii_case(format)).unwrap_or("raw")
}

/// Opens an image's file, if `apply` can upload it.
pub(crate) fn open_image(path: &str) -> anyhow::Result<File> {
    let found = std::fs::metadata(path).with_context(|| format!("cannot read {path}"))?;
    ensure!(found.is_file() && found.len() > 0, "{path} is empty, or no file");
    let limit = IMAGE_BYTES_MAX >> 30;
    ensure!(found.len() <= IMAGE_BYTES_MAX, "{path} has more than {limit} GiB: use `openstack image create`");
    File::open(path).with_context(|| format!("cannot read {path}"))
}

fn read_image(path: &str) -> anyhow::Result<Vec<u8>> {
    let mut disk = Vec::new();
    open_image(path)?.read_to_end(&mut disk).with_context(|| format!("cannot read {path}"))?;
    Ok(disk)
}

/// Creates a resource of `[initial]`, with the working folder's login.
pub(crate) fn create(resource: &Resource) -> anyhow::Result<()> {
    let work = async {
        let api = Login::read(Path::new(files::OPENRC))?.open().await?;
        match resource {
            Resource::Flavors => flavors(&api).await,
            Resource::Networks(wanted) => networks(&api, wanted).await,
            Resource::Image { name, file } => image(&api, name, file, || read_image(file)).await,
        }
    };
    let rt = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    tokio::task::LocalSet::new().block_on(&rt, work).map_err(|e| {
        let next = "mend that and apply again, or take it out of [initial]; the hosts are ready";
        Failure::new(format!("cannot create {resource}: {e:#}"), next).into()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_images_format_comes_from_its_first_bytes_or_its_name() {
        assert_eq!(disk_format("noble.img", b"QFI\xfb\0"), "qcow2");
        assert_eq!(disk_format("a.qcow2/INSTALL.ISO", b"\0"), "iso");
        assert_eq!(disk_format("noble.img", b"\0"), "raw");
    }

    #[test]
    fn a_file_that_cannot_be_uploaded_is_refused_unread() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("disk").to_string_lossy().into_owned();
        let refusal = || open_image(&path).unwrap_err().to_string();
        assert!(refusal().contains("cannot read"));
        let file = File::create(&path).unwrap();
        assert!(refusal().contains("is empty"));
        file.set_len(IMAGE_BYTES_MAX + 1).unwrap();
        assert!(refusal().contains("more than 2 GiB"));
    }
}
