//! The inside of a server.
//!
//! - `guest`, `password`: what a guest is told, and tells. `tpm`, `uefi`: what its TPM and its firmware keep.
//! - `consoles`: its serial port and its screen. `diagnostics`: its counters. `crashes`: its crashes.
//! - `open_disks`: the images that it has open.
//! - `start_order`: when it starts after a failure. `unchecked`: when it may run elsewhere.

pub mod boot_check;
pub mod consoles;
pub mod crashes;
pub mod diagnostics;
pub mod guest;
pub mod open_disks;
pub mod password;
pub mod start_order;
pub mod tpm;
pub mod uefi;
pub mod unchecked;
