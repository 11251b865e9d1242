//! The jobs of each tier.

mod benchmarks;
mod job;
mod long;
mod preparation;
mod scripts;
mod short;
mod simulations;

use crate::{git, releases};
use anyhow::{Context, ensure};
pub use job::{Job, Tier};

const RELEASE_LIST: &str = include_str!("../../../release-list.txt");

fn of_long_tier() -> anyhow::Result<Vec<Job>> {
    let first_seed = simulations::first_seed(&git::head().unwrap_or_default());

    let mut jobs = simulations::jobs(first_seed);
    jobs.extend(long::jobs(first_seed)?);
    jobs.extend(benchmarks::jobs());
    Ok(jobs)
}

/// The jobs that the release's list names, and those that run on request.
fn of_gate() -> anyhow::Result<Vec<Job>> {
    let last = releases::find("last")?.context("there is no release")?;
    let lines = RELEASE_LIST.lines().filter(|line| !line.starts_with('#'));
    let words = lines.flat_map(str::split_whitespace);
    let names: Vec<String> = words.map(|name| name.replace("@last", &format!("@{}", last.number))).collect();

    let mut jobs = of_long_tier()?;
    for name in &names {
        ensure!(jobs.iter().any(|job| job.name == *name), "xtask/release-list.txt names no job: {name}");
    }

    for job in jobs.iter_mut().filter(|job| job.is_called("bench")) {
        job.is_on_request = true;
    }

    jobs.retain(|job| job.is_on_request || names.contains(&job.name));
    Ok(jobs)
}

/// The jobs of a tier. Each stands behind those that it comes after.
pub fn of(tier: Tier) -> anyhow::Result<Vec<Job>> {
    let mut jobs = preparation::jobs(tier)?;
    jobs.extend(match tier {
        Tier::Short => short::jobs(),
        Tier::Long => of_long_tier()?,
        Tier::Gate => of_gate()?,
    });
    Ok(jobs)
}

#[cfg(test)]
mod tests {
    use super::scripts::{SCENARIOS, SCRIPTS};
    use super::*;
    use crate::clients::Script;
    use crate::{integration, util, workspace};
    use std::fs;

    fn has_row(name: &str) -> bool {
        SCRIPTS.iter().any(|row| row.0 == name)
    }

    #[test]
    fn names_are_unique_and_each_job_stands_behind_those_that_it_comes_after() {
        for tier in [Tier::Short, Tier::Long, Tier::Gate] {
            let mut seen = Vec::new();
            for job in of(tier).unwrap() {
                assert!(job.needs.after.iter().all(|name| seen.contains(name)), "{}", job.name);
                assert!(!seen.contains(&job.name), "{}", job.name);
                seen.push(job.name);
            }
        }
    }

    #[test]
    fn each_subject_is_a_folder() {
        for job in [Tier::Short, Tier::Long].into_iter().flat_map(|tier| of(tier).unwrap()) {
            for path in job.paths.iter().filter(|path| path.starts_with("crates/")) {
                assert!(util::root().join(path).is_dir(), "{}: {path}", job.name);
            }
        }
    }

    #[test]
    fn each_script_and_story_has_a_job() {
        for script in Script::all().unwrap() {
            assert!(has_row(&script.name), "{} has no row in scripts.rs", script.name);
            assert!(!integration::has_test(&script.name), "{} is a script and a test", script.name);
        }

        for file in workspace::files_below(&util::root().join("tests/deploy/stories"), "py") {
            let name = file.file_stem().unwrap();
            assert!(name == "soak" || SCENARIOS.iter().any(|row| row.0 == name), "{name:?} has no row");
        }
    }

    #[test]
    fn each_test_is_in_a_group_and_each_long_form_has_a_job() {
        let grouped: Vec<&str> = short::GROUPS.iter().flat_map(|group| group.1.split(' ')).collect();
        for name in integration::all_tests() {
            let folder = name.split('/').next().unwrap();
            assert!(grouped.contains(&folder), "{folder} is in no group of short.rs");

            let text = fs::read_to_string(util::root().join(integration::file_of(&name))).unwrap();
            let has_long_form = text.contains("mark.long") || text.contains("IS_LONG");
            assert_eq!(has_row(&name), has_long_form, "the row of {name} in scripts.rs");
        }
    }

    #[test]
    fn a_script_without_a_network_waits_for_its_roots() {
        let all = of(Tier::Long).unwrap();
        let job = all.iter().find(|job| job.name == "mixed/upgrade_clients@0.4").unwrap();
        assert!(job.is_isolated);
        for root in ["ceph-14", "ceph-18", "ceph-20"] {
            assert!(job.needs.after.iter().any(|name| name == root));
        }
    }

    #[test]
    fn a_name_calls_its_family() {
        let all = of(Tier::Long).unwrap();
        let called = |name| all.iter().filter(|job| job.is_called(name)).count();
        let deployments = SCENARIOS.len() + SCRIPTS.iter().filter(|row| row.0.starts_with("deploy/")).count();
        assert_eq!([called("deploy"), called("sim"), called("mixed/upgrade@0.2")], [deployments, 1, 1]);
        assert_eq!(called("mixed/upgrade"), releases::select("0.2..").unwrap().len());
    }
}
