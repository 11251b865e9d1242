//! The jobs of each tier.

mod gate;
mod job;
mod long;
mod short;

use super::scripts::{SCENARIOS, SCRIPTS};
use crate::clients::{ROOTS, Script};
use crate::{util, workspace};
use anyhow::ensure;
pub use job::{Job, Tier, scripts_of};

/// Fails if a script, a story or a crate would run in no tier.
pub fn ensure_all_have_rows() -> anyhow::Result<()> {
    const TABLE: &str = "xtask/src/test/scripts.rs";
    for Script { name, .. } in Script::all()? {
        ensure!(SCRIPTS.iter().any(|row| row.0 == name), "{name} has no row in {TABLE}");
    }

    for file in std::fs::read_dir(util::root().join("tests/deploy/stories"))? {
        let file = file?.file_name().to_string_lossy().into_owned();
        let has_row = file.strip_suffix(".py").is_none_or(|name| SCENARIOS.iter().any(|row| row.0 == name));
        ensure!(has_row, "the story {file} has no row in {TABLE}");
    }

    for package in workspace::packages()? {
        let dir = package.dir.strip_prefix("crates").unwrap_or(&package.dir);
        let has_row = short::UNIT.iter().any(|row| dir.starts_with(row.0));
        ensure!(has_row, "{} has no row in {}", dir.display(), Tier::Short.source());
    }

    Ok(())
}

/// Adds a job that fetches each root of Debian that a script enters, before the first such script.
fn add_roots(jobs: &mut Vec<Job>) {
    for root in ROOTS {
        let Some(first) = jobs.iter().position(|job| job.needs.after.contains(&root)) else { continue };
        let fetch = Job::new(root, "", &format!("xtask build --root {root}"), 200, 0.6);
        jobs.insert(first, fetch.after(&["packages"]));
    }
}

/// The jobs of a tier. Each stands behind those that it comes after.
pub fn of(tier: Tier) -> anyhow::Result<Vec<Job>> {
    let mut jobs = match tier {
        Tier::Short => short::jobs(),
        Tier::Long => long::jobs(),
        Tier::Gate => gate::jobs(),
    }?;
    add_roots(&mut jobs);

    let with_source = |job: Job| if job.is_preparation() { job } else { job.reading(&tier.source()) };
    Ok(jobs.into_iter().map(with_source).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::releases;
    use crate::test::changes::Input;

    #[test]
    fn names_are_unique_and_each_job_stands_behind_those_that_it_comes_after() {
        for tier in Tier::ALL {
            let mut seen = Vec::new();
            for job in of(tier).unwrap() {
                assert!(job.needs.after.iter().all(|name| seen.contains(&name.to_string())), "{}", job.name);
                assert!(!seen.contains(&job.name), "{}", job.name);
                seen.push(job.name);
            }
        }
    }

    #[test]
    fn a_job_has_inputs_that_exist_or_prepares_another() {
        for jobs in Tier::ALL.map(|tier| of(tier).unwrap()) {
            for job in &jobs {
                let is_awaited = jobs.iter().any(|other| other.needs.after.contains(&job.name.as_str()));
                assert_eq!(job.is_preparation(), is_awaited, "{}", job.name);

                let exists = |input: &&Input| match input {
                    Input::Subject(name) => util::root().join("crates").join(name).is_dir(),
                    Input::Crates(path) => util::root().join(path).is_dir(),
                    // (Some stories are functions of run.py.)
                    Input::Files(path) => util::root().join(path).exists() || path.contains("/stories/"),
                    Input::Tree => true,
                };
                assert_eq!(job.inputs.iter().find(|input| !exists(input)), None, "{}", job.name);
            }
        }
    }

    #[test]
    fn a_script_without_a_network_waits_for_its_roots() {
        let all = of(Tier::Long).unwrap();
        let job = all.iter().find(|job| job.name == "mixed/upgrade_clients@0.4").unwrap();
        assert!(job.is_isolated);
        assert!(["ceph-14", "ceph-18", "ceph-20"].iter().all(|root| job.needs.after.contains(root)));
    }

    #[test]
    fn a_name_calls_its_family() {
        let all = of(Tier::Long).unwrap();
        let called = |name| all.iter().filter(|job| job.is_called(name)).count();
        assert_eq!([called("deploy"), called("sim"), called("mixed/upgrade@0.2")], [SCENARIOS.len(), 1, 1]);
        assert_eq!(called("mixed/upgrade"), releases::select("0.2..").unwrap().len());
    }
}
