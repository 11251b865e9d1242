//! A VM of VMware, by its `.vmx` or `.ovf` file, for `loligo import vmware` and the web page.
//!
//! Ring 2.
//! - [`vmx`], [`ovf`]: read such a file into a [`Guest`]. `settings` hands out their fields, and names those
//!   that nobody took. `encoding` makes text of their bytes.
//! - [`descriptor`]: the files of a split VMDK. [`manifest`]: their checksums. [`paths`]: the names that a
//!   file may give of others, and those that show a running VM.
//! - [`Hardware`]: what the server gets. [`v2v`]: the files of `virt-v2v`.

pub mod descriptor;
mod encoding;
pub mod fuzz;
mod guest;
mod hardware;
pub mod manifest;
pub mod ovf;
pub mod paths;
mod settings;
#[cfg(test)]
mod tests;
pub mod v2v;
pub mod vmx;

pub use encoding::text;
pub use guest::{Bus, Card, Content, Disk, Firmware, Guest, Slot};
pub use hardware::{Hardware, Virtio};
