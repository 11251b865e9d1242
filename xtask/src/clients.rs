//! `cargo xtask clients`: the scripts of `tests/clients`, stock programs against a fresh cluster.
//!
//! A script has a cluster for itself and its own time limit (`# limit-seconds: N` in it), and leaves nothing
//! behind. `--stock` runs the same scripts against stock Ceph, which tells whether a script is right. `--ci`
//! takes the short forms, on two clusters side by side.

use crate::cluster::{Cluster, Kind};
use crate::{client_lib, packages, util};
use anyhow::{Context, ensure};
use std::cmp::Reverse;
use std::collections::VecDeque;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

const LIMIT_SECONDS: u64 = 240;

/// Short and long forms: what the scripts read from the environment.
fn environment(short: bool) -> [(&'static str, &'static str); 3] {
    if short {
        [("SIZE_MIB", "64"), ("BENCH_SECONDS", "3"), ("PATIENCE", "6")]
    } else {
        [("SIZE_MIB", "512"), ("BENCH_SECONDS", "10"), ("PATIENCE", "1")]
    }
}

/// The scripts, or those whose name starts with one of `wanted`.
fn scripts(wanted: &[String]) -> anyhow::Result<Vec<PathBuf>> {
    let mut all: Vec<PathBuf> = fs::read_dir("tests/clients")?
        .flatten()
        .map(|e| e.path())
        .filter(|p| p.extension().is_some_and(|e| e == "sh") && p.file_name().is_some_and(|n| n != "lib.sh"))
        .collect();
    all.sort();
    for w in wanted {
        ensure!(
            all.iter().any(|p| name(p).starts_with(w.as_str())),
            "no script named {w:?} in tests/clients"
        );
    }
    all.retain(|p| wanted.is_empty() || wanted.iter().any(|w| name(p).starts_with(w.as_str())));
    Ok(all)
}

fn name(path: &Path) -> String {
    path.file_stem().map(|n| n.to_string_lossy().into_owned()).unwrap_or_default()
}

fn limit(path: &Path) -> anyhow::Result<Duration> {
    let text = fs::read_to_string(path)?;
    let given = text.lines().find_map(|l| l.strip_prefix("# limit-seconds: "));
    let seconds = match given {
        Some(s) => s.trim().parse().with_context(|| format!("{}: limit-seconds", path.display()))?,
        None => LIMIT_SECONDS,
    };
    Ok(Duration::from_secs(seconds))
}

/// True when the script's head has this line: `# loligo-only` for one that uses `loligo` itself,
/// `# needs-stock-daemons` for one that starts stock's, `# needs-stock-mds` for one that mounts file systems
/// of stock's MDS, `# needs-libvirt` for one that starts libvirt's daemon, `# needs-openstack` for one that
/// runs the command `openstack`, `# needs-client-lib` for one that loads our librados from `$CLIENT_LIB`,
/// `# leaves-another-cluster` for one behind which the others get a new one.
fn says(path: &Path, line: &str) -> anyhow::Result<bool> {
    Ok(fs::read_to_string(path)?.lines().any(|l| l == line))
}

/// Builds the examples that the scripts' heads name by `# needs-example: CRATE EXAMPLE`. Scripts find them in
/// the folder `$EXAMPLES`.
fn build_examples(scripts: &[PathBuf]) -> anyhow::Result<()> {
    let texts: Vec<String> = scripts.iter().map(fs::read_to_string).collect::<Result<_, _>>()?;
    let mut targets = Vec::new();
    for named in texts.iter().flat_map(|t| t.lines()).filter_map(|l| l.strip_prefix("# needs-example: ")) {
        let (package, name) = named.split_once(' ').with_context(|| format!("needs-example: {named}"))?;
        targets.extend(["--package", package, "--example", name]);
    }
    if targets.is_empty() { Ok(()) } else { util::build_release(&targets) }
}

/// Why a script failed, in one line, from what it wrote: the step that it was at, and what it said of the
/// failure. The daemons' logs that follow in its output would push it out of a short report.
fn reason(said: &str) -> String {
    const CHARS_MAX: usize = 800;
    let lines = || said.lines();
    // An exception of Python ends with a line such as `AssertionError: ...`.
    let is_failure =
        |l: &str| l.starts_with("FAILED: ") || l.split(':').next().is_some_and(|w| w.ends_with("Error"));
    let Some(at) = lines().position(is_failure) else {
        return lines().last().unwrap_or_default().chars().take(CHARS_MAX).collect();
    };
    let step = lines().take(at).filter(|l| l.starts_with("-- ")).last().unwrap_or("-- (the beginning)");
    let before = lines().take(at).last().filter(|l| *l != step).unwrap_or_default();
    let rest = lines().skip(at).take(6).collect::<Vec<_>>().join(" | ");
    [step, before, &rest]
        .into_iter()
        .filter(|l| !l.is_empty())
        .collect::<Vec<_>>()
        .join(": ")
        .chars()
        .take(CHARS_MAX)
        .collect()
}

/// Two clusters share the work: most scripts wait more than they compute.
const LANES: usize = 2;

/// Scripts that wait for their turn, and the names of those that failed.
struct Lanes {
    waiting: Mutex<VecDeque<PathBuf>>,
    failed: Mutex<Vec<String>>,
    short: bool,
    client_lib: Option<PathBuf>,
}

/// The task.
pub fn task(args: &[String]) -> anyhow::Result<()> {
    let mut args = args.to_vec();
    let kind = if util::take_flag(&mut args, "--stock") { Kind::Stock } else { Kind::Loligo };
    let short = util::take_flag(&mut args, "--ci");
    let mut scripts = scripts(&args)?;
    if kind == Kind::Stock {
        for script in &scripts {
            if says(script, "# loligo-only")? {
                println!("-      {:<16} uses loligo itself", name(script));
            }
        }
        scripts.retain(|s| !says(s, "# loligo-only").unwrap_or(false));
    }
    let any_says = |line: &str| scripts.iter().any(|s| says(s, line).unwrap_or(false));
    packages::ensure(packages::CLIENTS)?;
    if kind == Kind::Stock || any_says("# needs-stock-daemons") {
        packages::ensure(packages::STOCK)?;
    }
    if any_says("# needs-stock-mds") {
        packages::ensure(packages::FILE_SYSTEM)?;
    }
    if any_says("# needs-libvirt") {
        packages::ensure(packages::LIBVIRT)?;
    }
    if any_says("# needs-openstack") {
        packages::ensure(packages::OPENSTACK)?;
        // The cloud is ours, also on a stock cluster.
        util::build_loligo()?;
    }
    let client_lib = any_says("# needs-client-lib")
        .then(|| client_lib::build(client_lib::Profile::Release))
        .transpose()?;
    build_examples(&scripts)?;
    let count = scripts.len();
    if short {
        // The longest first, so that no lane ends much later than the other.
        scripts.sort_by_cached_key(|s| Reverse(limit(s).unwrap_or_default()));
    }
    let lanes = Lanes { waiting: Mutex::new(scripts.into()), failed: Mutex::default(), short, client_lib };
    let mut clusters = Vec::new();
    for lane in 0..if short { LANES.min(count) } else { 1 } {
        let place = if lane == 0 { "clients".to_owned() } else { format!("clients-{lane}") };
        let cluster = Cluster::fresh(kind, &place, 3)?;
        println!("{} is up after {:.1} s", kind.name(), cluster.up_time.as_secs_f64());
        clusters.push(cluster);
    }
    std::thread::scope(|s| {
        let running: Vec<_> = clusters.into_iter().map(|c| s.spawn(|| lanes.run(c))).collect();
        running.into_iter().try_for_each(|lane| match lane.join() {
            Ok(result) => result,
            Err(panic) => std::panic::resume_unwind(panic),
        })
    })?;
    let failed = lanes.failed.into_inner().unwrap_or_else(PoisonError::into_inner);
    ensure!(failed.is_empty(), "{} of {count} client scripts failed: {}", failed.len(), failed.join(" "));
    Ok(())
}

impl Lanes {
    /// Runs scripts on one cluster until none is left.
    fn run(&self, mut cluster: Cluster) -> anyhow::Result<()> {
        loop {
            let next = self.waiting.lock().unwrap_or_else(PoisonError::into_inner).pop_front();
            let Some(script) = next else { return Ok(()) };
            if !self.run_one(&mut cluster, &script)? {
                self.failed.lock().unwrap_or_else(PoisonError::into_inner).push(name(&script));
            } else if says(&script, "# leaves-another-cluster")? {
                let kind = cluster.kind;
                let place = cluster.dir.file_name().map(|n| n.to_string_lossy().into_owned());
                // (The old one ends before the new one takes its folder.)
                drop(cluster);
                cluster = Cluster::fresh(kind, &place.unwrap_or_default(), 3)?;
            }
        }
    }

    /// Runs one script. False when it failed, which was told then.
    fn run_one(&self, cluster: &mut Cluster, script: &Path) -> anyhow::Result<bool> {
        let name = name(script);
        util::progress(&name);
        let start = Instant::now();
        // In a folder of its own: fio and others drop files where they run.
        let place = cluster.dir.join("work");
        fs::create_dir_all(&place)?;
        let mut command = cluster.command("bash");
        command
            .arg(util::root().join(script))
            .current_dir(&place)
            .envs(environment(self.short))
            .envs(self.client_lib.as_ref().map(|folder| ("CLIENT_LIB", folder)))
            .env("TMPDIR", &place)
            .env("EXAMPLES", util::root().join("target/release/examples"))
            .env("RUN_DIR", cluster.dir.join("run"))
            .env("LOLIGO", util::root().join("target/release/loligo"));
        // (Two clusters on the same processors are slower.)
        let limit = limit(script)? * if self.short { 2 } else { 1 };
        let mut result = cluster.logged(command, &format!("{name}.log"), limit);
        let _ = fs::remove_dir_all(&place);
        let dead = cluster.dead();
        if result.is_ok() && !dead.is_empty() {
            result = Err(anyhow::anyhow!("{} died meanwhile", dead.join(" ")));
        }
        let seconds = start.elapsed().as_secs_f64();
        let Err(e) = result else {
            println!("ok     {name:<16} {seconds:6.1} s");
            return Ok(true);
        };
        let said = fs::read_to_string(cluster.dir.join(format!("{name}.log"))).unwrap_or_default();
        println!("FAILED {name:<16} {seconds:6.1} s {}\n{e:#}\n{}", reason(&said), cluster.log_tails(15));
        cluster.keep();
        if !dead.is_empty() {
            cluster.start_dead()?;
        }
        Ok(false)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_is_told_in_one_line() {
        let said = "-- one\n-- two\nsh: no such file\nFAILED: 'a' is not 'b'\n==> log <==\nx\nFAILED: /n.sh (exit 1)\n";
        assert!(
            reason("-- one\nsame(a)\nAssertionError: b\nx\nFAILED: c").starts_with("-- one: same(a): Assert")
        );
        assert!(reason(said).starts_with("-- two: sh: no such file: FAILED: 'a' is not 'b' | ==> log"));
        assert_eq!(reason("-- one\nkilled"), "killed");
        assert_eq!(reason(""), "");
    }
}
