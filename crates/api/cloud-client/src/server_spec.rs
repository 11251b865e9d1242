//! [`ServerSpec`]: a server to create.

use crate::call::without_nulls;
use crate::{Api, Call};
use cloud_api::compute::flavors::Flavor;
use cloud_api::compute::operator::ServerKey;
use cloud_api::compute::servers::Server;
use cloud_api::image::Image;
use cloud_api::network::groups::Group;
use cloud_api::network::networks::Network;
use cloud_api::network::ports::Port;
use cloud_api::volume::volumes::Volume;
use cloud_api::{IdOf, Json};
use serde_json::json;
use std::collections::BTreeMap;

/// One server to create, or several equal ones.
pub struct ServerSpec<'a> {
    pub name: &'a str,
    pub flavor: IdOf<Flavor>,
    pub disks: ServerDisks,
    /// Without any, it has no network.
    pub nics: Vec<Nic>,
    /// Those of its new ports. Without any, they get the project's default group.
    pub security_groups: Vec<IdOf<Group>>,
    pub key_name: Option<&'a str>,
    /// In place of `key_name`: a key that need not be one of the user's. It needs format level 4.
    pub key_pair: Option<&'a ServerKey>,
    /// Its guest is not started. That needs format level 4, too.
    pub is_stopped: bool,
    /// In base64.
    pub user_data: Option<&'a str>,
    pub config_drive: bool,
    pub description: Option<&'a str>,
    pub metadata: BTreeMap<&'a str, &'a str>,
    pub tags: Vec<&'a str>,
    /// The cloud makes so many, or none.
    pub count: u64,
}

/// What a new server boots from.
pub enum ServerDisks {
    /// A local disk of the flavor's size.
    Image(IdOf<Image>),
    /// A new volume, which is deleted with the server.
    NewVolume { image: IdOf<Image>, size_gib: u64 },
    /// The first of these volumes. It has the others, too.
    Volumes(Vec<IdOf<Volume>>),
}

/// A network interface of a new server.
pub enum Nic {
    /// A new port in this network.
    Network(IdOf<Network>),
    Port(IdOf<Port>),
}

impl Nic {
    fn fields(&self) -> Json {
        match self {
            Nic::Network(id) => json!({"uuid": id.as_str()}),
            Nic::Port(id) => json!({"port": id.as_str()}),
        }
    }
}

fn volume_mapping((index, volume): (usize, &IdOf<Volume>)) -> Json {
    json!({
        "uuid": volume.as_str(), "source_type": "volume", "destination_type": "volume",
        "boot_index": if index == 0 { 0 } else { -1 },
    })
}

impl<'a> ServerSpec<'a> {
    /// One server without a network.
    pub fn new(name: &'a str, flavor: IdOf<Flavor>, disks: ServerDisks) -> ServerSpec<'a> {
        ServerSpec {
            name,
            flavor,
            disks,
            nics: Vec::new(),
            security_groups: Vec::new(),
            key_name: None,
            key_pair: None,
            is_stopped: false,
            user_data: None,
            config_drive: false,
            description: None,
            metadata: BTreeMap::new(),
            tags: Vec::new(),
            count: 1,
        }
    }

    fn fields(&self) -> Json {
        let networks: Json =
            if self.nics.is_empty() { "none".into() } else { self.nics.iter().map(Nic::fields).collect() };
        let groups: Json = self.security_groups.iter().map(|id| json!({"name": id.as_str()})).collect();
        let mut fields = json!({
            "name": self.name, "flavorRef": self.flavor.as_str(), "networks": networks,
            "security_groups": groups, "key_name": self.key_name, "user_data": self.user_data,
            "config_drive": self.config_drive, "description": self.description, "metadata": self.metadata,
            "tags": self.tags, "min_count": self.count, "max_count": self.count,
        });

        if let Some(ServerKey { name, key_type, public_key }) = self.key_pair {
            fields["loligo:key_pair"] = json!({"name": name, "type": key_type, "public_key": public_key});
        }
        if self.is_stopped {
            fields["loligo:stopped"] = true.into();
        }

        match &self.disks {
            ServerDisks::Image(image) => fields["imageRef"] = image.as_str().into(),
            ServerDisks::NewVolume { image, size_gib } => {
                fields["block_device_mapping_v2"] = json!([{
                    "uuid": image.as_str(), "source_type": "image", "destination_type": "volume",
                    "boot_index": 0, "volume_size": size_gib, "delete_on_termination": true,
                }]);
            }
            ServerDisks::Volumes(volumes) => {
                fields["block_device_mapping_v2"] = volumes.iter().enumerate().map(volume_mapping).collect();
            }
        }
        without_nulls(fields)
    }
}

impl Api {
    /// Begins to make servers, and returns the id of the first.
    pub fn create_server(&self, server: &ServerSpec<'_>) -> Call<'_, IdOf<Server>> {
        self.create(server.fields())
    }
}
