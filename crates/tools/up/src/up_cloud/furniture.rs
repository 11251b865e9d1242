//! The first things in a new cloud: flavors, networks, a security group and an image. Flavors and networks
//! have DevStack's names. Each function leaves alone what an earlier try has made.

use anyhow::Context;
use deploy::api::Api;
use ipnet::Ipv4Net;
use serde_json::{Value, json};

/// The external network's name, and that of the physical network below it.
pub const PUBLIC: &str = "public";

const NETWORK: &str = "/network/v2.0";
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

/// Makes a thing, unless one of its name is there, and gives its id. Rules go by their descriptions.
async fn have(api: &Api, service: &str, kind: &str, thing: Value) -> anyhow::Result<String> {
    let path = format!("{service}/{}s", kind.replace('_', "-"));
    let all = api.get(&path).await?;
    let key = if thing["name"].is_null() { "description" } else { "name" };
    match all[format!("{kind}s")].as_array().into_iter().flatten().find(|old| old[key] == thing[key]) {
        Some(old) => id(old),
        None => id(&api.ask("POST", &path, json!({kind: thing})).await?[kind]),
    }
}

/// Makes the flavors.
pub async fn flavors(api: &Api) -> anyhow::Result<()> {
    for (id, (name, vcpus, ram, disk)) in (1..).zip(FLAVORS) {
        let flavor = json!({"id": id.to_string(), "name": name, "vcpus": vcpus, "ram": ram, "disk": disk});
        have(api, "/compute/v2.1", "flavor", flavor).await?;
    }
    Ok(())
}

/// Makes the networks `public` and `private`, and a router between them.
pub async fn networks(api: &Api, gateway: Ipv4Net) -> anyhow::Result<()> {
    let have = async |kind, thing| have(api, NETWORK, kind, thing).await;
    let public = json!({
        "name": PUBLIC, "router:external": true,
        "provider:network_type": "flat", "provider:physical_network": PUBLIC,
    });
    let public = have("network", public).await?;
    let subnet = json!({
        "name": "public-subnet", "network_id": public, "ip_version": 4,
        "cidr": gateway.trunc(), "gateway_ip": gateway.addr(), "enable_dhcp": false,
    });
    have("subnet", subnet).await?;
    let private = have("network", json!({"name": "private"})).await?;
    let subnet =
        json!({"name": "private-subnet", "network_id": private, "ip_version": 4, "cidr": "10.0.0.0/24"});
    let subnet = have("subnet", subnet).await?;
    let router = json!({"name": "router1", "external_gateway_info": {"network_id": public}});
    let router = have("router", router).await?;
    let legs = api.get(&format!("{NETWORK}/ports?device_id={router}&network_id={private}")).await?;
    if legs["ports"][0].is_null() {
        let path = format!("{NETWORK}/routers/{router}/add_router_interface");
        api.ask("PUT", &path, json!({"subnet_id": subnet})).await?;
    }
    Ok(())
}

/// Makes the group `ssh`, which lets ssh and ping in. The group `default` stays closed.
pub async fn security_group(api: &Api) -> anyhow::Result<()> {
    let group = json!({"name": "ssh", "description": "Lets ssh and ping in"});
    let group = have(api, NETWORK, "security_group", group).await?;
    for (description, protocol, port) in [("ssh", "tcp", Some(22)), ("ping", "icmp", None)] {
        let rule = json!({
            "security_group_id": group, "description": description, "direction": "ingress",
            "protocol": protocol, "port_range_min": port, "port_range_max": port,
        });
        have(api, NETWORK, "security_group_rule", rule).await?;
    }
    Ok(())
}

/// Makes the image `tiny` of a raw disk.
pub async fn image(api: &Api, disk: Vec<u8>) -> anyhow::Result<()> {
    let old = &api.get(&format!("{IMAGES}?name=tiny")).await?["images"][0];
    if old["status"] == "active" {
        return Ok(());
    }
    if !old.is_null() {
        api.ask("DELETE", &format!("{IMAGES}/{}", id(old)?), json!({})).await?;
    }
    let image =
        json!({"name": "tiny", "disk_format": "raw", "container_format": "bare", "visibility": "public"});
    let path = format!("{IMAGES}/{}/file", id(&api.ask("POST", IMAGES, image).await?)?);
    api.send("PUT", &path, "application/octet-stream", disk.into()).await.map(drop)
}
