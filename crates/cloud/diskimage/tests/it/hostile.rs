//! Attacks on services that take images, and files that are broken in other ways. Each one is refused.

use crate::common::{disk, recorded, upload};
use diskimage::{Format, Reader, Refusal, Refused, Source, Step};

/// A recorded image with other bytes at these offsets.
fn changed(name: &str, changes: &[(usize, &[u8])]) -> Vec<u8> {
    let (_, mut file) = recorded(name);
    for (at, bytes) in changes {
        file[*at..*at + bytes.len()].copy_from_slice(bytes);
    }
    file
}

/// Refused as an upload, and by a reader for the same reasons.
#[track_caller]
fn refused(format: Format, file: &[u8], reasons: &[Refusal]) {
    let refused = Refused(reasons.to_vec());
    assert_eq!(upload(Some(format), file, 1000), Err(refused.clone()));
    assert_eq!(disk(format, file), Err(refused));
}

/// Refused by a reader for this reason. An upload only shows its headers.
#[track_caller]
fn unreadable(format: Format, file: &[u8], reason: Refusal) {
    assert_eq!(disk(format, file), Err(reason.into()));
}

// -- files of the host that an image asks for

#[test]
fn cve_2024_32498_a_qcow2_with_a_data_file() {
    let file = changed("qcow2-3", &[(79, &[4])]);
    refused(Format::Qcow2, &file, &[Refusal::DataFile]);
    // Raw in name only (CVE-2024-40767).
    let mismatch = Refusal::Mismatch { declared: Format::Raw, found: Format::Qcow2 };
    assert_eq!(upload(Some(Format::Raw), &file, 1000), Err(mismatch.into()));
}

#[test]
fn cve_2015_5163_a_qcow2_with_a_backing_file() {
    for name in ["qcow2-2", "qcow2-3"] {
        let file =
            changed(name, &[(8, &400u64.to_be_bytes()), (16, &11u32.to_be_bytes()), (400, b"/etc/passwd")]);
        refused(Format::Qcow2, &file, &[Refusal::BackingFile]);
    }
}

#[test]
fn cve_2022_47951_a_vmdk_that_names_other_files() {
    let text =
        b"# Disk DescriptorFile\nversion=1\nCID=1\nparentCID=ffffffff\ncreateType=\"monolithicFlat\"\n\
        RW 20480 FLAT \"/etc/shadow\" 0\n";
    let alone = [&text[..], &[0; 2000]].concat();
    refused(Format::Vmdk, &alone, &[Refusal::DataFile]);
    let mismatch = Refusal::Mismatch { declared: Format::Raw, found: Format::Vmdk };
    assert_eq!(upload(Some(Format::Raw), &alone, 1000), Err(mismatch.into()));

    // The same text in a file that looks whole, and in one whose disk is empty.
    let inside = changed("vmdk-sparse", &[(512, &text[..]), (512 + text.len(), &[0])]);
    refused(Format::Vmdk, &inside, &[Refusal::VmdkType("monolithicFlat".into())]);
    let empty = changed("vmdk-sparse", &[(512, &text[..]), (12, &[0; 8])]);
    refused(Format::Vmdk, &empty, &[Refusal::DataFile]);
}

#[test]
fn cve_2026_24708_a_guest_writes_a_header_on_its_own_disk() {
    // A raw disk is read as raw whatever it holds: no byte of it is looked at.
    let (_, header) = recorded("qcow2-3");
    let mut reader = Reader::new(Format::Raw, header.len() as u64);
    let Ok(Step::Extent(extent)) = reader.next() else { panic!("a table of a raw disk") };
    assert_eq!((extent.length, extent.source), (header.len() as u64, Source::File(0)));
    assert_eq!(reader.next(), Ok(Step::End(header.len() as u64)));
}

#[test]
fn differences_to_a_parent_are_refused() {
    let mut vhd = changed("vhd-dynamic", &[(60, &4u32.to_be_bytes())]);
    // The sum of the header's bytes is one more, its complement one less.
    let sum = u32::from_be_bytes(vhd[64..68].try_into().unwrap()) - 1;
    vhd[64..68].copy_from_slice(&sum.to_be_bytes());
    refused(Format::Vhd, &vhd, &[Refusal::BackingFile]);
    refused(Format::Vdi, &changed("vdi", &[(0x1b8, &[1])]), &[Refusal::BackingFile]);
}

// -- files that are two things at once

#[test]
fn a_file_of_two_formats_is_refused_whatever_its_name() {
    let disc = changed("qcow2-subclusters", &[(0x8001, b"CD001")]);
    let boots = changed("vdi", &[(510, &[0x55, 0xaa])]);
    for declared in [None, Some(Format::Raw), Some(Format::Iso), Some(Format::Qcow2), Some(Format::Vdi)] {
        let both = Refusal::Polyglot(vec![Format::Qcow2, Format::Iso]);
        assert_eq!(upload(declared, &disc, 1000), Err(both.into()));
        let both = Refusal::Polyglot(vec![Format::Vdi, Format::Gpt]);
        assert_eq!(upload(declared, &boots, 1000), Err(both.into()));
    }
}

// -- features

#[test]
fn all_reasons_in_a_qcow2_header_are_reported() {
    let file = changed("qcow2-3", &[(15, &[1]), (35, &[2]), (72, &[0x80, 0, 0, 0, 0, 0, 0, 4])]);
    let unknown = Refusal::UnknownFeatures(1 << 63);
    let reasons = [Refusal::BackingFile, Refusal::Encrypted, Refusal::DataFile, unknown];
    refused(Format::Qcow2, &file, &reasons);
}

#[test]
fn old_and_new_versions_are_refused() {
    for version in [0, 1, 4] {
        let file = changed("qcow2-3", &[(7, &[version])]);
        refused(Format::Qcow2, &file, &[Refusal::Version(Format::Qcow2, version.into())]);
    }

    refused(Format::Vmdk, &changed("vmdk-sparse", &[(4, &[4])]), &[Refusal::Version(Format::Vmdk, 4)]);
    refused(Format::Vdi, &changed("vdi", &[(0x44, &[2])]), &[Refusal::Version(Format::Vdi, 0x1_0002)]);
    let foreign = [b"QED\0".as_slice(), &[0; 2000]].concat();
    assert_eq!(upload(None, &foreign, 1000), Err(Refusal::Foreign(Format::Qed).into()));
}

#[test]
fn an_image_that_is_marked_dirty_or_corrupt_is_read_as_qemu_reads_it() {
    let (format, clean) = recorded("qcow2-3");
    let marked = changed("qcow2-3", &[(79, &[3])]);
    assert_eq!(disk(format, &marked), disk(format, &clean));
}

// -- sizes out of all proportion, and numbers that QEMU once believed

/// Offset of the first table of a qcow2.
fn l1(file: &[u8]) -> usize {
    u64::from_be_bytes(file[40..48].try_into().unwrap()) as usize
}

#[test]
fn cve_2015_5162_a_small_file_that_claims_a_huge_disk() {
    // The first table is longer than QEMU would take, and longer than the file.
    let size = (1u64 << 60).to_be_bytes();
    let malformed = [Refusal::Malformed("the size of the first table")];
    refused(Format::Qcow2, &changed("qcow2-3", &[(24, &size), (36, &[0xff; 4])]), &malformed);
    let long = changed("qcow2-3", &[(24, &(1u64 << 34).to_be_bytes()), (36, &(4u32 << 20).to_be_bytes())]);
    refused(Format::Qcow2, &long, &[Refusal::CutOff]);
}

#[test]
fn a_table_that_is_used_again_and_again_is_refused() {
    // 64 MiB of disk in a file of some KiB: all entries of the first table have the same second one.
    let (_, mut file) = recorded("qcow2-3");
    let table = file.len().next_multiple_of(1024);

    let second = file[l1(&file)..l1(&file) + 8].to_vec();
    file.resize(table, 0);
    file.extend(second.repeat(512));
    file[24..32].copy_from_slice(&(64u64 << 20).to_be_bytes());
    file[36..40].copy_from_slice(&512u32.to_be_bytes());
    file[40..48].copy_from_slice(&(table as u64).to_be_bytes());
    unreadable(Format::Qcow2, &file, Refusal::UsedTwice);
}

#[test]
fn data_that_is_used_again_and_again_is_refused() {
    // Each block of the disk is the same one of the file.
    let (_, file) = recorded("vdi");
    let map = u32::from_le_bytes(file[0x154..0x158].try_into().unwrap()) as usize;
    unreadable(Format::Vdi, &changed("vdi", &[(map, &[0; 12])]), Refusal::UsedTwice);
}

#[test]
fn cve_2014_0143_to_0147_numbers_in_a_qcow2_header() {
    let malformed = |what| [Refusal::Malformed(what)];
    for bits in [0, 8, 22, 32, 255] {
        refused(Format::Qcow2, &changed("qcow2-3", &[(23, &[bits])]), &malformed("the cluster size"));
    }

    refused(Format::Qcow2, &changed("qcow2-3", &[(39, &[0])]), &malformed("the size of the first table"));
    refused(
        Format::Qcow2,
        &changed("qcow2-3", &[(47, &[1])]),
        &malformed("an offset that is not a cluster's"),
    );

    refused(Format::Qcow2, &changed("qcow2-3", &[(40, &[0x70])]), &[Refusal::CutOff]);
    refused(Format::Qcow2, &changed("qcow2-3", &[(104, &[1])]), &malformed("the compression type"));

    // A second table behind the end of the file, and one between two clusters.
    let (_, file) = recorded("qcow2-3");
    let entry = l1(&file);
    unreadable(Format::Qcow2, &changed("qcow2-3", &[(entry + 2, &[1])]), Refusal::CutOff);
    let [between] = malformed("an offset that is not a cluster's");
    unreadable(Format::Qcow2, &changed("qcow2-3", &[(entry + 6, &[2])]), between);
}

#[test]
fn cve_2014_0144_sizes_of_blocks_that_are_zero_or_odd() {
    let malformed = |what| [Refusal::Malformed(what)];
    for block in [0u32, 3, 256, 1 << 31] {
        let file = changed("vhd-dynamic", &[(512 + 32, &block.to_be_bytes())]);
        let output = disk(Format::Vhd, &file).unwrap_err().0;
        assert!(
            output == malformed("the table of the VHD") || output == [Refusal::CutOff],
            "{block}: {output:?}"
        );
    }

    let sizes = "the sizes of sectors and blocks";
    refused(Format::Vdi, &changed("vdi", &[(0x178, &[0; 4])]), &malformed(sizes));
    let grains = "the sizes of grains and tables";
    refused(Format::Vmdk, &changed("vmdk-sparse", &[(20, &[0; 8])]), &malformed(grains));
    refused(Format::Vmdk, &changed("vmdk-sparse", &[(44, &[0; 4])]), &malformed(grains));
    refused(Format::Vmdk, &changed("vmdk-sparse", &[(19, &[0xff])]), &[Refusal::CutOff]);
}

#[test]
fn cve_2014_0148_a_vhdx_with_blocks_of_no_bytes() {
    let (_, file) = recorded("vhdx");
    let id = [0x37, 0x67, 0xa1, 0xca, 0x36, 0xfa, 0x43, 0x4d];
    let entry = file.windows(8).position(|w| w == id).unwrap();
    let region = file.windows(8).position(|w| w == b"metadata").unwrap();
    let position = region + u32::from_le_bytes(file[entry + 16..entry + 20].try_into().unwrap()) as usize;
    let sizes = [Refusal::Malformed("the sizes of sectors and blocks")];
    refused(Format::Vhdx, &changed("vhdx", &[(position, &[0; 4])]), &sizes);
    refused(Format::Vhdx, &changed("vhdx", &[(position + 4, &[2])]), &[Refusal::BackingFile]);

    // A header with a wrong checksum does not count, but there must be one.
    let damaged = changed("vhdx", &[(65536 + 100, &[1]), (131072 + 100, &[1])]);
    refused(Format::Vhdx, &damaged, &[Refusal::Malformed("both headers of the VHDX")]);
}

// -- broken uploads

#[test]
fn a_file_that_is_cut_off_anywhere_is_refused() {
    // QEMU reads zeroes there, and a volume is broken without a word.
    for name in ["qcow2-2", "qcow2-3", "qcow2-deflate", "vmdk-sparse", "vhdx", "vdi"] {
        let (format, file) = recorded(name);
        let whole = disk(format, &file).unwrap();
        for end in (0..file.len()).step_by(file.len() / 50) {
            match disk(format, &file[..end]) {
                Err(refused) => {
                    let cut = [Refusal::CutOff, Refusal::Damaged, Refusal::UsedTwice];
                    assert!(cut.contains(&refused.0[0]), "{name} {end}: {refused}");
                }
                // Only what no byte of the disk needs was behind that offset.
                Ok(disk) => assert!(disk == whole, "{name} {end}"),
            }
        }
    }
}
