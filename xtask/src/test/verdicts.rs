//! How each job has ended, and on which commit.
//!
//! Runs append to a file in `target`. `cargo xtask release --save` copies each job's last verdict to
//! [`SAVED_VERDICTS`], which can be committed, so that another machine goes on from there.

use super::changes::Changes;
use super::jobs::{Job, Tier};
use super::queue::{Ending, Outcome};
use crate::releases::{self, SAVED_VERDICTS};
use crate::{git, page, util};
use anyhow::Context;
use std::collections::BTreeMap;
use std::fmt;
use std::fs;
use std::io::Write;
use std::path::Path;
use std::time::{Duration, SystemTime};

const LOCAL: &str = "target/test/verdicts.tsv";
const HEAD: &str = "# tier\tjob\tresult\tcommit\tended, Unix time\twall s\tCPU s\tattempt\tmachine";
/// How long a candidate may be mended.
const LIFETIME: Duration = Duration::from_secs(7 * 24 * 3600);

/// One run of a job.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Verdict {
    tier: String,
    job: String,
    has_passed: bool,
    commit: String,
    ended: u64,
    wall_seconds: u64,
    cpu_seconds: u64,
    /// One more than the job's earlier failures on this commit.
    attempt: u32,
    machine: String,
}

impl Verdict {
    fn parse(line: &str) -> Option<Verdict> {
        let fields: Vec<&str> = line.split('\t').collect();
        let [tier, job, result, commit, ended, wall, cpu, attempt, machine] = fields[..] else {
            return None;
        };

        Some(Verdict {
            tier: tier.to_owned(),
            job: job.to_owned(),
            has_passed: result == "passed",
            commit: commit.to_owned(),
            ended: ended.parse().ok()?,
            wall_seconds: wall.parse().ok()?,
            cpu_seconds: cpu.parse().ok()?,
            attempt: attempt.parse().ok()?,
            machine: machine.to_owned(),
        })
    }

    /// A pass at the second attempt is a failure: something depends on chance.
    fn failure(&self) -> Option<Open> {
        match (self.has_passed, self.attempt) {
            (false, _) => Some(Open::Failed(self.commit.clone())),
            (true, 1) => None,
            (true, _) => Some(Open::Unsteady(self.commit.clone())),
        }
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Verdict { tier, job, has_passed, commit, ended, wall_seconds, cpu_seconds, attempt, machine } =
            self;
        let result = if *has_passed { "passed" } else { "failed" };
        write!(
            f,
            "{tier}\t{job}\t{result}\t{commit}\t{ended}\t{wall_seconds}\t{cpu_seconds}\t{attempt}\t{machine}"
        )
    }
}

/// Why a job has to run.
#[derive(Debug, PartialEq, Eq)]
pub enum Open {
    NeverRan,
    Failed(String),
    Unsteady(String),
    Changed(String),
    UnknownCommit(String),
    Expired,
}

impl fmt::Display for Open {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Open::NeverRan => write!(f, "has not run"),
            Open::Failed(commit) => write!(f, "failed on {commit}"),
            Open::Unsteady(commit) => write!(f, "failed on {commit} before it passed: mend the cause"),
            Open::Changed(commit) => write!(f, "must run on the changes since {commit}"),
            Open::UnknownCommit(commit) => write!(f, "passed on {commit}, which this clone lacks"),
            Open::Expired => write!(f, "passed too long ago"),
        }
    }
}

fn now() -> u64 {
    SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).map_or(0, |since| since.as_secs())
}

/// Whether a job's last verdict holds. `mends` has what changed after its commit, if git knows that.
fn judge(last: &Verdict, tier: Tier, job: &Job, mends: Option<&Changes>, now: u64) -> Result<(), Open> {
    if let Some(failure) = last.failure() {
        return Err(failure);
    }

    let mends = mends.ok_or_else(|| Open::UnknownCommit(last.commit.clone()))?;
    let must_run_again = match tier {
        Tier::Short => !mends.is_empty(),
        Tier::Long | Tier::Gate => job.is_simulation && mends.are_about(job),
    };
    if must_run_again {
        return Err(Open::Changed(last.commit.clone()));
    }

    let age = Duration::from_secs(now.saturating_sub(last.ended));
    if age > LIFETIME { Err(Open::Expired) } else { Ok(()) }
}

fn read_file(path: &Path) -> anyhow::Result<Vec<Verdict>> {
    let text = fs::read_to_string(util::root().join(path)).unwrap_or_default();
    let parse = |line| Verdict::parse(line).with_context(|| format!("{} has {line:?}", path.display()));
    text.lines().filter(|line| !line.starts_with('#')).map(parse).collect()
}

/// The verdicts of earlier runs.
#[derive(Default)]
pub struct Verdicts {
    /// The saved ones and those of this checkout, in the order in which they ended.
    all: Vec<Verdict>,
    /// Those of the last release. They only tell when a job last ran.
    released: Vec<Verdict>,
    /// What has changed after each commit, if git knows it.
    mends: BTreeMap<String, Option<Changes>>,
}

impl Verdicts {
    pub fn read() -> anyhow::Result<Verdicts> {
        let mut all = read_file(Path::new(SAVED_VERDICTS))?;
        all.extend(read_file(Path::new(LOCAL))?);
        all.sort_by_key(|verdict| verdict.ended);

        let release = releases::find("last")?.context("there is no release")?;
        let released = read_file(&release.folder().join("verdicts.tsv"))?;

        // What passed for the last release says nothing about the next.
        let released_at = released.iter().map(|verdict| verdict.ended).max().unwrap_or(0);
        all.retain(|verdict| verdict.ended > released_at);

        Ok(Verdicts { all, released, mends: BTreeMap::new() })
    }

    fn last(&self, job: &str) -> Option<&Verdict> {
        self.all.iter().rfind(|verdict| verdict.job == job)
    }

    /// How a job's last run has failed, in whichever tier.
    pub fn failure(&self, job: &Job) -> Option<Open> {
        self.last(&job.name)?.failure()
    }

    /// When a job last passed, in Unix time. Zero if it has failed since, and one if it has never run.
    pub fn passed_at(&self, job: &Job) -> u64 {
        match self.last(&job.name) {
            Some(last) if last.failure().is_some() => 0,
            Some(last) => last.ended,
            None => self.released.iter().filter(|v| v.job == job.name).map(|v| v.ended).max().unwrap_or(1),
        }
    }

    /// Whether a job has passed in this tier, on the candidate in the work tree.
    pub fn holds(&mut self, tier: Tier, job: &Job) -> Result<(), Open> {
        if let Some(failure) = self.failure(job) {
            return Err(failure);
        }

        let last = self.all.iter().rfind(|v| v.tier == tier.name() && v.job == job.name);
        let last = last.ok_or(Open::NeverRan)?;
        let mends =
            self.mends.entry(last.commit.clone()).or_insert_with(|| Changes::since(&last.commit).ok());
        judge(last, tier, job, mends.as_ref(), now())
    }

    fn next_attempt(&self, job: &str, commit: &str) -> u32 {
        let on_commit = self.all.iter().rfind(|verdict| verdict.job == job && verdict.commit == commit);
        on_commit.map_or(1, |last| last.attempt + u32::from(!last.has_passed))
    }

    /// Writes each job's last verdict in each tier.
    pub fn write(&self, path: &Path) -> anyhow::Result<()> {
        let last: BTreeMap<_, _> = self.all.iter().map(|v| ((&v.tier, &v.job), v)).collect();
        let lines: String = last.values().map(|verdict| format!("{verdict}\n")).collect();
        fs::write(path, format!("{HEAD}\n{lines}")).with_context(|| path.display().to_string())
    }
}

/// Keeps each verdict as its job ends, so that a run that is broken off loses none.
pub struct Recorder {
    tier: Tier,
    commit: String,
    earlier: Verdicts,
    /// Whether the work tree has differed from the commit at some time of the run.
    was_edited: bool,
}

impl Recorder {
    /// For a run that starts now.
    pub fn new(tier: Tier) -> anyhow::Result<Recorder> {
        Ok(Recorder { tier, commit: git::head()?, earlier: Verdicts::read()?, was_edited: false })
    }

    /// Says so once if the work tree differs from the commit.
    pub fn look_for_edits(&mut self) -> anyhow::Result<()> {
        if !self.was_edited && !Changes::since(&self.commit)?.is_empty() {
            println!("the tree differs from {}: from here on, no job gets a verdict", self.commit);
            self.was_edited = true;
        }
        Ok(())
    }

    /// Notes how a job has ended. A run in an edited tree says nothing about the commit.
    pub fn record(&mut self, job: &Job, outcome: &Outcome) -> anyhow::Result<()> {
        self.look_for_edits()?;
        if self.was_edited || job.is_preparation() || outcome.ending == Ending::NotRun {
            return Ok(());
        }

        let verdict = Verdict {
            tier: self.tier.name().to_owned(),
            job: job.name.clone(),
            has_passed: outcome.ending == Ending::Passed,
            commit: self.commit.clone(),
            ended: now(),
            wall_seconds: outcome.wall.as_secs(),
            cpu_seconds: outcome.cpu.as_secs(),
            attempt: self.earlier.next_attempt(&job.name, &self.commit),
            machine: page::machine(),
        };

        let mut file = fs::OpenOptions::new().create(true).append(true).open(util::root().join(LOCAL))?;
        Ok(file.write_all(format!("{verdict}\n").as_bytes())?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test::jobs;

    /// From its tier, job, result, commit, time and attempt.
    fn verdict(words: &str) -> Verdict {
        let (start, attempt) = words.rsplit_once(' ').unwrap();
        let line = format!("{start} 60 30 {attempt} here").replace(' ', "\t");
        let verdict = Verdict::parse(&line).unwrap();
        assert_eq!(verdict.to_string(), line);
        verdict
    }

    fn verdicts(lines: &[&str]) -> Verdicts {
        Verdicts { all: lines.iter().map(|line| verdict(line)).collect(), ..Verdicts::default() }
    }

    fn job(tier: Tier, name: &str) -> Job {
        jobs::of(tier).unwrap().into_iter().find(|job| job.name == name).unwrap()
    }

    #[test]
    fn a_pass_at_the_second_attempt_is_a_failure_until_the_next_commit() {
        let failed = verdicts(&["gate sim failed a 10 1"]);
        assert_eq!(failed.next_attempt("sim", "a"), 2);
        assert_eq!(failed.next_attempt("sim", "b"), 1);

        let repeated = verdicts(&["gate sim failed a 10 1", "gate sim passed a 20 2"]);
        assert_eq!(repeated.failure(&job(Tier::Gate, "sim")), Some(Open::Unsteady("a".into())));
        assert_eq!(repeated.next_attempt("sim", "a"), 2);
    }

    #[test]
    fn the_long_tier_can_fail_a_candidate_but_not_pass_it() {
        let sim = job(Tier::Gate, "sim");
        let mut failed_later = verdicts(&["gate sim passed a 10 1", "long sim failed b 20 1"]);
        assert_eq!(failed_later.holds(Tier::Gate, &sim), Err(Open::Failed("b".into())));
        assert_eq!(verdicts(&["long sim passed a 10 1"]).holds(Tier::Gate, &sim), Err(Open::NeverRan));
    }

    #[test]
    fn a_failed_job_counts_as_the_oldest() {
        let mut known =
            verdicts(&["long sim passed a 10 1", "long fuzz passed a 20 1", "long sim failed b 30 1"]);
        known.released = vec![verdict("long torture passed z 5 1")];

        let passed_at =
            ["sim", "fuzz", "torture", "guest"].map(|name| known.passed_at(&job(Tier::Long, name)));
        assert_eq!(passed_at, [0, 20, 5, 1]);
    }

    #[test]
    fn a_mend_reopens_ci_and_the_simulations_of_its_subject() {
        let passed = verdict("any job passed a 10 1");
        let mends = Changes::of(vec!["crates/osd/pg/src/lib.rs".to_owned()]);
        let holds = |tier, name| judge(&passed, tier, &job(tier, name), Some(&mends), 10).is_ok();

        assert!(!holds(Tier::Short, "integration/s3"));
        assert!(!holds(Tier::Gate, "sim"));
        assert!(holds(Tier::Gate, "sim-fs"));
        assert!(holds(Tier::Gate, "torture"));
    }

    #[test]
    fn only_a_pass_of_this_week_on_a_known_commit_holds() {
        let sim = job(Tier::Gate, "sim");
        let passed = verdict("gate sim passed a 0 1");
        let nothing = Changes::of(Vec::new());

        let after = |days: u64| judge(&passed, Tier::Gate, &sim, Some(&nothing), days * 86_400);
        assert_eq!([after(7), after(8)], [Ok(()), Err(Open::Expired)]);
        assert_eq!(judge(&passed, Tier::Gate, &sim, None, 0), Err(Open::UnknownCommit("a".into())));
    }
}
