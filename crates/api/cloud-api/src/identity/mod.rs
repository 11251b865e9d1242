//! The bodies of the identity service.

mod application_credentials;
mod attributes;
mod catalog;
mod common;
pub mod credentials;
mod groups;
pub mod limits;
pub mod logins;
mod projects;
mod roles;
mod tokens;
pub mod trusts;
mod users;

pub use application_credentials::*;
pub use attributes::{Attribute, IdText};
pub use catalog::*;
pub use common::{ListLinks, SelfLink};
pub use groups::UserGroup;
pub use projects::*;
pub use roles::*;
pub use tokens::*;
pub use users::*;
