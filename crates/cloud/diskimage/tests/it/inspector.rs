//! Uploads as they pass by.

use crate::common::{recorded, upload};
use diskimage::{Format, Image, Inspector, Refusal};
use proptest::prelude::*;

const NAMES: &[&str] = &["qcow2-3", "vmdk-sparse", "vmdk-stream", "vhd-dynamic", "vhd-fixed", "vhdx", "vdi"];

proptest! {
    #![proptest_config(ProptestConfig::with_cases(40))]
    /// Pieces of any size, and the end anywhere.
    #[test]
    fn the_verdict_does_not_depend_on_the_pieces(
        name in 0..NAMES.len(),
        sizes in prop::collection::vec(1usize..150_000, 1..20),
        cut in prop::option::of(any::<prop::sample::Index>()),
    ) {
        let (format, mut file) = recorded(NAMES[name]);
        if let Some(cut) = cut {
            file.truncate(cut.index(file.len()));
        }
        let whole = upload(Some(format), &file, usize::MAX);
        let mut inspector = Inspector::new(Some(format));
        let mut rest = &file[..];
        let mut early = Ok(());
        for size in sizes.iter().cycle() {
            let (piece, next) = rest.split_at(rest.len().min(*size));
            early = early.and(inspector.feed(piece));
            rest = next;
            if rest.is_empty() {
                break;
            }
        }
        let verdict = early.and_then(|()| inspector.finish());
        prop_assert_eq!(verdict, whole);
    }
}

#[test]
fn a_format_is_found_when_nobody_names_it() {
    for name in NAMES.iter().filter(|n| **n != "vhd-fixed") {
        let (format, file) = recorded(name);
        assert_eq!(upload(None, &file, 4096).map(|i| i.format), Ok(format), "{name}");
    }

    // Nothing at its beginning tells a fixed VHD from its disk.
    let (_, file) = recorded("vhd-fixed");
    let image = Image { format: Format::Raw, virtual_size: file.len() as u64 };
    assert_eq!(upload(None, &file, 4096), Ok(image));
    assert_eq!(upload(None, b"", 1), Ok(Image { format: Format::Raw, virtual_size: 0 }));
}

#[test]
fn a_wrong_name_is_refused_after_the_first_bytes() {
    for name in NAMES.iter().filter(|n| **n != "vhd-fixed") {
        let (found, file) = recorded(name);
        for declared in [Format::Raw, Format::Iso, Format::Qcow2, Format::Vmdk, Format::Vhd] {
            if declared != found {
                let mut inspector = Inspector::new(Some(declared));
                let output = inspector.feed(&file[..file.len().min(68 << 10)]);
                let output = output.and_then(|()| inspector.finish().map(drop));
                assert_eq!(output, Err(Refusal::Mismatch { declared, found }.into()));
            }
        }
    }
}

#[test]
fn disks_may_hold_partitions_and_discs() {
    let mut disk = vec![0; 100 << 10];
    disk[510..512].copy_from_slice(&[0x55, 0xaa]);
    let image = |format| Ok(Image { format, virtual_size: 100 << 10 });
    assert_eq!(upload(Some(Format::Raw), &disk, 999), image(Format::Raw));
    assert_eq!(upload(None, &disk, 999), image(Format::Gpt));

    disk[0x8001..0x8006].copy_from_slice(b"CD001");
    assert_eq!(upload(Some(Format::Raw), &disk, 999), image(Format::Raw));
    assert_eq!(upload(Some(Format::Iso), &disk, 999), image(Format::Iso));

    disk[..6].copy_from_slice(b"LUKS\xba\xbe");
    let both = Refusal::Polyglot(vec![Format::Luks, Format::Iso, Format::Gpt]);
    assert_eq!(upload(Some(Format::Raw), &disk, 999), Err(both.into()));
}
