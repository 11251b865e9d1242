//! The client of our cloud, for all of our own programs. Ring 3.
//!
//! An [`Api`] is a session: a [`Transport`], a token, and a way to renew it. Each of its methods makes a
//! [`Call`], which is sent when it is awaited. Results are types of `cloud-api`.
//!
//! ```ignore
//! let api = Openrc::read(openrc)?.open().await?;
//! for volume in api.list::<Volume>(&[("status", "error")]).await? {
//!     api.delete(&volume.id).await?;
//! }
//! ```
//!
//! `resource` has the calls that all collections share. Each service's other calls have a module of their
//! own. Only the decoding of a result is generic: the requests of all calls go through one boxed future.

mod api;
mod call;
mod compute;
mod error;
mod identity;
mod image;
mod import;
mod login;
mod network;
mod openrc;
mod operator;
mod quotas;
mod resource;
mod transport;
mod untyped;
mod volume;

pub use api::Api;
pub use call::{Call, Query};
pub use compute::ServerAction;
pub use error::{Error, refusal_message};
pub use http_core::Method;
pub use login::{Auth, Named};
pub use network::RouterInterface;
pub use openrc::Openrc;
pub use quotas::QuotaService;
pub use resource::{Collection, Resource};
pub use transport::{LocalFuture, Microversion, Request, Transport, connect};
pub use volume::VolumeAction;
