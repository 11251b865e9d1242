//! The parts `hdd` and `hdd-ssd`: one OSD on a model of a hard disk, alone and beside flash
//! (`tests/bench/hard_disk.py`). The part `hdd-busy` reads an aged image without a rest.

use super::part::{Report, Role, Run, Subject};
use super::runs::{Lines, run_script};
use super::verdict::{Bound, Check};
use crate::cluster::{Cluster, Kind};
use crate::packages;
use std::time::Duration;

const JOBS: &[&str] = &[
    "randread-4k-q32",
    "seqread-4m-q4",
    "aged-seqread-4m-q4",
    "seqwrite-4m-q4",
    "randwrite-4k-q1",
    "randwrite-4k-q32",
    "randwrite-64k-q32",
    "mixed-16k-q16",
];
/// It is not judged: the side with the faster writes has worn its image more.
const WORN: &str = "worn-seqread-4m-q4";
/// The first two passes pay for the tidying, so only the later ones are judged.
const BUSY_JOBS: [&str; 4] = [
    "unrested-seqread-4m-q4-pass1",
    "unrested-seqread-4m-q4-pass2",
    "unrested-seqread-4m-q4-pass3",
    "unrested-seqread-4m-q4-pass10",
];

fn one_round(subject: &Subject, layout: &str, seconds: u64) -> anyhow::Result<String> {
    let mut cluster =
        Cluster::fresh_of(subject.kind, subject.program.clone(), &format!("bench-{layout}"), 0)?;
    let program = subject.program.to_string_lossy();
    let seconds_text = seconds.to_string();
    let osd: &[&str] = if subject.kind == Kind::Stock { &["ceph-osd"] } else { &[&program, "osd"] };
    let limit = Duration::from_secs(900 + 60 * seconds);
    run_script(&mut cluster, "hard_disk.py", &[&[layout, &seconds_text], osd].concat(), None, limit)
}

fn jobs_table(jobs: &[&str], stock: &Lines, ours: &Lines) -> String {
    let mut text = "| job | IOPS stock | IOPS loligo | times | p99 ms stock | p99 ms loligo | jumps per operation, stock | loligo |\n|---|---|---|---|---|---|---|---|\n".to_owned();
    for job in jobs {
        let [stock_iops, stock_p99, stock_jumps] = stock.of(job);
        let [iops, p99, jumps] = ours.of(job);
        let times = iops / stock_iops;
        text += &format!(
            "| {job} | {stock_iops:.0} | {iops:.0} | {times:.2} | {stock_p99:.0} | {p99:.0} | {stock_jumps:.2} | {jumps:.2} |\n"
        );
    }

    text
}

fn table(stock: &Lines, ours: &Lines) -> String {
    let mut text = jobs_table(&[JOBS, &[WORN]].concat(), stock, ours);
    text += "\n| seconds | stock | loligo |\n|---|---|---|\n";
    for (line, name) in
        [("rest", "the rest after the aging"), ("crash", "from a crash under load until it is up")]
    {
        let [stock] = stock.of(line);
        let [ours] = ours.of(line);
        text += &format!("| {name} | {stock:.1} | {ours:.1} |\n");
    }

    text
}

fn checks(jobs: &[&str], stock: &Lines, ours: &Lines) -> Vec<Check> {
    let check = |job: &&str| {
        let aim = Bound::AtLeast(if job.starts_with("randwrite-4k") { 3.0 } else { 1.0 });
        Check::new(format!("{job}: IOPS, times stock's"), ours.iops(job) / stock.iops(job), aim)
    };
    jobs.iter().map(check).collect()
}

/// Runs the part of a layout: `alone`, `ssd` or `busy`.
pub(super) fn measure(run: &Run, layout: &str) -> anyhow::Result<Report> {
    packages::ensure(packages::SLOW_DISK)?;
    let mut all: [Lines; 2] = Default::default();
    for subject in run.turns(run.rounds).filter(|subject| subject.role != Role::Baseline) {
        let output = one_round(subject, layout, run.seconds)?;
        output.lines().for_each(|line| println!("{:<8} {layout} {line}", subject.role.name()));
        all[subject.role as usize].add(&output)?;
    }

    let [stock, ours] = &all;
    if stock.is_empty() || ours.is_empty() {
        return Ok(Report::default());
    }

    let (tables, judged) = match layout {
        "busy" => (jobs_table(&BUSY_JOBS, stock, ours), &BUSY_JOBS[2..]),
        _ => (table(stock, ours), JOBS),
    };
    Ok(Report { tables, checks: checks(judged, stock, ours), ..Report::default() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bench::verdict;

    #[test]
    fn small_writes_have_the_higher_aim_and_the_worn_image_has_none() {
        let [stock, ours] = [(100, 100), (100, 10)].map(|(iops, worn)| {
            let judged = JOBS.iter().map(|job| format!("{job} {iops} 1 1 1\n")).collect::<String>();
            Lines::read(&format!("{judged}{WORN} {worn} 1 1 1")).unwrap()
        });
        let missed = ["q1", "q32"].map(|depth| format!("randwrite-4k-{depth}: IOPS, times stock's"));
        assert_eq!(verdict::missed(&checks(JOBS, &stock, &ours)), missed);
    }
}
