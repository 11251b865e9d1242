//! The records that a backup keeps of a server or a volume, as the `settings` of its manifest.
//!
//! They are the cloud's responses with all their fields, and what [`backup_api::saved`] adds to those. So the
//! microversions here are part of the format. Releases 0.4 and 0.5 used older ones, and saved no additions.

use crate::cloud::{self, Resource, items, text};
use backup_api::saved::{Machine, VolumeSettings};
use backup_core::{Item, Kind};
use cloud_api::compute::servers::{Server, ServerImage};
use cloud_api::image::Image;
use cloud_api::network::ports::Port;
use cloud_api::volume::volumes::{self, Volume};
use cloud_api::{Decode, IdOf};
use cloud_client::{Api, Call, Microversion};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

const SERVER_MINOR: u16 = 96;
pub const SERVER_VERSION: Microversion = Microversion::Compute(SERVER_MINOR);
/// The key of the [`Machine`] in the settings.
const MACHINE: &str = "machine";
/// The key of the [`VolumeSettings`] in a volume's response.
pub const VOLUME_SETTINGS: &str = "loligo:settings";

/// `None` from a node that still runs release 0.5.
async fn if_offered(call: Call<'_, Value>) -> anyhow::Result<Option<Value>> {
    match call.await {
        Err(error) if matches!(error.status(), Some(404 | 501)) => Ok(None),
        other => Ok(Some(other?)),
    }
}

pub async fn read_server(api: &Api, id: &IdOf<Server>) -> anyhow::Result<Value> {
    Ok(api.show(id).in_microversion(SERVER_VERSION).undecoded().await?)
}

/// Up to release 0.5, a server got a port twice if its owner cleared its `device_id`, and attached it again.
/// No new server can have it twice.
fn decode_machine(record: Value) -> anyhow::Result<Machine> {
    let mut machine: Machine = serde_json::from_value(record)?;
    let mut ports = BTreeSet::new();
    machine.cards.retain(|card| ports.insert(card.port.clone()));
    Ok(machine)
}

pub async fn read_machine(api: &Api, id: &IdOf<Server>) -> anyhow::Result<Option<Machine>> {
    if_offered(api.machine(id)).await?.map(decode_machine).transpose()
}

pub async fn read_ports(api: &Api, server: &IdOf<Server>) -> anyhow::Result<Vec<Value>> {
    let ports = api.list::<Port>(&[("device_id", server.as_str())]).undecoded().await?;
    Ok(items(&ports).to_vec())
}

pub async fn read_volume(api: &Api, id: &IdOf<Volume>) -> anyhow::Result<Value> {
    let settings = if_offered(api.volume_settings(id)).await?;
    let mut volume = cloud::volume(api, id).undecoded().await?;
    if let Some(settings) = settings {
        volume[VOLUME_SETTINGS] = settings;
    }
    Ok(volume)
}

/// All that a restore needs to make the resource anew.
pub async fn settings(api: &Api, item: &Item, resource: &Resource) -> anyhow::Result<Value> {
    let mut settings = json!({"volumes": {}});
    for disk in &resource.disks {
        if let Some(id) = &disk.volume {
            settings["volumes"][&disk.device] = read_volume(api, &id.into()).await?;
        }
    }
    if item.kind != Kind::Server {
        return Ok(settings);
    }

    // The machine comes first: its 404 may also mean that the server is gone, which the next call then tells.
    let id = item.id.as_str().into();
    let machine = read_machine(api, &id).await?;
    let server = read_server(api, &id).await?;

    let mut ports = read_ports(api, &id).await?;
    if let Some(machine) = machine {
        let position = |port: &Value| machine.cards.iter().position(|card| port["id"] == card.port);
        ports.retain(|port| position(port).is_some());
        ports.sort_by_key(position);
        settings[MACHINE] = json!(machine);
    }

    // For release 0.5, which reads no machine. The image may be gone.
    if let Ok(Some(image)) = ServerImage::field(&server, "image", SERVER_MINOR) {
        settings["image"] = api.show::<Image>(&image.id.into()).undecoded().await.unwrap_or_default();
    }
    settings["ports"] = ports.into();
    settings["devices"] = resource.disks.iter().map(|disk| disk.device.clone()).collect();
    settings["server"] = server;
    crate::key_pair::save(&mut settings, resource.key_pair.as_ref());
    Ok(settings)
}

/// `None` in a volume's backup, and in one of release 0.4 or 0.5.
pub fn machine(settings: &Value) -> anyhow::Result<Option<Machine>> {
    settings.get(MACHINE).cloned().map(decode_machine).transpose()
}

/// The fields of an object that hold text.
pub fn texts(object: &Value) -> BTreeMap<String, String> {
    let fields = object.as_object().into_iter().flatten();
    fields.filter_map(|(key, value)| Some((key.clone(), value.as_str()?.to_owned()))).collect()
}

/// Those of a volume's record. An older record has them only as Cinder shows them.
pub fn volume_settings(volume: &Value) -> VolumeSettings {
    serde_json::from_value(volume[VOLUME_SETTINGS].clone()).unwrap_or_else(|_| {
        let mut metadata = texts(&volume["metadata"]);
        metadata.remove("attached_mode");
        let readonly = metadata.remove("readonly").map(|flag| flag == "True");
        VolumeSettings { metadata, readonly, key: None }
    })
}

/// A volume's name, as the web page shows it.
pub fn volume_name(volume: &Value) -> String {
    let image_name = volume["volume_image_metadata"]["image_name"].as_str();
    volumes::label(text(&volume["id"]), text(&volume["name"]), image_name)
}

/// A volume in a sentence.
pub fn describe_volume(id: &str, name: &str) -> String {
    if name.is_empty() { format!("volume {id}") } else { format!("volume {name:?} ({id})") }
}

/// The same by its record.
pub fn volume_label(volume: &Value) -> String {
    describe_volume(text(&volume["id"]), &volume_name(volume))
}
