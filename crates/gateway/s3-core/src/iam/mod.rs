//! IAM and STS: the users, roles and temporary keys that a tenant makes itself.
//!
//! Each user of the gateway, and each project, is an *account*. An IAM user or a session acts as its account,
//! so ownership, ACLs, quotas and usage know nothing of it. It only adds an `Actor` to the request, whose
//! policies can take rights away.

pub(crate) mod account;
mod actions;
pub(crate) mod actor;
pub(crate) mod api;
pub(crate) mod credentials;
pub(crate) mod issuers;
pub(crate) mod jwt;
pub(crate) mod query;
mod rights;
mod sts;

pub use api::action_names;
pub use jwt::KeySet;
