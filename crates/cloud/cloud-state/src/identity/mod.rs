//! Identity's records, and the tokens and callers that all services check.

#![allow(missing_docs, reason = "a stored field has a comment where its name does not say enough")]

mod caller;
mod delegation;
mod limits;
mod logins;
mod openid;
mod password_rules;
mod removal;
mod rows;
mod token;

pub use caller::*;
pub use delegation::*;
pub use limits::*;
pub use logins::*;
pub use openid::*;
pub use password_rules::*;
pub use rows::*;
pub use token::*;
