//! A server as clients see and update it, with its addresses, metadata and tags.

use super::fields::{AccessIp, Description, DiskConfig, Hostname, Metadata, Name, Tags};
use crate::{Decode, Flatten, IdOf, Invalid, Minor, Nullable, Omit, Render, Wire, choice, request, response};
use serde_json::{Value as Json, json};
use std::collections::BTreeMap;

pub use crate::{Link, Relation};

request! {
    /// `PUT /servers/{server_id}`.
    pub struct UpdateServer: Open {
        server: ServerUpdate,
    }

    /// The fields that change.
    pub struct ServerUpdate: Closed {
        name: Option<Name>,
        disk_config: Option<DiskConfig> as "OS-DCF:diskConfig",
        access_v4: Option<AccessIp<4>> as "accessIPv4",
        access_v6: Option<AccessIp<6>> as "accessIPv6",
        description: Nullable<Description> where 19..,
        hostname: Option<Hostname> where 90..,
    }

    /// `POST` and `PUT /servers/{server_id}/metadata`.
    pub struct SetMetadata: Open {
        metadata: Metadata,
    }

    /// `PUT /servers/{server_id}/metadata/{key}`.
    pub struct SetMetadataItem: Open {
        meta: Metadata,
    }

    /// `PUT /servers/{server_id}/tags`.
    pub struct SetTags: Open {
        tags: Tags,
    }
}

response! {
    pub struct ServerResponse {
        server: Server,
    }

    /// A page of `GET /servers`.
    pub struct ServerSummaries {
        servers: Vec<ServerSummary>,
        servers_links: Omit<Vec<Link>>,
    }

    /// A page of `GET /servers/detail`.
    pub struct Servers {
        servers: Vec<Server>,
        servers_links: Omit<Vec<Link>>,
    }

    /// A server in a short list.
    pub struct ServerSummary {
        id: String,
        name: String,
        links: Vec<Link>,
    }

    /// A server in full.
    pub struct Server: Decode {
        id: IdOf<Server>,
        name: String,
        status: ServerStatus,
        project: String as "tenant_id",
        user: String as "user_id",
        metadata: BTreeMap<String, String>,
        host_id: String as "hostId",
        image: ServerImage,
        flavor_link: Reference as "flavor" where ..47,
        flavor: ServerFlavor where 47..,
        created: String,
        updated: String,
        addresses: Addresses,
        access_v4: String as "accessIPv4",
        access_v6: String as "accessIPv6",
        links: Vec<Link>,
        disk_config: DiskConfig as "OS-DCF:diskConfig",
        progress: Omit<u64>,
        fault: Omit<ServerFault>,
        /// The response to a change lacks them before 2.75.
        details: Omit<Flatten<ServerDetails>>,
        locked: bool where 9..,
        description: Option<String> where 19..,
        tags: Vec<String> where 26..,
        trusted_image_certificates: Option<Vec<String>> where 63..,
        locked_reason: Option<String> where 73..,
    }

    /// The fields that Nova's extensions once added.
    pub struct ServerDetails: Decode {
        zone: String as "OS-EXT-AZ:availability_zone",
        /// `True`, or empty.
        config_drive: String,
        key_name: Option<String>,
        launched_at: Option<String> as "OS-SRV-USG:launched_at",
        terminated_at: Option<String> as "OS-SRV-USG:terminated_at",
        task_state: Option<String> as "OS-EXT-STS:task_state",
        vm_state: String as "OS-EXT-STS:vm_state",
        power_state: u64 as "OS-EXT-STS:power_state",
        volumes: Vec<AttachedVolume> as "os-extended-volumes:volumes_attached",
        security_groups: Omit<Vec<SecurityGroup>>,
        admin: Omit<Flatten<AdminDetails>>,
        /// Administrators see it earlier.
        hostname: String as "OS-EXT-SRV-ATTR:hostname" where 90..,
        /// Lists lack it.
        server_groups: Omit<Vec<String>> where 71..,
        pinned_availability_zone: Option<String> where 96..,
    }

    /// The fields that only administrators see.
    pub struct AdminDetails: Decode {
        host: Option<String> as "OS-EXT-SRV-ATTR:host",
        instance_name: String as "OS-EXT-SRV-ATTR:instance_name",
        hypervisor_hostname: Option<String> as "OS-EXT-SRV-ATTR:hypervisor_hostname",
        reservation_id: String as "OS-EXT-SRV-ATTR:reservation_id" where 3..,
        launch_index: u64 as "OS-EXT-SRV-ATTR:launch_index" where 3..,
        hostname: String as "OS-EXT-SRV-ATTR:hostname" where 3..,
        kernel_id: String as "OS-EXT-SRV-ATTR:kernel_id" where 3..,
        ramdisk_id: String as "OS-EXT-SRV-ATTR:ramdisk_id" where 3..,
        root_device_name: Option<String> as "OS-EXT-SRV-ATTR:root_device_name" where 3..,
        /// The response to a rebuild has it under another name.
        user_data: Omit<Option<String>> as "OS-EXT-SRV-ATTR:user_data" where 3..,
        host_status: HostStatus where 16..,
    }

    /// A server's flavor, as it was when the server got it.
    #[derive(Default)]
    pub struct ServerFlavor: Decode {
        vcpus: u64,
        ram_mib: u64 as "ram",
        disk_gib: u64 as "disk",
        ephemeral_gib: u64 as "ephemeral",
        swap_mib: u64 as "swap",
        original_name: String,
        extra_specs: BTreeMap<String, String>,
    }

    /// Why a server is in error.
    pub struct ServerFault: Decode {
        code: u64,
        created: String,
        message: String,
        details: Omit<String>,
    }

    /// A volume of a server.
    pub struct AttachedVolume: Decode {
        id: String,
        delete_on_termination: bool where 3..,
    }

    /// A security group of a server.
    pub struct SecurityGroup: Decode {
        name: String,
    }

    /// An IP address. The short form lacks its type and MAC address.
    pub struct Address: Decode {
        version: u64,
        addr: String,
        kind: Omit<AddressType> as "OS-EXT-IPS:type",
        mac: Omit<String> as "OS-EXT-IPS-MAC:mac_addr",
    }

    /// Another resource.
    #[derive(Default)]
    pub struct Reference: Decode {
        id: String,
        links: Vec<Link>,
    }

    /// `GET /servers/{server_id}/ips`.
    pub struct AddressesResponse {
        addresses: Addresses,
    }

    pub struct MetadataResponse {
        metadata: BTreeMap<String, String>,
    }

    /// One item of it.
    pub struct MetadataItemResponse {
        meta: BTreeMap<String, String>,
    }

    pub struct TagsResponse {
        tags: Vec<String>,
    }
}

/// A server's addresses, by the names of their networks.
pub type Addresses = BTreeMap<String, Vec<Address>>;

choice! {
    pub enum ServerStatus {
        Active = "ACTIVE",
        Build = "BUILD",
        Deleted = "DELETED",
        Error = "ERROR",
        HardReboot = "HARD_REBOOT",
        Migrating = "MIGRATING",
        Paused = "PAUSED",
        Reboot = "REBOOT",
        Rebuild = "REBUILD",
        Rescue = "RESCUE",
        Resize = "RESIZE",
        RevertResize = "REVERT_RESIZE",
        Shelved = "SHELVED",
        ShelvedOffloaded = "SHELVED_OFFLOADED",
        Shutoff = "SHUTOFF",
        Suspended = "SUSPENDED",
        VerifyResize = "VERIFY_RESIZE",
    }

    /// The state of a server's host.
    #[derive(Default)]
    pub enum HostStatus {
        #[default]
        NoHost = "",
        Up = "UP",
        Down = "DOWN",
        Maintenance = "MAINTENANCE",
    }

    /// The type of an address.
    pub enum AddressType {
        Fixed = "fixed",
        Floating = "floating",
    }
}

/// A server's image. One that boots from a volume has the empty text.
pub struct ServerImage;

impl Wire for ServerImage {
    type Value = Option<Reference>;

    fn schema(minor: Minor) -> Json {
        json!({"anyOf": [Reference::schema(minor), {"enum": [""]}]})
    }
}

impl Render for ServerImage {
    fn render(image: Option<Reference>, minor: Minor) -> Json {
        image.map_or_else(|| "".into(), |image| Reference::render(image, minor))
    }
}

impl Decode for ServerImage {
    fn decode(json: &Json, minor: Minor) -> Result<Option<Reference>, Invalid> {
        if json == "" { Ok(None) } else { Reference::decode(json, minor).map(Some) }
    }
}
