//! [`Work`]: what takes too long for the machine's thread. A handler that needs some stops
//! ([`crate::ctx::Halt::Work`]), and runs again from its beginning when it is done.

use crate::identity::{Provider, Question};
use crate::storage::CephPool;
use crate::volume::FoundImage;
use std::fmt;
use zeroize::Zeroizing;

/// A password as a user typed it. It is wiped when it goes, and never printed.
#[derive(Clone, PartialEq, Eq)]
pub struct Password(Zeroizing<String>);

impl Password {
    /// Takes it over.
    pub fn new(text: &str) -> Password {
        Password(Zeroizing::new(text.to_owned()))
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    pub fn as_bytes(&self) -> &[u8] {
        self.0.as_bytes()
    }
}

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("***")
    }
}

/// A password that a domain's directory is asked about.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DirectoryLogin {
    pub domain: String,
    pub name: String,
    pub password: Password,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DirectoryVerdict {
    /// With the user's id. Its record and memberships are up to date.
    Accepted(String),
    Refused,
    /// The log has the cause, which is none of a stranger's business.
    Unavailable,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Work {
    /// Make a password's hash (bcrypt).
    Hash {
        password: Password,
        /// Two to the power of so many rounds.
        rounds: u32,
        /// Random.
        salt: [u8; 16],
    },
    /// Compare a password with a hash.
    Check {
        /// Whose it is, as a [`crate::identity::Logins::key`]. One is compared at a time for each.
        who: String,
        password: Password,
        hash: String,
    },
    /// Make or check keys and certificates.
    Tls(tls_core::work::Work),
    /// Ask the server for single sign-on.
    OpenId(Box<Provider>, Question),
    /// Ask an LDAP directory about a password.
    Ldap(DirectoryLogin),
    /// Read which images a pool has.
    Inventory {
        pool: CephPool,
        /// The one name that matters.
        only: Option<String>,
    },
    /// Read only the names of a pool's images.
    Directory(CephPool),
}

/// The result of some [`Work`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WorkResult {
    Hash(String),
    /// The password is the right one, or not.
    Check(bool),
    /// The result, or why there is none.
    Tls(Result<tls_core::work::Output, String>),
    /// The answer; nothing if the server refuses. Or why it gave none.
    OpenId(Result<Option<serde_json::Value>, String>),
    Ldap(DirectoryVerdict),
    /// The images, or why they cannot be read.
    Inventory(Result<Vec<FoundImage>, String>),
}
