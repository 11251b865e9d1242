//! The bodies of the image service.

mod images;
pub mod imports;
pub mod metadefs;

pub use images::{Image, Images, NewImage};
