//! [`Bundle`]: keys and certificates as a user has stored them for a load balancer. [`Converted`]: the same
//! as its proxy reads them.

use crate::{Identity, Validity};
use std::fmt;

#[derive(Clone, PartialEq, Eq)]
pub enum Bundle {
    /// A key with its chain, without a password.
    Pkcs12(Vec<u8>),
    /// The same as PEM.
    Pem(Identity),
    /// The certificates of CAs, as PEM.
    Authorities(Vec<u8>),
    /// Revocation lists, as PEM.
    Revocations(Vec<u8>),
}

/// A bundle that has passed its checks.
#[derive(Clone, PartialEq, Eq)]
pub struct Converted {
    /// It is encoded anew, so it has nothing but the blocks that were checked.
    pub pem: String,
    /// Only a key's certificate has names.
    pub validity: Validity,
}

impl fmt::Debug for Bundle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Bundle")
    }
}

impl fmt::Debug for Converted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.validity.fmt(f)
    }
}
