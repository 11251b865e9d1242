//! The cloud's state, and the frame that its services share.
//!
//! Ring 2. [`State`] holds the tables of all services, so one change can touch several of them. The handlers
//! are in a crate for each service, above this one. Not here, on purpose: routes, and the API's JSON.
//!
//! - [`identity`], [`image`], [`volume`], [`network`], [`key_manager`], [`balancer`], [`compute`]: each
//!   service's records.
//! - [`members`]: those of the cloud's own members. [`storage`]: backends, pools and Ceph's users.
//! - [`table`], [`index`]: records and their indexes. [`vault`], [`secrets`]: their encryption.
//!   [`list`]: sorting and pages.
//! - [`holders`]: who relies on a disk or an image, and so keeps an action from destroying it.
//! - [`feed`]: what a commit has changed, and whom that concerns.
//! - [`service`]: what a service declares. [`rights`]: its rules. [`jobs`]: its work outside of the state.
//! - [`Owned`], [`ToChange`]: the records that a request changes only under a rule.
//! - [`Ctx`]: what a handler knows besides the state: the request, the caller, the time and new ids.

mod announced;
pub mod balancer;
pub mod compute;
mod ctx;
pub mod feed;
pub mod holders;
pub mod identity;
pub mod image;
pub mod index;
pub mod jobs;
pub mod key_manager;
pub mod list;
mod local_state;
mod lookup;
pub mod members;
pub mod metrics;
pub mod network;
mod owned;
mod records;
pub mod rights;
pub mod secrets;
pub mod service;
mod state;
pub mod storage;
pub mod table;
mod timestamp;
pub mod vault;
pub mod volume;
mod work;

pub use announced::Announced;
pub use ctx::{Ctx, Halt, Reply, uuid_of};
pub use local_state::{Ceph, HostFailure, LocalState, Options};
pub use owned::Owned;
pub use rights::ToChange;
pub use service::Service;
pub use state::State;
pub use timestamp::Timestamp;
pub use work::{DirectoryLogin, DirectoryVerdict, Password, Work, WorkResult};
