//! [`Hosts`]: what the leader remembers of hosts and writes nowhere: the last heartbeat of each, and what it
//! is asked.
//!
//! That a host is down or up again is in its record. Its last heartbeat is not: thousands of hosts say
//! every few seconds that they live.

use crate::feed::{Topic, TopicId};
use host_state::sequence::{Grant, Sequence};
use host_state::sync::HEARTBEAT_INTERVAL;
use host_state::{Question, QuestionKind, Reply};
use serde_json::Value;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;
use types::Utime;

/// A host without a heartbeat for so long is down.
pub const SILENCE: Duration = Duration::from_secs(60);
/// A heartbeat is overdue after so long: its interval, and 2 s for its way.
pub const SUSPICION: Duration = Duration::from_secs(7);
/// Hosts that report a boot within so long of each other have booted together.
const BOOT_WINDOW: Duration = Duration::from_secs(20);
/// A wall clock that differs from the monotonic one by more has been set, or has stood still.
const CLOCK_ERROR_MAX: Duration = Duration::from_secs(1);
/// A leader whose clock stood still for longer than this was none.
const GAP: Duration = Duration::from_secs(20);
/// A host has so long to answer a question.
const ANSWER: Duration = Duration::from_secs(12);
/// Questions that wait.
const PENDING_QUERIES_MAX: usize = 1000;

#[derive(Debug)]
struct PendingQuery {
    host: String,
    question: Question,
    since: Utime,
    reply: Option<Result<Value, String>>,
}

/// The fate of a question.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum QueryStatus {
    /// The host's answer, or its reason why there is none.
    Answered(Result<Value, String>),
    /// It has time to answer.
    Pending,
    /// It does not answer.
    NoAnswer,
}

/// A time in which most hosts have the same fault.
#[derive(Debug, Default)]
pub struct Outage {
    is_ongoing: Cell<bool>,
    ended: Cell<Utime>,
}

impl Outage {
    /// Notes whether there is one, and gives the time since the last one was seen to be over.
    pub fn update(&self, now: Utime, is_ongoing: bool) -> Duration {
        let was_ongoing = self.is_ongoing.replace(is_ongoing);
        if was_ongoing || is_ongoing || self.ended.get() > now {
            self.ended.set(now);
        }
        now.since(self.ended.get())
    }
}

#[derive(Debug, Default)]
pub struct Hosts {
    last_heartbeat: RefCell<BTreeMap<String, Utime>>,
    /// When each host's agent last came with a wrong secret.
    last_refusal: RefCell<BTreeMap<String, Utime>>,
    /// When this leader's silences begin for hosts that it has not heard.
    began: Cell<Option<Utime>>,
    /// When this member saw the commit that calls a host silent, as leader or not.
    silent_since: RefCell<BTreeMap<String, Utime>>,
    /// When hosts have reported their boots.
    boots: RefCell<BTreeMap<String, Utime>>,
    /// Most hosts are silent.
    pub network_outage: Outage,
    /// Most hosts have lost the storage.
    pub storage_outage: Outage,
    /// When the leader must look at the hosts again.
    next_check: Cell<Utime>,
    /// One moment by the wall clock and by the monotonic one.
    clocks: Cell<Option<(Utime, Duration)>>,
    /// The last report that was taken of each host.
    reports: RefCell<BTreeMap<String, Sequence>>,
    ticked: Cell<Utime>,
    queries: RefCell<BTreeMap<u64, PendingQuery>>,
    changed_topics: RefCell<Vec<TopicId>>,
}

impl Hosts {
    /// The topics of new questions and replies, each once.
    pub fn take_changed_topics(&self) -> Vec<TopicId> {
        self.changed_topics.take()
    }

    fn publish(&self, topic: Topic<'_>) {
        self.changed_topics.borrow_mut().push(topic.id());
    }

    /// A host has spoken.
    pub fn record_heartbeat(&self, now: Utime, host: &str) {
        self.last_heartbeat.borrow_mut().insert(host.to_owned(), now);
    }

    /// A host says that it has booted.
    pub fn record_boot(&self, now: Utime, host: &str) {
        self.boots.borrow_mut().insert(host.to_owned(), now);
        self.check_at(now);
    }

    /// When a host has reported its boot, if that was lately.
    pub fn recent_boot(&self, now: Utime, host: &str) -> Option<Utime> {
        self.boots.borrow().get(host).copied().filter(|at| now.since(*at) < BOOT_WINDOW)
    }

    /// A commit has changed a host's [`super::HostFault`].
    pub fn record_fault(&self, now: Utime, host: &str, is_silent: bool) {
        let mut all = self.silent_since.borrow_mut();
        if is_silent {
            all.insert(host.to_owned(), now);
        } else {
            all.remove(host);
        }
    }

    /// This member has missed commits, which may have ended a silence and begun another.
    pub fn forget_faults(&self) {
        self.silent_since.borrow_mut().clear();
    }

    /// Something is due at this time.
    pub fn check_at(&self, at: Utime) {
        self.next_check.set(self.next_check.get().min(at));
    }

    /// The time until something is due.
    pub fn until_check(&self, now: Utime) -> Duration {
        self.next_check.get().since(now)
    }

    /// Compares the wall clock with a monotonic one. A step must not pass for silence, so all silences begin
    /// anew after one.
    pub fn check_clock(&self, now: Utime, steady: Duration) {
        if let Some((wall_then, steady_then)) = self.clocks.get() {
            let expected = wall_then + steady.saturating_sub(steady_then);
            if now.since(expected).max(expected.since(now)) <= CLOCK_ERROR_MAX {
                return;
            }

            self.last_heartbeat.borrow_mut().clear();
            self.boots.borrow_mut().clear();
            self.forget_faults();
            self.began.set(None);
            self.check_at(now);
        }

        self.clocks.set(Some((now, steady)));
    }

    /// A request for a host that the cloud has, but with another secret.
    pub fn record_refusal(&self, now: Utime, host: &str) {
        self.last_refusal.borrow_mut().insert(host.to_owned(), now);
    }

    /// True if a host's agent calls, but only with a wrong secret. Anybody can send one, so it counts only
    /// while the right one has been missing for three heartbeats.
    pub fn is_refused(&self, now: Utime, host: &str) -> bool {
        let is_calling = self.last_refusal.borrow().get(host).is_some_and(|at| now.since(*at) < SILENCE);
        is_calling && self.silence(now, host) > 3 * HEARTBEAT_INTERVAL
    }

    /// Takes a report unless a newer one of its host may have been taken. `random` names a new session.
    pub fn admit(&self, host: &str, report: Sequence, random: impl FnOnce() -> u64) -> Result<(), Grant> {
        let mut reports = self.reports.borrow_mut();
        let Some(last) = reports.get_mut(host).filter(|last| last.session == report.session) else {
            let session = random().max(1);
            reports.insert(host.to_owned(), Sequence { session, number: 0 });
            return Err(Grant { session });
        };

        // The same request runs again if its proposal is given up.
        if report.number < last.number {
            return Err(Grant { session: last.session });
        }

        *last = report;
        Ok(())
    }

    /// Another member may have heard the hosts meanwhile: each gets a new session, and its full time again
    /// unless a commit calls it silent.
    pub fn restart_timeouts(&self) {
        self.reports.borrow_mut().clear();
        self.began.set(None);
    }

    /// This member leads, and no other can acknowledge a heartbeat any more.
    pub fn lead(&self, now: Utime) {
        if self.began.get().is_none() {
            self.began.set(Some(now));
            self.ticked.set(now);
            self.check_at(now);
        }
    }

    /// For how long this leader has listened.
    pub fn listening_time(&self, now: Utime) -> Duration {
        now.since(self.began.get().unwrap_or(now))
    }

    /// The leader looks at the hosts. It names all that will be due anew.
    pub fn tick(&self, now: Utime) {
        self.next_check.set(now + SUSPICION);
        if now.since(self.ticked.replace(now)) > GAP || self.began.get().is_none() {
            self.began.set(Some(now));
        }

        let mut queries = self.queries.borrow_mut();
        queries.retain(|_, a| now.since(a.since) < 4 * ANSWER);
        let overdue = queries.iter().filter(|(_, a)| now.since(a.since) > ANSWER);
        overdue.for_each(|(id, _)| self.publish(Topic::Reply(*id)));
    }

    /// For how long no leader has acknowledged a heartbeat of a host, at least.
    pub fn silence(&self, now: Utime, host: &str) -> Duration {
        let began = self.began.get().unwrap_or(now);
        if let Some(heard) = self.last_heartbeat.borrow().get(host).filter(|heard| **heard >= began) {
            return now.since(*heard);
        }

        let committed = self.silent_since.borrow().get(host).map(|since| SUSPICION + now.since(*since));
        now.since(began).max(committed.unwrap_or_default())
    }

    /// True for a host that should have spoken.
    pub fn is_silent(&self, now: Utime, host: &str) -> bool {
        self.silence(now, host) > SILENCE
    }

    /// True if a host has really spoken within this time.
    pub fn has_heartbeat_within(&self, now: Utime, host: &str, time: Duration) -> bool {
        self.last_heartbeat.borrow().get(host).is_some_and(|last_heartbeat| now.since(*last_heartbeat) < time)
    }

    /// Asks a host something. Asked again under the same number, this gives the answer.
    pub fn query(&self, now: Utime, id: u64, host: &str, server: &str, about: QuestionKind) -> QueryStatus {
        let mut queries = self.queries.borrow_mut();
        let Some(a) = queries.get_mut(&id) else {
            if queries.len() >= PENDING_QUERIES_MAX {
                return QueryStatus::NoAnswer;
            }
            let question = Question { id, server: server.to_owned(), about };
            let new = PendingQuery { host: host.to_owned(), question, since: now, reply: None };
            queries.insert(id, new);
            self.publish(Topic::Questions(host));
            return QueryStatus::Pending;
        };

        let status = match a.reply.take() {
            Some(reply) => QueryStatus::Answered(reply),
            None if now.since(a.since) > ANSWER => QueryStatus::NoAnswer,
            None => return QueryStatus::Pending,
        };

        queries.remove(&id);
        status
    }

    /// As [`Hosts::query`], but an answer stays for that. So a request can wait for several hosts.
    pub fn is_pending(&self, now: Utime, id: u64, host: &str, server: &str, about: QuestionKind) -> bool {
        let known = self.queries.borrow().get(&id).map(|a| a.reply.is_none() && now.since(a.since) <= ANSWER);
        known.unwrap_or_else(|| self.query(now, id, host, server, about) == QueryStatus::Pending)
    }

    /// Takes a host's replies, and gives it its open questions. A reply that comes again does no harm.
    ///
    /// A question is given until it is answered: the poll that takes it may be that of a dead agent.
    pub fn exchange(&self, host: &str, replies: Vec<Reply>) -> Vec<Question> {
        let mut queries = self.queries.borrow_mut();
        for reply in replies {
            if let Some(a) = queries.get_mut(&reply.id).filter(|a| a.host == host) {
                a.reply = Some(reply.result);
                self.publish(Topic::Reply(reply.id));
            }
        }

        queries.values().filter(|a| a.host == host && a.reply.is_none()).map(|a| a.question.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_question_outlives_a_poll_that_nobody_reads() {
        let hosts = Hosts::default();
        let now = Utime::from_secs(1);
        let query = || hosts.query(now, 7, "a", "server", QuestionKind::Console(None));
        assert_eq!(query(), QueryStatus::Pending);
        assert_eq!([hosts.exchange("a", vec![]).len(), hosts.exchange("a", vec![]).len()], [1, 1]);
        assert!(hosts.exchange("a", vec![Reply { id: 7, result: Ok("login:".into()) }]).is_empty());
        assert_eq!(query(), QueryStatus::Answered(Ok("login:".into())));
    }

    #[test]
    fn a_host_is_silent_after_a_minute_of_this_leaders_time() {
        let h = Hosts::default();
        let at = Utime::from_secs;
        h.tick(at(100));
        assert!(!h.is_silent(at(100), "a"));

        for s in (105..=160).step_by(5) {
            h.tick(at(s));
            assert!(!h.is_silent(at(s), "a"), "{s}");
        }
        assert!(h.is_silent(at(161), "a"));
        h.record_heartbeat(at(161), "a");
        assert!(!h.is_silent(at(161), "a"));

        // Another member led for a while, and heard the hosts.
        h.tick(at(400));
        assert!(!h.is_silent(at(400), "a"));
    }

    #[test]
    fn a_new_leader_keeps_only_a_silence_that_was_committed() {
        let hosts = Hosts::default();
        let at = Utime::from_secs;
        hosts.record_fault(at(100), "silent", true);
        hosts.record_fault(at(100), "back", true);
        hosts.record_fault(at(101), "back", false);
        hosts.lead(at(103));

        let seconds = |host| hosts.silence(at(105), host).as_secs();
        assert_eq!(["silent", "back", "other"].map(seconds), [12, 2, 2]);

        hosts.record_heartbeat(at(104), "silent");
        assert_eq!(seconds("silent"), 1);
    }

    #[test]
    fn a_step_of_the_wall_clock_is_no_silence() {
        let hosts = Hosts::default();
        let at = Utime::from_secs;
        let silence_at = |wall, steady| {
            hosts.check_clock(at(wall), Duration::from_secs(steady));
            hosts.lead(at(wall));
            hosts.silence(at(wall), "a").as_secs()
        };

        hosts.record_heartbeat(at(100), "a");
        assert_eq!([silence_at(100, 0), silence_at(106, 6)], [0, 6]);
        assert_eq!([silence_at(116, 7), silence_at(119, 10)], [0, 3]);
        assert_eq!([silence_at(50, 11), silence_at(54, 15)], [0, 4]);
    }
}
