//! The process between the queue and one job. It counts the job's CPU time, and nothing of the job outlives
//! it.
//!
//! Daemons leave their parents, so their time would be nobody's, and a job that hangs would leave them
//! behind. As a subreaper this process inherits them all. Its standard input is a pipe from the queue, whose
//! end stops the job: at its time limit, or because the queue was killed. Its standard output is the CPU
//! time.

use crate::procfs;
use anyhow::{Context, bail, ensure};
use rustix::process::{self, Pid, Signal, WaitOptions};
use std::fs;
use std::io::Read;
use std::process::{Command, Stdio};
use std::time::Duration;

/// The task's name. People do not call it.
pub const TASK: &str = "supervise";

/// How long a job that is stopped has for cleaning up.
const GRACE: Duration = Duration::from_secs(10);

const LOWEST_PRIORITY: i32 = 19;

fn children(of: Pid) -> Vec<Pid> {
    let threads = fs::read_dir(format!("/proc/{}/task", of.as_raw_nonzero())).into_iter().flatten().flatten();
    let lists: String = threads.filter_map(|t| fs::read_to_string(t.path().join("children")).ok()).collect();
    lists.split_whitespace().filter_map(|pid| Pid::from_raw(pid.parse().ok()?)).collect()
}

fn signal_descendants(of: Pid, signal: Signal) {
    for child in children(of) {
        signal_descendants(child, signal);
        let _ = process::kill_process(child, signal);
    }
}

/// `supervise background|foreground PROGRAM ARG...`
pub fn task(args: &[String]) -> anyhow::Result<()> {
    let [priority, program, args @ ..] = args else { bail!("only `cargo xtask test` calls this") };
    let me = process::setsid()?;
    process::set_child_subreaper(Some(me))?;

    if priority == "background" {
        process::setpriority_process(None, LOWEST_PRIORITY)?;
        // Linux may share processors among sessions first. Then the session needs a low priority, too.
        let _ = fs::write("/proc/self/autogroup", LOWEST_PRIORITY.to_string());
    }

    let mut command = Command::new(program);
    command.args(args).stdin(Stdio::null()).stdout(std::io::stderr());

    let job =
        command.spawn().map(|job| Pid::from_child(&job)).with_context(|| format!("cannot run {program}"))?;
    std::thread::spawn(move || {
        let _ = std::io::stdin().read(&mut [0]);
        signal_descendants(me, Signal::TERM);
        std::thread::sleep(GRACE);
        signal_descendants(me, Signal::KILL);
    });

    let mut code = None;
    let mut has_ended = false;

    // Until there is no child left.
    while let Ok(Some((pid, status))) = process::wait(WaitOptions::empty()) {
        if pid == job {
            (has_ended, code) = (true, status.exit_status());
        }
        if has_ended {
            signal_descendants(me, Signal::KILL);
        }
    }

    let (_, job_ticks) = procfs::process_ticks(std::process::id())?;
    println!("{}", job_ticks as f64 / procfs::TICKS_PER_SECOND as f64);
    ensure!(code == Some(0), "the job {}", code.map_or("was killed".into(), |c| format!("exited with {c}")));
    Ok(())
}
