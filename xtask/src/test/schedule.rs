//! Which job starts next. Pure: [`super::queue`] runs the jobs.
//!
//! The longest job starts first, as long as its cores, memory and exclusive resource are free. Most jobs wait
//! more than they compute, so they declare a part of a core. Background jobs have no deadline of their own
//! and run at the lowest priority. They have the cores once more, and use the time that the others leave.
//! Jobs that need the machine for themselves come last, one after the other.

use std::cmp::Reverse;

/// What a job needs of the machine.
#[derive(Clone, Debug, Default)]
pub struct Needs {
    /// How long it usually takes. Only the order depends on it.
    pub seconds: u32,
    /// The cores that it keeps busy, on average.
    pub cores: f64,
    /// Its memory at the most.
    pub memory_mib: u64,
    /// Whether it only computes, so that it may wait for the processor without end.
    pub is_background: bool,
    /// Whether it measures, or holds a promise of some seconds, so that nothing may run beside it.
    pub is_alone: bool,
    /// A resource that one job has at a time.
    pub exclusive: Option<&'static str>,
    /// Jobs that must have passed before.
    pub after: Vec<String>,
}

/// What a machine has.
#[derive(Clone, Copy, Debug)]
pub struct Capacity {
    pub cores: f64,
    /// Its free memory.
    pub memory_mib: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Waiting,
    Running,
    Passed,
    Failed,
}

/// What the queue does next, with the job's index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    Start(usize),
    /// It fails without a run, because a job before it has failed.
    Abandon(usize),
}

/// Jobs, and how far each is.
pub struct Schedule {
    capacity: Capacity,
    jobs: Vec<(String, Needs, State)>,
}

impl Schedule {
    /// Jobs by name. All that they come after must be among them.
    pub fn new(capacity: Capacity, jobs: impl IntoIterator<Item = (String, Needs)>) -> Schedule {
        let jobs = jobs.into_iter().map(|(name, needs)| (name, needs, State::Waiting)).collect();
        Schedule { capacity, jobs }
    }

    fn state(&self, name: &str) -> State {
        self.jobs.iter().find(|(n, ..)| n == name).unwrap_or_else(|| panic!("no job is called {name}")).2
    }

    fn running(&self) -> impl Iterator<Item = &Needs> {
        self.jobs.iter().filter(|(.., state)| *state == State::Running).map(|(_, needs, _)| needs)
    }

    /// A job that needs more than the machine has runs when it has no rival.
    fn fits(&self, job: &Needs) -> bool {
        let cores: f64 =
            self.running().filter(|r| r.is_background == job.is_background).map(|r| r.cores).sum();
        let memory: u64 = self.running().map(|r| r.memory_mib).sum();
        (cores == 0.0 || cores + job.cores <= self.capacity.cores + 0.001)
            && (memory == 0 || memory + job.memory_mib <= self.capacity.memory_mib)
    }

    /// The next step, if there is one before a job ends.
    pub fn poll(&mut self) -> Option<Step> {
        let mut waiting: Vec<usize> =
            (0..self.jobs.len()).filter(|i| self.jobs[*i].2 == State::Waiting).collect();

        // A job that others wait for goes before all that nobody waits for.
        let is_awaited = |name: &String| self.jobs.iter().any(|(_, needs, _)| needs.after.contains(name));
        waiting.sort_by_key(|i| {
            let (name, needs, _) = &self.jobs[*i];
            (needs.is_alone, Reverse((is_awaited(name), needs.seconds)))
        });

        // Shorter jobs do not overtake one that waits for cores or memory: it would be left for the end.
        let mut is_full = [false; 2];
        for index in waiting {
            let job = &self.jobs[index].1;
            if job.after.iter().any(|name| self.state(name) == State::Failed) {
                self.jobs[index].2 = State::Failed;
                return Some(Step::Abandon(index));
            }

            let is_ready = job.after.iter().all(|name| self.state(name) == State::Passed);
            let is_rival = |r: &Needs| {
                job.is_alone || r.is_alone || job.exclusive.is_some() && r.exclusive == job.exclusive
            };
            let is_taken = self.running().any(is_rival);

            let is_full = &mut is_full[usize::from(job.is_background)];
            if !is_ready || is_taken || *is_full {
                continue;
            }
            if self.fits(job) {
                self.jobs[index].2 = State::Running;
                return Some(Step::Start(index));
            }

            *is_full = true;
        }

        None
    }

    /// A job has ended.
    pub fn handle_end(&mut self, index: usize, has_passed: bool) {
        self.jobs[index].2 = if has_passed { State::Passed } else { State::Failed };
    }
}

#[cfg(test)]
mod tests {
    use super::Step::*;
    use super::*;

    fn job(seconds: u32, cores: f64) -> Needs {
        Needs { seconds, cores, memory_mib: 100, ..Needs::default() }
    }

    /// The jobs are called a, b, c ...
    fn schedule(jobs: &[Needs]) -> Schedule {
        Schedule::new(Capacity { cores: 2.0, memory_mib: 1000 }, ('a'..).map(String::from).zip(jobs.to_vec()))
    }

    fn steps(schedule: &mut Schedule) -> Vec<Step> {
        std::iter::from_fn(|| schedule.poll()).collect()
    }

    #[test]
    fn the_longest_start_first_and_no_shorter_one_overtakes() {
        let mut s = schedule(&[job(1, 0.1), job(50, 1.5), job(90, 0.5), job(70, 0.5)]);
        assert_eq!(steps(&mut s), [Start(2), Start(3)]);
        s.handle_end(3, true);
        assert_eq!(steps(&mut s), [Start(1)]);
        s.handle_end(2, false);
        assert_eq!(steps(&mut s), [Start(0)]);
    }

    #[test]
    fn background_jobs_share_memory_with_the_others_but_no_cores() {
        let background = |memory_mib| Needs { is_background: true, memory_mib, ..job(5, 2.0) };
        assert_eq!(steps(&mut schedule(&[job(9, 2.0), background(900)])), [Start(0), Start(1)]);
        assert_eq!(steps(&mut schedule(&[job(9, 2.0), background(901)])), [Start(0)]);
    }

    #[test]
    fn a_job_that_is_larger_than_the_machine_runs_alone() {
        let mut s = schedule(&[Needs { memory_mib: 5000, ..job(9, 8.0) }, job(1, 0.1)]);
        assert_eq!(steps(&mut s), [Start(0)]);
        s.handle_end(0, true);
        assert_eq!(steps(&mut s), [Start(1)]);
    }

    #[test]
    fn a_job_that_needs_the_machine_comes_last_and_shares_it_with_nobody() {
        let alone = |seconds| Needs { is_alone: true, ..job(seconds, 0.1) };
        let mut s = schedule(&[alone(99), alone(50), Needs { is_background: true, ..job(1, 0.1) }]);
        assert_eq!(steps(&mut s), [Start(2)]);

        s.handle_end(2, true);
        assert_eq!(steps(&mut s), [Start(0)]);
        s.handle_end(0, false);
        assert_eq!(steps(&mut s), [Start(1)]);
    }

    #[test]
    fn an_exclusive_resource_holds_up_only_those_who_want_it() {
        let guest = |seconds| Needs { exclusive: Some("guests"), ..job(seconds, 0.5) };
        let mut s = schedule(&[guest(9), guest(8), job(1, 0.5)]);
        assert_eq!(steps(&mut s), [Start(0), Start(2)]);
        s.handle_end(0, true);
        assert_eq!(steps(&mut s), [Start(1)]);
    }

    #[test]
    fn what_others_wait_for_goes_first_and_its_failure_is_theirs() {
        let after = |name: &str| Needs { after: vec![name.to_owned()], ..job(9, 1.0) };
        let mut s = schedule(&[job(1, 2.0), after("a"), after("b"), job(99, 2.0)]);
        assert_eq!(steps(&mut s), [Start(0)]);
        s.handle_end(0, false);
        assert_eq!(steps(&mut s), [Abandon(1), Start(3), Abandon(2)]);
    }
}
