//! The image service's records and jobs.

mod job;
mod metadefs;
mod options;
mod rows;

pub use job::*;
pub use metadefs::*;
pub use options::*;
pub use rows::*;
