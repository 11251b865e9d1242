//! [`Options`]: what the operator can set in a daemon, by stock's names.

use crate::Settings;
use std::time::Duration;

/// The options of a daemon, and of the rank that it may get.
#[derive(Clone, Debug)]
pub struct Options {
    /// `mds_beacon_interval`.
    pub beacon_interval: Duration,
    /// `mds_beacon_grace`: without the monitors' answer for so long, the daemon holds its clients' messages.
    pub beacon_grace: Duration,
    /// `mds_join_fs`: the file system that it prefers; empty for none.
    pub join_fs: String,
    pub rank: Settings,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            beacon_interval: Duration::from_secs(4),
            beacon_grace: Duration::from_secs(15),
            join_fs: String::new(),
            rank: Settings::default(),
        }
    }
}

impl Options {
    /// The names that [`Options::set`] takes.
    pub fn names() -> impl Iterator<Item = &'static str> {
        ["mds_beacon_interval", "mds_beacon_grace", "mds_join_fs"]
            .into_iter()
            .chain(Settings::NAMES.iter().copied())
    }

    /// Sets one from its text, in which numbers have no unit.
    pub fn set(&mut self, name: &str, value: &str) -> Result<(), String> {
        let seconds = || match value.parse::<f64>() {
            Ok(seconds) if (0.1..=1e6).contains(&seconds) => Ok(Duration::from_secs_f64(seconds)),
            _ => Err(format!("{name} = {value}: it takes from 0.1 to 1000000 seconds")),
        };

        match name {
            "mds_beacon_interval" => self.beacon_interval = seconds()?,
            "mds_beacon_grace" => self.beacon_grace = seconds()?,
            "mds_join_fs" => self.join_fs = value.to_owned(),
            _ => return self.rank.set(name, value),
        }

        Ok(())
    }
}
