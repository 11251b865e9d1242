//! `cargo xtask bench --fs`: stock's MDS and ours hold a file system each, on one cluster, under the load of
//! `tests/bench/fs_load.c`.
//!
//! A shared machine drifts within a minute. So each job runs on the two in turn, and a figure is the median
//! of the ratios of neighbouring runs.

use super::runs::Lines;
use super::verdict::{self, Bound, Check};
use crate::build::Profile;
use crate::cluster::{Cluster, Kind};
use crate::page::ROUNDS;
use crate::util::median;
use crate::{packages, page, procfs, util};
use anyhow::{Context, ensure};
use std::fs;
use std::path::PathBuf;
use std::process::Stdio;
use std::thread::sleep;
use std::time::{Duration, Instant};

const USAGE: &str =
    "usage: cargo xtask bench --fs [--files N] [--inodes N] [--rounds N] [--only stock|loligo]";
const OPERATIONS: [&str; 5] = ["create", "stat", "readdir", "rename", "unlink"];
const MOUNTS: u64 = 4;
/// Of each step.
const LIMIT: Duration = Duration::from_secs(1800);
/// So large that neither MDS drops an inode.
const CACHE_BYTES: u64 = 16 << 30;
/// The OSD's space for each file of a tree.
const OSD_BYTES_PER_INODE: u64 = 5 << 10;

#[derive(Clone, Copy, Debug)]
struct Sizes {
    /// The files of each job but the listings.
    files: u64,
    /// The files of the tree.
    inodes: u64,
    /// The runs of each job.
    rounds: u64,
}

/// One run of a job: operations a second, and the MDS's microseconds of CPU for each.
type Sample = [f64; 2];
const RATE: usize = 0;
const CPU: usize = 1;

/// What was measured of one MDS.
#[derive(Debug, Default)]
struct Figures {
    jobs: Lines,
    /// A number of cached inodes, and the resident bytes for each.
    memory: Vec<(u64, f64)>,
}

/// A running MDS. It is killed when this is dropped.
struct Mds<'a> {
    cluster: &'a Cluster,
    /// Of the daemon, and of its file system.
    name: &'static str,
    process: util::KillOnDrop,
}

fn build_load(cluster: &Cluster) -> anyhow::Result<()> {
    let program = cluster.dir.join("fs_load").to_string_lossy().into_owned();
    let source = "tests/bench/fs_load.c";
    util::run("gcc", &["-O2", "-Wall", "-Werror", "-pthread", "-o", &program, source, "-lcephfs"])
}

/// Makes a file system with the tree, and leaves it without an MDS. Ours writes each tree, being faster.
fn make_file_system(cluster: &Cluster, name: &'static str, inodes: u64) -> anyhow::Result<()> {
    for pool in ["meta", "data"] {
        cluster.ceph(&format!("osd pool create {name}-{pool} 16"))?;
    }

    cluster.ceph(&format!("fs new {name} {name}-meta {name}-data"))?;
    let mut key = cluster.command(&cluster.loligo.to_string_lossy());
    key.args(["ceph", "auth", "get-or-create", &format!("mds.{name}")]);
    key.args(["mon", "profile mds", "mgr", "profile mds", "osd", "allow rwx", "mds", "allow *"]);
    key.arg("-o").arg(mds_file(cluster, name, "keyring"));
    cluster.logged(key, "setup.log", LIMIT)?;

    let mds = Mds::start(cluster, Kind::Loligo, name)?;
    for (dir, files) in tree_parts(inodes) {
        mds.load("mknod", dir, "private", files)?;
    }

    mds.settle()?;
    drop(mds);
    cluster.ceph(&format!("mds fail {name}"))
}

fn mds_file(cluster: &Cluster, name: &str, extension: &str) -> PathBuf {
    cluster.dir.join(format!("mds.{name}.{extension}"))
}

impl<'a> Mds<'a> {
    /// Starts a daemon with an empty cache, and waits until it is active. Only the file system `name` may
    /// lack an MDS.
    fn start(cluster: &'a Cluster, kind: Kind, name: &'static str) -> anyhow::Result<Mds<'a>> {
        let mut command = match kind {
            Kind::Stock => cluster.command("ceph-mds"),
            Kind::Loligo => cluster.command(&cluster.loligo.to_string_lossy()),
        };
        command.args((kind == Kind::Loligo).then_some("mds")).args(["--foreground", "--id", name]);
        for (flag, file) in [("--keyring", "keyring"), ("--log-file", "log"), ("--admin-socket", "asok")] {
            command.arg(flag).arg(mds_file(cluster, name, file));
        }

        command.args(["--mds-cache-memory-limit", &CACHE_BYTES.to_string()]);
        let errors = mds_file(cluster, name, "err");
        command.stdout(Stdio::null()).stderr(fs::File::create(&errors)?);

        let mut mds = Mds { cluster, name, process: util::KillOnDrop(command.spawn()?) };
        let deadline = Instant::now() + LIMIT;
        while !cluster.query(&["fs", "get", name])?.to_string().contains("\"up:active\"") {
            let is_starting = mds.process.0.try_wait()?.is_none() && Instant::now() < deadline;
            ensure!(is_starting, "the MDS is not active:\n{}", util::tail(&errors, 10));
        }

        mds.settle()?;
        Ok(mds)
    }

    /// CPU time of all its threads.
    fn cpu(&self) -> anyhow::Result<Duration> {
        let mut nanos = 0;
        for thread in fs::read_dir(format!("/proc/{}/task", self.process.0.id()))? {
            let text = fs::read_to_string(thread?.path().join("schedstat"))?;
            nanos += text.split(' ').next().unwrap_or_default().parse::<u64>()?;
        }
        Ok(Duration::from_nanos(nanos))
    }

    fn resident_bytes(&self) -> anyhow::Result<f64> {
        Ok(procfs::rss_bytes(self.process.0.id()).context("the MDS has ended")? as f64)
    }

    /// Lets it do the work that it has deferred: directories, backtraces and purges.
    fn settle(&self) -> anyhow::Result<()> {
        const WINDOW: Duration = Duration::from_millis(250);
        let mut flush = self.cluster.command("ceph");
        flush.arg("--admin-daemon").arg(mds_file(self.cluster, self.name, "asok")).args(["flush", "journal"]);
        self.cluster.logged(flush, "flush.log", LIMIT)?;

        let deadline = Instant::now() + LIMIT;
        loop {
            let before = self.cpu()?;
            sleep(WINDOW);
            if self.cpu()?.saturating_sub(before) < WINDOW / 100 {
                return Ok(());
            }
            ensure!(Instant::now() < deadline, "the MDS does not become idle");
        }
    }

    /// Runs the load, and returns its operations and seconds.
    fn load(&self, operation: &str, dir: &str, sharing: &str, files: u64) -> anyhow::Result<(f64, f64)> {
        let mut load = self.cluster.command(&self.cluster.dir.join("fs_load").to_string_lossy());
        load.args([self.name, operation, dir, sharing, &files.to_string(), &MOUNTS.to_string()]);

        let text = self.cluster.output(load, LIMIT)?;
        let (operations, seconds) = text.trim().split_once(' ').context("the load printed no figures")?;
        Ok((operations.parse()?, seconds.parse()?))
    }

    /// Runs a job once.
    fn sample(&self, operation: &str, sharing: &str, sizes: Sizes) -> anyhow::Result<Sample> {
        // A listing of `files` names would be over in milliseconds, and would measure the mounts.
        let (tenth, listed) = tree_parts(sizes.inodes)[0];
        let (dir, files) = match (operation, sharing) {
            ("readdir", "private") => (tenth.to_owned(), listed),
            ("readdir", _) => (tenth.to_owned(), listed / MOUNTS),
            _ => (format!("/{sharing}"), sizes.files),
        };

        let before = self.cpu()?;
        let (operations, seconds) = self.load(operation, &dir, sharing, files)?;
        self.settle()?;
        let cpu_us_per_op = self.cpu()?.saturating_sub(before).as_secs_f64() * 1e6 / operations;
        Ok([operations / seconds, cpu_us_per_op])
    }
}

/// An MDS, with what was measured of it so far.
type Side<'a> = (Mds<'a>, Figures);

/// Runs each job on daemons that have `cached` inodes of the tree.
fn measure_jobs(sides: &mut [Side<'_>], sizes: Sizes, cached: u64) -> anyhow::Result<()> {
    for round in 0..sizes.rounds as usize {
        for (sharing, operation) in ["private", "shared"].iter().flat_map(|s| OPERATIONS.map(|o| (s, o))) {
            let name = format!("{cached}: {operation}, {sharing}");
            for turn in 0..sides.len() {
                let (mds, Figures { jobs, .. }) = &mut sides[(round + turn) % sides.len()];
                let sample = mds.sample(operation, sharing, sizes)?;
                let [per_second, cpu_us_per_op] = sample;
                println!("{:<8} {name:<27} {per_second:>8.0} a second, {cpu_us_per_op:>7.1} us", mds.name);
                jobs.0.push((name.clone(), sample.into()));
            }
        }
    }

    Ok(())
}

/// The tree whose inodes are cached has two parts, so that all is measured at a tenth and at all of it.
fn tree_parts(inodes: u64) -> [(&'static str, u64); 2] {
    [("/tenth", inodes / 10), ("/rest", inodes - inodes / 10)]
}

fn measure(cluster: &Cluster, kinds: &[Kind], sizes: Sizes) -> anyhow::Result<Vec<Figures>> {
    build_load(cluster)?;

    // The OSD notices that its file has grown.
    let block = fs::File::options().write(true).open(cluster.dir.join("osd/ceph-0/block"))?;
    block.set_len(block.metadata()?.len() + kinds.len() as u64 * sizes.inodes * OSD_BYTES_PER_INODE)?;

    let mut sides = Vec::new();
    let mut empty_bytes = Vec::new();
    for kind in kinds {
        make_file_system(cluster, kind.name(), sizes.inodes)?;
        let mds = Mds::start(cluster, *kind, kind.name())?;
        empty_bytes.push(mds.resident_bytes()?);
        sides.push((mds, Figures::default()));
    }

    let mut cached = 0;
    for (dir, files) in tree_parts(sizes.inodes) {
        cached += files;
        for ((mds, figures), empty) in sides.iter_mut().zip(&empty_bytes) {
            mds.load("readdir", dir, "private", files)?;
            let bytes = (mds.resident_bytes()? - empty) / cached as f64;
            println!("{:<8} {cached} inodes, {bytes:.0} bytes for each", mds.name);
            figures.memory.push((cached, bytes));
            mds.settle()?;
        }
        measure_jobs(&mut sides, sizes, cached)?;
    }

    Ok(sides.into_iter().map(|(_, figures)| figures).collect())
}

/// The comparison in Markdown, and its aims.
fn compare(stock: &Figures, ours: &Figures) -> String {
    let mut text = String::from(
        "| cached inodes: job | stock, a second | loligo, a second | times | stock's MDS, CPU us/op | ours | times less |\n\
         |---|---|---|---|---|---|---|\n",
    );

    let times_faster = |job| median(ours.jobs.ratios(&stock.jobs, job, RATE));
    let times_cheaper = |job| median(stock.jobs.ratios(&ours.jobs, job, CPU));
    for job in stock.jobs.names() {
        let [stock_rate, stock_cpu] = stock.jobs.of(job);
        let [rate, cpu] = ours.jobs.of(job);
        text += &format!("| {job} | {stock_rate:.0} | {rate:.0} | {:.2} |", times_faster(job));
        text += &format!(" {stock_cpu:.1} | {cpu:.1} | {:.1} |\n", times_cheaper(job));
    }

    let rate = stock.jobs.names().map(times_faster).min_by(f64::total_cmp);
    let cpu = stock.jobs.names().map(times_cheaper).min_by(f64::total_cmp);
    let mut checks = vec![
        Check::new("the worst job's rate, times stock's", rate, Bound::AtLeast(1.0)),
        Check::new("the worst job's CPU, times less", cpu, Bound::AtLeast(10.0)),
    ];
    text += "\n| cached inodes | stock, bytes for each | loligo |\n|---|---|---|\n";

    for ((inodes, s), (_, o)) in stock.memory.iter().zip(&ours.memory) {
        text += &format!("| {inodes} | {s:.0} | {o:.0} |\n");
        checks.push(Check::new(format!("memory at {inodes} inodes, times less"), s / o, Bound::AtLeast(2.0)));
    }

    let bytes = ours.memory.last().map(|(_, bytes)| *bytes);
    checks.push(Check::new("bytes for a cached inode", bytes, Bound::AtMost(500.0)));
    text + &verdict::table(&checks)
}

pub fn task(mut args: Vec<String>) -> anyhow::Result<()> {
    let mut count = |flag, default, step: u64| -> anyhow::Result<u64> {
        let count = util::take_number(&mut args, flag)?.unwrap_or(default);
        ensure!(count > 0 && count % step == 0, "{flag} must be a multiple of {step}");
        Ok(count)
    };

    let files = count("--files", 6000, MOUNTS)?;
    let rounds = count("--rounds", ROUNDS as u64, 1)?;
    let sizes = Sizes { files, rounds, inodes: count("--inodes", 1_000_000, 10 * MOUNTS * MOUNTS)? };
    let kinds = Kind::take_only(&mut args)?;
    ensure!(args.is_empty(), USAGE);
    packages::ensure(&[packages::CLIENTS, packages::FILE_SYSTEM, packages::FILE_SYSTEM_LOAD].concat())?;
    let profile = Profile::Dist.unless_chosen()?;

    // One OSD, so that replication takes no processor from the MDS.
    let mut cluster = Cluster::fresh_of(Kind::Loligo, profile.loligo()?, "bench", 1)?;
    let all = measure(&cluster, &kinds, sizes).inspect_err(|_| cluster.keep())?;
    let [stock, ours] = &all[..] else { return Ok(()) };

    let conditions = page::conditions("", profile, &format!("--files {files} --rounds {rounds}"));
    page::publish("bench --fs", &(conditions + &compare(stock, ours)), rounds as usize)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn figures(jobs: &str, bytes: f64) -> Figures {
        Figures { jobs: Lines::parse(jobs, 2).unwrap(), memory: vec![(1000, bytes)] }
    }

    #[test]
    fn a_run_is_compared_with_its_neighbour() {
        let stock = Lines::parse("stat 1 100\nstat 1 200\nstat 1 400", 2).unwrap();
        let ours = Lines::parse("stat 1 25\nstat 1 200\nstat 1 100", 2).unwrap();
        assert_eq!(median(stock.ratios(&ours, "stat", CPU)), 4.0);
    }

    #[test]
    fn the_worst_job_decides() {
        let stock = figures("create 100 300\nstat 100 300", 3000.0);
        let text = compare(&stock, &figures("create 400 20\nstat 99 150", 1500.0));

        assert!(
            text.contains("| the worst job's rate, times stock's | 1 | 0.99 | aim not reached |"),
            "{text}"
        );
        assert!(text.contains("| the worst job's CPU, times less | 10 | 2.00 | aim not reached |"), "{text}");
        assert!(text.contains("| memory at 1000 inodes, times less | 2 | 2.00 | holds |"), "{text}");
    }
}
