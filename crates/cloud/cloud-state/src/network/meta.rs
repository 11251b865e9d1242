//! [`Meta`]: the standard attributes of the network service's resources.

use serde::{Deserialize, Serialize};
use types::Utime;

/// Fields that nearly every kind of resource has.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct Meta {
    pub description: String,
    pub tags: Vec<String>,
    /// Seconds since 1970.
    pub created: u32,
    pub updated: u32,
    /// Grows with each change.
    pub revision: u64,
}

impl Meta {
    pub fn new(now: Utime, description: &str) -> Meta {
        let tags = Vec::new();
        Meta { description: description.to_owned(), tags, created: now.sec, updated: now.sec, revision: 0 }
    }

    /// Something has changed.
    pub fn touch(&mut self, now: Utime) {
        (self.updated, self.revision) = (now.sec, self.revision + 1);
    }
}
