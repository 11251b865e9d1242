//! Identity's records, and the tokens and callers that all services check.

mod caller;
mod delegation;
mod directory;
mod grantor;
mod limits;
mod logins;
mod openid;
mod password_rules;
mod removal;
mod rows;
mod token;

pub use caller::*;
pub use delegation::*;
pub use directory::*;
pub use grantor::*;
pub use limits::*;
pub use logins::*;
pub use openid::*;
pub use password_rules::*;
pub use rows::*;
pub use token::*;
