//! [`Settings`]: the values of a process's options.
//!
//! Four sources, the first that has an option wins: what was set for this process before or while it runs and
//! goes before the central configuration, the central configuration, the configuration file and command line,
//! stock's default.

use crate::options::find;
use std::collections::BTreeMap;
use std::time::Duration;

/// No option is a longer time than this.
const SECONDS_MAX: f64 = 1e9;

#[derive(Clone, Debug, Default)]
pub struct Settings {
    /// By option, from the configuration file and the command line.
    pub own: BTreeMap<String, String>,
    /// Options that go before the central configuration: the value of each source under stock's number for it
    /// (`CONF_*`).
    pub layers: BTreeMap<String, BTreeMap<i32, String>>,
    /// By option, from the central configuration.
    pub central: BTreeMap<String, String>,
}

impl Settings {
    /// Those of a process that was given `own`.
    pub fn new(own: BTreeMap<String, String>) -> Settings {
        Settings { own, ..Settings::default() }
    }

    /// An option as text.
    pub fn text(&self, name: &str) -> String {
        let central = self.central.get(name).filter(|_| !self.layers.contains_key(name));
        match central.or_else(|| self.own.get(name)) {
            Some(v) => v.clone(),
            None => find(name).map_or_else(String::new, |o| o.default.to_owned()),
        }
    }

    /// An option as a number; stock's default when the configured value is none.
    pub fn num(&self, name: &str) -> f64 {
        let default = || find(name).and_then(|o| number(o.default));
        number(&self.text(name)).or_else(default).unwrap_or(0.0)
    }

    /// An option as a time.
    pub fn secs(&self, name: &str) -> Duration {
        Duration::from_secs_f64(self.num(name).clamp(0.0, SECONDS_MAX))
    }

    /// An option as a switch.
    pub fn flag(&self, name: &str) -> bool {
        let text = self.text(name).trim().to_ascii_lowercase();
        matches!(text.as_str(), "true" | "yes" | "on") || text.parse::<i64>().is_ok_and(|n| n != 0)
    }
}

/// A number as options have it: sizes may end with a unit.
pub fn number(text: &str) -> Option<f64> {
    let text = text.trim();
    let digits = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let unit = match text[digits.len()..].trim_end_matches(['i', 'B']) {
        "" => 0,
        "K" | "k" => 1,
        "M" => 2,
        "G" => 3,
        "T" => 4,
        _ => return None,
    };

    let v = digits.trim().parse::<f64>().ok().filter(|v| v.is_finite())?;
    Some(v * 1024f64.powi(unit)).filter(|v| v.is_finite())
}
