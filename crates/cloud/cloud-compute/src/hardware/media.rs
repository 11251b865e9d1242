//! A server's CD drives, and what they hold.
//!
//! A CD is a clone of its image, and an own disk of the server. So the image can be deleted, and the CD
//! follows its server to any host. An empty drive has a name among those disks, but needs no RBD image.

use super::drives;
use crate::other_services;
use cloud_api::compute::hardware::CDS_MAX;
use cloud_state::compute::hardware::{Drive, Medium, Properties};
use cloud_state::compute::{Disk, NewDisk, Plug, Server, Source};
use cloud_state::{Ctx, State, Timestamp};
use http_core::Fault;

/// An ISO that the caller may use.
#[derive(Clone, Debug)]
pub struct Iso {
    id: String,
    bytes: u64,
    pub properties: Properties,
}

impl Iso {
    pub fn find(ctx: &Ctx<'_>, state: &State, id: &str) -> Result<Iso, Fault> {
        let (properties, bytes) = other_services::boot_image(ctx, state, id)?;
        if !is_iso(&properties) {
            return Err(Fault::bad_request(format!("Image {id} is no CD: its disk format is not iso.")));
        }
        Ok(Iso { id: id.to_owned(), bytes, properties })
    }

    pub fn medium(&self) -> Medium {
        let name = self.properties.get("image_name").filter(|name| !name.is_empty()).unwrap_or(&self.id);
        Medium::Image { id: self.id.clone(), name: name.clone() }
    }

    /// Its copy for the drive `name`, in place of the one that may be there.
    pub fn disk(&self, name: &str) -> NewDisk {
        let from = Some(self.id.clone());
        NewDisk { name: name.to_owned(), from, bytes: self.bytes, anew: true, ..NewDisk::default() }
    }
}

pub fn is_iso(image: &Properties) -> bool {
    image.get("disk_format").is_some_and(|format| format == "iso")
}

pub fn is_config_drive(disk: &Disk) -> bool {
    disk.id.ends_with("_disk.config")
}

/// True for a CD drive that is its user's.
pub fn is_cd(server: &Server, disk: &Disk) -> bool {
    drives::drive(server, disk).cdrom && !is_config_drive(disk)
}

/// The id of the image that a drive's CD is a copy of, if that is known, and what the CD is called.
pub fn content(state: &State, server: &Server, disk: &Disk) -> Option<(Option<String>, String)> {
    let (image, name) = match (server.hardware.media.get(&disk.id), disk.volume()) {
        (Some(Medium::Empty), _) => return None,
        (Some(Medium::Image { id, name }), _) => (Some(id.clone()), Some(name.clone())),
        (None, Some(volume)) => {
            let mut image = other_services::volume_image(state, volume);
            let own_name = || state.volume.volumes.get(volume)?.name.clone();
            (image.remove("image_id"), image.remove("image_name").or_else(own_name))
        }
        (None, None) => {
            let image = server.image.as_ref().and_then(|id| state.image.images.get(id));
            (server.image.clone(), image.and_then(|image| image.name.clone()))
        }
    };
    Some((image, name.filter(|name| !name.is_empty()).unwrap_or_else(|| "CD".into())))
}

/// A name for a further drive among the server's own disks.
pub fn free_name(server: &Server) -> String {
    let mut names = (0..).map(|number| format!("{}_disk.cd{number}", server.id));
    names.find(|name| server.disks.iter().all(|disk| disk.id != *name)).unwrap_or_default()
}

/// Adds a drive, which has no device yet, and returns its name. The firmware tries it after the root disk.
pub fn add_drive(server: &mut Server, medium: Medium) -> Result<String, Fault> {
    let own_drives = server.disks.iter().filter(|disk| is_cd(server, disk) && disk.volume().is_none());
    if own_drives.count() >= CDS_MAX {
        return Err(Fault::forbidden(format!("A server has at most {CDS_MAX} CD drives.")));
    }

    // A server without a boot order starts from its first disk. With one, only from those in it.
    if let Some(root) = server.disks.first() {
        let drive = Drive { bootable: true, ..drives::drive(server, root) };
        server.hardware.drives.insert(root.id.clone(), drive);
    }

    let name = free_name(server);
    server.hardware.drives.insert(name.clone(), Drive { bus: None, cdrom: true, bootable: true });
    server.hardware.media.insert(name.clone(), medium);
    server.disks.push(Disk {
        id: name.clone(),
        target: String::new(),
        source: Source::Own(name.clone()),
        tag: None,
        plug: Plug::Coming,
        grown: None,
    });
    Ok(name)
}

/// Detaches the volume of an empty drive, which stays its owner's. The drive becomes the own disk `name`.
pub fn release_volume(state: &mut State, now: Timestamp, server: &mut Server, id: &str, name: String) {
    let Some(disk) = server.disks.iter_mut().find(|disk| disk.id == id) else { return };
    other_services::detached(state, now, disk);
    disk.id.clone_from(&name);
    disk.source = Source::Own(name.clone());

    let hardware = &mut server.hardware;
    let drive = hardware.drives.remove(id).unwrap_or_default();
    hardware.drives.insert(name.clone(), drive);
    hardware.media.remove(id);
    hardware.media.insert(name, Medium::Empty);
}
