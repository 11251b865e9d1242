//! [`LastCrash`]: the last crash of a server's guest.

use crate::index::{Entries, IndexKey};
use crate::table::Row;
use crate::timestamp::Timestamp;
use host_state::crash::Crash;
use levels::CloudLevel;
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct LastCrash {
    pub server: String,
    pub host: String,
    /// When the host's report has arrived.
    pub at: Timestamp,
    pub crash: Crash,
}

impl Row for LastCrash {
    const PREFIX: &'static str = "compute/crash/";
    const SINCE: CloudLevel = CloudLevel::V5;

    fn key(&self) -> String {
        self.server.clone()
    }

    fn index(&self, entries: &mut Entries<LastCrash>) {
        entries.add(CrashesBy::Age).rank(u64::MAX - self.at.as_micros());
    }
}

/// The indexes of [`LastCrash`].
#[derive(Hash)]
pub enum CrashesBy {
    /// All, the newest first.
    Age,
}

impl IndexKey<LastCrash> for CrashesBy {}
