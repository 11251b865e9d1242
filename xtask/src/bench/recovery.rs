//! `cargo xtask bench --recovery`: what recovery and backfill cost a client, and how long they take, on stock
//! Ceph and on loligo in turn.

use super::runs::run_script;
use super::verdict::{self, Bound, Check};
use crate::build::Profile;
use crate::cluster::{Cluster, Kind};
use crate::page::{DOC, into_page, machine};
use crate::{packages, util};
use anyhow::{Context, ensure};
use std::fs;
use std::path::PathBuf;
use std::time::Duration;

const USAGE: &str = "usage: cargo xtask bench --recovery [--mib N] [--only stock|loligo]";
const LIMIT: Duration = Duration::from_secs(300);

#[derive(Debug, Clone, PartialEq)]
struct Figures {
    job: String,
    p99_before_ms: f64,
    p99_during_ms: f64,
    seconds: f64,
}

fn parse(text: &str) -> anyhow::Result<Vec<Figures>> {
    let line = |l: &str| {
        let (job, rest) = l.split_once(' ')?;
        let numbers: Vec<f64> = rest.split(' ').map(|n| n.parse().ok()).collect::<Option<_>>()?;
        let [p99_before_ms, p99_during_ms, seconds] = numbers[..] else { return None };
        Some(Figures { job: job.to_owned(), p99_before_ms, p99_during_ms, seconds })
    };
    text.lines().map(|l| line(l).with_context(|| format!("the load printed {l:?}"))).collect()
}

fn measure(kind: Kind, mib: u32) -> anyhow::Result<Vec<Figures>> {
    let loligo = if kind == Kind::Loligo { Profile::Dist.unless_chosen()?.loligo()? } else { PathBuf::new() };
    let mut cluster = Cluster::fresh_of(kind, loligo, "bench", 3)?;

    let mut args = vec![mib.to_string(), cluster.dir.join("run/osd.2.pid").display().to_string()];
    args.extend(cluster.start_command());
    parse(&run_script(&mut cluster, "recovery.py", &args, None, LIMIT)?)
}

fn row(kind: Kind, f: &Figures) -> String {
    let before = f.p99_before_ms;
    let during = f.p99_during_ms;
    let job = &f.job;
    let name = kind.name();
    let times = during / before;
    format!("| {job} | {name} | {before:.1} | {during:.1} | {times:.1} | {:.1} |\n", f.seconds)
}

fn tables(stock: &[Figures], ours: &[Figures]) -> String {
    let mut text = String::from(
        "| job | cluster | p99 before, ms | p99 during, ms | times | to clean, s |\n|---|---|---|---|---|---|\n",
    );
    let mut checks = Vec::new();
    for (stock, ours) in stock.iter().zip(ours) {
        text += &(row(Kind::Stock, stock) + &row(Kind::Loligo, ours));
        let aim = |what: &str, measured: f64, aim: f64| Check {
            name: format!("{}: {what}", ours.job),
            measured: Some(measured),
            aim: Bound::AtMost(aim),
        };
        checks.push(aim("clients' p99, times that before", ours.p99_during_ms / ours.p99_before_ms, 2.0));
        checks.push(aim("time to clean, times stock's", ours.seconds / stock.seconds, 1.0));
    }

    text + &verdict::table(&checks)
}

pub fn task(mut args: Vec<String>) -> anyhow::Result<()> {
    let mib = util::take_number(&mut args, "--mib")?.unwrap_or(1024);
    let kinds = Kind::take_only(&mut args)?;

    // Every PG must miss an object.
    ensure!(args.is_empty() && mib >= 256, "{USAGE}; N is at least 256");
    packages::ensure(&[packages::CLIENTS, packages::STOCK].concat())?;

    let mut all = Vec::new();
    for kind in kinds {
        let figures = measure(kind, mib)?;
        figures.iter().for_each(|f| print!("{}", row(kind, f)));
        all.push(figures);
    }

    let [stock, ours] = &all[..] else { return Ok(()) };
    let text = format!("Measured on {}, with {mib} MiB.\n\n{}", machine(), tables(stock, ours));
    println!("\n{text}");
    fs::write(DOC, into_page(&fs::read_to_string(DOC)?, "bench --recovery", &text))?;
    Ok(())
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
