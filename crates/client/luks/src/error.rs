//! [`LuksError`]: the reasons why a disk cannot be read.

use thiserror::Error;

/// Why a header is of no use.
#[derive(Clone, Copy, Debug, Error, PartialEq, Eq)]
pub enum LuksError {
    /// More bytes are needed: so many from the beginning of the disk.
    #[error("the header ends behind {0} bytes")]
    Short(u64),
    /// The disk does not begin with a header.
    #[error("no LUKS header")]
    Absent,
    /// The header contradicts itself.
    #[error("damaged LUKS header: {0}")]
    Damaged(&'static str),
    /// The header is fine, but not for this code.
    #[error("LUKS header: {0} is not supported")]
    Unsupported(&'static str),
    /// A passphrase needs more memory than there is.
    #[error("not enough memory for the passphrase's key")]
    Memory,
}
