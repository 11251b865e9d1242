//! [`UncheckedServer`]: a server that must not start yet.

use crate::table::Row;
use levels::CloudLevel;
use serde::{Deserialize, Serialize};

/// A guest may have its disks open without the cloud's knowledge.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct UncheckedServer {
    pub server: String,
    /// The volumes that its running guest lacked in its host's last report.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing_volumes: Vec<String>,
}

impl Row for UncheckedServer {
    const PREFIX: &'static str = "compute/unchecked/";
    const SINCE: CloudLevel = CloudLevel::V5;

    fn key(&self) -> String {
        self.server.clone()
    }
}
