//! Runs jobs side by side, in the order of a [`Schedule`]. Each writes to `target/test/<job>.log`.

use super::jobs::Job;
use super::schedule::{Capacity, Schedule, Step};
use super::supervise;
use crate::{procfs, util};
use anyhow::Context;
use std::collections::BTreeMap;
use std::fs;
use std::io::IsTerminal;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

/// Runs in a job's new namespaces. The names of network namespaces are files, which other jobs would see.
const ISOLATE: &str = r#"ip link set lo up; mkdir -p /run/netns; mount -t tmpfs netns /run/netns; exec "$@""#;

/// How a job has ended.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Ending {
    Passed,
    Failed,
    /// It was stopped at its time limit.
    TimedOut,
    /// A job before it has failed.
    NotRun,
}

/// A job that has ended.
pub struct Outcome {
    pub name: String,
    pub ending: Ending,
    /// When it started, from the queue's start.
    pub start: Duration,
    /// How long it ran.
    pub wall: Duration,
    /// CPU time of all its processes.
    pub cpu: Duration,
}

impl Outcome {
    /// The head of a table of outcomes.
    pub const HEAD: &str = "result   job                          start s  wall s   CPU s";

    /// Its line in that table.
    pub fn row(&self) -> String {
        let ending = match self.ending {
            Ending::Passed => "ok",
            Ending::Failed => "FAILED",
            Ending::TimedOut => "TIMEOUT",
            Ending::NotRun => "NOT RUN",
        };

        let [start, wall, cpu] = [self.start, self.wall, self.cpu].map(|d| d.as_secs_f64());
        format!("{ending:<8} {:<28} {start:7.0} {wall:7.0} {cpu:7.0}", self.name)
    }
}

/// A job's log.
pub fn log(job: &str) -> PathBuf {
    util::root().join("target/test").join(format!("{}.log", job.replace('/', "-")))
}

fn capacity() -> anyhow::Result<Capacity> {
    let memory_mib = procfs::bytes("meminfo", "MemAvailable")? >> 20;
    Ok(Capacity { cores: std::thread::available_parallelism()?.get() as f64, memory_mib })
}

fn spawn(xtask: &Path, job: &Job) -> anyhow::Result<Child> {
    let mut command = Command::new(xtask);
    command.args([supervise::TASK, if job.needs.is_background { "background" } else { "foreground" }]);
    if job.is_isolated {
        // Ports, devices and mounts of its own: jobs cannot meet, and none of it stays.
        command.args(["unshare", "--net", "--mount", "sh", "-ec", ISOLATE, "sh"]);
    }

    let (program, args) = job.command.split_first().context("a job without a command")?;
    command.arg(if program == "xtask" { xtask } else { Path::new(program) }).args(args);
    command.envs(job.env.iter().cloned()).stdin(Stdio::piped()).stdout(Stdio::piped());
    Ok(command.stderr(fs::File::create(log(&job.name))?).spawn()?)
}

/// Runs all jobs, also after one has failed, and prints a line as each ends.
pub fn run(
    jobs: &[Job],
    mut on_end: impl FnMut(&Job, &Outcome) -> anyhow::Result<()>,
) -> anyhow::Result<Vec<Outcome>> {
    fs::create_dir_all(util::root().join("target/test"))?;
    let xtask = std::env::current_exe()?;
    let mut schedule = Schedule::new(capacity()?, jobs.iter().map(|j| (j.name.clone(), j.needs.clone())));
    let mut running: BTreeMap<usize, (Child, Duration)> = BTreeMap::new();
    let mut outcomes = Vec::new();
    let began = Instant::now();
    let mut shown_second = 0;

    // Only a job's end changes the schedule, which is costly to poll.
    let mut has_changed = true;
    println!("{}", Outcome::HEAD);

    while outcomes.len() < jobs.len() {
        let now = began.elapsed();
        let mut ended = Vec::new();
        while has_changed && let Some(step) = schedule.poll() {
            match step {
                Step::Start(index) => drop(running.insert(index, (spawn(&xtask, &jobs[index])?, now))),
                Step::Abandon(index) => ended.push((index, Ending::NotRun, now, Duration::ZERO)),
            }
        }
        assert!(!running.is_empty() || !ended.is_empty(), "jobs wait for each other");

        for (&index, (child, start)) in &mut running {
            let was_stopped = child.stdin.is_none();
            let Some(status) = child.try_wait()? else {
                child.stdin.take_if(|_| now - *start > jobs[index].limit);
                continue;
            };
            let ending = match (was_stopped, status.success()) {
                (true, _) => Ending::TimedOut,
                (false, true) => Ending::Passed,
                (false, false) => Ending::Failed,
            };

            let output = std::io::read_to_string(child.stdout.take().context("no pipe")?)?;
            ended.push((
                index,
                ending,
                *start,
                Duration::from_secs_f64(output.trim().parse().unwrap_or(0.0)),
            ));
        }

        has_changed = !ended.is_empty();
        for (index, ending, start, cpu) in ended {
            running.remove(&index);
            schedule.handle_end(index, ending == Ending::Passed);
            let outcome = Outcome { name: jobs[index].name.clone(), ending, start, wall: now - start, cpu };
            show_status("");
            println!("{}", outcome.row());
            on_end(&jobs[index], &outcome)?;
            outcomes.push(outcome);
        }

        if std::mem::replace(&mut shown_second, now.as_secs()) != now.as_secs() {
            let names: Vec<&str> = running.keys().map(|index| jobs[*index].name.as_str()).collect();
            show_status(&format!(
                "{shown_second} s, {} of {}: {}",
                outcomes.len(),
                jobs.len(),
                names.join(" ")
            ));
        }

        std::thread::sleep(Duration::from_millis(50));
    }

    show_status("");
    Ok(outcomes)
}

/// Replaces a terminal's last line.
fn show_status(text: &str) {
    if std::io::stderr().is_terminal() {
        eprint!("\r\x1b[K{text:.79}");
    }
}
