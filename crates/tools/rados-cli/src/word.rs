//! [`Word`]: an argument of any bytes. Names of objects, keys and files need not be UTF-8.

use super::fail::Fail;
use bytes::Bytes;
use runtime::escaped;
use std::fmt;
use std::path::PathBuf;

/// An argument, which its user reads as bytes, as a path or as text.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Word(String);

impl Word {
    /// From its [`escaped`] form.
    pub fn new(escaped: String) -> Word {
        Word(escaped)
    }

    pub fn bytes(&self) -> Bytes {
        escaped::to_bytes(&self.0).into()
    }

    pub fn path(&self) -> PathBuf {
        escaped::to_path(&self.0)
    }

    /// For numbers, and for the names of pools, snapshots and locks. Refused unless it is UTF-8.
    pub fn text(&self) -> Result<&str, Fail> {
        escaped::require_utf8(&self.0).map_err(|e| Fail::Message(format!("rados: {e}")))
    }
}

/// The bytes of an option; none where it was not given.
pub fn bytes_of(option: Option<&Word>) -> Bytes {
    option.map(Word::bytes).unwrap_or_default()
}

impl PartialEq<str> for Word {
    fn eq(&self, text: &str) -> bool {
        self.0 == text
    }
}

impl fmt::Display for Word {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&escaped::display(&self.0))
    }
}
