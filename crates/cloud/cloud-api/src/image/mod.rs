//! The bodies of the image service.

pub mod imports;
pub mod metadefs;
pub mod views;
