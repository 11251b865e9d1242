//! What a backup keeps of a server and a volume beside OpenStack's responses, which do not show it.
//!
//! The cloud makes these records, and the steward stores them. So they are a stored format: a field may be
//! added with a default, and none may change its name or meaning.

use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;

/// A secret that only the cloud which has sealed it can open.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Sealed {
    /// Equal secrets have equal digests, also after the cloud's own secret was replaced.
    pub digest: String,
    pub data: String,
}

/// A server as its guest sees it.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(default)]
pub struct Machine {
    /// The image properties that decide its hardware, as they were when it got them.
    pub hardware: BTreeMap<String, String>,
    /// What those and the flavor have made of it.
    pub profile: Value,
    /// The source of its root disk, if that is a local one.
    pub image: Option<Image>,
    /// The root disk comes first.
    pub disks: Vec<Drive>,
    /// In the order in which the guest finds them.
    pub cards: Vec<Card>,
    /// What the guest has posted to the metadata service.
    pub posted_password: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub admin_password: Option<Sealed>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tpm_state: Option<Sealed>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub uefi_variables: Option<Sealed>,
}

/// An image, as it was when a root disk was made of it.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(default)]
pub struct Image {
    pub id: String,
    pub min_disk_gib: u64,
    pub min_ram_mib: u64,
    pub properties: BTreeMap<String, String>,
}

#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum DriveSource {
    /// By its id.
    Volume(String),
    /// By its RBD image's name without the server's id, such as `_disk.swap`.
    Local(String),
}

/// How one disk is attached.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Drive {
    pub source: DriveSource,
    /// Such as `vda`.
    pub device: String,
    /// Without one, the hardware's.
    pub bus: Option<String>,
    pub is_cdrom: bool,
    pub is_bootable: bool,
    pub tag: Option<String>,
    /// Of a volume.
    pub delete_on_termination: bool,
    /// Of a CD drive whose CD its user has chosen or changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub medium: Option<Medium>,
}

#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum Medium {
    /// The backup has no file of this drive.
    Empty,
    Loaded,
}

/// A network card, and what leads to its port.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(default)]
pub struct Card {
    pub port: String,
    pub tag: Option<String>,
    /// The port was made for the server, and is deleted with it.
    pub goes_with_server: bool,
    /// The port's DNS name follows the server's host name.
    pub is_named_after_server: bool,
    pub floating_ips: Vec<FloatingIp>,
    pub port_forwardings: Vec<PortForwarding>,
}

#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct FloatingIp {
    pub address: String,
    pub id: String,
    pub fixed_address: String,
}

#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct PortForwarding {
    pub floating_ip: String,
    pub protocol: String,
    pub external_port: u16,
    pub internal_address: String,
    pub internal_port: u16,
    pub description: String,
}

#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(default)]
pub struct VolumeSettings {
    /// The user's own. Cinder shows them mixed with the next field.
    pub metadata: BTreeMap<String, String>,
    /// `None` if nobody has set the flag.
    pub readonly: Option<bool>,
    /// Of an encrypted volume, sealed.
    pub key: Option<String>,
}
