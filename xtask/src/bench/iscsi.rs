//! `cargo xtask bench --iscsi`: our gateway beside `tgt` with its RBD store, on one image of one cluster.

use super::runs::{median, run_script};
use super::verdict::{self, Bound, Check};
use crate::build::Profile;
use crate::cluster::{Cluster, Kind};
use crate::page::{ROUNDS, machine, output_of, write_page};
use crate::{packages, util};
use anyhow::{Context, ensure};
use std::time::Duration;

const USAGE: &str = "usage: cargo xtask bench --iscsi [--seconds N] [--rounds N]";

/// IOPS, p50 and p99 in microseconds, the target's CPU per operation, and its peak memory in MiB so far.
type Figures = [f64; 5];

struct Job {
    name: String,
    tgt: Figures,
    ours: Figures,
}

/// The jobs in their order, each figure as the median of its runs.
fn parse(text: &str) -> anyhow::Result<Vec<Job>> {
    let run = |line: &str| -> Option<(String, String, Figures)> {
        let (name, rest) = line.split_once(' ')?;
        let (job, target) = name.split_once('+')?;
        let numbers: Vec<f64> = rest.split(' ').map(|n| n.parse().ok()).collect::<Option<_>>()?;
        Some((job.to_owned(), target.to_owned(), numbers.try_into().ok()?))
    };

    let runs = text.lines().map(|line| run(line).with_context(|| format!("the load printed {line:?}")));
    let runs = runs.collect::<anyhow::Result<Vec<_>>>()?;
    let jobs = runs.chunk_by(|a, b| a.0 == b.0).map(|runs| {
        let of = |target: &str| {
            let all =
                |i: usize| runs.iter().filter(|run| run.1 == target).map(|run| run.2[i]).collect::<Vec<_>>();
            let peak = all(4).into_iter().fold(0.0, f64::max);
            [median(all(0)), median(all(1)), median(all(2)), median(all(3)), peak]
        };
        Job { name: runs[0].0.clone(), tgt: of("tgt"), ours: of("loligo") }
    });
    Ok(jobs.collect())
}

fn report(jobs: &[Job]) -> String {
    let mut text = String::from(
        "| job | IOPS tgt | IOPS loligo | p50 us tgt | p50 us loligo | p99 us tgt | p99 us loligo | CPU us/op tgt \
         | CPU us/op loligo |\n|---|---|---|---|---|---|---|---|---|\n",
    );

    let mut checks = Vec::new();
    for Job { name, tgt, ours } in jobs {
        let cells: String = (0..4).map(|i| format!(" {:.0} | {:.0} |", tgt[i], ours[i])).collect();
        text += &format!("| {name} |{cells}\n");
        checks.push(Check {
            name: format!("{name}: IOPS, times tgt's"),
            measured: Some(ours[0] / tgt[0]),
            aim: Bound::AtLeast(if name.contains("-4k-") { 2.0 } else { 1.0 }),
        });
    }

    if let Some(Job { tgt, ours, .. }) = jobs.last() {
        text += &format!("\nPeak memory: tgt {:.0} MiB, loligo {:.0} MiB.\n", tgt[4], ours[4]);
        let name = "the gateway's peak memory, MiB".to_owned();
        checks.push(Check { name, measured: Some(ours[4]), aim: Bound::AtMost(50.0) });
    }

    text + &verdict::table(&checks)
}

pub fn task(mut args: Vec<String>) -> anyhow::Result<()> {
    let seconds: u64 = util::take_number(&mut args, "--seconds")?.unwrap_or(2);
    let rounds = util::take_number(&mut args, "--rounds")?.unwrap_or(ROUNDS);
    ensure!(args.is_empty() && seconds > 0 && rounds > 0, USAGE);
    packages::ensure(&[packages::CLIENTS, packages::ISCSI_LOAD].concat())?;

    let profile = Profile::Dist.unless_chosen()?;
    let loligo = profile.loligo()?;
    let mut cluster = Cluster::fresh_of(Kind::Loligo, loligo.clone(), "bench", 3)?;
    let args = [
        loligo.display().to_string(),
        seconds.to_string(),
        rounds.to_string(),
        util::free_ports(2)?.to_string(),
    ];

    let limit = Duration::from_secs(180 + 24 * rounds as u64 * (seconds + 5));
    let printed = run_script(&mut cluster, "iscsi.sh", &args, None, limit)?;
    print!("{printed}");

    let tables = report(&parse(&printed)?);
    let text = format!(
        "Measured on {}. tgt {}. loligo's `{}` build, `--seconds {seconds} --rounds {rounds}`.\n\n{tables}",
        machine(),
        output_of("tgtd", &["--version"]),
        profile.name()
    );
    println!("\n{text}");
    write_page("bench --iscsi", &text, rounds)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_job_slower_than_tgt_misses_its_aim() {
        let printed = "a-4k-q1+loligo 90 1 2 3 20\na-4k-q1+tgt 100 1 2 3 60\na-4k-q1+loligo 70 1 2 3 30\n";
        let text = report(&parse(printed).unwrap());
        assert!(
            text.contains("| a-4k-q1 | 100 | 80 |") && text.contains("tgt 60 MiB, loligo 30 MiB"),
            "{text}"
        );
        assert!(text.contains("| 2 | 0.80 | aim not reached |"), "{text}");
        assert!(parse("a+tgt 1 2").is_err());
    }
}
