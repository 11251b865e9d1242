//! [`RestartPolicy`]: the properties by which a server's owner says how it comes back after a failure.
//!
//! They are keys of the server's metadata, which stock's clients can set, and which the cloud and the server's
//! host both have.

use http_core::query::parse_bool;
use std::collections::BTreeMap;

/// Masakari's key.
const ENABLED: &str = "HA_Enabled";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RestartPolicy {
    /// The server restarts by itself after a crash, and on another host when its own has failed.
    pub is_enabled: bool,
}

impl RestartPolicy {
    pub fn of(metadata: &BTreeMap<String, String>) -> RestartPolicy {
        RestartPolicy {
            is_enabled: metadata.get(ENABLED).and_then(|value| parse_bool(value)).unwrap_or(true),
        }
    }
}
