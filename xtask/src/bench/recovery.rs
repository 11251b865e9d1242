//! `cargo xtask bench --recovery`: what recovery and backfill cost a client, and how long they take, on stock
//! Ceph and on loligo in turn.

use super::runs::{Lines, run_script};
use super::verdict::{self, Bound, Check};
use crate::build::Profile;
use crate::cluster::{Cluster, Kind};
use crate::page::machine;
use crate::{page, util};
use anyhow::ensure;
use std::path::PathBuf;
use std::time::Duration;

const USAGE: &str = "usage: cargo xtask bench --recovery [--mib N] [--only stock|loligo]";
const LIMIT: Duration = Duration::from_secs(300);

/// Each job has the clients' p99 in ms before and during it, and the seconds until all is clean.
fn parse(text: &str) -> anyhow::Result<Lines> {
    Lines::parse(text, 3)
}

fn measure(kind: Kind, mib: u32) -> anyhow::Result<Lines> {
    let loligo = if kind == Kind::Loligo { Profile::Dist.unless_chosen()?.loligo()? } else { PathBuf::new() };
    let mut cluster = Cluster::fresh_of(kind, loligo, "bench", 3)?;

    let mut args = vec![mib.to_string(), cluster.dir.join("run/osd.2.pid").display().to_string()];
    args.extend(cluster.start_command());
    parse(&run_script(&mut cluster, "recovery.py", &args, None, LIMIT)?)
}

fn row(kind: Kind, lines: &Lines, job: &str) -> String {
    let [before, during, seconds] = lines.of(job);
    let times = during / before;
    format!("| {job} | {} | {before:.1} | {during:.1} | {times:.1} | {seconds:.1} |\n", kind.name())
}

fn tables(stock: &Lines, ours: &Lines) -> String {
    let mut text = String::from(
        "| job | cluster | p99 before, ms | p99 during, ms | times | to clean, s |\n|---|---|---|---|---|---|\n",
    );
    let mut checks = Vec::new();
    for job in ours.names() {
        text += &(row(Kind::Stock, stock, job) + &row(Kind::Loligo, ours, job));

        let [before, during, seconds] = ours.of(job);
        let [_, _, stock_seconds] = stock.of(job);
        let check = |what, measured, aim| Check::new(format!("{job}: {what}"), measured, Bound::AtMost(aim));
        checks.push(check("clients' p99, times that before", during / before, 2.0));
        checks.push(check("time to clean, times stock's", seconds / stock_seconds, 1.0));
    }

    text + &verdict::table(&checks)
}

pub fn task(mut args: Vec<String>) -> anyhow::Result<()> {
    let mib = util::take_number(&mut args, "--mib")?.unwrap_or(1024);
    let kinds = Kind::take_only(&mut args)?;

    // Every PG must miss an object.
    ensure!(args.is_empty() && mib >= 256, "{USAGE}; N is at least 256");
    Kind::Stock.install()?;

    let mut all = Vec::new();
    for kind in kinds {
        let figures = measure(kind, mib)?;
        figures.names().for_each(|job| print!("{}", row(kind, &figures, job)));
        all.push(figures);
    }

    let [stock, ours] = &all[..] else { return Ok(()) };
    let text = format!("Measured on {}, with {mib} MiB.\n\n{}", machine(), tables(stock, ours));
    println!("\n{text}");
    page::write("bench --recovery", &text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_compares_p99_with_its_own_baseline_and_the_time_with_stocks() {
        let text = tables(&parse("backfill 5 90 20").unwrap(), &parse("backfill 2 5 8").unwrap());
        assert!(text.contains("| backfill | stock | 5.0 | 90.0 | 18.0 | 20.0 |\n"), "{text}");
        assert!(text.contains("| 2.50 | aim not reached |") && text.contains("| 0.40 | holds |"), "{text}");
        assert!(parse("backfill 2 5").is_err());
    }
}
