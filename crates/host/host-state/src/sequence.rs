//! The order of an agent's reports. One that a link has delayed must not overtake a newer one.
//!
//! Reports are numbered within a *session*, which the leader grants and keeps in memory. It takes no report
//! of another session, but answers with a [`Grant`]. So neither side stores a counter, and a restart of
//! either, or an election, costs one more request.

use serde::{Deserialize, Serialize};

/// The position of a report among those of its host. The default is that of an agent without a session.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Sequence {
    /// Never 0 in a [`Grant`].
    pub session: u64,
    /// Rises with each request.
    pub number: u64,
}

/// The response to a report that was not taken. The agent sends it again in this session.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub struct Grant {
    /// As [`Sequence::session`].
    pub session: u64,
}

impl Sequence {
    /// For the next request.
    pub fn advance(&mut self) -> Sequence {
        self.number += 1;
        *self
    }

    /// Reads the body of a successful response. True if the report was taken.
    pub fn acknowledge(&mut self, body: &[u8]) -> bool {
        let Ok(Grant { session }) = serde_json::from_slice(body) else { return true };
        self.session = session;
        false
    }
}
