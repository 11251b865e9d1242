//! The image service's records and orders.

#![allow(missing_docs, reason = "a stored field has a comment where its name does not say enough")]

mod metadefs;
mod options;
mod orders;
mod rows;

pub use metadefs::*;
pub use options::*;
pub use orders::*;
pub use rows::*;
