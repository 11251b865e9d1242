//! [`ServerSpec`]: a server to create.

use crate::call::without_nulls;
use crate::{Api, Call, Microversion};
use cloud_api::compute::flavors::Flavor;
use cloud_api::compute::operator::ServerKey;
use cloud_api::compute::servers::Server;
use cloud_api::image::Image;
use cloud_api::network::groups::Group;
use cloud_api::network::networks::Network;
use cloud_api::network::ports::Port;
use cloud_api::volume::volumes::Volume;
use cloud_api::{Decode, IdOf, Json};
use http_core::Method;
use serde_json::json;
use std::collections::BTreeMap;
use std::net::IpAddr;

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
    /// Without one, it is made of the name.
    pub hostname: Option<&'a str>,
    pub access_v4: Option<&'a str>,
    pub access_v6: Option<&'a str>,
    /// `AUTO` or `MANUAL`.
    pub disk_config: Option<&'a str>,
    pub availability_zone: Option<&'a str>,
    /// The id of a server group.
    pub group: Option<&'a str>,
    /// It does not get its flavor's ephemeral disk.
    pub skips_ephemeral_disk: bool,
    /// Properties of hardware that count more than its image's. They and its CDs need format level 5.
    pub hardware: BTreeMap<&'a str, &'a str>,
    /// Its CD drives, each with its image or empty.
    pub cds: Vec<Option<IdOf<Image>>>,
    /// The cloud makes so many, or none.
    pub count: u64,
}

/// What a new server boots from.
pub enum ServerDisks {
    /// A local disk of the flavor's size.
    Image(IdOf<Image>),
    /// A new volume, which is deleted with the server.
    NewVolume { image: IdOf<Image>, size_gib: u64 },
    /// The same without content, to install a system on.
    BlankVolume { size_gib: u64 },
    /// The first of these volumes. It has the others, too.
    Volumes(Vec<VolumeMapping>),
    /// New volumes, which the firmware tries in turn. They are deleted with the server.
    NewVolumes(Vec<NewVolume>),
}

/// A volume that is made with its server.
pub struct NewVolume {
    /// Without one, it is empty.
    pub image: Option<IdOf<Image>>,
    pub size_gib: u64,
    pub bus: &'static str,
}

impl NewVolume {
    fn fields(&self, boot_index: usize) -> Json {
        without_nulls(json!({
            "uuid": self.image.as_ref().map(IdOf::as_str), "destination_type": "volume",
            "source_type": if self.image.is_some() { "image" } else { "blank" },
            "boot_index": boot_index, "volume_size": self.size_gib, "disk_bus": self.bus,
            "delete_on_termination": true,
        }))
    }
}

/// How a new server gets a volume that exists.
#[derive(Clone, Default)]
pub struct VolumeMapping {
    pub volume: IdOf<Volume>,
    /// Without one, the server's usual bus.
    pub bus: Option<String>,
    pub is_cdrom: bool,
    /// The firmware tries it. It always tries the first.
    pub is_bootable: bool,
    pub delete_on_termination: bool,
}

/// A network interface of a new server.
pub enum Nic {
    /// A new port in this network.
    Network(IdOf<Network>),
    /// The same with this address.
    Address(IdOf<Network>, IpAddr),
    Port(IdOf<Port>),
}

impl Nic {
    fn fields(&self) -> Json {
        match self {
            Nic::Network(id) => json!({"uuid": id.as_str()}),
            Nic::Address(id, address) => json!({"uuid": id.as_str(), "fixed_ip": address}),
            Nic::Port(id) => json!({"port": id.as_str()}),
        }
    }
}

fn volume_mappings(volumes: &[VolumeMapping]) -> Json {
    let mut boot_indexes = 0..;
    let fields = |(index, mapping): (usize, &VolumeMapping)| {
        let boot_index = if index == 0 || mapping.is_bootable { boot_indexes.next() } else { Some(-1) };
        without_nulls(json!({
            "uuid": mapping.volume.as_str(), "source_type": "volume", "destination_type": "volume",
            "boot_index": boot_index, "disk_bus": mapping.bus,
            "device_type": if mapping.is_cdrom { "cdrom" } else { "disk" },
            "delete_on_termination": mapping.delete_on_termination,
        }))
    };
    volumes.iter().enumerate().map(fields).collect()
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
            hostname: None,
            access_v4: None,
            access_v6: None,
            disk_config: None,
            availability_zone: None,
            group: None,
            skips_ephemeral_disk: false,
            hardware: BTreeMap::new(),
            cds: Vec::new(),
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
            "hostname": self.hostname, "accessIPv4": self.access_v4, "accessIPv6": self.access_v6,
            "OS-DCF:diskConfig": self.disk_config, "availability_zone": self.availability_zone,
        });

        if let Some(ServerKey { name, key_type, public_key }) = self.key_pair {
            fields["loligo:key_pair"] = json!({"name": name, "type": key_type, "public_key": public_key});
        }
        if self.is_stopped {
            fields["loligo:stopped"] = true.into();
        }
        if self.skips_ephemeral_disk {
            fields["loligo:no_ephemeral_disk"] = true.into();
        }
        if !self.hardware.is_empty() {
            fields["loligo:hardware"] = json!(self.hardware);
        }
        if !self.cds.is_empty() {
            let cd = |image: &Option<IdOf<Image>>| json!({"image_id": image.as_ref().map(IdOf::as_str)});
            fields["loligo:cds"] = self.cds.iter().map(cd).collect();
        }

        match &self.disks {
            ServerDisks::Image(image) => fields["imageRef"] = image.as_str().into(),
            ServerDisks::NewVolume { image, size_gib } => {
                fields["block_device_mapping_v2"] = json!([{
                    "uuid": image.as_str(), "source_type": "image", "destination_type": "volume",
                    "boot_index": 0, "volume_size": size_gib, "delete_on_termination": true,
                }]);
            }
            ServerDisks::BlankVolume { size_gib } => {
                fields["block_device_mapping_v2"] = json!([{
                    "source_type": "blank", "destination_type": "volume",
                    "boot_index": 0, "volume_size": size_gib, "delete_on_termination": true,
                }]);
            }
            ServerDisks::Volumes(volumes) => {
                fields["block_device_mapping_v2"] = volume_mappings(volumes);
            }
            ServerDisks::NewVolumes(volumes) => {
                let mappings = volumes.iter().enumerate().map(|(index, volume)| volume.fields(index));
                fields["block_device_mapping_v2"] = mappings.collect();
            }
        }
        without_nulls(fields)
    }
}

impl Api {
    /// Begins to make servers, and returns the id of the first.
    pub fn create_server(&self, server: &ServerSpec<'_>) -> Call<'_, IdOf<Server>> {
        /// The first in which a host name may have dots.
        const WITH_HOSTNAME: Microversion = Microversion::Compute(94);

        let mut body = json!({"server": server.fields()});
        if let Some(group) = server.group {
            body["os:scheduler_hints"] = json!({"group": group});
        }

        let call = self.prepare(Method::Post, "/compute/v2.1/servers").body(body).within("server");
        let call = call.decoded_by(|json, minor| IdOf::<Server>::field(json, "id", minor));
        if server.hostname.is_some() { call.in_microversion(WITH_HOSTNAME) } else { call }
    }
}
