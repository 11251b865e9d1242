//! [`Refusal`].

use std::fmt;

/// The error of a request that the backup's content rules out, such as a path that does not exist.
#[derive(Debug)]
pub struct Refusal(pub(super) String);

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Refusal {}
