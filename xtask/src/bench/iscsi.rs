//! `cargo xtask bench --iscsi`: our gateway beside `tgt` with its RBD store, on one image of one cluster.

use super::runs::{Lines, run_script};
use super::verdict::{self, Bound, Check};
use crate::build::Profile;
use crate::cluster::{Cluster, Kind};
use crate::page::{ROUNDS, output_of};
use crate::{packages, page, util};
use anyhow::ensure;
use std::time::Duration;

const USAGE: &str = "usage: cargo xtask bench --iscsi [--seconds N] [--rounds N]";

/// IOPS, p50 and p99 in microseconds, the target's CPU per operation, and its peak memory in MiB so far.
const COLUMNS: usize = 5;
const PEAK_MIB: usize = 4;

fn report(lines: &Lines) -> String {
    let mut text = String::from(
        "| job | IOPS tgt | IOPS loligo | p50 us tgt | p50 us loligo | p99 us tgt | p99 us loligo | CPU us/op tgt \
         | CPU us/op loligo |\n|---|---|---|---|---|---|---|---|---|\n",
    );

    let mut checks = Vec::new();
    let jobs: Vec<&str> = lines.names().filter_map(|name| name.strip_suffix("+loligo")).collect();
    for job in &jobs {
        let [tgt, ours] = ["tgt", "loligo"].map(|target| lines.of::<4>(&format!("{job}+{target}")));
        let cells: String = (0..4).map(|i| format!(" {:.0} | {:.0} |", tgt[i], ours[i])).collect();
        text += &format!("| {job} |{cells}\n");

        let aim = Bound::AtLeast(if job.contains("-4k-") { 2.0 } else { 1.0 });
        checks.push(Check::new(format!("{job}: IOPS, times tgt's"), ours[0] / tgt[0], aim));
    }

    if let Some(job) = jobs.last() {
        let peak =
            |target| lines.column(&format!("{job}+{target}"), PEAK_MIB).into_iter().fold(0.0, f64::max);
        text += &format!("\nPeak memory: tgt {:.0} MiB, loligo {:.0} MiB.\n", peak("tgt"), peak("loligo"));
        checks.push(Check::new("the gateway's peak memory, MiB", peak("loligo"), Bound::AtMost(50.0)));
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
    let lines = Lines::parse(&printed, COLUMNS)?;

    let peer = format!("tgt {}.", output_of("tgtd", &["--version"]));
    let conditions = page::conditions(&peer, profile, &format!("--seconds {seconds} --rounds {rounds}"));
    page::publish("bench --iscsi", &(conditions + &report(&lines)), rounds)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_job_slower_than_tgt_misses_its_aim() {
        let printed = "a-4k-q1+loligo 90 1 2 3 20\na-4k-q1+tgt 100 1 2 3 60\na-4k-q1+loligo 70 1 2 3 30\n";
        let text = report(&Lines::parse(printed, COLUMNS).unwrap());
        assert!(
            text.contains("| a-4k-q1 | 100 | 80 |") && text.contains("tgt 60 MiB, loligo 30 MiB"),
            "{text}"
        );
        assert!(text.contains("| 2 | 0.80 | aim not reached |"), "{text}");
        assert!(Lines::parse("a+tgt 1 2", COLUMNS).is_err());
    }
}
