//! `cargo xtask bench`: stock Ceph and loligo in turn under the same load, and how they compare.
//!
//! Machines are noisy, so only ratios of one session count: each round runs both, one after the other and
//! never at once, and a figure is the median over the rounds. The table and the floors go to
//! `docs/performance.md`, between two marks; what stands around them is written by hand and stays.

use crate::cluster::{Cluster, Kind};
use crate::page::{into_page, machine, said_by};
use crate::{client_lib, packages, util};
use anyhow::{Context, ensure};
use std::fs;
use std::path::PathBuf;
use std::time::Duration;

const DOC: &str = "docs/performance.md";

/// One job's figures.
#[derive(Debug, Clone, Copy, PartialEq)]
struct Figures {
    iops: f64,
    mib_per_s: f64,
    p50_us: f64,
    p99_us: f64,
    /// Of the OSDs.
    cpu_us_per_op: f64,
    /// Of fio with its library.
    client_us_per_op: f64,
}

/// The names of jobs that compare the libraries end with one of these.
const OURS: &str = "+ours";
const STOCKS: &str = "+stock";

/// Goals of our library beside stock's, on loligo: job, figure, how many times better.
const GOALS: &[(&str, Of, f64)] = &[
    ("randread-4k-q32", Of::Iops, 2.0),
    ("randread-4k-q32", Of::ClientCpu, 4.0),
    ("randread-4k-q1", Of::Latency, 1.43),
    ("randwrite-4k-q32", Of::ClientCpu, 3.0),
    ("randwrite-4k-q32-cache", Of::ClientCpu, 3.0),
    ("seqwrite-4m-q4", Of::Iops, 1.3),
    ("seqread-4m-q4", Of::Iops, 1.3),
];

/// What one cluster did in one round: jobs in order, and the OSDs' memory in bytes after it.
type Round = (Vec<(String, Figures)>, u64);

/// Which figure a floor is about; every ratio is so that more is better for us.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Of {
    Iops,
    CpuPerOp,
    ClientCpu,
    Latency,
}
impl Of {
    fn text(self) -> &'static str {
        match self {
            Of::Iops => "IOPS, times stock's",
            Of::CpuPerOp => "OSD CPU per operation, times less",
            Of::ClientCpu => "client CPU per operation, times less",
            Of::Latency => "p50 latency, times less",
        }
    }
}

/// The floors that must hold: job, figure, how many times better than stock.
const FLOORS: &[(&str, Of, f64)] = &[
    ("randwrite-4k-q32", Of::Iops, 4.0),
    ("randwrite-4k-q32", Of::CpuPerOp, 6.0),
    ("randwrite-4k-q1", Of::Latency, 2.0),
    ("randread-4k-q32", Of::Iops, 1.8),
    ("randread-4k-q32", Of::CpuPerOp, 4.0),
    ("seqwrite-4m-q4", Of::Iops, 1.5),
    ("seqread-4m-q4", Of::Iops, 1.5),
    ("seqread-4m-q4", Of::CpuPerOp, 2.27),
];

fn ratio(of: Of, ours: Figures, stock: Figures) -> f64 {
    match of {
        Of::Iops => ours.iops / stock.iops,
        Of::CpuPerOp => stock.cpu_us_per_op / ours.cpu_us_per_op.max(0.1),
        Of::ClientCpu => stock.client_us_per_op / ours.client_us_per_op.max(0.1),
        Of::Latency => stock.p50_us / ours.p50_us.max(0.1),
    }
}

fn parse(text: &str) -> anyhow::Result<Vec<(String, Figures)>> {
    let line = |l: &str| -> Option<(String, Figures)> {
        let (name, rest) = l.split_once(' ')?;
        let v: Vec<f64> = rest.split(' ').map(|x| x.parse().ok()).collect::<Option<_>>()?;
        let [iops, mib_per_s, p50_us, p99_us, cpu_us_per_op, client_us_per_op] = v[..] else { return None };
        let f = Figures { iops, mib_per_s, p50_us, p99_us, cpu_us_per_op, client_us_per_op };
        Some((name.to_owned(), f))
    };
    text.lines().map(|l| line(l).with_context(|| format!("the load printed {l:?}"))).collect()
}

fn one_round(kind: Kind, seconds: u64) -> anyhow::Result<Round> {
    let loligo = match kind {
        Kind::Loligo => util::build_dist()?,
        Kind::Stock => PathBuf::new(),
    };
    let mut c = Cluster::fresh_of(kind, loligo, "bench", 3)?;
    let pids: Vec<u32> = c.osds().iter().map(|o| c.pid(o)).collect::<anyhow::Result<_>>()?;
    let shown = pids.iter().map(u32::to_string).collect::<Vec<_>>().join(" ");
    let mut load = c.command("bash");
    load.arg(util::root().join("tests/bench/load.sh"))
        .arg(shown)
        .arg(seconds.to_string())
        .env("CLIENT_LIB", client_lib::build(client_lib::Profile::Dist)?)
        .current_dir(&c.dir);
    let out = c.dir.join("load.out");
    load.stdout(fs::File::create(&out)?).stderr(fs::File::create(c.dir.join("load.err"))?);
    let limit = Duration::from_secs(120 + 24 * (seconds + 20));
    let result = util::run_limited(&mut load, limit).and_then(|()| parse(&fs::read_to_string(&out)?));
    match result {
        Ok(jobs) => {
            let rss = pids.iter().filter_map(|p| util::rss_bytes(*p)).max().unwrap_or(0);
            Ok((jobs, rss))
        }
        Err(e) => {
            c.keep();
            let said = util::tail(&c.dir.join("load.err"), 10);
            Err(anyhow::anyhow!("the load on {}: {e:#}\n{said}{}", kind.name(), c.log_tails(15)))
        }
    }
}

fn median(mut v: Vec<f64>) -> f64 {
    v.sort_by(f64::total_cmp);
    match v.len() {
        0 => 0.0,
        n if n % 2 == 1 => v[n / 2],
        n => f64::midpoint(v[n / 2 - 1], v[n / 2]),
    }
}

/// Per job the median of each figure over all its runs.
fn medians(rounds: &[Round]) -> Vec<(String, Figures)> {
    let runs = || rounds.iter().flat_map(|(jobs, _)| jobs);
    let mut seen = std::collections::BTreeSet::new();
    let of_job = |(name, _): &(String, Figures)| {
        let over =
            |f: fn(&Figures) -> f64| median(runs().filter(|r| r.0 == *name).map(|r| f(&r.1)).collect());
        let f = Figures {
            iops: over(|f| f.iops),
            mib_per_s: over(|f| f.mib_per_s),
            p50_us: over(|f| f.p50_us),
            p99_us: over(|f| f.p99_us),
            cpu_us_per_op: over(|f| f.cpu_us_per_op),
            client_us_per_op: over(|f| f.client_us_per_op),
        };
        (name.clone(), f)
    };
    runs().filter(|(name, _)| seen.insert(name)).map(of_job).collect()
}

/// A job's figures with stock's library, and with ours.
fn of_libraries(jobs: &[(String, Figures)], job: &str) -> Option<(Figures, Figures)> {
    let find = |end| jobs.iter().find(|(n, _)| n.strip_suffix(end) == Some(job)).map(|(_, f)| *f);
    find(STOCKS).zip(find(OURS))
}

/// MiB/s that the clusters' disk takes from three plain writers. Each syncs after four writes of 4 MiB, as
/// an OSD must at queue depth 4.
fn disk_alone(seconds: u64) -> anyhow::Result<f64> {
    let job = format!(
        "--name=bench-disk --directory=target --numjobs=3 --unlink=1 --size=256m --overwrite=1 --rw=write --bs=4m --direct=1 \
         --fdatasync=4 --group_reporting --time_based --ramp_time=2 --runtime={seconds} --minimal"
    );
    let said = said_by("fio", &job.split(' ').collect::<Vec<_>>());
    // (Field 48 of fio's terse form is the written KiB/s.)
    let kib = said.split(';').nth(47).and_then(|field| field.parse::<f64>().ok());
    Ok(kib.with_context(|| format!("fio said {said:?}"))? / 1024.0)
}

/// The two tables; and how many floors do not hold.
fn tables(stock: &[(String, Figures)], ours: &[(String, Figures)]) -> (String, usize) {
    let mut t = String::from(
        "| job | IOPS stock | IOPS loligo | times | p50 us stock | p50 us loligo | OSD CPU us/op stock | OSD CPU us/op loligo |\n|---|---|---|---|---|---|---|---|\n",
    );
    let is_of_clusters = |name: &str| !name.ends_with(OURS) && !name.ends_with(STOCKS);
    for ((name, s), (_, o)) in stock.iter().zip(ours).filter(|((name, _), _)| is_of_clusters(name)) {
        t += &format!(
            "| {name} | {:.0} | {:.0} | {:.2} | {:.0} | {:.0} | {:.0} | {:.0} |\n",
            s.iops,
            o.iops,
            o.iops / s.iops,
            s.p50_us,
            o.p50_us,
            s.cpu_us_per_op,
            o.cpu_us_per_op
        );
    }
    t += "\n| floor | wanted | measured | |\n|---|---|---|---|\n";
    let mut missed = 0;
    for (job, of, wanted) in FLOORS {
        let find = |all: &[(String, Figures)]| all.iter().find(|(n, _)| n == job).map(|(_, f)| *f);
        let (Some(s), Some(o)) = (find(stock), find(ours)) else { continue };
        let got = ratio(*of, o, s);
        let what = of.text();
        let holds = got >= *wanted;
        missed += usize::from(!holds);
        t += &format!(
            "| {job}: {what} | {wanted} | {got:.2} | {} |\n",
            if holds { "holds" } else { "**missed**" }
        );
    }
    (t, missed)
}

/// Our library beside stock's, on one cluster.
fn libraries(cluster: &str, jobs: &[(String, Figures)]) -> String {
    let mut t = format!(
        "\n| job on {cluster} | IOPS librbd | IOPS ours | times | p50 us librbd | p50 us ours | client CPU us/op librbd | client CPU us/op ours | OSD CPU us/op with ours |\n|---|---|---|---|---|---|---|---|---|\n"
    );
    for name in jobs.iter().filter_map(|(name, _)| name.strip_suffix(OURS)) {
        let Some((s, o)) = of_libraries(jobs, name) else { continue };
        t += &format!(
            "| {name} | {:.0} | {:.0} | {:.2} | {:.0} | {:.0} | {:.0} | {:.0} | {:.0} |\n",
            s.iops,
            o.iops,
            o.iops / s.iops,
            s.p50_us,
            o.p50_us,
            s.client_us_per_op,
            o.client_us_per_op,
            o.cpu_us_per_op
        );
    }
    t
}

/// Which goals of our library hold.
fn goals(jobs: &[(String, Figures)]) -> String {
    let mut t =
        String::from("\n| goal of our library on loligo | wanted | measured | |\n|---|---|---|---|\n");
    for (job, of, wanted) in GOALS {
        let Some((s, o)) = of_libraries(jobs, job) else { continue };
        let got = ratio(*of, o, s);
        let verdict = if got >= *wanted { "holds" } else { "**missed**" };
        t += &format!("| {job}: {} | {wanted} | {got:.2} | {verdict} |\n", of.text());
    }
    t
}

/// The task.
pub fn task(args: &[String]) -> anyhow::Result<()> {
    let mut args = args.to_vec();
    if util::take_flag(&mut args, "--cloud") {
        return crate::bench_cloud::task(args);
    }
    let usage = "usage: cargo xtask bench [--seconds N] [--rounds N] [--only stock|loligo]";
    let seconds: u64 =
        util::take_value(&mut args, "--seconds")?.map_or(Ok(10), |s| s.parse()).context(usage)?;
    let rounds: usize =
        util::take_value(&mut args, "--rounds")?.map_or(Ok(2), |s| s.parse()).context(usage)?;
    let only = util::take_value(&mut args, "--only")?;
    ensure!(args.is_empty() && rounds > 0 && seconds > 0, usage);
    packages::ensure(packages::CLIENTS)?;
    packages::ensure(packages::STOCK)?;
    let kinds: Vec<Kind> = [Kind::Stock, Kind::Loligo]
        .into_iter()
        .filter(|k| only.as_deref().is_none_or(|o| o == k.name()))
        .collect();
    ensure!(!kinds.is_empty(), usage);
    let mut all: [Vec<Round>; 2] = [Vec::new(), Vec::new()];
    let mut disk = Vec::new();
    for round in 1..=rounds {
        for kind in &kinds {
            util::progress(&format!("round {round} of {rounds}: {}", kind.name()));
            let done = one_round(*kind, seconds)?;
            for (name, f) in &done.0 {
                println!(
                    "{:<7} {name:<22} {:>8.0} IOPS {:>7.1} MiB/s  p50 {:>7.0} us  p99 {:>8.0} us  CPU of OSDs {:>6.0}, of the client {:>5.0} us/op",
                    kind.name(),
                    f.iops,
                    f.mib_per_s,
                    f.p50_us,
                    f.p99_us,
                    f.cpu_us_per_op,
                    f.client_us_per_op
                );
            }
            all[usize::from(*kind == Kind::Loligo)].push(done);
            disk.push(disk_alone(seconds)?);
        }
    }
    if only.is_some() {
        return Ok(());
    }
    let [stock, ours] = &all;
    let (of_stock, of_ours) = (medians(stock), medians(ours));
    let (mut table, missed) = tables(&of_stock, &of_ours);
    table += &libraries("loligo", &of_ours);
    table += &goals(&of_ours);
    table += &libraries("stock Ceph", &of_stock);
    let disk = median(disk);
    table += &format!(
        "\nWithout a cluster, three writers that sync put {disk:.0} MiB/s on the disk: three copies of {:.0} writes of 4 MiB a second.\n",
        disk / 12.0
    );
    let rss = |r: &[Round]| r.iter().map(|(_, b)| *b).max().unwrap_or(0) >> 20;
    let text = format!(
        "Measured {} at commit {}: {}. Stock: {}. {rounds} rounds of {seconds} s per job.\n\n{table}\nMemory of the largest OSD after the run: stock {} MiB, loligo {} MiB.\n",
        said_by("date", &["-u", "+%Y-%m-%d %H:%M UTC"]),
        said_by("git", &["rev-parse", "--short", "HEAD"]),
        machine(),
        said_by("ceph-osd", &["--version"]).split(' ').take(3).collect::<Vec<_>>().join(" "),
        rss(stock),
        rss(ours)
    );
    println!("\n{text}");
    let page = fs::read_to_string(DOC).unwrap_or_else(|_| "# Performance\n".to_owned());
    fs::write(DOC, into_page(&page, "bench", &text))?;
    ensure!(missed == 0, "{missed} of {} floors do not hold (see {DOC})", FLOORS.len());
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn figures(iops: f64, p50_us: f64, cpu_us_per_op: f64) -> Figures {
        Figures { iops, mib_per_s: 1.0, p50_us, p99_us: 1.0, cpu_us_per_op, client_us_per_op: 1.0 }
    }

    #[test]
    fn the_loads_lines_are_read() {
        let jobs = parse("randwrite-4k-q1 458.0 1.8 2056.0 9000.0 2279.0 60.5\n").unwrap();
        assert_eq!(jobs[0].0, "randwrite-4k-q1");
        assert_eq!(jobs[0].1.cpu_us_per_op, 2279.0);
        assert!(parse("randwrite-4k-q1 nothing\n").is_err());
    }

    #[test]
    fn ratios_say_how_many_times_better_we_are_and_floors_compare_with_them() {
        let (stock, ours) = (figures(100.0, 50.0, 600.0), figures(400.0, 25.0, 100.0));
        assert_eq!(ratio(Of::Iops, ours, stock), 4.0);
        assert_eq!(ratio(Of::CpuPerOp, ours, stock), 6.0);
        assert_eq!(ratio(Of::Latency, ours, stock), 2.0);
        let job = |f| vec![("randwrite-4k-q32".to_owned(), f)];
        assert_eq!(tables(&job(stock), &job(ours)).1, 0);
        assert_eq!(tables(&job(stock), &job(figures(399.0, 25.0, 101.0))).1, 2);
    }

    #[test]
    fn libraries_are_compared_job_by_job() {
        let jobs = [
            ("a+stock".to_owned(), figures(100.0, 9.0, 1.0)),
            ("a+ours".to_owned(), figures(250.0, 5.0, 1.0)),
        ];
        assert!(libraries("x", &jobs).ends_with("| a | 100 | 250 | 2.50 | 9 | 5 | 1 | 1 | 1 |\n"));
    }

    #[test]
    fn goals_compare_the_libraries_on_one_cluster() {
        let name = "seqread-4m-q4";
        let jobs = [
            (format!("{name}{STOCKS}"), figures(100.0, 9.0, 1.0)),
            (format!("{name}{OURS}"), figures(125.0, 5.0, 1.0)),
        ];
        assert!(goals(&jobs).ends_with("| 1.3 | 1.25 | **missed** |\n"));
    }

    #[test]
    fn the_median_is_the_middle() {
        assert_eq!(median(vec![3.0, 1.0, 2.0]), 2.0);
        assert_eq!(median(vec![4.0, 1.0]), 2.5);
        let run = |name: &str, iops| (name.to_owned(), figures(iops, 1.0, 1.0));
        let rounds = [(vec![run("b", 1.0), run("a", 7.0), run("b", 9.0)], 0), (vec![run("b", 2.0)], 0)];
        assert_eq!(medians(&rounds), [run("b", 2.0), run("a", 7.0)]);
    }
}
