//! [`JobTimeouts`]: how long commands and guests may take.

use std::time::Duration;

/// How patient we are.
#[derive(Clone, Copy, Debug)]
pub struct JobTimeouts {
    /// A command may take so long, besides the time that a guest needs.
    pub command: Duration,
    /// A guest that keeps a device, or does not shut down, is asked again after so long.
    pub retry_interval: Duration,
    /// So often a guest is asked for a device.
    pub max_attempts: u32,
}

impl Default for JobTimeouts {
    /// Nova's timeouts for guests.
    fn default() -> JobTimeouts {
        JobTimeouts {
            command: Duration::from_secs(120),
            retry_interval: Duration::from_secs(20),
            max_attempts: 8,
        }
    }
}
