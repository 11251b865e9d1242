//! Which jobs of a tier a run takes.

use super::jobs::Job;
use crate::util;
use anyhow::{Context, ensure};
use std::cmp::Reverse;

/// The wanted jobs, and all that they come after.
pub fn with_prerequisites(all: Vec<Job>, is_wanted: impl Fn(&Job) -> bool) -> Vec<Job> {
    let wanted = all.iter().filter(|job| is_wanted(job)).map(|job| job.name.clone());
    let names = util::reachable(wanted.collect(), |name| {
        let job = all.iter().filter(|job| job.name == *name);
        job.flat_map(|job| job.needs.after.clone()).collect()
    });

    all.into_iter().filter(|job| names.contains(&job.name)).collect()
}

/// The names of the jobs in part `N/M` of a tier. The parts take about equally long, and depend on the tier
/// alone.
pub fn part(all: &[Job], part: &str) -> anyhow::Result<Vec<String>> {
    let numbers = part.split_once('/').and_then(|(n, m)| n.parse::<usize>().ok().zip(m.parse().ok()));
    let (number, count) = numbers.with_context(|| format!("--part {part}: not N/M, as in 2/3"))?;
    ensure!((1..=count).contains(&number) && count <= all.len(), "--part {part}: there is no such part");

    let mut jobs: Vec<&Job> = all.iter().filter(|job| job.is_regular()).collect();
    jobs.sort_by_key(|job| Reverse(job.cost()));
    let mut parts = vec![(0, Vec::new()); count];
    for job in jobs {
        let (cost, names) = parts.iter_mut().min_by_key(|part| part.0).context("no parts")?;
        *cost += job.cost();
        names.push(job.name.clone());
    }

    Ok(parts.swap_remove(number - 1).1)
}

/// Keeps the jobs that passed longest ago, until they fill so many minutes. Builds do not count.
pub fn keep_oldest(jobs: &mut Vec<&Job>, minutes: u32, passed_at: impl Fn(&Job) -> u64) {
    jobs.sort_by_key(|job| passed_at(job));

    let mut seconds = 0;
    jobs.retain(|job| {
        let has_room = seconds < minutes.saturating_mul(60);
        seconds += job.cost();
        has_room
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test::jobs::{self, Tier};

    #[test]
    fn a_job_brings_those_that_it_comes_after() {
        let jobs = with_prerequisites(jobs::of(Tier::Short).unwrap(), |job| job.name == "integration/s3");
        let names: Vec<&str> = jobs.iter().map(|job| job.name.as_str()).collect();
        assert_eq!(names, ["packages", "build", "integration/s3"]);
    }

    #[test]
    fn each_job_is_in_one_part() {
        let all = jobs::of(Tier::Long).unwrap();
        let mut parts = ["1/3", "2/3", "3/3"].map(|name| part(&all, name).unwrap()).concat();
        let mut names: Vec<String> = all.iter().filter(|j| j.is_regular()).map(|j| j.name.clone()).collect();
        parts.sort();
        names.sort();
        assert_eq!(parts, names);
        assert!(["0/3", "4/3", "1", "1/0", "a/b"].iter().all(|name| part(&all, name).is_err()));
    }

    #[test]
    fn the_oldest_job_is_taken_even_if_it_is_longer_than_the_time() {
        let all = jobs::of(Tier::Long).unwrap();
        let mut jobs: Vec<&Job> = all.iter().filter(|job| job.is_regular()).collect();
        keep_oldest(&mut jobs, 1, |job| u64::from(job.name != "osd/thrash"));

        let names: Vec<&str> = jobs.iter().map(|job| job.name.as_str()).collect();
        assert_eq!(names, ["osd/thrash"]);
    }
}
