//! How each job has ended, and on which commit. A verdict holds until a change touches its job.
//!
//! Runs append to a file in `target`. `cargo xtask release --save` copies what holds to [`SAVED_VERDICTS`],
//! which can be committed, so that another machine goes on from there.

mod mends;

use super::changes::{Changes, Dependencies};
use super::jobs::{Job, Tier};
use super::queue::{Ending, Outcome};
use crate::releases::SAVED_VERDICTS;
use crate::{git, util};
use anyhow::Context;
use mends::Mends;
use std::collections::BTreeMap;
use std::fmt;
use std::fs;
use std::io::Write;
use std::path::Path;
use std::time::{Duration, SystemTime};

const LOCAL: &str = "target/test/verdicts.tsv";
const HEAD: &str = "# tier\tjob\tresult\tcommit\tended, Unix time\twall s\tCPU s";

/// One run of a job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Verdict {
    tier: String,
    job: String,
    has_passed: bool,
    commit: String,
    ended: u64,
    wall_seconds: u64,
    cpu_seconds: u64,
}

impl Verdict {
    fn parse(line: &str) -> Option<Verdict> {
        let [tier, job, result, commit, ended, wall, cpu] = line.split('\t').collect::<Vec<_>>()[..] else {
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
        })
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Verdict { tier, job, has_passed, commit, ended, wall_seconds, cpu_seconds } = self;
        let result = if *has_passed { "passed" } else { "failed" };
        write!(f, "{tier}\t{job}\t{result}\t{commit}\t{ended}\t{wall_seconds}\t{cpu_seconds}")
    }
}

/// Why a job has to run.
#[derive(Debug, PartialEq, Eq)]
pub enum Open {
    NeverRan,
    Failed(String),
    Touched(String),
    UnknownCommit(String),
    Expired,
}

impl fmt::Display for Open {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Open::NeverRan => write!(f, "has not run"),
            Open::Failed(commit) => write!(f, "failed on {commit}"),
            Open::Touched(commit) => write!(f, "is touched by changes since {commit}"),
            Open::UnknownCommit(commit) => write!(f, "passed on {commit}, which this clone lacks"),
            Open::Expired => write!(f, "passed too long ago"),
        }
    }
}

fn now() -> u64 {
    SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).map_or(0, |since| since.as_secs())
}

/// The last verdict on a job, if it holds. `since` has what changed after its commit, if git knows that.
fn judge(last: &Verdict, job: &Job, since: Option<&Changes>, now: u64) -> Result<(), Open> {
    let (commit, age) = (last.commit.clone(), Duration::from_secs(now.saturating_sub(last.ended)));
    match since {
        _ if !last.has_passed => Err(Open::Failed(commit)),
        None => Err(Open::UnknownCommit(commit)),
        Some(changes) if changes.touch(&job.inputs) => Err(Open::Touched(commit)),
        Some(_) if job.verdict_lifetime.is_some_and(|lifetime| age > lifetime) => Err(Open::Expired),
        Some(_) => Ok(()),
    }
}

/// The run of a job that ended last. A failure outweighs all passes before it.
fn last<'a>(all: &'a [Verdict], tier: Tier, job: &str) -> Option<&'a Verdict> {
    all.iter().filter(|v| v.tier == tier.name() && v.job == job).max_by_key(|v| v.ended)
}

/// What has changed after a commit.
struct Since {
    all: Changes,
    mends: Mends,
    without_mends: Changes,
}

impl Since {
    fn read(dependencies: &Dependencies, commit: &str) -> anyhow::Result<Since> {
        let mends = Mends::since(commit)?;
        let without_mends = dependencies.since_but_for(commit, &mends.files)?;
        Ok(Since { all: dependencies.since(commit)?, mends, without_mends })
    }

    /// The changes that count for a job. The short tier is cheap, so it takes nobody's word.
    fn counting(&self, tier: Tier, job: &str) -> &Changes {
        if tier == Tier::Short || self.mends.name(job) { &self.all } else { &self.without_mends }
    }
}

/// The verdicts of earlier runs.
pub struct Verdicts {
    all: Vec<Verdict>,
    dependencies: Dependencies,
    since: BTreeMap<String, Option<Since>>,
}

impl Verdicts {
    /// Reads the saved ones, and those of this checkout.
    pub fn read() -> anyhow::Result<Verdicts> {
        let mut all = Vec::new();
        for file in [SAVED_VERDICTS, LOCAL] {
            let text = fs::read_to_string(util::root().join(file)).unwrap_or_default();
            for line in text.lines().filter(|line| !line.starts_with('#')) {
                all.push(Verdict::parse(line).with_context(|| format!("{file} has the line {line:?}"))?);
            }
        }
        Ok(Verdicts { all, dependencies: Dependencies::read()?, since: BTreeMap::new() })
    }

    /// The verdict by which a job has passed on the code of the work tree.
    pub fn holding(&mut self, tier: Tier, job: &Job) -> Result<Verdict, Open> {
        let last = last(&self.all, tier, &job.name).ok_or(Open::NeverRan)?;
        let since = self.since.entry(last.commit.clone());
        let since = since.or_insert_with(|| Since::read(&self.dependencies, &last.commit).ok());
        let changes = since.as_ref().map(|since| since.counting(tier, &job.name));
        judge(last, job, changes, now()).map(|()| last.clone())
    }

    /// Whether a verdict holds only because a mend's trailer leaves its job out.
    pub fn predates_a_mend(&self, verdict: &Verdict, job: &Job) -> bool {
        self.since.get(&verdict.commit).and_then(Option::as_ref).is_some_and(|s| s.all.touch(&job.inputs))
    }
}

/// Writes a file of verdicts.
pub fn write(path: &Path, verdicts: &[Verdict]) -> anyhow::Result<()> {
    let lines: String = verdicts.iter().map(|verdict| format!("{verdict}\n")).collect();
    fs::write(path, format!("{HEAD}\n{lines}")).with_context(|| path.display().to_string())
}

/// Keeps each verdict as its job ends, so that a run that is broken off loses none.
pub struct Recorder {
    tier: Tier,
    commit: String,
    dependencies: Dependencies,
    /// All files that differed from the commit at some time of the run.
    edited: Vec<String>,
    /// What they touch.
    changes: Changes,
}

impl Recorder {
    /// For a run that starts now.
    pub fn new(tier: Tier) -> anyhow::Result<Recorder> {
        let (commit, dependencies) = (git::head()?, Dependencies::read()?);
        let mut recorder =
            Recorder { tier, commit, dependencies, edited: Vec::new(), changes: Changes::default() };
        recorder.note_edits()?;
        Ok(recorder)
    }

    fn note_edits(&mut self) -> anyhow::Result<()> {
        let mut new = git::changed_since(&self.commit)?;
        new.retain(|path| !self.edited.contains(path));
        if !new.is_empty() {
            self.edited.extend(new);
            self.changes = self.dependencies.of(&self.edited);
        }
        Ok(())
    }

    /// Notes how a job has ended. A job that uncommitted changes touch says nothing about the commit.
    pub fn record(&mut self, job: &Job, outcome: &Outcome) -> anyhow::Result<()> {
        self.note_edits()?;
        if job.is_preparation() || outcome.ending == Ending::NotRun || self.changes.touch(&job.inputs) {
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
        };
        let mut file = fs::OpenOptions::new().create(true).append(true).open(util::root().join(LOCAL))?;
        Ok(file.write_all(format!("{verdict}\n").as_bytes())?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test::jobs;

    fn verdict(line: &str) -> Verdict {
        let line = line.replace(' ', "\t");
        let verdict = Verdict::parse(&line).unwrap();
        assert_eq!(verdict.to_string(), line);
        verdict
    }

    fn job(tier: Tier, name: &str) -> Job {
        jobs::of(tier).unwrap().into_iter().find(|job| job.name == name).unwrap()
    }

    #[test]
    fn the_last_run_in_the_same_tier_counts() {
        let all = ["long sim failed b 20 1 1", "long sim passed a 10 1 1", "short sim passed c 30 1 1"]
            .map(verdict);
        assert_eq!(last(&all, Tier::Long, "sim"), Some(&all[0]));
        assert_eq!(last(&all, Tier::Long, "fuzz"), None);
        assert_eq!(Verdict::parse("long\tsim\tpassed"), None);
    }

    #[test]
    fn a_verdict_holds_only_while_nothing_touches_its_job() {
        let dependencies = Dependencies::read().unwrap();
        let changed = |path: &str| dependencies.of(&[path.to_owned()]);
        let (sim, passed) = (job(Tier::Long, "sim"), verdict("long sim passed a 10 1 1"));
        let (page, pg) = (changed("docs/README.md"), changed("crates/osd/pg/src/lib.rs"));
        assert_eq!(judge(&passed, &sim, Some(&page), u64::MAX), Ok(()));
        assert_eq!(judge(&passed, &sim, Some(&pg), 10), Err(Open::Touched("a".into())));
        assert_eq!(judge(&passed, &sim, None, 10), Err(Open::UnknownCommit("a".into())));
        let failed = verdict("long sim failed a 10 1 1");
        assert_eq!(judge(&failed, &sim, Some(&page), 10), Err(Open::Failed("a".into())));
    }

    #[test]
    fn a_trailer_spares_no_job_of_the_short_tier() {
        let all = Dependencies::read().unwrap().of(&["crates/osd/pg/src/lib.rs".to_owned()]);
        let since = Since { all, mends: Mends::default(), without_mends: Changes::default() };
        let is_touched = |tier| since.counting(tier, "sim").touch(&job(tier, "sim").inputs);
        assert_eq!(Tier::ALL.map(is_touched), [true, false, false]);
    }

    #[test]
    fn a_look_at_the_advisories_expires() {
        let (advisories, passed) = (job(Tier::Gate, "advisories"), verdict("gate advisories passed a 0 1 1"));
        let after = |days: u64| judge(&passed, &advisories, Some(&Changes::default()), days * 86_400);
        assert_eq!([after(7), after(8)], [Ok(()), Err(Open::Expired)]);
    }
}
