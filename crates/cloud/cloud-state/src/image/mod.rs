//! The image service's records and jobs.

mod flow;
mod job;
mod metadefs;
mod options;
mod rows;

pub use flow::Flow;
pub use job::*;
pub use metadefs::*;
pub use options::*;
pub use rows::*;
