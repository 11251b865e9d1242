//! The lease by which one daemon of a cluster serves, while the others stand by.
//!
//! The holder rewrites one object each second. A standby claims it when it is free, or has not changed for a
//! while. Each daemon measures by its own monotonic clock: the holder from the *sending* of a write, a
//! standby from the *answer* to a read. So no delay makes two holders, and the hosts' clocks need not agree.

use core::net::SocketAddr;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// Between two renewals.
pub const RENEW: Duration = Duration::from_secs(1);
/// A holder stops so long after it has sent the last write that succeeded.
pub const HOLD: Duration = Duration::from_secs(6);
/// If it has not stopped so much later, the kernel kills it.
pub const KILL_AFTER: Duration = Duration::from_secs(2);
/// An address outlasts its last renewal by its lifetime, and by a second in which the kernel notices that.
pub const ADDRESS_LAPSE: Duration = Duration::from_secs(3);
/// A standby claims a lease that has not changed for so long.
pub const TAKE_OVER: Duration = Duration::from_secs(10);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Holder {
    pub host: String,
    /// The global id of the daemon's client.
    pub id: u64,
    /// Where its Ganesha listens.
    pub address: SocketAddr,
}

/// The contents of the lease's object.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Record {
    pub holder: Option<Holder>,
    /// It rises with each claim, and is Ganesha's epoch. A client that sees another one sends its uncommitted
    /// writes again. Ganesha's own choice, the second of its start, can come twice.
    pub epoch: u32,
    /// The addresses of the last Ganesha's CephFS sessions, which the next holder blocklists.
    pub sessions: Vec<String>,
    /// Ganesha's node id, which names its list of the clients that may reclaim. 0 below format level 5.
    #[serde(skip_serializing_if = "is_zero")]
    pub node: u32,
    /// Why exports are not served.
    pub problems: Vec<String>,
}

fn is_zero(node: &u32) -> bool {
    *node == 0
}

impl Record {
    /// The record that a claim writes. The time keeps the epochs of a cluster that was made anew apart from
    /// the former ones.
    pub fn claimed_by(&self, holder: Holder, unix_seconds: u32) -> Record {
        Record {
            holder: Some(holder),
            epoch: unix_seconds.max(self.epoch.saturating_add(1)),
            sessions: self.sessions.clone(),
            node: self.node,
            problems: Vec::new(),
        }
    }
}

/// A daemon that waits for the lease.
#[derive(Default)]
pub struct Standby {
    /// The object's version, and when that was first seen.
    seen: Option<(u64, Duration)>,
}

impl Standby {
    /// Takes the answer to a read. True if the daemon shall claim this version.
    pub fn should_claim(&mut self, now: Duration, version: u64, record: &Record) -> bool {
        self.seen.take_if(|(seen, _)| *seen != version);
        let (_, since) = *self.seen.get_or_insert((version, now));
        record.holder.is_none() || now >= since + TAKE_OVER
    }
}

/// The time in which a daemon may serve. Each tenure has one process of Ganesha.
#[derive(Clone, Copy, Debug)]
pub struct Tenure {
    end: Duration,
}

impl Tenure {
    /// A claim that was sent at this time has succeeded.
    pub fn claimed(sent: Duration) -> Tenure {
        Tenure { end: sent + HOLD }
    }

    /// A renewal has succeeded. A tenure that is over stays so.
    pub fn renewed(&mut self, now: Duration, sent: Duration) {
        if self.is_valid(now) {
            self.end = self.end.max(sent + HOLD);
        }
    }

    pub fn is_valid(&self, now: Duration) -> bool {
        now < self.end
    }

    pub fn end(&self) -> Duration {
        self.end
    }

    /// When the kernel must kill a daemon that hangs.
    pub fn deadline(&self) -> Duration {
        self.end + KILL_AFTER
    }
}
