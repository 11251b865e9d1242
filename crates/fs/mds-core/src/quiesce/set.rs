//! [`Set`]: one quiesce set, and its way through the states.
//!
//! All times are ages of the database, which a clock that is set back cannot prolong.

use super::request::{Operation, QuiesceRequest};
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use std::time::Duration;
use types::Errno;

/// Of one set, with those that are excluded.
const MEMBERS_MAX: usize = 10_000;
/// For so long a release may be repeated, as ceph-csi does when it retries a call.
const RELEASE_RETRY_TIME: Duration = Duration::from_secs(600);

pub(super) type Failure = (Errno, String);

/// The state of a set or a member. A set is *active* in the first three.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum SetState {
    Quiescing,
    Quiesced,
    Releasing,
    Released,
    Expired,
    Failed,
    Canceled,
    TimedOut,
}

impl SetState {
    fn name(self) -> &'static str {
        match self {
            SetState::Quiescing => "QUIESCING",
            SetState::Quiesced => "QUIESCED",
            SetState::Releasing => "RELEASING",
            SetState::Released => "RELEASED",
            SetState::Expired => "EXPIRED",
            SetState::Failed => "FAILED",
            SetState::Canceled => "CANCELED",
            SetState::TimedOut => "TIMEDOUT",
        }
    }
}

/// How far the rank is with a root.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) enum Progress {
    #[default]
    Quiescing,
    Quiesced,
    /// For this reason.
    Failed(String),
}

#[derive(Clone, Copy, Debug)]
struct Stage {
    state: SetState,
    since: Duration,
}

impl Stage {
    /// True if that is a change.
    fn enter(&mut self, state: SetState, now: Duration) -> bool {
        let is_change = self.state != state;
        if is_change {
            *self = Stage { state, since: now };
        }
        is_change
    }

    fn json(self, at: Duration) -> Value {
        json!({"name": self.state.name(), "age": seconds(at.saturating_sub(self.since))})
    }
}

#[derive(Debug)]
struct Member {
    stage: Stage,
    is_excluded: bool,
}

#[derive(Debug)]
pub(super) struct Set {
    /// The database's version at its last change; 0 while it is being made.
    pub version: u64,
    stage: Stage,
    /// How long each member may take to be quiesced.
    timeout: Duration,
    /// How long the set may stay quiesced.
    expiration: Duration,
    members: BTreeMap<String, Member>,
    /// Why it has failed or timed out.
    cause: String,
    /// Somebody has tried to begin it again since its release, and has got no pause.
    is_reused: bool,
}

/// To a tenth, as stock prints it.
fn seconds(duration: Duration) -> f64 {
    (duration.as_secs_f64() * 10.0).round() / 10.0
}

impl Set {
    pub fn new(now: Duration) -> Set {
        Set {
            version: 0,
            stage: Stage { state: SetState::Quiescing, since: now },
            timeout: Duration::ZERO,
            expiration: Duration::ZERO,
            members: BTreeMap::new(),
            cause: String::new(),
            is_reused: false,
        }
    }

    pub fn state(&self) -> SetState {
        self.stage.state
    }

    pub fn is_active(&self) -> bool {
        self.state() < SetState::Released
    }

    /// True when its state says that a pause holds, or has held.
    pub fn claims_pause(&self) -> bool {
        (SetState::Quiesced..=SetState::Expired).contains(&self.state())
    }

    /// The members that are not excluded.
    pub fn roots(&self) -> impl Iterator<Item = &str> {
        self.members.iter().filter(|(_, member)| !member.is_excluded).map(|(root, _)| root.as_str())
    }

    /// The error of a request that its state stands in the way of.
    pub fn failure(&self, errno: Errno) -> Failure {
        let separator = if self.cause.is_empty() { "" } else { ": " };
        (errno, format!("the set is {}{separator}{}", self.state().name(), self.cause))
    }

    /// Carries out a request that is a change. True if the set differs afterwards.
    pub fn apply(&mut self, request: &QuiesceRequest, now: Duration) -> Result<bool, Failure> {
        let is_allowed = match (request.operation, self.state()) {
            (Operation::Release, SetState::Released) => return self.repeat_release(now).map(|()| false),
            (Operation::Include, SetState::Released) => {
                self.is_reused = true;
                false
            }
            (Operation::Release, state) => matches!(state, SetState::Quiesced | SetState::Releasing),
            (Operation::Include, SetState::Releasing) => false,
            (Operation::Reset, _) => true,
            _ => self.is_active(),
        };
        if !is_allowed {
            return Err(self.failure(Errno::EPERM));
        }

        let added = request.roots.iter().filter(|root| !self.members.contains_key(*root)).count();
        if request.includes_roots() && self.members.len() + added > MEMBERS_MAX {
            return Err((Errno::E2BIG, format!("a set has at most {MEMBERS_MAX} members")));
        }

        self.timeout = request.timeout.unwrap_or(self.timeout);
        self.expiration = request.expiration.unwrap_or(self.expiration);
        let has_new_times = request.timeout.is_some() || request.expiration.is_some();

        if request.operation == Operation::Release {
            let before = std::mem::replace(&mut self.stage.state, SetState::Releasing);
            return Ok(has_new_times || before != SetState::Releasing);
        }

        Ok(self.change_members(request, now) || has_new_times)
    }

    /// A release that succeeds vouches for a pause, so only a retry of the real one may succeed.
    fn repeat_release(&self, now: Duration) -> Result<(), Failure> {
        let age = now.saturating_sub(self.stage.since);
        if self.is_reused || age > RELEASE_RETRY_TIME {
            let seconds = age.as_secs();
            let why =
                format!("the set was released {seconds} s ago, and has paused nothing since: use a new id");
            return Err((Errno::EPERM, why));
        }

        Ok(())
    }

    fn change_members(&mut self, request: &QuiesceRequest, now: Duration) -> bool {
        let restarts = request.operation == Operation::Reset && self.state() > SetState::Quiesced;
        let start = Stage { state: SetState::Quiescing, since: now };
        let mut has_changed = false;
        if restarts {
            self.stage = start;
            self.cause.clear();
            self.is_reused = false;
        }

        for (root, member) in &mut self.members {
            if !member.is_excluded && request.excludes(root) {
                member.is_excluded = true;
                has_changed = true;
            }
        }

        for root in request.roots.iter().filter(|_| request.includes_roots()) {
            if restarts || self.members.get(root).is_none_or(|member| member.is_excluded) {
                self.members.insert(root.clone(), Member { stage: start, is_excluded: false });
                has_changed = true;
            }
        }

        self.follow_members(now);
        has_changed
    }

    /// The set is as far as its slowest member.
    fn follow_members(&mut self, now: Duration) -> bool {
        let included = self.members.values().filter(|member| !member.is_excluded);
        match included.map(|member| member.stage.state).min() {
            None => self.stage.enter(SetState::Canceled, now),
            Some(SetState::Quiesced) if self.state() == SetState::Releasing => false,
            Some(state) => self.stage.enter(state, now),
        }
    }

    /// Takes the progress of an active set's roots. True if the set differs afterwards.
    pub fn follow_roots(&mut self, progress: impl Fn(&str) -> Progress, now: Duration) -> bool {
        let is_releasing = self.state() == SetState::Releasing;
        let mut has_changed = false;
        for (root, member) in self.members.iter_mut().filter(|(_, member)| !member.is_excluded) {
            let state = match progress(root) {
                Progress::Failed(why) => {
                    member.stage.enter(SetState::Failed, now);
                    self.cause = format!("{root}: {why}");
                    return self.stage.enter(SetState::Failed, now);
                }
                Progress::Quiescing => SetState::Quiescing,
                Progress::Quiesced if is_releasing => SetState::Released,
                Progress::Quiesced => SetState::Quiesced,
            };
            has_changed |= member.stage.enter(state, now);
        }

        self.follow_members(now) || has_changed
    }

    /// Ends an active set if a member has taken too long. True if it did.
    pub fn enforce_timeout(&mut self, now: Duration) -> bool {
        let is_late = |member: &Member| {
            let is_quiescing = !member.is_excluded && member.stage.state == SetState::Quiescing;
            is_quiescing && now.saturating_sub(member.stage.since) >= self.timeout
        };
        let Some((root, _)) = self.members.iter().find(|(_, member)| is_late(member)) else { return false };

        self.cause = format!("{root} was not quiesced within the timeout of {} s", seconds(self.timeout));
        self.stage.enter(SetState::TimedOut, now)
    }

    /// Ends a set that has been quiesced for too long. True if it did.
    pub fn enforce_expiration(&mut self, now: Duration) -> bool {
        self.state() == SetState::Quiesced
            && now.saturating_sub(self.stage.since) >= self.expiration
            && self.stage.enter(SetState::Expired, now)
    }

    pub fn postpone_expiration(&mut self, now: Duration) {
        self.stage.since = now;
    }

    pub fn cancel(&mut self, now: Duration) {
        self.members.values_mut().for_each(|member| member.is_excluded = true);
        self.stage.enter(SetState::Canceled, now);
    }

    /// The ages in a set that has ended are those at its end, which lies `age_ref` back.
    pub fn json(&self, now: Duration) -> Value {
        let at = if self.is_active() { now } else { self.stage.since };
        let members = self.members.iter().map(|(root, member)| {
            (format!("file:{root}"), json!({"excluded": member.is_excluded, "state": member.stage.json(at)}))
        });

        json!({
            "version": self.version,
            "age_ref": seconds(now.saturating_sub(at)),
            "state": self.stage.json(at),
            "timeout": seconds(self.timeout),
            "expiration": seconds(self.expiration),
            "members": members.collect::<Map<_, _>>(),
        })
    }
}
