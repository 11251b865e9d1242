//! Identity's records, and the tokens and callers that all services check.

#![allow(missing_docs, reason = "a stored field has a comment where its name does not say enough")]

mod caller;
mod logins;
mod removal;
mod rows;
mod token;

pub use caller::*;
pub use logins::*;
pub use rows::*;
pub use token::*;
