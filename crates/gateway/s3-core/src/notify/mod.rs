//! Notifications as tenants, operators and webhooks see them. `s3_store::notify` records and delivers them.

pub(crate) mod configuration;
mod destinations;
mod endpoint;
pub(crate) mod login;
mod record;
pub(crate) mod sns;
pub(crate) mod topic;

pub use destinations::is_allowed;
pub(crate) use destinations::parse_network;
pub use endpoint::Endpoint;
pub use login::{ENDPOINT_SECRET, WithLogins};
pub use record::message_body;
pub use sns::ACTIONS as SNS_ACTIONS;
