//! The image service's records and orders.

#![allow(missing_docs, reason = "a stored field has a comment where its name does not say enough")]

mod orders;
mod rows;

pub use orders::*;
pub use rows::*;
