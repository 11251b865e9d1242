//! From the results of probes to a member's health, and the bytes of an HTTP probe.

use super::settings::{HttpProbe, Monitor};
use core::net::SocketAddr;
use core::ops::RangeInclusive;

/// One member's health, and the results in a row that speak against it.
#[derive(Clone, Copy, Debug, Default)]
pub struct Tracker {
    is_up: Option<bool>,
    contrary: u8,
}

impl Tracker {
    /// Goes on from what is known.
    pub fn new(is_up: Option<bool>) -> Tracker {
        Tracker { is_up, contrary: 0 }
    }

    /// Takes a probe's result, and gives the health if that has changed. The first result decides alone.
    pub fn note(&mut self, monitor: &Monitor, has_passed: bool) -> Option<bool> {
        self.contrary = if self.is_up == Some(has_passed) { 0 } else { self.contrary + 1 };
        let needed = if has_passed { monitor.max_retries } else { monitor.max_retries_down };
        (self.is_up.is_none() || self.contrary >= needed.max(1)).then(|| {
            *self = Tracker::new(Some(has_passed));
            has_passed
        })
    }
}

/// The statuses that `200`, `200, 202` or `200-204` name. `None` for any other text.
pub fn statuses(text: &str) -> Option<Vec<RangeInclusive<u16>>> {
    let code = |text: &str| text.trim().parse().ok().filter(|code| (100..=999).contains(code));
    match text.split_once('-') {
        Some((first, last)) => Some(vec![code(first)?..=code(last)?]).filter(|all| !all[0].is_empty()),
        None => text.split(',').map(|one| code(one).map(|code| code..=code)).collect(),
    }
}

/// The length of `HTTP/1.1 200`.
pub const STATUS_BYTES: usize = 12;

impl HttpProbe {
    /// The request to a member.
    pub fn request(&self, to: SocketAddr) -> String {
        let minor = u8::from(self.is_version_1_1 == Some(true));
        let host = self.domain_name.clone().unwrap_or_else(|| to.to_string());
        let (method, path) = (self.method.word(), &self.path);
        format!("{method} {path} HTTP/1.{minor}\r\nHost: {host}\r\nConnection: close\r\n\r\n")
    }

    /// True if a response begins as it should.
    pub fn accepts(&self, head: &[u8; STATUS_BYTES]) -> bool {
        let status = str::from_utf8(&head[9..]).ok().and_then(|digits| digits.parse().ok());
        let expected = statuses(&self.expected_codes).unwrap_or_default();
        head.starts_with(b"HTTP/1.")
            && status.is_some_and(|s| expected.iter().any(|range| range.contains(&s)))
    }
}
