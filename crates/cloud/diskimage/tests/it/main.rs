//! Disk images that QEMU made, and such that nobody should make.

mod common;
mod hostile;
mod inspector;
mod qemu;
mod recorded;
