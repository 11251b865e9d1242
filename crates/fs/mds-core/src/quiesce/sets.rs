//! [`Sets`]: the database of quiesce sets, and the requests that await them (stock's `QuiesceDbManager`).

use super::request::{Operation, QuiesceRequest};
use super::set::{Failure, Progress, Set, SetState};
use rng::Rng;
use serde_json::{Map, Value};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::{Errno, Utime};

/// A new set takes the place of the oldest that has ended.
const SETS_MAX: usize = 1000;

/// The end of a request, with the sets as they were then.
#[derive(Debug)]
pub(super) struct Outcome {
    pub result: Result<(), Failure>,
    pub set_version: u64,
    pub sets: Map<String, Value>,
    pub claims_pause: bool,
}

#[derive(Debug)]
struct Await {
    ticket: u64,
    request: QuiesceRequest,
    until: Duration,
}

#[derive(Debug, Default)]
pub(super) struct Sets {
    /// The time, which never goes back, and the clock's last reading.
    age: Duration,
    clock: Utime,
    /// Rises by one with each batch of changes.
    version: u64,
    sets: BTreeMap<String, Set>,
    awaits: Vec<Await>,
    /// The requests that end with this batch.
    ending: Vec<(u64, QuiesceRequest, Result<(), Failure>)>,
    /// By ticket.
    pub outcomes: Vec<(u64, Outcome)>,
}

impl Sets {
    pub fn version(&self) -> u64 {
        self.version
    }

    /// The roots that must be paused.
    pub fn active_roots(&self) -> BTreeSet<&str> {
        self.sets.values().filter(|set| set.is_active()).flat_map(Set::roots).collect()
    }

    pub fn set_clock(&mut self, now: Utime) {
        self.age += now.since(std::mem::replace(&mut self.clock, now));
    }

    /// Takes a request. Its outcome comes at once, unless it awaits its set.
    ///
    /// A new member is `QUIESCING` in that outcome, even if there is nothing to wait for. By this ceph-csi
    /// notices that a set which it meant to prolong had been lost.
    pub fn submit(&mut self, ticket: u64, mut request: QuiesceRequest) {
        let result = self.apply(&mut request);
        match (result, request.await_for) {
            (Ok(()), Some(limit)) => {
                self.awaits.push(Await { ticket, request, until: self.age.saturating_add(limit) });
            }
            (result, _) => self.ending.push((ticket, request, result)),
        }

        self.end_batch();
    }

    /// Takes the progress of the roots, and enforces timeouts.
    pub fn advance(&mut self, progress: impl Fn(&str) -> Progress) {
        for set in self.sets.values_mut().filter(|set| set.is_active()) {
            if set.follow_roots(&progress, self.age) {
                set.version = self.version + 1;
            }
        }

        self.end_batch();
    }

    pub fn cancel_all(&mut self) {
        for set in self.sets.values_mut().filter(|set| set.is_active()) {
            set.cancel(self.age);
            set.version = self.version + 1;
        }
    }

    fn apply(&mut self, request: &mut QuiesceRequest) -> Result<(), Failure> {
        let id = match (&request.set_id, request.operation) {
            (Some(id), _) => id.clone(),
            (None, Operation::Include) => request.set_id.insert(self.new_id()).clone(),
            (None, Operation::Cancel) => {
                self.cancel_all();
                return Ok(());
            }
            (None, _) => return Ok(()),
        };

        let Some(set) = self.sets.get_mut(&id) else { return self.create(id, request) };
        if let Some(expected) = request.if_version.filter(|expected| *expected != set.version) {
            return Err((Errno::ESTALE, format!("the set has the version {}, not {expected}", set.version)));
        }

        let roots_before: Vec<String> = set.roots().map(str::to_owned).collect();
        if request.is_change() && set.apply(request, self.age)? {
            set.version = self.version + 1;
        }

        // A set that is quiesced because it has lost a member is not what these were waiting for.
        if !set.roots().eq(roots_before.iter().map(String::as_str)) {
            let failure = match set.is_active() {
                true => (Errno::EINTR, "another command has changed the set's members".to_owned()),
                false => set.failure(Errno::ECANCELED),
            };
            let interrupted = self.awaits.extract_if(.., |other| other.request.set_id == request.set_id);
            self.ending.extend(interrupted.map(|other| (other.ticket, other.request, Err(failure.clone()))));
        }

        let awaits_pause = request.await_for.is_some() && request.operation != Operation::Release;
        if awaits_pause && set.state() > SetState::Quiesced {
            return Err(set.failure(Errno::EPERM));
        }

        Ok(())
    }

    /// Takes a request about a set that does not exist.
    fn create(&mut self, id: String, request: &QuiesceRequest) -> Result<(), Failure> {
        if !request.is_change() && request.await_for.is_none() {
            return Ok(());
        }
        if !request.includes_roots() || request.if_version > Some(0) {
            let why = format!("there is no set '{}'; a failover of the MDS ends all sets", id.escape_debug());
            return Err((Errno::ENOENT, why));
        }

        let mut set = Set::new(self.age);
        set.apply(request, self.age)?;
        set.version = self.version + 1;

        if self.sets.len() >= SETS_MAX {
            let ended = self.sets.iter().filter(|(_, set)| !set.is_active());
            let oldest = ended.min_by_key(|(_, set)| set.version).map(|(id, _)| id.clone());
            let oldest = oldest.ok_or_else(|| (Errno::ENOSPC, format!("{SETS_MAX} sets are active")))?;
            self.sets.remove(&oldest);
        }

        self.sets.insert(id, set);
        Ok(())
    }

    fn new_id(&self) -> String {
        let mut rng = Rng::stream(self.clock.as_nanos(), self.version);
        loop {
            let id = format!("{:08x}", rng.next_u64() as u32);
            if !self.sets.contains_key(&id) {
                return id;
            }
        }
    }

    /// Awaits end between the two kinds of timeouts. So one that succeeds postpones the expiration, and a set
    /// without an expiration can serve as a barrier.
    fn end_batch(&mut self) {
        self.enforce(Set::enforce_timeout);
        for waiting in std::mem::take(&mut self.awaits) {
            match self.await_result(&waiting) {
                Some(result) => self.ending.push((waiting.ticket, waiting.request, result)),
                None => self.awaits.push(waiting),
            }
        }
        self.enforce(Set::enforce_expiration);

        self.version = self.sets.values().fold(self.version, |newest, set| newest.max(set.version));
        for (ticket, request, result) in std::mem::take(&mut self.ending) {
            let outcome = self.outcome(&request, result);
            self.outcomes.push((ticket, outcome));
        }
    }

    fn enforce(&mut self, limit: fn(&mut Set, Duration) -> bool) {
        for set in self.sets.values_mut().filter(|set| set.is_active()) {
            if limit(set, self.age) {
                set.version = self.version + 1;
            }
        }
    }

    /// `None` while it goes on.
    fn await_result(&mut self, waiting: &Await) -> Option<Result<(), Failure>> {
        let set = self.sets.get_mut(waiting.request.set_id.as_ref()?)?;
        let is_release = waiting.request.operation == Operation::Release;
        let errno = match (set.state(), is_release) {
            (SetState::Quiesced, false) => {
                set.postpone_expiration(self.age);
                set.version = self.version + 1;
                return Some(Ok(()));
            }
            (SetState::Released, true) => return Some(Ok(())),
            (SetState::Quiescing, false) | (SetState::Releasing, true) if self.age < waiting.until => {
                return None;
            }
            (SetState::Quiescing, false) | (SetState::Releasing, true) => Errno::EINPROGRESS,
            (SetState::Quiescing | SetState::Quiesced, true) => Errno::EINTR,
            (SetState::Releasing | SetState::Released, false) => Errno::EPERM,
            (SetState::Expired | SetState::TimedOut, _) => Errno::ETIMEDOUT,
            (SetState::Failed, _) => Errno::EBADF,
            (SetState::Canceled, _) => Errno::ECANCELED,
        };

        Some(Err(set.failure(errno)))
    }

    fn outcome(&self, request: &QuiesceRequest, result: Result<(), Failure>) -> Outcome {
        let is_shown = |id: &String, set: &Set| match &request.set_id {
            Some(wanted) => id == wanted,
            None => request.operation == Operation::Query && (request.all || set.is_active()),
        };
        let shown: Vec<_> = self.sets.iter().filter(|(id, set)| is_shown(id, set)).collect();

        Outcome {
            result,
            set_version: self.version,
            claims_pause: shown.iter().any(|(_, set)| set.claims_pause()),
            sets: shown.into_iter().map(|(id, set)| (id.clone(), set.json(self.age))).collect(),
        }
    }
}
