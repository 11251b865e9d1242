//! Fuzz target: files of VMware that are anything.

use super::descriptor::{self, Data};
use super::{Content, Guest, Hardware, Virtio, manifest, ovf, paths, v2v, vmx};
use std::collections::BTreeSet;

pub const VMX: &str = include_str!("../tests/samples/books.vmx");
pub const OVF: &str = include_str!("../tests/samples/books.ovf");
pub const DESCRIPTOR: &str = "# Disk DescriptorFile\nversion=1\nencoding=\"UTF-8\"\nCID=7e8f4a1c\n\
    parentCID=ffffffff\ncreateType=\"vmfs\"\n\nRW 2048 VMFS \"books-flat.vmdk\"\nRW 8 ZERO\n\
    RDONLY 16 FLAT \"parts\\a=b.vmdk\" 4\nRW 128 SPARSE \"books-s001.vmdk\"\n\nddb.adapterType = \"lsilogic\"\n";
pub const MANIFEST: &str = "SHA1(books (1).ovf)= da39a3ee5e6b4b0d3255bfef95601890afd80709\n";

pub fn samples() -> Vec<Vec<u8>> {
    [VMX, OVF, DESCRIPTOR, MANIFEST].map(Vec::from).into()
}

fn assert_inside(path: &str) {
    assert!(path.split('/').all(|part| !["", ".", ".."].contains(&part)), "{path} leaves its folder");
}

/// What the import relies on in a guest that was accepted.
fn check(mut guest: Guest) {
    assert!(guest.vcpus.is_multiple_of(guest.sockets));
    assert!(guest.ram_mib > 0);
    assert!(guest.name.chars().count() <= 255);

    let slots = BTreeSet::from_iter(guest.disks.iter().map(|disk| disk.slot));
    assert_eq!(slots.len(), guest.disks.len(), "two disks have one slot");
    for disk in &guest.disks {
        if let Content::File(name) = &disk.content {
            paths::inside(name).iter().for_each(|path| assert_inside(path));
        }
    }

    if guest.arrange_disks(&[], None).is_ok()
        && let Ok(hardware) = Hardware::of(&guest, Virtio::NONE)
    {
        assert_eq!(hardware.buses.len(), slots.len(), "a disk is lost");
        assert!(v2v::drivers(&v2v::input(&guest, &[(guest.name.clone(), "raw")])).is_ok());
    }
}

/// Gives the bytes to each parser, and returns how many have accepted them.
pub fn run(data: &[u8]) -> usize {
    let mut accepted = usize::from(manifest::parse(data).is_ok());

    for guest in [vmx::parse(data), ovf::parse(data, ovf::Choice::default())].into_iter().flatten() {
        check(guest);
        accepted += 1;
    }

    if let Ok(parts) = descriptor::parse(data) {
        for part in &parts {
            if let Data::Flat { name, .. } | Data::Sparse { name } = &part.data {
                assert_inside(name);
            }
        }
        accepted += 1;
    }
    accepted
}
