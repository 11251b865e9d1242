//! TLS for the cloud's API, its agents and its consoles, by `rustls`.
//!
//! Ring 3. [`authority`] makes the cloud's CAs and certificates, and [`pem`] reads an operator's. An
//! [`Acceptor`] serves TLS and plain HTTP at one port; a [`Connector`] trusts one CA by its fingerprint.
//! [`client_files`] points stock clients at the CA.

mod acceptor;
pub mod authority;
pub mod client_files;
mod connector;
pub mod pem;
mod x509;

pub use acceptor::{Acceptor, Connection, PLAIN_REFUSED, Stream};
pub use connector::Connector;
pub use x509::fuzz_certificate;

use rustls::crypto::CryptoProvider;
use std::sync::{Arc, LazyLock};

/// Each member's certificate has this name, and our own clients ask for it. So they depend neither on the
/// address at which they reach a member, nor on the operator's certificate.
pub const INTERNAL_NAME: &str = "cloud.loligo.internal";

/// The time, in seconds since 1970, as certificates count it.
pub fn now() -> i64 {
    runtime::System::now().as_secs_f64() as i64
}

#[allow(deprecated, reason = "rustls marks `ring` so because it has no post-quantum key exchange")]
static PROVIDER: LazyLock<Arc<CryptoProvider>> =
    LazyLock::new(|| Arc::new(rustls::crypto::ring::default_provider()));
