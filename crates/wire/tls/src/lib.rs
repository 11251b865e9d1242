//! TLS for the cloud's API, its agents and its consoles, by `rustls`.
//!
//! Ring 3. [`authority`] makes the cloud's CAs and certificates, and [`pem`] reads an operator's. An
//! [`Acceptor`] serves TLS and plain HTTP at one port; a [`Connector`] trusts one CA by its fingerprint.
//! [`client_files`] points stock clients at the CA. `docs/design/tls.md` gives the reasons.

mod acceptor;
pub mod authority;
pub mod bundle;
pub mod client_files;
mod connector;
pub mod key_pair;
pub mod pem;
mod pkcs7;
mod probe;
mod provider;
mod signing_request;
mod trust;
pub mod x509;

pub use acceptor::{Acceptor, Connection, PLAIN_REFUSED, Stream};
pub use connector::{Connector, INTERNAL_NAME, connect_foreign, foreign_config, system_cas};
pub use probe::{expiry, probe};
pub use signing_request::SigningRequest;
pub use trust::verify_foreign;
pub use x509::fuzz_certificate;

use tls_core::work::{Output, Work};

/// The time, in seconds since 1970, as certificates count it.
pub fn now() -> i64 {
    runtime::System::now().as_secs_f64() as i64
}

/// Does work for the cloud's machine. An error is worded for the operator.
pub fn run(work: &Work) -> Result<Output, String> {
    let output = match work {
        Work::CreateCas => authority::create(now()).map(Output::Cas),
        Work::Check(given) => pem::check(given, now()).map(Output::Checked),
        Work::Issue { ca, address } => {
            authority::issue(ca, &[address.to_string()], now()).map(Output::Issued)
        }
        Work::KeyPair { user, is_x509: true } => key_pair::x509(user, now()).map(Output::KeyPair),
        Work::KeyPair { .. } => key_pair::ssh().map(Output::KeyPair),
        Work::Convert { bundle, .. } => bundle::convert(bundle, now()).map(Output::Converted),
    };
    output.map_err(|e| format!("{e:#}"))
}
