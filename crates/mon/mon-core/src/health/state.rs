//! Muted health checks, and the checks that the leader reported last.

use denc::{Decode, Decoder, DencError, Encode, Encoder};
use replica::{Batch, PendingChanges, Stored, Table};
use types::Utime;
use types::servicemap::HealthCheckMap;

/// A muted code.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Mute {
    /// Until when; zero for no end.
    pub until: Utime,
    /// Stays when the check clears.
    pub sticky: bool,
    /// Summary at the time.
    pub summary: String,
    /// Count at the time: the mute ends when it gets worse.
    pub count: i64,
}

impl Encode for Mute {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(1, 1, |e| {
            e.put(&self.until);
            e.bool(self.sticky);
            e.put(&self.summary);
            e.i64(self.count);
        });
    }
}

impl Decode for Mute {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = d.open("health mute", 1)?;
        Ok(Mute { until: d.get()?, sticky: d.bool()?, summary: d.get()?, count: d.i64()? })
    }
}

/// The committed state.
pub struct State {
    /// Mutes by code.
    pub mutes: Table<Mute>,
}

impl State {
    /// From the store.
    pub fn load(stored: &mut Stored) -> State {
        State { mutes: Table::take("health/mute/", stored) }
    }

    /// Takes over a committed batch.
    pub fn commit(&mut self, batch: &Batch) {
        self.mutes.commit(batch);
    }

    /// The next state: this one with the pending changes of `work`.
    pub fn pending_health<'a>(&'a self, work: &'a mut Work) -> Pending<'a> {
        Pending { mutes: replica::PendingTable::new(&self.mutes, &mut work.mutes), logged: &mut work.logged }
    }
}

/// The leader's: changes that no commit holds yet.
#[derive(Default)]
pub struct Work {
    mutes: PendingChanges<Mute>,
    logged: Option<HealthCheckMap>,
}

impl Work {
    /// True when something is pending.
    pub fn is_dirty(&self) -> bool {
        !self.mutes.is_empty()
    }
}

/// The state as it will be after the next commit, to read and to change.
pub struct Pending<'a> {
    /// See [`State::mutes`].
    pub mutes: replica::PendingTable<'a, Mute>,
    /// The checks that the log has been told of, without details.
    pub logged: &'a mut Option<HealthCheckMap>,
}

impl Pending<'_> {
    /// Moves what is pending into `batch`.
    pub fn encode_health(&mut self, batch: &mut Batch) {
        self.mutes.encode_pending(batch);
    }
}
