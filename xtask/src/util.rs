//! What the tasks share: the workspace's root, running commands visibly and within a time, free ports.

use anyhow::{Context, bail};
use rustix::process::Pid;
pub use rustix::process::Signal;
use std::collections::BTreeSet;
use std::io::IsTerminal;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::str::FromStr;
use std::sync::atomic::{AtomicU16, Ordering};
use std::sync::mpsc;
use std::time::{Duration, Instant};

/// Runs a task with its arguments.
pub type TaskFn = fn(Vec<String>) -> anyhow::Result<()>;

/// One task of the runner.
pub struct Task {
    /// Name on the command line.
    pub name: &'static str,
    /// One line for the help.
    pub about: &'static str,
    pub run: TaskFn,
}

/// The workspace's root folder.
pub fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("xtask lies in the workspace").to_owned()
}

/// Runs a command, shown as typed, and fails when it does.
pub fn run(program: &str, args: &[&str]) -> anyhow::Result<()> {
    eprintln!("$ {program} {}", args.join(" "));
    let status =
        Command::new(program).args(args).status().with_context(|| format!("cannot run {program}"))?;
    anyhow::ensure!(status.success(), "{program} {} failed: {status}", args.join(" "));
    Ok(())
}

/// Does work that may be silent for long. A terminal is told every few seconds that it goes on.
pub fn with_heartbeat<T>(activity: &str, work: impl FnOnce() -> T) -> T {
    const INTERVAL: Duration = Duration::from_secs(10);
    if !std::io::stderr().is_terminal() {
        return work();
    }

    let (running, ended) = mpsc::channel::<()>();
    let start = Instant::now();
    std::thread::scope(|scope| {
        scope.spawn(move || {
            while ended.recv_timeout(INTERVAL) == Err(mpsc::RecvTimeoutError::Timeout) {
                // (Over cargo's bar, which it then draws again below.)
                eprintln!("\r\x1b[K   still {activity} ({} s)", start.elapsed().as_secs());
            }
        });
        let _running = running;
        work()
    })
}

/// Says how far a task is; only on a terminal.
pub fn progress(text: &str) {
    if std::io::stderr().is_terminal() {
        eprintln!("   {text}");
    }
}

/// Runs a command for at most `limit`; past it the command's whole process group is killed and the answer
/// names the time.
pub fn run_limited(command: &mut Command, limit: Duration) -> anyhow::Result<()> {
    let name = command.get_program().to_string_lossy().into_owned();
    let mut child = command
        .stdin(Stdio::null())
        .process_group(0)
        .spawn()
        .with_context(|| format!("cannot run {name}"))?;

    let deadline = Instant::now() + limit;
    loop {
        if let Some(status) = child.try_wait()? {
            anyhow::ensure!(status.success(), "{name} failed: {status}");
            return Ok(());
        }
        if Instant::now() > deadline {
            let _ = rustix::process::kill_process_group(Pid::from_child(&child), Signal::KILL);
            let _ = child.wait();
            bail!("{name} did not end within {} s", limit.as_secs());
        }
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// Runs a command with its output behind the content of a file. The error ends with the command's own last
/// lines, and has none of earlier commands.
pub fn run_logged(mut command: Command, path: &Path, limit: Duration) -> anyhow::Result<()> {
    let out = std::fs::OpenOptions::new().create(true).append(true).open(path)?;
    let before = usize::try_from(out.metadata()?.len())?;
    command.stdout(out.try_clone()?).stderr(out);
    run_limited(&mut command, limit).map_err(|e| anyhow::anyhow!("{e:#}\n{}", tail_behind(path, before, 15)))
}

/// What a command prints. Its errors go to ours.
pub fn stdout(command: &mut Command) -> anyhow::Result<String> {
    let name = command.get_program().to_string_lossy().into_owned();
    let out = command.stderr(Stdio::inherit()).output().with_context(|| format!("cannot run {name}"))?;
    anyhow::ensure!(out.status.success(), "{name} failed: {}", out.status);
    Ok(String::from_utf8_lossy(&out.stdout).into_owned())
}

/// A child process that is killed when this is dropped.
pub struct KillOnDrop(pub Child);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Sends a signal to processes, all at once.
pub fn signal(pids: &[u32], signal: Signal) {
    for pid in pids.iter().filter_map(|pid| Pid::from_raw(i32::try_from(*pid).ok()?)) {
        let _ = rustix::process::kill_process(pid, signal);
    }
}

/// The first of `count` consecutive ports of 127.0.0.1 that nothing listens on now.
///
/// No port is given twice: its daemon may be dead just now, and need it again.
pub fn free_ports(count: u16) -> anyhow::Result<u16> {
    static GIVEN: AtomicU16 = AtomicU16::new(0);

    // Below the range that the kernel hands out itself, so that a passing connection does not take one
    // meanwhile. Jobs that start together have neighbouring process ids, which the factor spreads.
    let start = 20_000 + (std::process::id() * 61 % 9_000) as u16;
    let free = |port: u16| std::net::TcpListener::bind(("127.0.0.1", port)).is_ok();
    (0..1_000)
        .map(|_| start + GIVEN.fetch_add(count, Ordering::Relaxed))
        .find(|first| (*first..*first + count).all(free))
        .context("no free ports from 20000 on")
}

pub fn median(mut v: Vec<f64>) -> f64 {
    v.sort_by(f64::total_cmp);
    match v.len() {
        0 => 0.0,
        n if n % 2 == 1 => v[n / 2],
        n => f64::midpoint(v[n / 2 - 1], v[n / 2]),
    }
}

/// All that can be reached from `start` by `next`, with `start` itself.
pub fn reachable<T: Ord + Clone>(start: Vec<T>, next: impl Fn(&T) -> Vec<T>) -> BTreeSet<T> {
    let mut found = BTreeSet::new();
    let mut waiting = start;
    while let Some(item) = waiting.pop() {
        if found.insert(item.clone()) {
            waiting.extend(next(&item));
        }
    }
    found
}

/// The last `lines` of a file, indented.
pub fn tail(path: &Path, lines: usize) -> String {
    tail_behind(path, 0, lines)
}

/// The same without the file's first `skipped` bytes. A line that overwrites itself shows its last state.
fn tail_behind(path: &Path, skipped: usize, lines: usize) -> String {
    let bytes = std::fs::read(path).unwrap_or_default();
    let text = String::from_utf8_lossy(bytes.get(skipped..).unwrap_or_default());
    let all: Vec<&str> = text.lines().filter_map(|l| l.trim_end().rsplit('\r').next()).collect();
    all[all.len().saturating_sub(lines)..].iter().map(|l| format!("    {l}\n")).collect()
}

/// Answers the value after `--flag`, and removes both from `args`.
pub fn take_value(args: &mut Vec<String>, flag: &str) -> anyhow::Result<Option<String>> {
    let Some(at) = args.iter().position(|a| a == flag) else { return Ok(None) };
    args.remove(at);
    anyhow::ensure!(at < args.len(), "{flag} wants a value");
    Ok(Some(args.remove(at)))
}

/// The same for a flag that may be repeated.
pub fn take_values(args: &mut Vec<String>, flag: &str) -> anyhow::Result<Vec<String>> {
    std::iter::from_fn(|| take_value(args, flag).transpose()).collect()
}

/// The same for a number.
pub fn take_number<T: FromStr>(args: &mut Vec<String>, flag: &str) -> anyhow::Result<Option<T>> {
    let parse = |text: String| text.parse().ok().with_context(|| format!("{flag} {text:?} is no number"));
    take_value(args, flag)?.map(parse).transpose()
}

/// The same for a path that exists, which is made absolute.
pub fn take_path(args: &mut Vec<String>, flag: &str) -> anyhow::Result<Option<PathBuf>> {
    take_value(args, flag)?.map(|path| std::fs::canonicalize(&path).context(path)).transpose()
}

/// Answers whether `--flag` was given, and removes it from `args`.
pub fn take_flag(args: &mut Vec<String>, flag: &str) -> bool {
    let there = args.iter().position(|a| a == flag);
    if let Some(at) = there {
        args.remove(at);
    }
    there.is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_that_hangs_is_ended() {
        let start = Instant::now();
        let error = run_limited(Command::new("sleep").arg("60"), Duration::from_millis(100)).unwrap_err();
        assert!(error.to_string().contains("did not end"), "{error}");
        assert!(start.elapsed() < Duration::from_secs(10));
    }

    #[test]
    fn a_failing_command_is_named() {
        let error = run_limited(&mut Command::new("false"), Duration::from_secs(10)).unwrap_err();
        assert!(error.to_string().starts_with("false failed"), "{error}");
    }

    #[test]
    fn a_failing_command_is_reported_with_its_own_output() {
        let path = std::env::temp_dir().join(format!("xtask-output-{}", std::process::id()));
        std::fs::write(&path, "an earlier command\n").unwrap();
        let mut command = Command::new("sh");
        command.args(["-c", r"printf '1 of 2\r2 of 2\nno image\n' >&2; exit 2"]);

        let error = run_logged(command, &path, Duration::from_secs(60)).unwrap_err();
        std::fs::remove_file(&path).unwrap();
        assert_eq!(error.to_string(), "sh failed: exit status: 2\n    2 of 2\n    no image\n");
    }

    #[test]
    fn flags_and_values_are_taken_out() {
        let mut args: Vec<String> = ["a", "--seed", "7", "--short"].map(str::to_owned).to_vec();
        assert_eq!(take_value(&mut args, "--seed").unwrap().as_deref(), Some("7"));
        assert!(take_flag(&mut args, "--short") && !take_flag(&mut args, "--short"));
        assert_eq!(args, ["a"]);
        assert!(take_value(&mut vec!["--seed".to_owned()], "--seed").is_err());
    }

    #[test]
    fn a_port_is_not_given_again_while_nobody_listens_on_it() {
        let first = free_ports(2).unwrap();
        assert!(free_ports(2).unwrap() >= first + 2);
    }

    #[test]
    fn free_ports_can_be_bound() {
        let first = free_ports(2).unwrap();
        assert!(std::net::TcpListener::bind(("127.0.0.1", first + 1)).is_ok());
    }
}
