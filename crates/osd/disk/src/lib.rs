//! Real devices under the object store: [`DiskStore`] is `store-core` with files or block devices.
//!
//! The store itself stays on its owner's thread (the OSD's shard). One thread writes the journal, one the
//! checkpoints; each gets whole batches and reports whole batches, so a commit costs one wake-up each way; a
//! short record for a fast journal is written by the owner itself (`pace`). Reads that miss the page cache
//! run many at once (`reader`), and long writes are compressed on threads of their own (`compressors`).
//!
//! The owner calls [`DiskStore::poll_commits`] and [`DiskStore::take_fetched`] when the wake hook given to
//! [`DiskStore::open`] was called, and when [`DiskStore::completion_fd`] is readable.
//!
//! An OSD's folder has `block` (file, or link to a block device), `journal` and maybe `block.db` (likewise).
//! They are locked while mounted, and block devices are claimed (`claim`). [`DiskStore::watch`] shows another
//! thread which operations have not ended.

mod admission;
mod claim;
mod compressors;
mod device;
mod drives;
mod error;
mod free_clock;
mod handle;
mod lane;
mod pace;
mod reader;
mod rotation;
mod store;
mod trim_clock;
mod watch;
mod writer;

pub use device::sync_dir;
pub use drives::{Drive, drives_below};
pub use error::DiskError;
pub use rotation::is_rotational;
pub use store::{DiskOptions, DiskStore, WakeHook, is_device};
pub use store_core::{BlobSizes, CompressionConfig, Dev, Fault, Progress, StoreConfig};
pub use watch::{IoWatch, Operation, Pending};
