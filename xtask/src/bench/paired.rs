//! The part `paired`: the warm jobs beside a baseline, another program of ours.
//!
//! Two programs of ours differ by less than a machine drifts in a minute. So both clusters stay up, each job
//! runs on them in turn, and a figure is the median of the ratios of neighbouring runs. One cluster can stay
//! a tenth slower than another for all its life, so each round has fresh ones.

use super::verdict::{self, Bound, Check, SAME_COST, SAME_SPEED};
use super::{IOPS, Lines, OSD_US_PER_OP, P99_US, Report, Role, Run, clusters, warm_jobs};
use crate::cluster::Cluster;
use crate::procfs;
use crate::util::median;
use anyhow::Context;

/// The jobs of `tests/bench/load.sh`.
const JOBS: [&str; 6] = [
    "randwrite-4k-q32",
    "randwrite-4k-q1",
    "randread-4k-q32",
    "randread-4k-q1",
    "seqwrite-4m-q4",
    "seqread-4m-q4",
];
/// Pairs of runs of each job, for each of `--rounds`.
const PAIRS_PER_ROUND: usize = 3;
/// Enough for several passes over the image: a long read enters the page cache at its second miss.
const WARM_UP_SECONDS: u64 = 8;

/// The median ratio of a figure in the pairs of a job's runs.
fn compare(baseline: &Lines, ours: &Lines, job: &str, figure: &str, column: usize, aim: Bound) -> Check {
    let ratios = ours.ratios(baseline, job, column);
    let least = ratios.iter().copied().fold(f64::INFINITY, f64::min);
    let most = ratios.iter().copied().fold(0.0, f64::max);

    let name = format!("{job}: {figure}, times baseline's ({least:.2} to {most:.2})");
    Check::new(name, median(ratios), aim)
}

/// No job may be slower or dearer than the baseline's.
fn checks(baseline: &Lines, ours: &Lines) -> Vec<Check> {
    let mut checks = Vec::new();
    for job in JOBS {
        checks.push(compare(baseline, ours, job, "IOPS", IOPS, SAME_SPEED));
        checks.push(compare(baseline, ours, job, "OSD CPU per operation", OSD_US_PER_OP, SAME_COST));
    }
    checks
}

/// The tails of small writes. They are too noisy to fail a run.
fn tails(baseline: &Lines, ours: &Lines) -> Vec<Check> {
    let writes = JOBS.iter().filter(|job| job.starts_with("randwrite"));
    writes.map(|job| compare(baseline, ours, job, "p99 latency", P99_US, Bound::AtMost(1.0))).collect()
}

/// Clock ticks of all processors since the boot, and those that a hypervisor gave to others.
fn processor_ticks() -> anyhow::Result<(f64, f64)> {
    let ticks @ [.., steal] = procfs::machine_ticks(&std::fs::read_to_string("/proc/stat")?)?;
    Ok((ticks.iter().sum(), steal))
}

/// The runs of the baseline and ours, on a fresh cluster of each.
fn one_round(run: &Run, round: usize) -> anyhow::Result<[Lines; 2]> {
    let start = |role: Role| -> anyhow::Result<(Role, Cluster, Lines)> {
        let subject = run.subjects.iter().find(|subject| subject.role == role);
        let subject = subject.context("the part `paired` needs --baseline, and loligo to run")?;
        let name = format!("bench-{}", role.name());
        Ok((role, Cluster::fresh_of(subject.kind, subject.program.clone(), &name, 3)?, Lines::default()))
    };

    let mut sides = [start(Role::Baseline)?, start(Role::Loligo)?];
    for job in JOBS {
        // While one job ran for minutes, the kernel may have reclaimed what the next one reads.
        if job.contains("read") {
            for (role, cluster, _) in &mut sides {
                warm_jobs(cluster, *role, WARM_UP_SECONDS, Some("seqread-4m-q4"), None)?;
            }
        }

        for pair in 0..PAIRS_PER_ROUND {
            for turn in 0..2 {
                let (role, cluster, runs) = &mut sides[(round + pair + turn) % 2];
                runs.0.extend(warm_jobs(cluster, *role, run.seconds, Some(job), None)?.0);
            }
        }
    }

    Ok(sides.map(|(_, _, runs)| runs))
}

/// Lines the part.
pub(super) fn measure(run: &Run) -> anyhow::Result<Report> {
    let before = processor_ticks()?;
    let [mut baseline, mut ours]: [Lines; 2] = Default::default();
    for round in 0..run.rounds {
        let [old, new] = one_round(run, round)?;
        baseline.0.extend(old.0);
        ours.0.extend(new.0);
    }

    let baseline_checks = checks(&baseline, &ours);
    let tails = verdict::table(&tails(&baseline, &ours));
    let after = processor_ticks()?;
    let stolen = 100.0 * (after.1 - before.1) / (after.0 - before.0);
    let table = clusters("baseline", &baseline, &ours)
        + &format!("\nSteal time was {stolen:.0} % of the processors' time.\n{tails}");
    Ok(Report { baseline: table, baseline_checks, ..Report::default() })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn runs(iops: &[u32]) -> Lines {
        let lines = JOBS.iter().flat_map(|job| iops.iter().map(move |n| format!("{job} {n} 1 1 1 1 1\n")));
        Lines::parse(&lines.collect::<String>(), crate::bench::COLUMNS).unwrap()
    }

    #[test]
    fn the_same_speed_for_more_cpu_time_is_a_regression() {
        let baseline = runs(&[100]);
        let mut ours = runs(&[100]);
        ours.0[1].1[OSD_US_PER_OP] = 1.2;
        let error = verdict::ensure_no_loss(&checks(&baseline, &ours)).unwrap_err().to_string();
        assert!(error.contains("randwrite-4k-q1: OSD CPU per operation") && !error.contains(';'), "{error}");
    }

    #[test]
    fn a_drifting_machine_hides_no_loss_and_feigns_none() {
        let baseline = runs(&[100, 200, 400]);
        verdict::ensure_no_loss(&checks(&baseline, &runs(&[95, 100, 380]))).unwrap();

        let error = verdict::ensure_no_loss(&checks(&baseline, &runs(&[85, 200, 340]))).unwrap_err();
        assert!(
            error.to_string().contains("seqread-4m-q4: IOPS, times baseline's (0.85 to 1.00)"),
            "{error}"
        );
        verdict::ensure_no_loss(&checks(&Lines::default(), &Lines::default())).unwrap_err();
    }
}
