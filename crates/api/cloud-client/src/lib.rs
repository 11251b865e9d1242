//! The client of our cloud, for all of our own programs. Ring 3.
//!
//! An [`Api`] is a session: a [`Transport`], a token, and a way to renew it. Each of its methods makes a
//! [`Call`], which is sent when it is awaited. Results are the types of `cloud-api` that the handlers render.
//! A call that creates a resource takes the fields that our programs set, as arguments or as a `Spec`.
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
mod balancer_spec;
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
mod server_machine;
mod server_snapshots;
mod server_spec;
mod transport;
mod volume;

pub use api::Api;
pub use balancer_spec::{BalancerSpec, MemberSpec, MonitorSpec};
pub use call::{Call, Query};
pub use compute::{FlavorSpec, ServerAction};
pub use error::{Error, refusal_message};
pub use http_core::Method;
pub use login::{Auth, Named};
pub use network::{LanSpec, Remote, RouterInterface, RuleSpec, SubnetSpec};
pub use openrc::Openrc;
pub use quotas::{QuotaService, ServerNeeds, Shortfall};
pub use resource::{Collection, Resource};
pub use server_spec::{NewVolume, Nic, ServerDisks, ServerSpec, VolumeMapping};
pub use transport::{LocalFuture, Microversion, Request, Transport, connect};
pub use volume::{VolumeAction, VolumeSource, VolumeSpec};
