//! The image service's records and orders.

#![allow(missing_docs, reason = "a stored field has a comment where its name does not say enough")]

mod job;
mod metadefs;
mod options;
mod rows;

pub use job::*;
pub use metadefs::*;
pub use options::*;
pub use rows::*;
