//! Commits that name the slow jobs which they touch, in a trailer: `Touches: soak deploy n_quorum`.
//!
//! By its files, one line in a monitor touches half a day of jobs. Its author can know better.

use crate::git;
use crate::test::jobs::{self, Tier};
use std::collections::BTreeSet;
use std::path::Path;

/// Each commit as `\x01`, its trailer, and its files on lines of their own.
const FORMAT: &str = "--format=%x01%(trailers:key=Touches,valueonly,unfold,separator=%x20)";

/// What the commits with a trailer have changed.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Mends {
    /// The files that nothing else has changed.
    pub files: BTreeSet<String>,
    /// Jobs, and folders of jobs.
    names: BTreeSet<String>,
}

fn is_named(job: &str, name: &str) -> bool {
    Path::new(job).starts_with(name)
}

fn log(range: &str) -> anyhow::Result<String> {
    git::output(&["log", FORMAT, "--name-only", "--no-renames", "-m", range, "--"])
}

impl Mends {
    /// Those between a commit and the work tree.
    pub fn since(commit: &str) -> anyhow::Result<Mends> {
        let log = log(&format!("{commit}...HEAD"))?;
        let mut jobs = jobs::of(Tier::Long)?;
        jobs.extend(jobs::of(Tier::Gate)?);
        let jobs: Vec<&str> = jobs.iter().map(|job| job.name.as_str()).collect();
        Ok(Mends::parse(&log, &git::changed_since("HEAD")?, &jobs))
    }

    /// A trailer with a name that no job has counts as none.
    fn parse(log: &str, uncommitted: &[String], jobs: &[&str]) -> Mends {
        let mut mends = Mends::default();
        let mut others: BTreeSet<&str> = uncommitted.iter().map(String::as_str).collect();
        for commit in log.split('\x01') {
            let mut lines = commit.lines();
            let names: Vec<&str> = lines.next().unwrap_or_default().split_whitespace().collect();
            let files = lines.filter(|line| !line.is_empty());
            if !names.is_empty() && names.iter().all(|name| jobs.iter().any(|job| is_named(job, name))) {
                mends.names.extend(names.into_iter().map(str::to_owned));
                mends.files.extend(files.map(str::to_owned));
            } else {
                others.extend(files);
            }
        }
        mends.files.retain(|file| !others.contains(file.as_str()));
        mends
    }

    /// Whether one of them names a job.
    pub fn name(&self, job: &str) -> bool {
        self.names.iter().any(|name| is_named(job, name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const JOBS: [&str; 4] = ["soak", "deploy/s3", "sim", "sim-fs"];

    #[test]
    fn a_trailer_names_jobs_and_folders_of_them() {
        let mends = Mends::parse("\x01sim\n\na.rs\n\x01deploy\n\nb.rs\n", &[], &JOBS);
        assert_eq!(JOBS.map(|job| mends.name(job)), [false, true, true, false]);
        assert_eq!(Vec::from_iter(mends.files), ["a.rs", "b.rs"]);
    }

    #[test]
    fn a_trailer_does_not_cover_other_changes_of_its_files() {
        let log = "\x01\n\na.rs\n\x01soak\n\na.rs\nb.rs\nc.rs\n";
        assert_eq!(Vec::from_iter(Mends::parse(log, &["b.rs".into()], &JOBS).files), ["c.rs"]);
    }

    #[test]
    fn a_misspelt_trailer_covers_nothing() {
        assert_eq!(Mends::parse("\x01sim saok\n\na.rs\n", &[], &JOBS), Mends::default());
    }

    #[test]
    fn git_gives_the_names_of_a_folded_trailer_and_the_files() {
        let names = "soak deploy torture mixed fs kernel mon t_tasks m_mixed n_quorum n_partition n_rebuild";
        let jobs: Vec<&str> = names.split(' ').chain(["e_failures"]).collect();
        let mends = Mends::parse(&log("9d756df6^!").unwrap(), &[], &jobs);
        assert!(jobs.iter().all(|job| mends.name(job)) && !mends.name("sim"));
        assert!(mends.files.contains("crates/mon/mon/src/shell/login.rs") && mends.files.len() == 6);
    }
}
