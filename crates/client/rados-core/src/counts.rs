//! [`Counts`]: what a client did.

use crate::request::{Origin, Request};
use messages::{OpCode, OsdFlags, OsdOp};
use std::collections::BTreeMap;

/// What a client did since it began.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Requests that only read.
    pub reads: u64,
    /// Requests that only write.
    pub writes: u64,
    /// Requests that do both.
    pub both: u64,
    /// Operations in them, by their codes.
    pub ops: BTreeMap<OpCode, u64>,
    /// Messages with requests.
    pub sent: u64,
    /// Data in those.
    pub sent_bytes: u64,
    /// Those of them that were sent again.
    pub resent: u64,
    /// Requests that were answered.
    pub answered: u64,
    /// Beginnings of watches and notifies.
    pub watched: u64,
    /// Pings for watches.
    pub pinged: u64,
    /// Whole maps that came.
    pub full_maps: u64,
    /// Steps from one map to the next.
    pub next_maps: u64,
}

impl Counts {
    pub(crate) fn count_request(&mut self, origin: Origin, flags: OsdFlags, ops: &[OsdOp]) {
        match (flags.has(OsdFlags::READ), flags.has(OsdFlags::WRITE)) {
            (true, true) => self.both += 1,
            (_, true) => self.writes += 1,
            _ => self.reads += 1,
        }

        match origin {
            Origin::Watch(_) | Origin::Notify(_) => self.watched += 1,
            Origin::Ping(_) => self.pinged += 1,
            Origin::Caller(_) => {}
        }

        for op in ops {
            *self.ops.entry(op.code).or_default() += 1;
        }
    }

    pub(crate) fn sent(&mut self, request: &Request) {
        self.sent += 1;
        self.sent_bytes += request.msg.ops.iter().map(|op| op.data.len() as u64).sum::<u64>();
    }

    /// Requests on objects.
    pub fn requests(&self) -> u64 {
        self.reads + self.writes + self.both
    }
}
