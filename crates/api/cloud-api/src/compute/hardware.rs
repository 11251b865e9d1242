//! `/servers/{server_id}/hardware` and `/cds`: loligo's own calls about a server's machine and its CDs.

use crate::image::Image;
use crate::volume::volumes::Volume;
use crate::{Enveloped, IdOf, Uuid, choice, request, response};

/// The most CD drives that a server can be given. Its config drive does not count.
pub const CDS_MAX: usize = 4;

choice! {
    pub enum Firmware {
        Bios = "bios",
        Uefi = "uefi",
        SecureUefi = "secure_uefi",
    }

    pub enum DiskKind {
        /// A local disk of the flavor, which the server starts from.
        Root = "root",
        Ephemeral = "ephemeral",
        Swap = "swap",
        ConfigDrive = "config_drive",
        Volume = "volume",
        Cd = "cd",
    }
}

request! {
    /// What a CD drive shall hold.
    pub struct Cd: Closed {
        /// An image of the disk format `iso`. Without one the drive is empty.
        image_id: Option<Uuid>,
    }
}

impl Enveloped for Cd {
    const KEY: &str = "cd";
}

response! {
    pub struct HardwareResponse {
        hardware: Hardware,
    }

    /// The machine that a server is.
    pub struct Hardware: Decode {
        firmware: Firmware,
        /// Whether secure boot trusts Microsoft's certificates of 2023. Null until it has first started.
        has_2023_certificates: Option<bool>,
        has_tpm: bool,
        /// In the order in which the firmware tries them.
        disks: Vec<ServerDisk>,
    }

    /// A disk or a CD drive.
    pub struct ServerDisk: Decode {
        /// Such as `vda`.
        device: String,
        bus: String,
        kind: DiskKind,
        /// That of a local disk is the flavor's. Null if that does not tell it, and for a CD.
        size_mib: Option<u64>,
        volume_id: Option<IdOf<Volume>>,
        /// The image that a CD is a copy of.
        image_id: Option<IdOf<Image>>,
        /// What a CD is called. Null for an empty drive.
        medium: Option<String>,
    }
}
