//! [`Work`]: what the cloud's pure machine has its shell do with keys and certificates.

use crate::bundle::{Bundle, Converted};
use crate::{Authorities, Checked, Identity};

/// It needs the system's randomness or clock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Work {
    /// Make the cloud's CAs.
    CreateCas,
    /// Check an operator's certificate.
    Check(Identity),
    /// Make a key and a certificate.
    Issue {
        /// It signs.
        ca: Identity,
        /// The server's address.
        address: core::net::IpAddr,
    },
    /// Make a user's key pair.
    KeyPair {
        /// The user's id.
        user: String,
        /// Its public half is a certificate, not a line for SSH.
        is_x509: bool,
    },
    /// Check what a user gives to a load balancer.
    Convert {
        /// The user's id.
        user: String,
        bundle: Bundle,
    },
}

/// The result of each kind of [`Work`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// The new CAs.
    Cas(Authorities),
    /// The certificate may be served.
    Checked(Checked),
    /// The new key and certificate.
    Issued(Identity),
    /// The new key pair. `chain` is its public half.
    KeyPair(Identity),
    /// A proxy can load it.
    Converted(Converted),
}
