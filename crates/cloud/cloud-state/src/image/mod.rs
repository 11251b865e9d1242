//! The image service's records and jobs.

mod catalog;
mod checksum;
mod flow;
mod job;
mod mappings;
mod metadefs;
mod options;
mod rows;

pub use catalog::CatalogImage;
pub use checksum::{Algorithm, Checksum, Digest};
pub use flow::Flow;
pub use job::*;
pub use mappings::*;
pub use metadefs::*;
pub use options::*;
pub use rows::*;
