//! Disk images that strangers upload: raw, ISO, qcow2, VMDK, VHD, VHDX and VDI.
//!
//! 1. [`Inspector`] sees an upload as it passes by. It says which format the file has and how large its disk
//!    is, or why the file is refused.
//! 2. [`Reader`] tells which bytes of the file are the disk's, in the order of the disk ([`Extent`]). It asks
//!    for the few tables that it needs. Its user reads the data, as many pieces at a time as they like.
//! 3. [`Writer`] makes a qcow2 file of a disk, from front to back.
//!
//! Ring 2 (cores): bytes come from outside, and may be anything. Nothing here opens a file by a name that
//! stands in another one. Memory is bounded for every file, and so is work ([`Reader`]).
//!
//! Not here: chains of files, encryption, snapshots inside of a file. [`convert`] is the smallest program
//! round a reader.

#![forbid(unsafe_code)]

mod convert;
mod extent;
mod format;
mod formats;
pub mod fuzz;
mod inspector;
mod pieces;
mod reader;
mod refusal;
mod writer;

pub use convert::convert;
pub use extent::{Extent, Packed, Source};
pub use format::Format;
pub use inspector::{Image, Inspector};
pub use pieces::Need;
pub use reader::{Reader, Step};
pub use refusal::{Refusal, Refused};
pub use writer::{Part, Writer};
