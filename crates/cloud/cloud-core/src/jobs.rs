//! [`Jobs`]: the leader's list of work outside of the state ([`cloud_state::jobs`]).
//!
//! Invariant: a record has one job at a time. When it wants another one, the first is told to end, and the
//! next begins when it has ended: a volume that is deleted while it is made would else be made behind its
//! deletion.

use cloud_state::compute::FenceJob;
use cloud_state::jobs::JobUpdate;
pub use cloud_state::jobs::{Job, JobOutcome, JobSpec};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::Utime;

/// Jobs that are run at a time in one [`Lane`].
const AT_ONCE: usize = 64;
/// Behind a failure a job waits so long, and twice as long behind the next one.
const WAIT: Duration = Duration::from_secs(1);
const WAIT_MAX: Duration = Duration::from_secs(60);
/// The same for the probe of a host: one that was spared may fail at any time.
const PROBE_WAIT_MAX: Duration = Duration::from_secs(4);

/// A change of what is carried out.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(clippy::large_enum_variant, reason = "nearly every turn is a beginning")]
pub enum JobTransition {
    /// Begin with this, under a number that no other job had.
    Begin(u64, JobSpec),
    /// Nobody wants this any more. It ends as soon as it can, and reports when it has; its result is ignored.
    End(u64),
}

#[derive(Debug)]
struct Running {
    number: u64,
    spec: JobSpec,
    lane: Lane,
    /// It was told to end.
    is_ending: bool,
}

/// A job that does not begin again before its time.
#[derive(Debug)]
struct Pause {
    spec: JobSpec,
    until: Utime,
    wait: Duration,
}

/// A service's position among the services, and the key of one of its jobs. Earlier ones start first.
type Key = (usize, String);

/// The clusters that some jobs need ([`JobSpec::clusters`]). One that does not answer fills only its lanes.
type Lane = BTreeSet<String>;

/// The jobs that records want, and those that are being run.
#[derive(Debug, Default)]
pub struct Jobs {
    last: u64,
    desired: BTreeMap<Key, JobSpec>,
    /// Those that may be able to start. A key that cannot is put back when its obstacle ends.
    ready: BTreeSet<Key>,
    /// Those of them that wait for capacity in their lanes.
    queued: BTreeMap<Lane, BTreeSet<Key>>,
    running: BTreeMap<Key, Running>,
    paused: BTreeMap<Key, Pause>,
    /// The ends of the pauses.
    timers: BTreeSet<(Utime, Key)>,
    /// Their results are not committed yet: the records still want what was done.
    uncommitted: BTreeSet<Key>,
    proposed: BTreeSet<Key>,
}

impl Jobs {
    /// Takes what a service's records want now. Returns the jobs that must end.
    pub fn update(&mut self, service: usize, update: JobUpdate) -> Vec<JobTransition> {
        let specs = match update {
            JobUpdate::Only(specs) => specs,
            JobUpdate::All(jobs) => {
                let old = self.desired.range((service, String::new())..(service + 1, String::new()));
                let old = old.map(|((_, key), _)| (key.clone(), None));
                let mut specs: BTreeMap<_, _> = old.collect();
                specs.extend(jobs.into_iter().map(|job| (job.key, Some(job.spec))));
                specs
            }
        };

        let mut turns = Vec::new();
        for (key, spec) in specs {
            let key = (service, key);
            if self.desired.get(&key) == spec.as_ref() {
                continue;
            }

            if let Some(running) = self.running.get_mut(&key) {
                end(running, &mut turns);
            }

            if let Some(spec) = spec {
                self.ready.insert(key.clone());
                self.desired.insert(key, spec);
            } else {
                self.desired.remove(&key);
                self.ready.remove(&key);
                self.paused.remove(&key);
            }
        }

        turns
    }

    /// Starts as many jobs as there is capacity for.
    pub fn start(&mut self, now: Utime) -> Vec<JobTransition> {
        while self.timers.first().is_some_and(|(until, _)| *until <= now) {
            self.ready.extend(self.timers.pop_first().map(|(_, key)| key));
        }

        for key in std::mem::take(&mut self.ready) {
            if let Some(spec) = self.desired.get(&key) {
                self.queued.entry(spec.clusters()).or_default().insert(key);
            }
        }

        let mut turns = Vec::new();
        for (lane, queue) in &mut self.queued {
            let mut free_slots = AT_ONCE - self.running.values().filter(|r| r.lane == *lane).count();
            while free_slots > 0
                && let Some(key) = queue.pop_first()
            {
                let Some(spec) = self.desired.get(&key).filter(|o| o.clusters() == *lane) else { continue };
                let is_uncommitted = self.uncommitted.contains(&key) || self.proposed.contains(&key);
                let is_early = self.paused.get(&key).is_some_and(|p| p.spec == *spec && now < p.until);
                if !is_uncommitted && !is_early && !self.running.contains_key(&key) {
                    (self.last, free_slots) = (self.last + 1, free_slots - 1);
                    turns.push(JobTransition::Begin(self.last, spec.clone()));
                    let spec = spec.clone();
                    let lane = lane.clone();
                    self.running.insert(key, Running { number: self.last, spec, lane, is_ending: false });
                }
            }
        }

        self.queued.retain(|_, queue| !queue.is_empty());
        turns
    }

    /// A job has completed, or was ended. Gives it, if somebody still wants to know.
    pub fn done(&mut self, now: Utime, number: u64, outcome: &JobOutcome) -> Option<Job> {
        let key = self.running.iter().find(|(_, r)| r.number == number).map(|(key, _)| key.clone())?;
        let Running { spec, is_ending, .. } = self.running.remove(&key)?;
        if is_ending {
            self.ready.insert(key);
            return None;
        }

        match outcome {
            JobOutcome::Later(wait) => {
                self.pause(key, Pause { spec, until: now + *wait, wait: WAIT });
                return None;
            }
            // (A record may go on wanting a job that has failed for good.)
            JobOutcome::Failed { .. } => {
                let before = self.paused.get(&key).filter(|p| p.spec == spec);
                let is_probe = matches!(spec, JobSpec::Fence(FenceJob::Probe(_)));
                let longest = if is_probe { PROBE_WAIT_MAX } else { WAIT_MAX };
                let wait = before.map_or(WAIT, |p| (p.wait * 2).min(longest));
                self.pause(key.clone(), Pause { spec: spec.clone(), until: now + wait, wait });
            }
            _ => drop(self.paused.remove(&key)),
        }

        self.uncommitted.insert(key.clone());
        Some(Job { key: key.1, spec })
    }

    fn pause(&mut self, key: Key, pause: Pause) {
        self.timers.insert((pause.until, key.clone()));
        self.paused.insert(key, pause);
    }

    /// The results that were reported are proposed.
    pub fn proposed(&mut self) {
        self.proposed.append(&mut self.uncommitted);
    }

    /// They are committed, or changed nothing.
    pub fn committed(&mut self) {
        self.ready.extend(std::mem::take(&mut self.proposed));
    }

    /// This member leads no more, or begins to, or its proposal was refused. All that is wanted is forgotten.
    pub fn begin_anew(&mut self) -> Vec<JobTransition> {
        let mut turns = Vec::new();
        self.running.values_mut().for_each(|r| end(r, &mut turns));
        *self = Jobs { last: self.last, running: std::mem::take(&mut self.running), ..Jobs::default() };
        turns
    }
}

fn end(r: &mut Running, turns: &mut Vec<JobTransition>) {
    if !r.is_ending {
        r.is_ending = true;
        turns.push(JobTransition::End(r.number));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn spec(n: u32) -> JobSpec {
        JobSpec::Image(cloud_state::image::ImageJob::Delete { image: n.to_string() })
    }

    fn job(key: &str, n: u32) -> Job {
        Job { key: key.into(), spec: spec(n) }
    }

    impl Jobs {
        fn want(&mut self, now: Utime, all: impl IntoIterator<Item = Job>) -> Vec<JobTransition> {
            [self.update(0, JobUpdate::All(all.into_iter().collect())), self.start(now)].concat()
        }
    }

    fn at(seconds: u32) -> Utime {
        Utime::from_secs(seconds)
    }

    #[test]
    fn a_job_runs_once_until_its_result_is_committed() {
        let mut jobs = Jobs::default();
        assert_eq!(jobs.want(at(1), [job("a", 1)]), [JobTransition::Begin(1, spec(1))]);
        assert_eq!(jobs.want(at(2), [job("a", 1)]), []);
        assert_eq!(jobs.done(at(3), 1, &JobOutcome::Done), Some(job("a", 1)));
        assert_eq!(jobs.done(at(3), 1, &JobOutcome::Done), None);
        assert_eq!(jobs.want(at(3), [job("a", 1)]), [], "the committed record does not know yet");
        jobs.proposed();
        assert_eq!(jobs.want(at(3), [job("a", 1)]), []);

        jobs.committed();
        assert_eq!(jobs.want(at(4), [job("a", 2)]), [JobTransition::Begin(2, spec(2))]);
        assert_eq!(jobs.want(at(4), [job("a", 3)]), [JobTransition::End(2)]);
        assert_eq!(jobs.want(at(4), [job("a", 3)]), [], "the first has not ended yet");
        assert_eq!(jobs.done(at(5), 2, &JobOutcome::Done), None, "nobody wants to know");
        assert_eq!(jobs.want(at(5), [job("a", 3)]), [JobTransition::Begin(3, spec(3))]);
        assert_eq!(jobs.want(at(5), []), [JobTransition::End(3)]);
        assert_eq!(jobs.done(at(5), 3, &JobOutcome::Done), None);
    }

    #[test]
    fn what_fails_is_tried_again_more_and_more_seldom() {
        let mut jobs = Jobs::default();
        let mut now = 100;
        let mut waits = Vec::new();
        for n in 0..9 {
            let failed = JobOutcome::Failed { why: "no".into(), again: n % 2 == 0 };
            let began = now;
            let number = loop {
                if let [JobTransition::Begin(number, _)] = jobs.want(at(now), [job("a", 1)])[..] {
                    break number;
                }
                now += 1;
            };

            waits.push(now - began);
            jobs.done(at(now), number, &failed).unwrap();
            jobs.proposed();
            jobs.committed();
        }
        assert_eq!(waits, [0, 1, 2, 4, 8, 16, 32, 60, 60]);

        // Another job of the same record does not wait for it.
        assert_eq!(jobs.want(at(now), [job("a", 2)]).len(), 1);
    }

    #[test]
    fn what_has_nothing_to_tell_is_asked_again_after_its_time() {
        let mut jobs = Jobs::default();
        jobs.want(at(1), [job("a", 1)]);
        assert_eq!(jobs.done(at(1), 1, &JobOutcome::Later(Duration::from_secs(9))), None);
        assert_eq!(jobs.want(at(9), [job("a", 1)]), []);
        assert_eq!(jobs.want(at(10), [job("a", 1)]).len(), 1);
    }

    #[test]
    fn a_change_of_one_record_leaves_the_other_jobs_alone() {
        let mut jobs = Jobs::default();
        assert_eq!(jobs.want(at(1), [job("a", 1), job("b", 1)]).len(), 2);
        assert_eq!(jobs.update(1, JobUpdate::All(Vec::new())), [], "those are another service's");
        assert_eq!(jobs.update(0, JobUpdate::Only([("b".into(), None)].into())), [JobTransition::End(2)]);

        jobs.update(0, JobUpdate::Only([("b".into(), Some(job("b", 1).spec))].into()));
        assert_eq!((jobs.start(at(2)), jobs.done(at(2), 2, &JobOutcome::Done)), (vec![], None));
        assert_eq!(jobs.start(at(2)), [JobTransition::Begin(3, job("b", 1).spec)]);
    }

    #[test]
    fn a_cluster_that_does_not_answer_takes_no_capacity_from_the_others() {
        use cloud_state::storage::{Account, CephPool};
        let account = Account { cluster: Some("silent".into()), user: "u".into() };
        let pool = CephPool { account, name: "p".into() };
        let stuck = (0..200).map(|n| {
            let spec = cloud_state::volume::VolumeJob::Delete { volume: pool.locate(n.to_string()) };
            Job { key: n.to_string(), spec: JobSpec::Volume(spec) }
        });

        let mut jobs = Jobs::default();
        assert_eq!(jobs.want(at(1), stuck.clone()).len(), AT_ONCE);
        assert_eq!(
            jobs.want(at(2), stuck.chain([job("z", 1)])),
            [JobTransition::Begin(AT_ONCE as u64 + 1, spec(1))]
        );
    }

    #[test]
    fn only_so_many_run_at_a_time() {
        let mut jobs = Jobs::default();
        let all = || (0..200).map(|n| job(&n.to_string(), n));
        assert_eq!(jobs.want(at(1), all()).len(), AT_ONCE);

        jobs.done(at(1), 1, &JobOutcome::Done).unwrap();
        assert_eq!(jobs.want(at(1), all()).len(), 1);
        assert_eq!(jobs.begin_anew().len(), AT_ONCE);
        assert_eq!(jobs.want(at(1), all()).len(), 0, "they have not ended yet");
        (2..=AT_ONCE as u64 + 1).for_each(|n| assert!(jobs.done(at(1), n, &JobOutcome::Done).is_none()));
        assert_eq!(jobs.want(at(1), all()).len(), AT_ONCE);
    }
}
