//! An HTTP API as values: requests, answers, and the rules that OpenStack's services share.
//!
//! Ring 2. Crate `http` is the server that makes [`Request`]s of bytes; a service turns one into an
//! [`Answer`]. Not here, on purpose: sockets, rights, and the meaning of any path.
//!
//! - [`Request`], [`Answer`]: values, which can also travel to another member of a Raft group.
//! - [`find`]: the route of a path, by patterns like `/v3/users/{user_id}`.
//! - [`path_fits`]: whether an access rule of an application credential names a path.
//! - [`Fault`], [`Form`]: an error, and the body that each service puts it into.
//! - [`Fields`]: checked reads of a JSON body.
//! - [`Microversions`]: which version a client asks for, and what the answer says of it.
//! - [`Paging`]: `limit`, `marker`, and the link to the next page.
//! - [`query`], [`time`]: the values of filters. [`requested_range`]: a part of a download.

mod answer;
mod fault;
mod fields;
mod microversion;
mod paging;
pub mod query;
mod range;
mod request;
mod route;
pub mod time;

pub use answer::Answer;
pub use fault::{Fault, Form, title};
pub use fields::Fields;
pub use microversion::{Microversion, Microversions};
pub use paging::{Cut, Paging};
pub use range::requested_range;
pub use request::{CLIENT_HEADER, KEPT_HEADERS, Method, Request};
pub use route::{Found, Params, Route, find, path_fits};
