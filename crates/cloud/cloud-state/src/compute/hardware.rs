//! [`ServerHardware`]: the hardware that a server was given, as it is stored with the server.

use host_state::hardware::{Hardware, Limits};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// An image's properties, or the specs of a flavor or of QoS.
pub type Properties = BTreeMap<String, String>;

types::string_enum! {
    /// The bus of a disk or CD.
    Bus {
        Virtio = "virtio",
        Scsi = "scsi",
        Sata = "sata",
        Ide = "ide",
        Usb = "usb",
    }
}

/// Everything that an image and a flavor decide together.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Profile {
    pub machine: Hardware,
    /// For disks that name no bus.
    pub disk_bus: Bus,
    /// For CDs that name no bus.
    pub cdrom_bus: Bus,
    /// For each disk that is no volume.
    pub disk_limits: Limits,
}

impl Default for Profile {
    fn default() -> Profile {
        let (machine, disk_limits) = Default::default();
        Profile { machine, disk_bus: Bus::Virtio, cdrom_bus: Bus::Ide, disk_limits }
    }
}

/// How one disk is attached.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Drive {
    /// Without one, the profile's.
    pub bus: Option<Bus>,
    pub cdrom: bool,
    /// The firmware tries it, in the order of the server's disks.
    pub bootable: bool,
}

/// What a CD drive holds. From format level 5 on.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub enum Medium {
    Empty,
    /// A copy of this image, which had this name.
    Image {
        id: String,
        name: String,
    },
}

/// The hardware of a server while it is rescued.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Rescue {
    pub profile: Profile,
    /// Of the rescue image.
    pub drive: Drive,
    /// The rescue image comes last, so the server's disks keep their names.
    pub is_last: bool,
}

/// A server's hardware. The default is that of format level 1: qemu64, `pc`, BIOS and virtio.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct ServerHardware {
    /// The settings that its image had. A resize combines them with the new flavor.
    pub image: Properties,
    pub profile: Profile,
    /// By the disks' ids. A disk without one has the default.
    pub drives: BTreeMap<String, Drive>,
    /// By the disks' ids. A CD drive without one holds its volume, or the ISO that the server was made of.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub media: BTreeMap<String, Medium>,
    /// The profile that a resize can go back to.
    pub before_resize: Option<Profile>,
    /// It counts while the server has a rescue disk.
    pub rescue: Option<Rescue>,
    /// Its unconfirmed resize has left guest and disks alone. From format level 5 on.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub is_resized_live: bool,
}

impl ServerHardware {
    /// True for a CD drive without a CD.
    pub fn is_empty(&self, disk: &str) -> bool {
        self.media.get(disk) == Some(&Medium::Empty)
    }

    /// The queues of each network card.
    pub fn nic_queues(&self, is_rescued: bool) -> u32 {
        self.rescue.as_ref().filter(|_| is_rescued).map_or(&self.profile, |r| &r.profile).machine.nic.queues
    }

    /// Goes back to the profile before a resize. A migration has changed none.
    pub fn revert_resize(&mut self) {
        self.is_resized_live = false;
        if let Some(profile) = self.before_resize.take() {
            self.profile = profile;
        }
    }
}

/// `disk_bus` and `device_type` of a block device mapping.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DriveRequest {
    pub bus: Option<Bus>,
    /// Without a value, an ISO is a CD and all else a disk.
    pub cdrom: Option<bool>,
}
