//! The handlers of S3's operations. The right that an operation's row names has been checked before.

pub mod buckets;
pub mod copy;
pub mod cors;
pub mod delete;
pub mod lifecycle;
pub mod listing;
pub mod lock;
pub mod multipart;
pub mod read;
pub mod settings;
pub mod tags;
pub mod write;
