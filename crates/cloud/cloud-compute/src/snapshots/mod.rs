//! Copies of a server's disks, and the ways back to them.
//!
//! - `images`: images and backups of a server, in the image service. `frozen_images`: how their guest is
//!   frozen for them. `frozen_image_steps`: how such an image goes on, or is given up.
//! - `server_snapshots`: snapshots of all disks of a server, with rollback. `snapshot_steps`: how their tasks
//!   go on. `snapshot_disks`: the disks in them. `guest_state`: their TPM and UEFI variables.
//! - `restores`: disks get their content back from a backup of the steward.

pub mod frozen_image_steps;
pub mod frozen_images;
pub mod guest_state;
mod images;
pub mod restores;
pub mod server_snapshots;
pub mod snapshot_disks;
pub mod snapshot_steps;

pub use images::{create_backup, create_image, shelved_image};
