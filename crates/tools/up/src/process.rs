//! Daemons as processes: starting this binary in the background, seeing whether one lives, stopping it.

use crate::layout::Layout;
use anyhow::{Context, bail};
use runtime::say::Progress;
use runtime::{ProcessId, ProcessState};
use rustix::process::Signal;
use std::fs;
use std::io::Read;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

/// A daemon may take so long to answer.
pub const TIMEOUT: Duration = Duration::from_secs(60);
/// A daemon that is asked to stop is killed after so long.
const GRACE: Duration = Duration::from_secs(10);
/// A daemon exits within so long after it has removed its pid file.
const EXIT_TIMEOUT: Duration = Duration::from_secs(5);
/// A process shows no command line for at most so long during an `exec`.
const EXEC_TIMEOUT: Duration = Duration::from_secs(2);

/// What `up` records of a process that it has started.
#[derive(serde::Serialize, serde::Deserialize)]
struct StartRecord {
    pid: u32,
    start_ticks: u64,
    /// Start times count from the boot.
    boot_id: String,
    /// A copy of the folder does not own the original's processes.
    dir: String,
}

impl StartRecord {
    fn new(layout: &Layout, ProcessId { pid, start_ticks }: ProcessId) -> StartRecord {
        StartRecord { pid, start_ticks, boot_id: boot_id(), dir: layout.dir.display().to_string() }
    }

    fn load(layout: &Layout, daemon: &str) -> Option<StartRecord> {
        let record: StartRecord =
            serde_json::from_slice(&fs::read(layout.start_record(daemon)).ok()?).ok()?;
        (record.dir == layout.dir.display().to_string()).then_some(record)
    }

    fn save(&self, layout: &Layout, daemon: &str) -> anyhow::Result<()> {
        Ok(fs::write(layout.start_record(daemon), serde_json::to_vec(self)?)?)
    }

    /// The process, unless it is gone.
    fn process(&self) -> Option<ProcessId> {
        let process = ProcessId { pid: self.pid, start_ticks: self.start_ticks };
        (self.boot_id == boot_id() && process.state() != ProcessState::Gone).then_some(process)
    }
}

fn boot_id() -> String {
    fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default().trim().to_owned()
}

/// The process of a daemon, unless it is gone.
fn find(layout: &Layout, daemon: &str) -> Option<ProcessId> {
    let record = StartRecord::load(layout, daemon);
    record.as_ref().and_then(StartRecord::process).or_else(|| {
        let pid = fs::read_to_string(layout.pid_file(daemon)).ok()?.trim().parse().ok()?;
        let process = ProcessId::of(pid).filter(|_| record.is_none_or(|record| record.pid != pid))?;
        is_unrecorded_daemon(layout, daemon, process).then_some(process)
    })
}

/// Recognizes a daemon that was started by hand or by release 0.3: its command line names the cluster's
/// `ceph.conf` or its pid file.
fn is_unrecorded_daemon(layout: &Layout, daemon: &str, process: ProcessId) -> bool {
    let marks = [layout.conf(), layout.pid_file(daemon)];
    let is_mark = |arg: &[u8]| marks.iter().any(|mark| arg == mark.as_os_str().as_encoded_bytes());
    let deadline = Instant::now() + EXEC_TIMEOUT;
    loop {
        let line = command_line(process.pid).unwrap_or_default();
        match process.state() {
            ProcessState::Gone => return false,
            _ if !line.is_empty() => return line.split(|b| *b == 0).any(is_mark),
            // Its memory is gone already, but it may hold the daemon's files.
            ProcessState::Exiting => return true,
            ProcessState::Running if Instant::now() > deadline => return false,
            ProcessState::Running => std::thread::sleep(Duration::from_millis(1)),
        }
    }
}

/// Takes one `read`: an `exec` between two would join parts of two lines.
fn command_line(pid: u32) -> std::io::Result<Vec<u8>> {
    let mut line = vec![0; 128 << 10];
    let len = fs::File::open(format!("/proc/{pid}/cmdline"))?.read(&mut line)?;
    line.truncate(len);
    Ok(line)
}

/// The pid of a daemon that runs. One that has removed its pid file is about to exit.
pub fn alive(layout: &Layout, daemon: &str) -> Option<u32> {
    let process = find(layout, daemon)?;
    (process.state() == ProcessState::Running && layout.pid_file(daemon).exists()).then_some(process.pid)
}

/// As [`alive`], but it waits to see whether a daemon without a pid file exits. If it does not, somebody
/// else has removed the file, which is written anew.
pub fn running(layout: &Layout, daemon: &str) -> Option<u32> {
    wait_for_end(layout, daemon, EXIT_TIMEOUT);
    let process = find(layout, daemon).filter(|process| process.state() == ProcessState::Running)?;

    let path = layout.pid_file(daemon);
    if !path.exists() {
        let outcome = match fs::write(&path, format!("{}\n", process.pid)) {
            Ok(()) => "it is written anew".to_owned(),
            Err(e) => format!("it cannot be written: {e}"),
        };
        runtime::say::aside(&format!("{daemon} runs without its pid file {}: {outcome}", path.display()));
    }
    Some(process.pid)
}

/// True when the daemon's process is no more. Not the opposite of [`alive`]: one that exits is neither.
pub fn gone(layout: &Layout, daemon: &str) -> bool {
    let is_being_written = || fs::metadata(layout.pid_file(daemon)).is_ok_and(|file| file.len() == 0);
    find(layout, daemon).is_none() && !is_being_written()
}

/// Waits until a daemon that was killed a moment ago has let go of its files; at most `timeout`.
pub fn wait_for_end(layout: &Layout, daemon: &str, timeout: Duration) {
    let deadline = Instant::now() + timeout;
    while find(layout, daemon).is_some() && alive(layout, daemon).is_none() && Instant::now() < deadline {
        std::thread::sleep(Duration::from_millis(5));
    }
}

/// Resident memory of a process in bytes.
pub fn rss_bytes(pid: u32) -> Option<u64> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let line = status.lines().find_map(|l| l.strip_prefix("VmRSS:"))?;
    Some(line.trim().trim_end_matches("kB").trim().parse::<u64>().ok()? * 1024)
}

/// A command that runs this binary, free of the user's settings for Ceph.
pub fn this_program() -> anyhow::Result<Command> {
    let mut c = Command::new(std::env::current_exe().context("cannot find this program's own path")?);
    c.env_remove("CEPH_ARGS").env_remove("CEPH_CONF").env_remove(cmdline::DIR_VARIABLE);
    Ok(c)
}

/// A command that runs this binary as `kind` `id` of the cluster.
pub fn daemon_command(layout: &Layout, kind: &str, id: &str) -> anyhow::Result<Command> {
    let mut c = this_program()?;
    c.args([kind, "-i", id, "-c"]).arg(layout.conf());
    Ok(c)
}

/// Starts a daemon unless it runs already. Its standard output and error go to a file beside its log.
///
/// The command must name the cluster's `ceph.conf` or the daemon's pid file: release 0.3 knows it by that.
pub fn start(layout: &Layout, progress: &Progress, daemon: &str, mut command: Command) -> anyhow::Result<()> {
    if let Some(pid) = running(layout, daemon) {
        progress.step(&format!("{daemon} runs already (pid {pid})"));
        return Ok(());
    }

    wait_for_end(layout, daemon, TIMEOUT);
    let path = layout.dir.join("log").join(format!("{daemon}.out"));
    let out = fs::OpenOptions::new().create(true).append(true).open(&path)?;
    command.stdin(Stdio::null()).stdout(out.try_clone()?).stderr(out).process_group(0);
    let pid = command.spawn().with_context(|| format!("cannot start {daemon}"))?.id();
    fs::write(layout.pid_file(daemon), format!("{pid}\n"))?;

    // The child is not reaped yet, so the pid is still its own, even if it has ended already.
    let process = ProcessId::of(pid).with_context(|| format!("/proc does not show {daemon} (pid {pid})"))?;
    StartRecord::new(layout, process).save(layout, daemon)?;
    progress.step(&format!("{daemon} started (pid {pid})"));
    Ok(())
}

/// Starts a daemon that has no section in `ceph.conf`, and so gets its log and pid file by flags.
pub fn start_service(
    layout: &Layout,
    progress: &Progress,
    daemon: &str,
    mut command: Command,
) -> anyhow::Result<()> {
    command.arg("--log-file").arg(layout.log(daemon)).arg("--pid-file").arg(layout.pid_file(daemon));
    start(layout, progress, daemon, command)
}

/// Starts a daemon of the storage unless it runs already.
pub fn start_daemon(layout: &Layout, progress: &Progress, kind: &str, id: &str) -> anyhow::Result<()> {
    let mut command = daemon_command(layout, kind, id)?;
    command.arg("-f");
    start(layout, progress, &format!("{kind}.{id}"), command)
}

/// Runs `--mkfs` of a daemon to its end.
pub fn mkfs(layout: &Layout, kind: &str, id: &str, args: &[&std::ffi::OsStr]) -> anyhow::Result<()> {
    // The child holds this lock as its input, so `wait_for_mkfs` finds one that has outlived a killed `up`.
    let lock = fs::File::open(layout.dir.join(kind))?;
    lock.lock_shared()?;

    let out = daemon_command(layout, kind, id)?.arg("--mkfs").args(args).stdin(lock).output()?;
    if !out.status.success() {
        bail!("{kind}.{id} --mkfs failed: {}", String::from_utf8_lossy(&out.stderr).trim());
    }
    Ok(())
}

/// Waits until no [`mkfs`] of this kind runs.
pub fn wait_for_mkfs(layout: &Layout, kind: &str) -> anyhow::Result<()> {
    let folder = layout.dir.join(kind);
    if folder.exists() {
        fs::File::open(folder)?.lock()?;
    }
    Ok(())
}

/// What the daemon said before it died, for the error message.
pub fn log_tail(layout: &Layout, daemon: &str) -> String {
    let tail = |path: std::path::PathBuf| -> Option<String> {
        let text = fs::read_to_string(path).ok()?;
        let lines: Vec<&str> = text.lines().rev().take(5).collect();
        (!lines.is_empty()).then(|| lines.into_iter().rev().collect::<Vec<_>>().join("\n"))
    };

    tail(layout.dir.join("log").join(format!("{daemon}.out")))
        .or_else(|| tail(layout.log(daemon)))
        .unwrap_or_else(|| "(it left no log)".to_owned())
}

/// Lets a daemon open its log anew.
pub fn reopen_log(layout: &Layout, daemon: &str) {
    if let Some(process) = find(layout, daemon) {
        process.signal(Signal::HUP);
    }
}

/// Stops a daemon: SIGTERM, and after [`GRACE`] SIGKILL. Answers whether one was running.
pub fn stop(layout: &Layout, daemon: &str) -> bool {
    let running = find(layout, daemon).filter(|process| process.state() == ProcessState::Running);
    let Some(process) = running else { return false };
    process.signal(Signal::TERM);
    let deadline = Instant::now() + GRACE;

    // The process itself, not its pid file, which goes a little earlier: it holds its device until it is
    // gone.
    while process.state() != ProcessState::Gone {
        if Instant::now() > deadline {
            process.signal(Signal::KILL);
        }
        std::thread::sleep(Duration::from_millis(10));
    }

    let _ = fs::remove_file(layout.pid_file(daemon));
    let _ = fs::remove_file(layout.start_record(daemon));
    true
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::Child;

    const OSD: &str = "osd.0";

    fn folder() -> (tempfile::TempDir, Layout) {
        let dir = tempfile::tempdir().unwrap();
        let layout = Layout::create(dir.path()).unwrap();
        layout.make_folders().unwrap();
        (dir, layout)
    }

    /// A process with only a pid file, whose command line has `word`. It ends with its standard input.
    fn unrecorded(layout: &Layout, word: &std::path::Path) -> Child {
        let child =
            Command::new("sh").args(["-c", "read line"]).arg(word).stdin(Stdio::piped()).spawn().unwrap();
        fs::write(layout.pid_file(OSD), format!("{}\n", child.id())).unwrap();
        child
    }

    #[test]
    fn a_daemon_whose_number_is_just_being_written_is_not_gone() {
        let (_dir, layout) = folder();
        assert!(gone(&layout, OSD), "no file");
        fs::write(layout.pid_file(OSD), "").unwrap();
        assert!(!gone(&layout, OSD));

        // (No process has this number: it is above the kernel's bound.)
        fs::write(layout.pid_file(OSD), "4194305\n").unwrap();
        assert!(gone(&layout, OSD));
    }

    #[test]
    fn a_started_daemon_is_known_through_every_exec() {
        let (_dir, layout) = folder();
        let mut command = Command::new("env");
        command.args(["env"; 20]).args(["sleep", "600"]);
        start(&layout, &Progress::start(), OSD, command).unwrap();

        let pid = alive(&layout, OSD).unwrap();
        while !command_line(pid).unwrap().starts_with(b"sleep") {
            assert_eq!((alive(&layout, OSD), gone(&layout, OSD)), (Some(pid), false));
        }

        let (_copy_dir, copy) = folder();
        fs::copy(layout.pid_file(OSD), copy.pid_file(OSD)).unwrap();
        fs::copy(layout.start_record(OSD), copy.start_record(OSD)).unwrap();
        assert!(!stop(&copy, OSD), "a copy of the folder stops the original's daemon");
        assert!(stop(&layout, OSD));
        assert!(gone(&layout, OSD));
    }

    #[test]
    fn a_daemon_whose_pid_file_was_removed_is_not_started_twice() {
        let (_dir, layout) = folder();
        let start_sleeper = || {
            let mut command = Command::new("sleep");
            command.arg("600");
            start(&layout, &Progress::start(), OSD, command).unwrap();
            alive(&layout, OSD).unwrap()
        };

        let first = start_sleeper();
        fs::remove_file(layout.pid_file(OSD)).unwrap();
        let second = start_sleeper();

        assert!(stop(&layout, OSD));
        assert_eq!(first, second);
    }

    #[test]
    fn a_daemon_without_a_record_is_known_by_its_command_line() {
        let (_dir, layout) = folder();
        for (word, is_ours) in [(layout.conf(), true), (layout.pid_file(OSD), true), ("other".into(), false)]
        {
            let mut child = unrecorded(&layout, &word);
            assert_eq!(stop(&layout, OSD), is_ours, "{word:?}");
            assert_eq!(child.try_wait().unwrap().is_some(), is_ours, "{word:?}");
            child.wait().unwrap();
        }
    }

    #[test]
    fn a_pid_that_another_daemon_of_the_cluster_has_by_now_is_gone() {
        let (_dir, layout) = folder();
        let mut other = unrecorded(&layout, &layout.conf());
        let record = || StartRecord::new(&layout, ProcessId::of(other.id()).unwrap());
        for stale in
            [StartRecord { start_ticks: 0, ..record() }, StartRecord { boot_id: "x".into(), ..record() }]
        {
            stale.save(&layout, OSD).unwrap();
            assert!(gone(&layout, OSD) && !stop(&layout, OSD));
        }

        other.wait().unwrap();
    }
}
