//! What differs from a commit, for `--since` and for the verdicts of a release.
//!
//! It goes by subject: a job names the folders of `crates` that it is about, and its own scripts.

use super::jobs::Job;
use crate::git;
use crate::releases::SAVED_VERDICTS;

/// The beginnings of paths that nearly every job depends on.
const SHARED: [&str; 10] = [
    ".cargo/",
    "Cargo.",
    "crates/api/",
    "crates/base/",
    "crates/wire/",
    "tests/clients/lib.sh",
    "tests/clients/o_http.py",
    "tests/conftest.py",
    "tests/harness/",
    "xtask/",
];

/// Files that differ between a commit and the work tree.
pub struct Changes(Vec<String>);

impl Changes {
    pub fn since(revision: &str) -> anyhow::Result<Changes> {
        Ok(Changes::of(git::changed_since(revision)?))
    }

    pub fn of(mut paths: Vec<String>) -> Changes {
        // Saving the verdicts on a commit must not end them.
        paths.retain(|path| path != SAVED_VERDICTS);
        Changes(paths)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether they are in a job's subjects or scripts.
    pub fn are_about(&self, job: &Job) -> bool {
        job.paths.iter().any(|start| self.has_path(start))
    }

    /// The same, or in what all jobs share.
    pub fn touch(&self, job: &Job) -> bool {
        self.are_about(job) || SHARED.iter().any(|start| self.has_path(start))
    }

    fn has_path(&self, start: &str) -> bool {
        self.0.iter().any(|path| path.starts_with(start))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test::jobs::{self, Tier};

    #[track_caller]
    fn check(path: &str, touched: &[&str], untouched: &[&str]) {
        let changes = Changes::of(vec![path.to_owned()]);
        let all: Vec<Job> =
            [Tier::Short, Tier::Long].into_iter().flat_map(|t| jobs::of(t).unwrap()).collect();
        for (names, expected) in [(touched, true), (untouched, false)] {
            for name in names {
                let job = all.iter().find(|job| job.name == *name).expect(name);
                assert_eq!(changes.touch(job), expected, "{path} and {name}");
            }
        }
    }

    #[test]
    fn a_crate_touches_the_jobs_of_its_subject() {
        let of_cloud = ["rust", "clippy", "integration/cloud", "o_servers", "sim-cloud", "demo"];
        check("crates/cloud/cloud-compute/src/lib.rs", &of_cloud, &["r_rados", "sim", "fs/daemon"]);
        check("crates/fs/mds-core/src/lib.rs", &["fs/daemon", "sim-fs"], &["o_servers"]);
    }

    #[test]
    fn a_simulations_crate_touches_the_jobs_that_are_built_from_it() {
        check("crates/testing/rbd-sim/src/audit.rs", &["sim-rbd", "planted/rbd"], &["sim", "sim-fs"]);
        check("crates/testing/fs-sim/src/model.rs", &["sim-fs"], &["sim-rbd", "sim-s3"]);
        check("crates/testing/sim/src/clock.rs", &["sim", "sim-fs"], &[]);
    }

    #[test]
    fn a_script_touches_its_job_and_a_library_its_folder() {
        check("tests/clients/r_rados.sh", &["r_rados", "lint"], &["b_rbd"]);
        check("tests/clients/fs/lib.sh", &["fs/daemon", "fs/cases/many_caps"], &["r_rados"]);
        check("tests/deploy/stories/iscsi.py", &["deploy/iscsi"], &["deploy/guests"]);
        check("tests/integration/s3/test_iam.py", &["integration/s3"], &["integration/cloud"]);
    }

    #[test]
    fn the_base_touches_everything_and_saved_verdicts_nothing() {
        check("crates/base/denc/src/lib.rs", &["r_rados", "sim", "soak"], &[]);
        check(SAVED_VERDICTS, &[], &["rust", "lint"]);
    }
}
