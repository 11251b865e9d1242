//! The operator's web pages.
//!
//! Ring 3. [`storage`] shows a cluster and [`manage`] changes it, with or without a cloud. [`Operator`] adds
//! both to the cloud's site, with members, hosts, servers, flavors, users, projects and the log of changes.
//! The actions of those are calls of the API.

mod admin;
pub mod manage;
pub mod storage;

pub use admin::{Backend, Member, Members, Operator, Sentence};
