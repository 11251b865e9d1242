//! [`RestartPolicy`]: the properties by which a server's owner says how it comes back after a failure.
//!
//! They are keys of the server's metadata, which stock's clients can set, and which the cloud and the
//! server's host both have.

use http_core::query::parse_bool;
use std::collections::BTreeMap;
use std::time::Duration;

/// Masakari's key.
const ENABLED: &str = "HA_Enabled";
const PRIORITY: &str = "HA_Priority";
const START_ORDER: &str = "HA_Start_Order";
const START_DELAY: &str = "HA_Start_Delay";

const START_DELAY_MAX: u64 = 600;

/// Which servers get room first when their host has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Priority {
    High,
    Normal,
    Low,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RestartPolicy {
    /// The server restarts by itself after a crash, and on another host when its own has failed.
    pub is_enabled: bool,
    pub priority: Priority,
    /// After a failure or boot of its host, it waits for its project's servers with a lower one.
    pub start_order: Option<u16>,
    /// Those with a higher one wait so long after its start.
    pub start_delay: Duration,
}

fn parse_priority(text: &str) -> Option<Priority> {
    match text.to_ascii_lowercase().as_str() {
        "high" => Some(Priority::High),
        "normal" => Some(Priority::Normal),
        "low" => Some(Priority::Low),
        _ => None,
    }
}

fn parse_delay(text: &str) -> Option<Duration> {
    text.parse().ok().filter(|seconds| *seconds <= START_DELAY_MAX).map(Duration::from_secs)
}

impl RestartPolicy {
    /// A value that [`RestartPolicy::check`] would refuse counts as absent.
    pub fn of(metadata: &BTreeMap<String, String>) -> RestartPolicy {
        let text = |key| metadata.get(key).map(String::as_str);
        RestartPolicy {
            is_enabled: text(ENABLED).and_then(parse_bool).unwrap_or(true),
            priority: text(PRIORITY).and_then(parse_priority).unwrap_or(Priority::Normal),
            start_order: text(START_ORDER).and_then(|text| text.parse().ok()),
            start_delay: text(START_DELAY).and_then(parse_delay).unwrap_or_default(),
        }
    }

    /// Checks one item of metadata.
    ///
    /// # Errors
    /// With the values that its key takes.
    pub fn check(key: &str, value: &str) -> Result<(), String> {
        let expected = match key {
            PRIORITY if parse_priority(value).is_none() => "high, normal or low".to_owned(),
            START_ORDER if value.parse::<u16>().is_err() => format!("a number from 0 to {}", u16::MAX),
            START_DELAY if parse_delay(value).is_none() => format!("from 0 to {START_DELAY_MAX} seconds"),
            _ => return Ok(()),
        };

        Err(format!("The property {key} must be {expected}."))
    }
}
