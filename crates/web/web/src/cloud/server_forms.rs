//! The forms that make and change a server.

use super::access::{self, FLOATING, GROUPS, KEYS};
use super::images::{self, IMAGES};
use super::json::Json;
use super::networks::{self, NETWORKS};
use super::resource::{Outcome, choices, name_field, submit};
use super::servers::SERVERS;
use super::session::Session;
use super::volumes::VOLUMES;
use crate::format::{bytes, escape};
use crate::{Cell, Field, Visit};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http_core::{Fault, Method};
use serde_json::{Value, json};

async fn flavor_field(s: &Session) -> Result<Field, Fault> {
    let mut flavors = s.list("/compute/v2.1/flavors/detail", "flavors").await?;
    flavors.sort_by_key(|f| ["ram", "vcpus", "disk"].map(|key| f.number(key)));
    let label = |f: &Value| {
        format!(
            "{}: {} vCPU, {} memory, {} GiB disk",
            f.name(),
            f["vcpus"],
            bytes(f.number("ram") << 20),
            f["disk"]
        )
    };
    let field = Field::select("flavor", "Flavor", flavors.iter().map(|f| (f.id(), label(f))));
    Ok(field.hint(if flavors.is_empty() { "There is none yet. An administrator makes them." } else { "" }))
}

/// An optional choice that defaults to the first.
fn first_of(name: &'static str, label: &'static str, items: &[Value]) -> Field {
    Field::select(name, label, choices(items)).optional().value(items.first().map_or("", Json::id))
}

pub async fn create(s: &Session, visit: &Visit) -> Outcome {
    let (images, keys, groups) = (images::bootable(s).await?, KEYS.all(s).await?, GROUPS.all(s).await?);
    let mut networks = NETWORKS.all(s).await?;
    networks.retain(|n| n["router:external"] != true || n["shared"] == true);
    networks.sort_by_key(|n| n.text("project_id") != s.project_id);
    let default_group = groups.iter().find(|group| group.name() == "default").map_or("", Json::id);
    let fields = [
        name_field(),
        Field::select("image", "Image", choices(&images)).hint(if images.is_empty() {
            "There is none yet. Upload one under Images."
        } else {
            ""
        }),
        flavor_field(s).await?,
        Field::number("size", "Root volume in GiB", 1)
            .optional()
            .hint("Empty uses the flavor's disk. The volume is deleted with the server.")
            .about(&["volume", "gigabytes"]),
        first_of("network", "Network", &networks),
        Field::checks("groups", "Security groups", choices(&groups))
            .value(default_group)
            .about(&["security"]),
        first_of("key", "Key", &keys),
        Field::number("count", "Number of servers", 1).value(1).about(&["count", "instances"]),
        Field::area("user_data", "User data").optional().hint("A script, or configuration for cloud-init."),
    ];
    let (page, form) = SERVERS.create_form(visit, fields);
    submit(page, form, async |f| {
        let mut server = json!({
            "name": f.get("name"), "flavorRef": f.get("flavor"), "key_name": f.given("key"),
            "min_count": f.number("count"), "max_count": f.number("count"), "networks": "none",
            "user_data": f.given("user_data").map(|text| STANDARD.encode(text)),
        });
        if let Some(network) = f.given("network") {
            server["networks"] = json!([{"uuid": network}]);
            server["security_groups"] = f.all("groups").iter().map(|id| json!({"name": id})).collect();
        }
        match f.number("size") {
            None => server["imageRef"] = f.get("image").into(),
            Some(size) => {
                server["block_device_mapping_v2"] = json!([{
                    "boot_index": 0, "source_type": "image", "uuid": f.get("image"),
                    "destination_type": "volume", "volume_size": size, "delete_on_termination": true,
                }]);
            }
        }
        let made = SERVERS.post(s, server).await?;
        Ok(if f.number("count") == Some(1) { SERVERS.url_of(made.id()) } else { SERVERS.url.to_owned() })
    })
    .await
}

pub async fn resize(s: &Session, visit: &Visit, server: &Value) -> Outcome {
    let field = flavor_field(s).await?.hint("The server restarts. Then confirm or revert the resize.");
    let (page, form) = SERVERS.item_form(visit, server, "Resize", [field]);
    submit(page, form, async |f| {
        SERVERS.act(s, server.id(), json!({"resize": {"flavorRef": f.get("flavor")}})).await
    })
    .await
}

pub async fn save_image(s: &Session, visit: &Visit, server: &Value) -> Outcome {
    let (page, form) = SERVERS.item_form(visit, server, "Save as image", [name_field()]);
    submit(page, form, async |f| {
        SERVERS.act(s, server.id(), json!({"createImage": {"name": f.get("name")}})).await?;
        Ok(IMAGES.url.to_owned())
    })
    .await
}

pub async fn attach(s: &Session, visit: &Visit, server: &Value) -> Outcome {
    let volumes = VOLUMES.query(s, "status=available&sort_key=name&sort_dir=asc").await?;
    let hint = if volumes.is_empty() { "None is available. Create one under Volumes." } else { "" };
    let field = Field::select("volume", "Volume", choices(&volumes)).hint(hint);
    let (page, form) = SERVERS.item_form(visit, server, "Attach volume", [field]);
    submit(page, form, async |f| {
        let path = format!("{}/os-volume_attachments", SERVERS.api_of(server.id()));
        s.send(Method::Post, &path, json!({"volumeAttachment": {"volumeId": f.get("volume")}})).await?;
        Ok(SERVERS.url_of(server.id()))
    })
    .await
}

pub async fn detach(s: &Session, visit: &Visit, server: &Value, volume: &str) -> Outcome {
    let name = Cell::text(VOLUMES.get(s, volume).await?.name());
    let (page, form) = SERVERS.item_form(visit, server, "Detach volume", []);
    submit(page, form.confirm("Unmount it in the guest first. Its data stays.", vec![name]), async |_| {
        let path = format!("{}/os-volume_attachments/{}", SERVERS.api_of(server.id()), escape(volume));
        s.send(Method::Delete, &path, Value::Null).await?;
        Ok(SERVERS.url_of(server.id()))
    })
    .await
}

/// Sets the groups of all its ports that have port security.
pub async fn groups(s: &Session, visit: &Visit, server: &Value) -> Outcome {
    let mut ports = networks::ports(s, &format!("device_id={}", escape(server.id()))).await?;
    ports.retain(|port| port["port_security_enabled"] != false);
    if ports.is_empty() {
        return Err(Fault::conflict("This server has no port that security groups apply to."));
    }
    let current = ports.iter().flat_map(|port| port.items("security_groups")).filter_map(Value::as_str);
    // An administrator may be in another project. A group that is not offered would be removed unseen.
    let groups = GROUPS.query(s, &format!("project_id={}", escape(server.text("tenant_id")))).await?;
    let mut offered = choices(&groups);
    for id in current.clone() {
        if !offered.iter().any(|(known, _)| *known == id) {
            offered.push((id, id));
        }
    }
    let field = Field::checks("groups", "Security groups", offered)
        .hint("They apply to all of the server's ports. Without one, no traffic passes.");
    let (page, form) =
        SERVERS.item_form(visit, server, "Set security groups", [current.fold(field, Field::value)]);
    submit(page, form, async |f| {
        for port in &ports {
            let path = format!("{}/{}", networks::PORTS, escape(port.id()));
            s.send(Method::Put, &path, json!({"port": {"security_groups": f.all("groups")}})).await?;
        }
        Ok(SERVERS.url_of(server.id()))
    })
    .await
}

pub async fn floating(s: &Session, visit: &Visit, server: &Value) -> Outcome {
    let ports = networks::ports(s, &format!("device_id={}", escape(server.id()))).await?;
    let (mut free, external) = (FLOATING.all(s).await?, networks::external(s).await?);
    free.retain(|address| address["port_id"].is_null() && address.items("port_forwardings").is_empty());
    let sources = (free.iter().map(|address| (address.id(), address.name().to_owned())))
        .chain(external.iter().map(|network| (network.id(), format!("A new one from {}", network.name()))));
    let fields = [
        Field::select("address", "Floating address", sources).hint(access::external_hint(&external)),
        Field::select("port", "Leads to", ports.iter().map(|port| (port.id(), networks::address_of(port))))
            .hint("Its network needs a router with a gateway."),
    ];
    let (page, form) = SERVERS.item_form(visit, server, "Add floating address", fields);
    submit(page, form, async |f| {
        let (source, port) = (f.get("address"), f.get("port"));
        if external.iter().any(|network| network.id() == source) {
            FLOATING.post(s, json!({"floating_network_id": source, "port_id": port})).await?;
        } else {
            FLOATING.put(s, source, json!({"port_id": port})).await?;
        }
        Ok(SERVERS.url_of(server.id()))
    })
    .await
}
