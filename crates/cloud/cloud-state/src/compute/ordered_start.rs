//! [`OrderedStart`]: a server with a start order that is on its way up after a failure or boot of its host.

use crate::table::Row;
use crate::timestamp::Timestamp;
use levels::CloudLevel;
use serde::{Deserialize, Serialize};

types::string_enum! {
    /// The phases of an [`OrderedStart`], in their order.
    StartPhase {
        /// Its host may not start it yet.
        Waiting = "waiting",
        Starting = "starting",
        /// It runs, and its delay is not over.
        Delaying = "delaying",
    }
}

/// The servers of its project with a higher order wait while it is there.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct OrderedStart {
    pub server: String,
    /// The number of the desired start. A user's reboot raises that, and so ends the wait.
    pub start: u64,
    pub phase: StartPhase,
    /// When the phase began.
    pub since: Timestamp,
}

impl Row for OrderedStart {
    const PREFIX: &'static str = "compute/ordered-start/";
    const SINCE: CloudLevel = CloudLevel::V5;

    fn key(&self) -> String {
        self.server.clone()
    }
}
