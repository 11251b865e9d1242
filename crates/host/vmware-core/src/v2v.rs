//! The files of `virt-v2v -i libvirtxml -o local`, which installs virtio's drivers in a copy of a guest.

use super::guest::{Firmware, Guest};
use super::hardware::Virtio;
use libvirt_core::xml::Element;

/// The guest's name for `virt-v2v`, which names its files by it.
pub const NAME: &str = "guest";

/// `sda` to `sdz`. No guest comes with more disks.
fn device(index: usize) -> String {
    format!("sd{}", char::from(b'a' + (index % 26) as u8))
}

/// The raw file that `virt-v2v` makes of the disk with this index.
pub fn output_disk(index: usize) -> String {
    format!("{NAME}-{}", device(index))
}

/// The guest as a domain of libvirt. `disks` has the path and QEMU's format of each.
pub fn input(guest: &Guest, disks: &[(String, &str)]) -> String {
    let mut devices = Element::new("devices");
    for (index, (path, format)) in disks.iter().enumerate() {
        devices.children.push(Element::new("disk").with("type", "file").with("device", "disk").holding([
            Element::new("driver").with("name", "qemu").with("type", format),
            Element::new("source").with("file", path),
            Element::new("target").with("dev", device(index)).with("bus", "scsi"),
        ]));
    }

    for card in &guest.cards {
        let mac = card.mac.iter().map(|mac| Element::new("mac").with("address", mac));
        let source = Element::new("source").with("bridge", &card.key);
        devices
            .children
            .push(Element::new("interface").with("type", "bridge").holding(mac).holding([source]));
    }

    let firmware = if guest.firmware == Firmware::Bios { "bios" } else { "efi" };
    let domain = Element::new("domain").with("type", "vmware").holding([
        Element::text("name", NAME),
        Element::text("memory", guest.ram_mib << 10),
        Element::text("vcpu", guest.vcpus),
        Element::new("os").with("firmware", firmware).holding([Element::text("type", "hvm")]),
        devices,
    ]);
    domain.to_xml()
}

/// The drivers that the converted guest has, by the domain that `virt-v2v` has written for it.
pub fn drivers(output: &str) -> Result<Virtio, String> {
    let domain = Element::parse(output).map_err(|error| error.to_string())?;
    let devices = domain.child("devices").ok_or("it has no devices")?;
    let disk = devices.children.iter().find(|device| device.attribute("device") == Some("disk"));

    Ok(Virtio {
        for_disks: disk.ok_or("it has no disk")?.inside("target", "bus") == Some("virtio"),
        for_cards: devices
            .child("interface")
            .is_none_or(|card| card.inside("model", "type") == Some("virtio")),
    })
}
