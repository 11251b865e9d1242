//! `POST /servers`.

use super::fields::{
    AccessIp, Description, DiskConfig, FlavorRef, Hostname, Metadata, Name, Tags, UserData, last_segment,
};
use super::hardware::{CDS_MAX, Cd};
use super::keypairs::KeyType;
use super::servers::{Link, SecurityGroup};
use crate::{Count, Defaulted, Flag, Ignored, Integer, Invalid, List, Minor, Omit, Parse, Text, Uuid, Wire};
use crate::{choice, is_uuid, request, response};
use serde_json::{Value as Json, json};

/// The most disks of one server. Only virtio-scsi takes so many; each bus has a limit of its own.
pub const DISKS_MAX: usize = 255;

request! {
    pub struct CreateServer: Closed {
        server: NewServer,
        hints: Option<SchedulerHints> as "os:scheduler_hints",
        legacy_hints: Option<SchedulerHints> as "OS-SCH-HNT:scheduler_hints",
    }

    /// The servers to make.
    pub struct NewServer: Closed {
        name: Name,
        flavor: FlavorRef as "flavorRef",
        image: Defaulted<ImageRef> as "imageRef",
        networks: Networks,
        security_groups: Defaulted<List<SecurityGroupRef, 100>>,
        block_devices: Defaulted<List<BlockDevice, DISKS_MAX>> as "block_device_mapping_v2",
        legacy_block_devices: Defaulted<List<LegacyBlockDevice, DISKS_MAX>> as "block_device_mapping",
        disk_config: Option<DiskConfig> as "OS-DCF:diskConfig",
        access_v4: Defaulted<AccessIp<4>> as "accessIPv4",
        access_v6: Defaulted<AccessIp<6>> as "accessIPv6",
        admin_pass: Option<Name> as "adminPass",
        key_name: Option<Name>,
        metadata: Defaulted<Metadata>,
        user_data: Option<UserData>,
        /// Files to inject. Only an empty list is taken.
        personality: Defaulted<List<Ignored, 255>> where ..57,
        config_drive: Defaulted<Flag>,
        /// `zone`, or for administrators `zone:host:node`.
        availability_zone: Option<Name>,
        min_count: Option<Count<1>>,
        max_count: Option<Count<1>>,
        return_reservation_id: Defaulted<Flag>,
        description: Option<Description> where 19..,
        tags: Defaulted<Tags> where 52..,
        trusted_image_certificates: Defaulted<List<Name, 50>> where 63..,
        host: Option<Name> where 74..,
        hypervisor_hostname: Option<Name> where 74..,
        hostname: Option<Hostname> where 90..,
        /// The guest is not started. The server becomes `SHUTOFF`.
        is_stopped: Defaulted<Flag> as "loligo:stopped",
        /// In place of `key_name`, which can name only a key pair of the caller.
        key_pair: Option<InlineKeyPair> as "loligo:key_pair",
        /// It does not get its flavor's ephemeral disk, since a volume takes that one's place.
        skips_ephemeral_disk: Defaulted<Flag> as "loligo:no_ephemeral_disk",
        /// Properties of hardware, which count more than its image's. An empty value removes the image's.
        hardware: Defaulted<Metadata> as "loligo:hardware",
        /// Its CD drives. The firmware tries them after its disks.
        cds: Defaulted<List<Cd, CDS_MAX>> as "loligo:cds",
    }

    /// A public key that only the new servers keep.
    pub struct InlineKeyPair: Closed {
        name: Name,
        key_type: KeyType as "type",
        public_key: Text<1, 16_384>,
    }

    /// Where the servers shall run.
    #[derive(Default)]
    pub struct SchedulerHints: Open {
        group: Option<Name>,
        same_host: Defaulted<ServerIds>,
        different_host: Defaulted<ServerIds>,
    }

    /// A security group, by its name or id.
    pub struct SecurityGroupRef: Open {
        name: Option<Text<0, 255>>,
    }

    /// A network interface: a port, or a network to make one in.
    #[derive(Clone, Debug, Default)]
    pub struct NetworkRequest: Closed {
        network: Option<Uuid> as "uuid",
        port: Option<Uuid>,
        fixed_ip: Option<Name>,
        tag: Option<Name>,
    }

    pub struct BlockDevice: Closed {
        source_type: Option<SourceType>,
        destination_type: Option<DestinationType>,
        uuid: Option<Name>,
        /// GiB; for a local swap disk MiB.
        volume_size: Option<Count<0>>,
        boot_index: Option<Integer<{ i32::MIN }>>,
        delete_on_termination: Defaulted<Flag>,
        guest_format: Option<Text<0, 255>>,
        disk_bus: Option<Text<0, 255>>,
        device_type: Option<Text<0, 255>>,
        /// With any value, this entry stands for no disk.
        no_device: Option<Ignored>,
        device_name: Ignored,
        image_id: Ignored,
        volume_id: Ignored,
        snapshot_id: Ignored,
        connection_info: Ignored,
        /// Nova dropped it by mistake in 2.33, and brought it back in 2.42.
        tag: Option<Text<1, 60>> where 32 | 42..,
        volume_type: Option<Text<0, 255>> where 67..,
    }

    /// A disk in the older form: a volume, or a snapshot that becomes one.
    pub struct LegacyBlockDevice: Open {
        volume_id: Option<Name>,
        snapshot_id: Option<Name>,
        volume_size: Option<Count<0>>,
        delete_on_termination: Defaulted<Flag>,
    }
}

choice! {
    /// What a disk begins with.
    pub enum SourceType {
        Volume = "volume",
        Image = "image",
        Snapshot = "snapshot",
        Blank = "blank",
    }

    /// Where a disk is kept.
    pub enum DestinationType {
        Local = "local",
        Volume = "volume",
    }
}

response! {
    /// The response. It has one of its fields.
    pub struct CreateServerResponse {
        server: Omit<CreatedServer>,
        reservation_id: Omit<String>,
    }

    /// The first of the new servers.
    pub struct CreatedServer {
        id: String,
        links: Vec<Link>,
        disk_config: DiskConfig as "OS-DCF:diskConfig",
        security_groups: Vec<SecurityGroup>,
        admin_pass: Option<String> as "adminPass",
    }
}

/// The networks of a new server.
#[derive(Clone, Debug)]
pub enum Networks {
    /// That of its project, if there is one.
    Auto,
    /// It has no interface.
    None,
    /// An interface for each.
    These(Vec<NetworkRequest>),
}

type NetworkRequests = List<NetworkRequest, 1000>;

/// From this version the field is required, and may be a keyword.
const NETWORKS_BY_KEYWORD: Minor = 37;

impl Wire for Networks {
    type Value = Networks;

    fn schema(minor: Minor) -> Json {
        match minor {
            NETWORKS_BY_KEYWORD.. => {
                json!({"anyOf": [NetworkRequests::schema(minor), {"enum": ["auto", "none"]}]})
            }
            _ => Option::<NetworkRequests>::schema(minor),
        }
    }
}

impl Parse for Networks {
    fn parse(json: &Json, minor: Minor) -> Result<Networks, Invalid> {
        match (json.as_str(), minor) {
            (Some("auto"), NETWORKS_BY_KEYWORD..) => Ok(Networks::Auto),
            (Some("none"), NETWORKS_BY_KEYWORD..) => Ok(Networks::None),
            _ => {
                let requests = NetworkRequests::parse(json, minor)?;
                Ok(if requests.is_empty() { Networks::Auto } else { Networks::These(requests) })
            }
        }
    }

    fn absent(minor: Minor) -> Option<Networks> {
        (minor < NETWORKS_BY_KEYWORD).then_some(Networks::Auto)
    }
}

/// An image's UUID or URL, or empty. Its value is the UUID.
pub struct ImageRef;

impl Wire for ImageRef {
    type Value = Option<String>;

    fn schema(minor: Minor) -> Json {
        Text::<0, 1024>::schema(minor)
    }
}

impl Parse for ImageRef {
    fn parse(json: &Json, minor: Minor) -> Result<Option<String>, Invalid> {
        let text = Text::<0, 1024>::parse(json, minor)?;
        match last_segment(&text) {
            _ if text.is_empty() => Ok(None),
            id if is_uuid(&id) => Ok(Some(id)),
            _ => Err(Invalid::because(json, "is not valid under any of the given schemas")),
        }
    }
}

/// A server's id, or a list of them.
pub struct ServerIds;

type ServerId = Text<0, 255>;

impl Wire for ServerIds {
    type Value = Vec<String>;

    fn schema(minor: Minor) -> Json {
        json!({"anyOf": [ServerId::schema(minor), List::<ServerId, 1000>::schema(minor)]})
    }
}

impl Parse for ServerIds {
    fn parse(json: &Json, minor: Minor) -> Result<Vec<String>, Invalid> {
        match json {
            Json::String(_) => Ok(vec![ServerId::parse(json, minor)?]),
            _ => List::<ServerId, 1000>::parse(json, minor),
        }
    }
}
