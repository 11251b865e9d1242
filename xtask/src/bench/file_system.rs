//! `cargo xtask bench --fs`: stock's MDS and ours hold the rank of one file system in turn, under the load of
//! `tests/bench/fs_load.c`.

use super::verdict::{self, Bound, Check};
use crate::build::Profile;
use crate::cluster::{Cluster, Kind};
use crate::page::{DOC, into_page, machine};
use crate::{packages, util};
use anyhow::{Context, ensure};
use std::fs;
use std::process::{Child, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

const USAGE: &str = "usage: cargo xtask bench --fs [--files N] [--inodes N] [--only stock|loligo]";
const OPERATIONS: [&str; 5] = ["create", "stat", "readdir", "rename", "unlink"];
const MOUNTS: u64 = 4;
/// Of each step.
const LIMIT: Duration = Duration::from_secs(1800);
/// So large that neither MDS drops an inode.
const CACHE_BYTES: u64 = 16 << 30;

#[derive(Clone, Copy, Debug)]
struct Sizes {
    /// The files of each job but the listings.
    files: u64,
    /// The files of the tree.
    inodes: u64,
}

#[derive(Debug)]
struct Job {
    name: String,
    per_second: f64,
    cpu_us_per_op: f64,
}

/// What was measured of one MDS.
#[derive(Debug, Default)]
struct Figures {
    jobs: Vec<Job>,
    /// A number of cached inodes, and the resident bytes for each.
    memory: Vec<(u64, f64)>,
}

/// A running MDS. It is killed when this is dropped.
struct Mds<'a> {
    cluster: &'a Cluster,
    process: Child,
}

fn ceph(cluster: &Cluster, line: &str) -> anyhow::Result<()> {
    let args: Vec<&str> = std::iter::once("ceph").chain(line.split(' ')).collect();
    cluster.quiet(&cluster.loligo.to_string_lossy(), &args)
}

fn make_file_system(cluster: &Cluster) -> anyhow::Result<()> {
    let program = cluster.dir.join("fs_load").to_string_lossy().into_owned();
    let source = "tests/bench/fs_load.c";
    util::run("gcc", &["-O2", "-Wall", "-Werror", "-pthread", "-o", &program, source, "-lcephfs"])?;
    for line in ["osd pool create meta 16", "osd pool create data 16", "fs new bench meta data"] {
        ceph(cluster, line)?;
    }
    let mut key = cluster.command(&cluster.loligo.to_string_lossy());
    key.args(["ceph", "auth", "get-or-create", "mds.a", "mon", "profile mds", "mgr", "profile mds"]);
    key.args(["osd", "allow rwx", "mds", "allow *", "-o"]).arg(cluster.dir.join("mds.keyring"));
    cluster.logged(key, "setup.log", LIMIT)
}

impl<'a> Mds<'a> {
    /// Starts a daemon with an empty cache, and waits until it is active.
    fn start(cluster: &'a Cluster, kind: Kind) -> anyhow::Result<Mds<'a>> {
        ceph(cluster, "mds fail a")?;
        let mut command = match kind {
            Kind::Stock => cluster.command("ceph-mds"),
            Kind::Loligo => cluster.command(&cluster.loligo.to_string_lossy()),
        };
        command.args((kind == Kind::Loligo).then_some("mds")).args(["--foreground", "--id", "a"]);
        for (flag, file) in [("--keyring", "keyring"), ("--log-file", "log"), ("--admin-socket", "asok")] {
            command.arg(flag).arg(cluster.dir.join(format!("mds.{file}")));
        }
        command.args(["--mds-cache-memory-limit", &CACHE_BYTES.to_string()]);
        command.stdout(Stdio::null()).stderr(fs::File::create(cluster.dir.join("mds.err"))?);
        let mut mds = Mds { cluster, process: command.spawn()? };
        let deadline = Instant::now() + LIMIT;
        while !cluster.ask(&["mds", "stat"])?.to_string().contains("\"up:active\"") {
            let is_starting = mds.process.try_wait()?.is_none() && Instant::now() < deadline;
            ensure!(is_starting, "the MDS is not active:\n{}", util::tail(&cluster.dir.join("mds.err"), 10));
        }
        mds.settle()?;
        Ok(mds)
    }

    /// CPU time of all its threads.
    fn cpu(&self) -> anyhow::Result<Duration> {
        let mut nanos = 0;
        for thread in fs::read_dir(format!("/proc/{}/task", self.process.id()))? {
            let text = fs::read_to_string(thread?.path().join("schedstat"))?;
            nanos += text.split(' ').next().unwrap_or_default().parse::<u64>()?;
        }
        Ok(Duration::from_nanos(nanos))
    }

    fn resident_bytes(&self) -> anyhow::Result<f64> {
        Ok(util::rss_bytes(self.process.id()).context("the MDS has ended")? as f64)
    }

    /// Lets it do the work that it has deferred: directories, backtraces and purges.
    fn settle(&self) -> anyhow::Result<()> {
        const WINDOW: Duration = Duration::from_millis(250);
        let mut flush = self.cluster.command("ceph");
        flush.arg("--admin-daemon").arg(self.cluster.dir.join("mds.asok")).args(["flush", "journal"]);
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
        let (out, err) = (self.cluster.dir.join("load.out"), self.cluster.dir.join("load.err"));
        let mut load = self.cluster.command(&self.cluster.dir.join("fs_load").to_string_lossy());
        load.args([operation, dir, sharing, &files.to_string(), &MOUNTS.to_string()]);
        load.stdout(fs::File::create(&out)?).stderr(fs::File::create(&err)?);
        util::run_limited(&mut load, LIMIT).with_context(|| util::tail(&err, 10))?;
        let text = fs::read_to_string(&out)?;
        let (operations, seconds) = text.trim().split_once(' ').context("the load printed no figures")?;
        Ok((operations.parse()?, seconds.parse()?))
    }
}

impl Drop for Mds<'_> {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Runs each job once, on a daemon that has `cached` inodes of the tree.
fn measure_jobs(mds: &Mds<'_>, kind: Kind, sizes: Sizes, cached: u64) -> anyhow::Result<Vec<Job>> {
    let mut jobs = Vec::new();
    for sharing in ["private", "shared"] {
        for operation in OPERATIONS {
            // A listing of `files` names would be over in milliseconds, and would measure the mounts.
            let (tenth, listed) = tree_parts(sizes.inodes)[0];
            let (dir, files) = match (operation, sharing) {
                ("readdir", "private") => (tenth.to_owned(), listed),
                ("readdir", _) => (tenth.to_owned(), listed / MOUNTS),
                _ => (format!("/{}-{sharing}", kind.name()), sizes.files),
            };
            let before = mds.cpu()?;
            let (operations, seconds) = mds.load(operation, &dir, sharing, files)?;
            mds.settle()?;
            let cpu_us_per_op = mds.cpu()?.saturating_sub(before).as_secs_f64() * 1e6 / operations;
            let (name, per_second) = (format!("{cached}: {operation}, {sharing}"), operations / seconds);
            println!("{:<8} {name:<27} {per_second:>8.0} a second, {cpu_us_per_op:>7.1} us", kind.name());
            jobs.push(Job { name, per_second, cpu_us_per_op });
        }
    }
    Ok(jobs)
}

/// The tree whose inodes are cached has two parts, so that all is measured at a tenth and at all of it.
fn tree_parts(inodes: u64) -> [(&'static str, u64); 2] {
    [("/tenth", inodes / 10), ("/rest", inodes - inodes / 10)]
}

fn make_tree(cluster: &Cluster, kind: Kind, inodes: u64) -> anyhow::Result<()> {
    let mds = Mds::start(cluster, kind)?;
    for (dir, files) in tree_parts(inodes) {
        mds.load("mknod", dir, "private", files)?;
    }
    mds.settle()
}

fn measure_mds(cluster: &Cluster, kind: Kind, sizes: Sizes) -> anyhow::Result<Figures> {
    let mds = Mds::start(cluster, kind)?;
    let (empty, mut cached, mut figures) = (mds.resident_bytes()?, 0, Figures::default());
    for (dir, files) in tree_parts(sizes.inodes) {
        mds.load("readdir", dir, "private", files)?;
        cached += files;
        let bytes = (mds.resident_bytes()? - empty) / cached as f64;
        println!("{:<8} {cached} inodes, {bytes:.0} bytes for each", kind.name());
        figures.memory.push((cached, bytes));
        mds.settle()?;
        figures.jobs.extend(measure_jobs(&mds, kind, sizes, cached)?);
    }
    Ok(figures)
}

/// The comparison in Markdown, and its floors and aims.
fn compare(stock: &Figures, ours: &Figures) -> (String, Vec<Check>) {
    let mut text = String::from(
        "| cached inodes: job | stock, a second | loligo, a second | times | stock's MDS, CPU us/op | ours | times less |\n\
         |---|---|---|---|---|---|---|\n",
    );
    let jobs = || stock.jobs.iter().zip(&ours.jobs);
    for (s, o) in jobs() {
        text += &format!(
            "| {} | {:.0} | {:.0} | {:.2} | {:.1} | {:.1} | {:.1} |\n",
            s.name,
            s.per_second,
            o.per_second,
            o.per_second / s.per_second,
            s.cpu_us_per_op,
            o.cpu_us_per_op,
            s.cpu_us_per_op / o.cpu_us_per_op
        );
    }
    let worst = |ratio: fn((&Job, &Job)) -> f64| jobs().map(ratio).min_by(f64::total_cmp);
    let check = |name: &str, measured, floor, aim| Check { name: name.to_owned(), measured, floor, aim };
    let rate = worst(|(s, o)| o.per_second / s.per_second);
    let cpu = worst(|(s, o)| s.cpu_us_per_op / o.cpu_us_per_op);
    let at_least = |bound| Some(Bound::AtLeast(bound));
    let mut checks = vec![
        check("the worst job's rate, times stock's", rate, at_least(1.0), None),
        check("the worst job's CPU, times less", cpu, at_least(3.0), at_least(10.0)),
    ];
    text += "\n| cached inodes | stock, bytes for each | loligo |\n|---|---|---|\n";
    for ((inodes, s), (_, o)) in stock.memory.iter().zip(&ours.memory) {
        text += &format!("| {inodes} | {s:.0} | {o:.0} |\n");
        checks.push(check(
            &format!("memory at {inodes} inodes, times less"),
            Some(s / o),
            at_least(2.0),
            None,
        ));
    }
    let bytes = ours.memory.last().map(|(_, bytes)| *bytes);
    checks.push(check("bytes for a cached inode", bytes, None, Some(Bound::AtMost(500.0))));
    (text + &verdict::table(&checks), checks)
}

fn measure(cluster: &Cluster, kinds: &[Kind], sizes: Sizes) -> anyhow::Result<Vec<Figures>> {
    make_file_system(cluster)?;
    make_tree(cluster, kinds[kinds.len() - 1], sizes.inodes)?;
    kinds.iter().map(|kind| measure_mds(cluster, *kind, sizes)).collect()
}

/// The task.
pub fn task(mut args: Vec<String>) -> anyhow::Result<()> {
    let mut count = |flag, default, step: u64| -> anyhow::Result<u64> {
        let count = util::take_value(&mut args, flag)?.map_or(Ok(default), |n| n.parse()).context(USAGE)?;
        ensure!(count > 0 && count % step == 0, "{flag} must be a multiple of {step}");
        Ok(count)
    };
    let files = count("--files", 6000, MOUNTS)?;
    let sizes = Sizes { files, inodes: count("--inodes", 1_000_000, 10 * MOUNTS * MOUNTS)? };
    let only = util::take_value(&mut args, "--only")?;
    let is_wanted = |kind: &Kind| only.as_deref().is_none_or(|name| name == kind.name());
    let kinds: Vec<Kind> = [Kind::Stock, Kind::Loligo].into_iter().filter(is_wanted).collect();
    ensure!(args.is_empty() && !kinds.is_empty(), USAGE);
    packages::ensure(&[packages::CLIENTS, packages::FILE_SYSTEM, packages::FILE_SYSTEM_LOAD].concat())?;
    let profile = Profile::Dist.unless_chosen()?;
    // One OSD, so that replication takes no processor from the MDS.
    let mut cluster = Cluster::fresh_of(Kind::Loligo, profile.loligo()?, "bench", 1)?;
    let all = measure(&cluster, &kinds, sizes).inspect_err(|_| cluster.keep())?;
    let [stock, ours] = &all[..] else { return Ok(()) };
    let (tables, checks) = compare(stock, ours);
    let (machine, build) = (machine(), profile.name());
    let text = format!("Measured on {machine}. loligo's `{build}` build, `--files {files}`.\n\n{tables}");
    println!("\n{text}");
    fs::write(DOC, into_page(&fs::read_to_string(DOC)?, "bench --fs", &text))?;
    verdict::ensure_floors(&checks)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn figures(jobs: [(f64, f64); 2], bytes: f64) -> Figures {
        let job = |(per_second, cpu_us_per_op)| Job { name: "stat".to_owned(), per_second, cpu_us_per_op };
        Figures { jobs: jobs.map(job).into(), memory: vec![(1000, bytes)] }
    }

    #[test]
    fn the_worst_job_decides() {
        let stock = figures([(100.0, 300.0), (100.0, 300.0)], 3000.0);
        let verdict = |ours| verdict::ensure_floors(&compare(&stock, &ours).1).map_err(|e| e.to_string());
        assert_eq!(verdict(figures([(400.0, 20.0), (100.0, 100.0)], 1500.0)), Ok(()));
        for (ours, missed) in [
            (figures([(400.0, 20.0), (99.0, 20.0)], 400.0), "the worst job's rate, times stock's"),
            (figures([(400.0, 101.0), (400.0, 20.0)], 400.0), "the worst job's CPU, times less"),
            (figures([(400.0, 20.0), (400.0, 20.0)], 1501.0), "memory at 1000 inodes, times less"),
        ] {
            assert_eq!(verdict(ours), Err(format!("floors are missed: {missed}")));
        }
    }
}
