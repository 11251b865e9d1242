//! [`Damage`]: the error of all readers.

/// Why bytes of a store cannot be read.
#[derive(thiserror::Error, Clone, Debug, PartialEq, Eq)]
pub enum Damage {
    /// The key is wrong, or the bytes have changed.
    #[error("its authentication code is wrong")]
    Unauthentic,
    /// The content is not the one that its id names.
    #[error("its checksum is wrong")]
    Checksum,
    #[error("it is malformed: {0}")]
    Malformed(String),
}

impl From<serde_json::Error> for Damage {
    fn from(e: serde_json::Error) -> Damage {
        Damage::Malformed(e.to_string())
    }
}
