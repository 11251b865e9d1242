//! Certificates by ACME (`docs/design/tls.md`).
//!
//! The leading steward orders them (`leader`, `order`), and gives the cloud its own (`delivery`). Every
//! steward answers HTTP challenges, and gives the web page on its host the certificate (`host`).

mod delivery;
mod dns_hook;
mod host;
mod leader;
mod order;
mod revocation;
mod round;
mod settings;
mod transport;

pub use host::{AcmeHost, HostArgs};
pub use leader::AcmeLeader;
pub use revocation::revoke;
pub use round::Round;
pub use settings::check_settings;
