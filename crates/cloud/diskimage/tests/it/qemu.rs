//! Random images from QEMU's own tools: our disks are theirs, byte by byte.

use crate::common::{disk, upload};
use diskimage::{Format, Part, Refusal, Writer};
use rng::Rng;
use std::path::Path;
use std::process::Command;

fn name(format: Format) -> &'static str {
    if format == Format::Vhd { "vpc" } else { format.name() }
}

fn img(args: &[&str], path: &Path) -> String {
    let out = Command::new("qemu-img").args(args).arg(path).output().unwrap();
    assert!(out.status.success(), "qemu-img {args:?}: {}", String::from_utf8_lossy(&out.stderr));
    String::from_utf8(out.stdout).unwrap()
}

/// Makes an image. The last one of the options is its size.
pub fn create(path: &Path, format: Format, options: &str) {
    let (options, size) = options.rsplit_once(' ').unwrap_or(("", options));
    let mut args = vec!["create", "-q", "-f", name(format)];
    args.extend(options.split_whitespace());
    let out = Command::new("qemu-img").args(&args).arg(path).arg(size).output().unwrap();
    assert!(out.status.success(), "qemu-img {args:?}: {}", String::from_utf8_lossy(&out.stderr));
}

/// Runs commands on an image. Some may fail, such as to compress a cluster that is there already.
pub fn io<S: AsRef<str>>(path: &Path, format: Format, commands: &[S]) {
    let args = commands.iter().flat_map(|c| ["-c", c.as_ref()]);
    let out = Command::new("qemu-io")
        .args(["-t", "unsafe", "-f", name(format)])
        .args(args)
        .arg(path)
        .output()
        .unwrap();
    let output = String::from_utf8_lossy(&out.stdout);
    assert!(output.contains("wrote "), "qemu-io: {output}{}", String::from_utf8_lossy(&out.stderr));
}

/// The disk as QEMU converts it.
pub fn convert(path: &Path, format: Format) -> Vec<u8> {
    let raw = path.with_extension("converted");
    img(&["convert", "-t", "unsafe", "-f", name(format), "-O", "raw", path.to_str().unwrap()], &raw);
    std::fs::read(raw).unwrap()
}

/// Our disk must be QEMU's.
#[track_caller]
fn compare(path: &Path, format: Format, what: &str) {
    let file = std::fs::read(path).unwrap();
    let theirs = convert(path, format);
    assert!(theirs.iter().any(|b| *b != 0), "{what}: the disk is empty");

    let ours = disk(format, &file).unwrap_or_else(|e| panic!("{what}: {e}"));
    let differ = ours.iter().zip(&theirs).position(|(a, b)| a != b);
    assert!(
        differ.is_none() && ours.len() == theirs.len(),
        "{what}: differs at {differ:?}, {} bytes",
        ours.len()
    );

    let image = upload(Some(format), &file, 1 << 20).unwrap_or_else(|e| panic!("{what}: {e}"));
    assert_eq!(image.virtual_size, theirs.len() as u64, "{what}");
}

/// Formats with options, and whether they take compressed clusters.
const KINDS: &[(Format, &str, bool)] = &[
    (Format::Qcow2, "", true),
    (Format::Qcow2, "-o compat=0.10", true),
    (Format::Qcow2, "-o cluster_size=512", true),
    (Format::Qcow2, "-o cluster_size=2M,compression_type=zstd", true),
    (Format::Qcow2, "-o extended_l2=on", true),
    (Format::Qcow2, "-o extended_l2=on,cluster_size=16k", true),
    (Format::Qcow2, "-o preallocation=metadata,lazy_refcounts=on", false),
    (Format::Vmdk, "", false),
    (Format::Vmdk, "-o zeroed_grain=on", false),
    (Format::Vhd, "", false),
    (Format::Vhd, "-o force_size=on", false),
    (Format::Vhd, "-o subformat=fixed", false),
    (Format::Vhdx, "-o block_size=1M", false),
    (Format::Vhdx, "-o subformat=fixed", false),
    (Format::Vdi, "", false),
    (Format::Vdi, "-o static=on", false),
];

#[test]
#[ignore = "needs stock's qemu-img"]
fn random_writes_give_the_disk_that_qemu_sees() {
    let dir = tempfile::tempdir().unwrap();
    for (seed, (format, options, packs)) in KINDS.iter().enumerate() {
        let mut rng = Rng::new(seed as u64);
        let path = dir.path().join(format!("{seed}"));
        let size = 3_000 + rng.below(5_000);
        create(&path, *format, &format!("{options} {size}k"));

        let mut commands: Vec<String> = Vec::new();
        for _ in 0..40 {
            let at = rng.below(size * 2 - 300) * 512;
            let length = (1 + rng.below(299)) * 512;
            let pattern = 1 + rng.below(255);
            commands.push(match rng.below(10) {
                0 => format!("write -z {at} {length}"),
                1 => format!("write -z -u {at} {length}"),
                2 => format!("discard {at} {length}"),
                3..6 if *packs => format!("write -c -P {pattern} {} 64k", at / 65536 * 65536),
                _ => format!("write -P {pattern} {at} {length}"),
            });
        }

        io(&path, *format, &commands);
        compare(&path, *format, &format!("{format} {options}: {commands:?}"));
        if *format == Format::Qcow2 {
            img(&["snapshot", "-c", "one"], &path);
            io(&path, *format, &["write -P 77 1k 100k", "discard 1M 1M"]);
            compare(&path, *format, &format!("{format} {options} with a snapshot"));
        }
    }
}

/// A disk with noise, text and holes.
fn contents(rng: &mut Rng) -> Vec<u8> {
    let mut disk = vec![0; 5 << 20];
    for _ in 0..40 {
        let length = 1 + rng.index(200_000);
        let at = rng.index(disk.len() - length);
        match rng.below(3) {
            0 => rng.fill(&mut disk[at..at + length]),
            1 => disk[at..at + length].fill(0),
            _ => (0..length).for_each(|i| disk[at + i] = b"loligo vulgaris "[i % 16] ^ (i >> 12) as u8),
        }
    }

    disk
}

#[test]
#[ignore = "needs stock's qemu-img"]
fn converted_disks_come_back_whole() {
    let dir = tempfile::tempdir().unwrap();
    let raw = dir.path().join("raw");
    let path = dir.path().join("image");
    let disk = contents(&mut Rng::new(5));
    std::fs::write(&raw, &disk).unwrap();

    for (format, options) in [
        (Format::Qcow2, &["-c"][..]),
        (Format::Qcow2, &["-c", "-o", "compression_type=zstd"]),
        (Format::Qcow2, &["-c", "-o", "cluster_size=2M"]),
        (Format::Qcow2, &["-c", "-o", "cluster_size=512,compat=0.10"]),
        (Format::Vmdk, &["-o", "subformat=streamOptimized"]),
        (Format::Vmdk, &["-o", "subformat=monolithicSparse"]),
    ] {
        let mut args = vec!["convert", "-t", "unsafe", "-f", "raw", "-O", name(format)];
        args.extend(options);
        args.push(raw.to_str().unwrap());
        img(&args, &path);
        compare(&path, format, &format!("{format} {options:?}"));
        assert!(convert(&path, format) == disk, "{format} {options:?}: QEMU does not give the disk back");

        if options.contains(&"subformat=streamOptimized") {
            with_footer(&path);
            compare(&path, format, "a VMDK with a footer");
        }
        std::fs::remove_file(&path).unwrap();
    }
}

/// Makes a streamed VMDK one as VMware writes it: the directory's position is in a footer.
fn with_footer(path: &Path) {
    let mut file = std::fs::read(path).unwrap();
    file.resize(file.len().next_multiple_of(512), 0);
    let mut marker = [0; 512];
    marker[12] = 3;

    let header = file[..512].to_vec();
    file.extend([&marker[..], &header, &[0; 512]].concat());
    file[56..64].fill(0xff);
    std::fs::write(path, &file).unwrap();

    // A footer that tells of another disk than the header.
    let at = file.len() - 1024 + 12;
    file[at] ^= 1;
    assert_eq!(disk(Format::Vmdk, &file), Err(Refusal::Malformed("the VMDK footer").into()));
}

#[test]
#[ignore = "needs stock's qemu-img"]
fn qemu_reads_what_our_writer_writes() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("image");
    for seed in 0..5 {
        let mut rng = Rng::new(seed);
        let mut disk = vec![0; (1 + rng.index(20_000)) * 512];
        let mut ranges = Vec::new();
        for _ in 0..rng.index(12) {
            let length = 1 + rng.index(disk.len().min(300_000));
            let at = rng.index(disk.len() - length + 1);
            rng.fill(&mut disk[at..at + length]);
            ranges.push(at as u64..(at + length) as u64);
        }

        let writer = Writer::new(disk.len() as u64, ranges);
        let length = writer.length();
        let file: Vec<u8> = writer
            .flat_map(|part| match part {
                Part::Bytes(bytes) => bytes,
                Part::Disk(range) => disk[range.start as usize..range.end as usize].to_vec(),
            })
            .collect();
        assert_eq!(file.len() as u64, length);
        std::fs::write(&path, &file).unwrap();

        let output = img(&["check", "-f", "qcow2"], &path);
        assert!(output.starts_with("No errors were found"), "{output}");
        assert!(convert(&path, Format::Qcow2) == disk, "seed {seed}: QEMU reads another disk");
        assert!(
            crate::common::disk(Format::Qcow2, &file).unwrap() == disk,
            "seed {seed}: we read another disk"
        );
    }
}
