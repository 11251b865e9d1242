//! LUKS, versions 1 and 2: headers of encrypted disks, and the cipher of their sectors.
//!
//! A disk begins with a [`Header`]. It has slots, and each of them holds the disk's key, encrypted with a
//! passphrase. Behind the header are the disk's bytes, encrypted sector by sector ([`Volume`]).
//! The format is that of cryptsetup, and so of librbd and QEMU.
//!
//! Ring 2 (cores): random bytes come from outside, and so do the bytes of the disk. Those may be anything:
//! what a header asks for is checked before memory is taken or time spent. Secrets are wiped when they are
//! dropped.
//!
//! Not here: ciphers other than AES-XTS, integrity, detached headers, and disks that are being encrypted
//! anew.

#![forbid(unsafe_code)]

mod decode;
mod error;
pub mod fuzz;
mod header;
mod kdf;
mod new;
mod sectors;
mod split;
mod v1;
mod v2;

pub use error::LuksError;
pub use header::{Header, Slot, Version, Volume};
pub use kdf::{Cost, Hash, Kdf};
pub use new::{New, Work};
pub use sectors::Sectors;
