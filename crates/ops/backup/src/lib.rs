//! Backups of RBD images, file systems and buckets, in a folder or an S3 bucket.
//!
//! Ring 3, around `backup-core`. A [`Repository`] lies in a [`Store`]. [`disks`] saves images, and
//! [`maintenance`] prunes and verifies. A restore fills a [`StagingImage`], which [`replace`] swaps in for an
//! image. Not here: schedules, and what the cloud knows of a disk (`steward`).
//!
//! Invariant: a file is whole or absent, and is stored after all that it names: packs, then the index, then
//! the snapshot. Removal goes the other way. So no crash harms a finished backup.

pub mod bucket;
mod cache;
mod chunk_lists;
pub mod disks;
pub mod file_system;
mod folder;
pub mod guest_files;
pub mod holders;
mod in_flight;
mod index;
pub mod iscsi;
mod layers;
mod left_out;
mod limits;
mod listing;
mod lock;
pub mod maintenance;
mod owner;
mod packer;
pub mod partial_copy;
mod progress;
pub mod replace;
mod repository;
mod reserve;
mod retry;
mod s3;
mod staging;
mod store;
mod survey;
#[cfg(test)]
mod tests;
mod trees;
mod unreadable;
mod versions;
mod waiting;
mod window_cache;
mod workers;

pub use cache::cache_folder;
pub use in_flight::InFlight;
pub use index::fuzz::{fuzz_cache, fuzz_cache_samples};
pub use layers::Layer;
pub use left_out::LeftOut;
pub use limits::Limits;
pub use lock::FoundLock;
pub use owner::User;
pub use progress::{Progress, size};
pub use repository::{Backup, Files, Repository, as_tag, new_password};
pub use s3::S3Access;
pub use staging::{StagingImage, clear_staging_images, new_staging_name};
pub use store::Store;
pub use waiting::{Wait, WaitStatus};

fn random<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    runtime::System::random(&mut bytes);
    bytes
}

/// The time, in seconds since 1970.
pub fn now() -> i64 {
    runtime::System::now().sec.into()
}

fn timestamp(seconds: i64) -> jiff::Timestamp {
    jiff::Timestamp::from_second(seconds).unwrap_or_default()
}
