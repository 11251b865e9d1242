//! [`Id`]: the SHA-256 that names a file or a blob.

use crate::Damage;
use aws_lc_rs::digest::{SHA256, digest};
use data_encoding::HEXLOWER;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

/// It is written in hex.
#[derive(Serialize, Deserialize, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
#[serde(try_from = "String", into = "String")]
pub struct Id(pub [u8; 32]);

impl Id {
    /// Of these bytes.
    pub fn of(bytes: &[u8]) -> Id {
        Id(digest(&SHA256, bytes).as_ref().try_into().expect("SHA-256 has 32 bytes"))
    }

    /// Its first eight digits, as people name it.
    pub fn short(self) -> String {
        format!("{:.8}", self.to_string())
    }
}

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&HEXLOWER.encode(&self.0))
    }
}

impl fmt::Debug for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.short())
    }
}

impl FromStr for Id {
    type Err = Damage;

    fn from_str(text: &str) -> Result<Id, Damage> {
        let id = HEXLOWER.decode(text.as_bytes()).ok().and_then(|bytes| bytes.try_into().ok());
        id.map(Id).ok_or_else(|| Damage::Malformed("an id has 64 hex digits".into()))
    }
}

impl TryFrom<String> for Id {
    type Error = Damage;

    fn try_from(text: String) -> Result<Id, Damage> {
        text.parse()
    }
}

impl From<Id> for String {
    fn from(id: Id) -> String {
        id.to_string()
    }
}
