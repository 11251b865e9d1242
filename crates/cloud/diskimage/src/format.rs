//! The formats, and the signs by which a file shows its own.
//!
//! QEMU guesses a format from the same signs. So a file with one of them is never taken as raw: another
//! program could guess where we do not.

use crate::Refusal;
use std::fmt;
use std::str::FromStr;

/// A format of disk images. The names are those of Glance's `disk_format`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Format {
    /// The disk, byte by byte.
    Raw,
    /// A raw disk with a partition table, MBR or GPT.
    Gpt,
    /// The file system of a CD or DVD.
    Iso,
    /// A raw disk that is encrypted as a whole.
    Luks,
    /// QEMU's own, versions 2 and 3.
    Qcow2,
    /// VMware's.
    Vmdk,
    /// Virtual PC's, also of Azure and Xen. QEMU calls it `vpc`.
    Vhd,
    /// Hyper-V's.
    Vhdx,
    /// VirtualBox's.
    Vdi,
    /// QEMU's, given up long ago.
    Qed,
    /// That of Parallels and of ploop.
    Parallels,
    /// That of Bochs.
    Bochs,
    /// A compressed CD of Knoppix.
    Cloop,
}

use Format::{Bochs, Cloop, Gpt, Iso, Luks, Parallels, Qcow2, Qed, Raw, Vdi, Vhd, Vhdx, Vmdk};

const ALL: &[Format] = &[Raw, Gpt, Iso, Luks, Qcow2, Vmdk, Vhd, Vhdx, Vdi, Qed, Parallels, Bochs, Cloop];

/// Bytes at an offset in the file, and the format that they are a sign of.
const SIGNS: &[(Format, usize, &[u8])] = &[
    (Qcow2, 0, b"QFI\xfb"),
    (Qed, 0, b"QED\0"),
    (Vmdk, 0, b"KDMV"),
    (Vmdk, 0, b"COWD"),
    (Vhd, 0, b"conectix"),
    (Vhdx, 0, b"vhdxfile"),
    (Vdi, 0x40, b"\x7f\x10\xda\xbe"),
    (Parallels, 0, b"WithoutFreeSpace"),
    (Parallels, 0, b"WithouFreSpacExt"),
    (Bochs, 0, b"Bochs Virtual HD Image"),
    (Cloop, 0, b"#!/bin/sh\n#V2.0 Format\n"),
    (Luks, 0, b"LUKS\xba\xbe"),
    (Iso, 0x8001, b"CD001"),
    (Iso, 0x8001, b"BEA01"),
    (Iso, 0x8001, b"NSR02"),
    (Iso, 0x8001, b"NSR03"),
    (Gpt, 510, b"\x55\xaa"),
];

impl Format {
    /// Glance's name for it.
    pub fn name(self) -> &'static str {
        match self {
            Raw => "raw",
            Gpt => "gpt",
            Iso => "iso",
            Luks => "luks",
            Qcow2 => "qcow2",
            Vmdk => "vmdk",
            Vhd => "vhd",
            Vhdx => "vhdx",
            Vdi => "vdi",
            Qed => "qed",
            Parallels => "parallels",
            Bochs => "bochs",
            Cloop => "cloop",
        }
    }

    /// The format of a file that begins like this.
    pub fn of(head: &[u8]) -> Result<Format, Refusal> {
        let shown =
            |(_, at, bytes): &&(Format, usize, &[u8])| head.get(*at..).is_some_and(|h| h.starts_with(bytes));
        let mut found: Vec<Format> = SIGNS.iter().filter(shown).map(|(format, ..)| *format).collect();
        if is_vmdk_text(head) {
            found.push(Vmdk);
        }

        match found[..] {
            [] => Ok(Raw),
            [one] => Ok(one),
            // Most ISOs boot from a USB stick, too. The salt of a LUKS key may be anything.
            [one @ (Iso | Luks), Gpt] => Ok(one),
            _ => Err(Refusal::Polyglot(found)),
        }
    }

    /// Whether a file that looks like `found` can be of this format. A disk in it may hold anything but
    /// another image.
    pub(crate) fn can_look_like(self, found: Format) -> bool {
        match self {
            // (A fixed VHD is a raw disk with some bytes behind it.)
            Raw | Vhd if matches!(found, Raw | Gpt | Iso | Luks) => true,
            _ => self == found,
        }
    }
}

/// Whether this is a VMDK's descriptor without its disk: comments, then a version.
fn is_vmdk_text(head: &[u8]) -> bool {
    let head = &head[..head.len().min(2048)];
    let mut lines = head.split(|b| *b == b'\n').map(<[u8]>::trim_ascii);
    let first = lines.find(|line| !line.is_empty() && !line.starts_with(b"#"));
    first.is_some_and(|line| line.to_ascii_lowercase().starts_with(b"version="))
}

impl fmt::Display for Format {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// No format has this name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("no such format of disk images")]
pub struct NoSuchFormat;

impl FromStr for Format {
    type Err = NoSuchFormat;

    fn from_str(name: &str) -> Result<Format, NoSuchFormat> {
        ALL.iter().copied().find(|f| f.name() == name).ok_or(NoSuchFormat)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn head(signs: &[(usize, &[u8])]) -> Vec<u8> {
        let mut head = vec![0; 0x9000];
        for (at, bytes) in signs {
            head[*at..*at + bytes.len()].copy_from_slice(bytes);
        }
        head
    }

    #[test]
    fn each_sign_alone_is_its_format() {
        for (format, at, bytes) in SIGNS {
            assert_eq!(Format::of(&head(&[(*at, bytes)])), Ok(*format));
            assert_eq!(format.name().parse(), Ok(*format));
        }
        assert_eq!(Format::of(&[]), Ok(Raw));
        assert_eq!(Format::of(b"# Disk DescriptorFile\r\n\r\nVersion=1\r\nCID=1\r\n"), Ok(Vmdk));
        assert_eq!(Format::of(b"# a script\nexit\nversion=1\n"), Ok(Raw));
    }

    #[test]
    fn two_signs_are_refused_but_for_disks_that_boot() {
        let boot = (510, &b"\x55\xaa"[..]);
        assert_eq!(Format::of(&head(&[boot, (0x8001, b"CD001")])), Ok(Iso));
        assert_eq!(Format::of(&head(&[boot, (0, b"QFI\xfb")])), Err(Refusal::Polyglot(vec![Qcow2, Gpt])));
        let disc = head(&[(0x8001, b"CD001"), (0, b"KDMV")]);
        assert_eq!(Format::of(&disc), Err(Refusal::Polyglot(vec![Vmdk, Iso])));
    }
}
