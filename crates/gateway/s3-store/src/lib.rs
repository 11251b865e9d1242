//! Buckets and their objects in RADOS (`docs/design/s3.md`).
//!
//! Ring 2. A [`Store`] holds only caches, so any number of them share a cluster, and any may stop at any
//! step. Not here: HTTP, rights and encryption (`s3-core`). Its tests are `s3-sim`'s.

#![forbid(unsafe_code)]

mod accounts;
mod buckets;
mod check;
mod clock;
mod error;
pub mod fuzz;
mod garbage;
pub mod iam;
mod import;
mod index;
mod io;
mod lease;
mod level;
mod lifecycle;
mod listing;
mod manifest;
pub mod notify;
mod objects;
mod pin;
mod planted;
mod quota;
mod reader;
pub mod records;
pub mod registry;
mod removals;
mod reshape;
mod rewrite;
mod store;
mod sweep;
mod transaction;
mod transfer;
mod uploads;
mod usage;
mod version;
mod writer;

pub use check::Report;
pub use error::{Error, Result};
pub use import::ImportedData;
pub use index::ShardState;
pub use io::{Io, LocalFuture};
pub use lifecycle::{DAY_MS, expiration};
pub use listing::{Entry, Listing, Marker, Query};
pub use manifest::{DYNAMIC_MARK, STATIC_MARK, multipart_etag, stored_header};
pub use objects::{Condition, Deletion};
pub use planted::Bug;
pub use quota::Reservation;
pub use reader::Reader;
pub use store::{Store, Tuning, Usage};
pub use usage::{Traffic, UsageRecord};
pub use version::{
    Attributes, Blob, Checksum, Content, Encryption, Grant, Object, Owner, Part, Retention, Upload, Version,
    VersionId,
};
pub use writer::{UncommittedContent, Writer};
