//! Small images that QEMU 7.2 made, and the checksums of their disks as QEMU converts them.
//!
//! `LOLIGO_RECORD=1 cargo test -p diskimage --test it recorded` makes them anew.

use crate::common::{disk, golden, recorded, upload};
use crate::qemu;
use diskimage::Format;
use diskimage::fuzz::Sparse;
use std::fmt::Write;

/// Name; format; options and size for `qemu-img create`; commands for `qemu-io`.
type Row = (&'static str, Format, &'static str, &'static [&'static str]);

/// Clusters are small, so that the files are. `LICENSE` is the text in the folder above all crates.
const IMAGES: &[Row] = &[
    ("raw", Format::Raw, "1M", &["write -P 1 512 1000"]),
    (
        "qcow2-2",
        Format::Qcow2,
        "-o compat=0.10,cluster_size=512 200k",
        &["write -P 1 0 700", "write -P 2 100k 3k", "write -P 3 204288 512"],
    ),
    (
        "qcow2-3",
        Format::Qcow2,
        "-o cluster_size=1k,lazy_refcounts=on 300k",
        &["write -P 1 5000 2k", "write -P 2 200k 4k", "write -z 201k 2k", "discard 5k 1k"],
    ),
    (
        "qcow2-subclusters",
        Format::Qcow2,
        "-o cluster_size=16k,extended_l2=on 5M",
        &["write -P 1 1k 512", "write -P 2 3k 1k", "write -P 3 4M 1500", "write -z 1k 512"],
    ),
    (
        "qcow2-deflate",
        Format::Qcow2,
        "-o cluster_size=16k 1M",
        &[
            "write -c -s LICENSE 0 16k",
            "write -c -P 2 32k 16k",
            "write -P 3 16k 100",
            "write -c -P 4 1008k 16k",
        ],
    ),
    (
        "qcow2-zstd",
        Format::Qcow2,
        "-o cluster_size=16k,compression_type=zstd 1M",
        &["write -c -s LICENSE 0 16k", "write -c -P 2 32k 16k", "write -P 3 16k 100"],
    ),
    ("vmdk-sparse", Format::Vmdk, "40M", &["write -P 1 1k 600", "write -P 2 35M 1k", "write -z 1k 512"]),
    (
        "vmdk-stream",
        Format::Vmdk,
        "-o subformat=streamOptimized 40M",
        &["write -c -P 1 0 64k", "write -c -P 2 64k 64k", "write -c -P 3 39M 64k"],
    ),
    ("vhd-dynamic", Format::Vhd, "10M", &["write -P 1 1k 600", "write -P 2 9M 1k"]),
    ("vhd-size", Format::Vhd, "-o force_size=on 5M", &["write -P 1 1k 600"]),
    ("vhd-fixed", Format::Vhd, "-o subformat=fixed 1M", &["write -P 1 1k 600"]),
    ("vhdx", Format::Vhdx, "-o block_size=1M 3M", &["write -P 1 1k 600", "write -P 2 2M 1k"]),
    ("vdi", Format::Vdi, "3M", &["write -P 1 1k 600", "write -P 2 2M 1k"]),
];

fn record() {
    let dir = tempfile::tempdir().unwrap();
    let mut sums = String::new();
    std::fs::create_dir_all(golden().join("files")).unwrap();

    for (name, format, options, commands) in IMAGES {
        let path = dir.path().join(name);
        qemu::create(&path, *format, options);
        qemu::io(&path, *format, commands);
        let file = Sparse::new(*format, &std::fs::read(&path).unwrap());
        std::fs::write(golden().join("files").join(name), file.to_bytes()).unwrap();
        let raw = qemu::convert(&path, *format);
        writeln!(sums, "{name} {} {:08x}", raw.len(), crc32c::crc32c(&raw)).unwrap();
    }

    std::fs::write(golden().join("sums.txt"), sums).unwrap();
}

#[test]
fn recorded_images_give_the_disks_that_qemu_sees() {
    if std::env::var_os("LOLIGO_RECORD").is_some() {
        record();
    }

    let sums = std::fs::read_to_string(golden().join("sums.txt")).unwrap();
    assert_eq!(sums.lines().count(), IMAGES.len());

    for line in sums.lines() {
        let name = line.split(' ').next().unwrap();
        let (format, file) = recorded(name);
        let disk = disk(format, &file).unwrap_or_else(|e| panic!("{name}: {e}"));
        assert_eq!(format!("{name} {} {:08x}", disk.len(), crc32c::crc32c(&disk)), line);
        let image = upload(Some(format), &file, 5000).unwrap_or_else(|e| panic!("{name}: {e}"));
        assert_eq!(image.virtual_size, disk.len() as u64, "{name}");
    }
}
