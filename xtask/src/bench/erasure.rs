//! The part `erasure`: an image's data in erasure coded pools (`tests/bench/erasure.sh`), and the speed of
//! the coding beside ISA-L's.

use super::part::{Report, Role, Run, Subject};
use super::runs::{Lines, run_script};
use super::verdict::{Bound, Check};
use crate::cluster::Cluster;
use crate::page::output_of;
use crate::{packages, util};
use anyhow::ensure;
use std::time::Duration;

/// k and m.
const CODES: [(usize, usize); 2] = [(2, 1), (4, 2)];
/// Each job with its aim beside stock, and the aim of the first code beside three copies.
const JUDGED: [(&str, f64, Option<f64>); 4] = [
    ("randwrite-4k-q32", 2.0, Some(0.64)),
    ("randread-4k-q32", 1.5, Some(0.9)),
    ("seqwrite-4m-q4", 1.0, Some(1.44)),
    ("seqread-4m-q4", 1.0, None),
];
const PRINTED: [&str; 3] = ["randwrite-4k-q1", "degraded-randread-4k-q32", "degraded-seqread-4m-q4"];

fn one_round(subject: &Subject, (k, m): (usize, usize), seconds: u64) -> anyhow::Result<String> {
    let mut cluster = Cluster::fresh_of(subject.kind, subject.program.clone(), "bench", k + m)?;
    let mut args = vec![k.to_string(), m.to_string(), seconds.to_string()];
    args.extend(cluster.start_command());
    run_script(&mut cluster, "erasure.sh", &args, None, Duration::from_secs(600 + 24 * seconds))
}

/// The aims' jobs on a pool of three copies.
fn replicated_round(subject: &Subject, seconds: u64) -> anyhow::Result<String> {
    let mut cluster = Cluster::fresh_of(subject.kind, subject.program.clone(), "bench", 3)?;
    let seconds_text = seconds.to_string();
    let limit = Duration::from_secs(120 + 4 * seconds);
    let jobs = JUDGED.iter().filter(|(.., aim)| aim.is_some());
    jobs.map(|(job, ..)| run_script(&mut cluster, "load.sh", &["", &seconds_text, job], None, limit))
        .collect()
}

/// Adds the rows and the aims of one code.
fn compare(code: &str, stock: &Lines, ours: &Lines, report: &mut Report) {
    for job in JUDGED.iter().map(|(job, ..)| job).chain(&PRINTED) {
        let [stock_iops, .., stock_cpu] = stock.of::<5>(job);
        let [iops, .., cpu] = ours.of::<5>(job);
        let times = iops / stock_iops;
        report.tables += &format!(
            "| {code} | {job} | {stock_iops:.0} | {iops:.0} | {times:.2} | {stock_cpu:.0} | {cpu:.0} |\n"
        );
    }

    report.checks.extend(JUDGED.map(|(job, aim, _)| {
        let name = format!("{code}, {job}: IOPS, times stock's");
        Check::new(name, ours.iops(job) / stock.iops(job), Bound::AtLeast(aim))
    }));
}

/// The GB/s of both programs' lines, each under a name such as `4+2/65536`.
fn speeds(text: &str) -> String {
    let rows = text.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
    let rows = rows.filter(|fields| fields.len() == 4 && fields[0].contains('+'));
    rows.map(|fields| format!("{}/{}\n", fields[0], fields[1..].join(" "))).collect()
}

fn measure_coding(rounds: usize, report: &mut Report) -> anyhow::Result<()> {
    const ISAL: &str = "target/isal_speed";
    util::run("cc", &["-O2", "-Wall", "-Wextra", "-o", ISAL, "tests/bench/isal_speed.c", "-lisal"])?;

    let example = ["run", "--locked", "--release", "--package", "ec", "--example", "ec_speed"];
    let mut isal = Lines::default();
    let mut ours = Lines::default();
    for _ in 0..rounds {
        isal.add(&speeds(&output_of(ISAL, &[])))?;
        ours.add(&speeds(&output_of("cargo", &example)))?;
    }

    ensure!(!isal.is_empty() && !ours.is_empty(), "{ISAL} or the example ec_speed printed no speeds");
    report.tables += "\n| GB/s on one core, shards of 64 KiB | ISA-L encodes | loligo | ISA-L decodes | loligo |\n|---|---|---|---|---|\n";
    for code in ["2+1", "4+2", "8+3"] {
        let [[isal_encodes, isal_decodes], [encodes, decodes]] =
            [&isal, &ours].map(|lines| lines.of(&format!("{code}/65536")));
        report.tables +=
            &format!("| {code} | {isal_encodes:.1} | {encodes:.1} | {isal_decodes:.1} | {decodes:.1} |\n");
    }

    let times = ours.of::<1>("4+2/65536")[0] / isal.of::<1>("4+2/65536")[0];
    report.checks.push(Check::new("4+2: encoding, times ISA-L's", times, Bound::AtLeast(1.0)));
    Ok(())
}

pub(super) fn measure(run: &Run) -> anyhow::Result<Report> {
    packages::ensure(&[packages::TOOLS, packages::ISA_L].concat())?;
    let (mut all, mut replicated): ([[Lines; 2]; 2], Lines) = Default::default();
    for subject in run.turns(run.rounds).filter(|subject| subject.role != Role::Baseline) {
        for ((k, m), by_role) in CODES.into_iter().zip(&mut all) {
            let output = one_round(subject, (k, m), run.seconds)?;
            output.lines().for_each(|line| println!("{:<8} {k}+{m} {line}", subject.role.name()));
            by_role[subject.role as usize].add(&output)?;
        }

        if subject.role == Role::Loligo {
            let output = replicated_round(subject, run.seconds)?;
            output.lines().for_each(|line| println!("{:<8} 3x  {line}", subject.role.name()));
            replicated.add(&output)?;
        }
    }

    let mut report = Report::default();
    if all[0].iter().any(Lines::is_empty) {
        return Ok(report);
    }

    report.tables = "| code | job | IOPS stock | IOPS loligo | times | OSD CPU us/op stock | loligo |\n|---|---|---|---|---|---|---|\n".to_owned();
    let mut recovery =
        "\n| seconds to recover one OSD's shards of 1 GiB | stock | loligo |\n|---|---|---|\n".to_owned();
    for ((k, m), [stock, ours]) in CODES.into_iter().zip(&all) {
        compare(&format!("{k}+{m}"), stock, ours, &mut report);
        let [stock] = stock.of("recovery");
        let [ours] = ours.of("recovery");
        recovery += &format!("| {k}+{m} | {stock:.1} | {ours:.1} |\n");
    }

    report.tables += &recovery;
    let [_, ours] = &all[0];
    let beside_copies = JUDGED.into_iter().filter_map(|(job, _, aim)| Some((job, aim?)));
    report.checks.extend(beside_copies.map(|(job, aim)| {
        let name = format!("2+1, {job}: IOPS, times our three copies");
        Check::new(name, ours.iops(job) / replicated.iops(job), Bound::AtLeast(aim))
    }));

    measure_coding(run.rounds, &mut report)?;
    Ok(report)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bench::verdict;

    #[test]
    fn small_requests_have_the_higher_aims() {
        let [stock, ours] = [100, 140].map(|iops| {
            let rows = JUDGED.map(|(job, ..)| format!("{job} {iops} 1 1 1 1 1"));
            Lines::read(&rows.join("\n")).unwrap()
        });

        let mut report = Report::default();
        compare("4+2", &stock, &ours, &mut report);
        let missed = ["write", "read"].map(|job| format!("4+2, rand{job}-4k-q32: IOPS, times stock's"));
        assert_eq!(verdict::missed(&report.checks), missed);
    }

    #[test]
    fn speeds_are_read_without_their_heading() {
        assert_eq!(speeds("kernel: avx2\ncode  shard bytes\n4+2   512   9.5  7.0\n"), "4+2/512 9.5 7.0\n");
    }
}
