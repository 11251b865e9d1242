//! A folder of `loligo up` that ends with the test, however that ends.

use crate::program::{finish, loligo};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use std::collections::BTreeMap;
use std::fs;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

/// Only a wait that would never end takes so long.
pub const LIMIT: Duration = Duration::from_secs(300);

/// Waits for the end of its input, which also comes if the test is killed.
const CLEAN_UP: &str = r#"read -r _; "$0" down --dir "$1/c" >/dev/null; rm -rf "$1""#;

pub fn wait_until(what: &str, mut holds: impl FnMut() -> bool) {
    let start = Instant::now();
    while !holds() {
        assert!(start.elapsed() < LIMIT, "waited in vain for {what}");
        std::thread::sleep(Duration::from_millis(100));
    }
}

pub struct Cluster {
    /// The working directory of all commands. The cluster is its folder `c`.
    pub home: PathBuf,
    cleaner: Child,
}

impl Cluster {
    pub fn new() -> Cluster {
        // Sockets lie below this folder, so its path must be short.
        let home = tempfile::Builder::new().prefix("loligo.").tempdir_in("/tmp").unwrap().keep();

        let mut cleaner = Command::new("sh");
        cleaner.args(["-c", CLEAN_UP, env!("CARGO_BIN_EXE_loligo")]).arg(&home);
        // Outside the test's process group, Ctrl-C does not reach it.
        cleaner.stdin(Stdio::piped()).process_group(0);

        Cluster { home, cleaner: cleaner.spawn().unwrap() }
    }

    fn dir(&self) -> PathBuf {
        self.home.join("c")
    }

    fn command(&self, line: &str) -> Command {
        let mut command = loligo(line);
        command.current_dir(&self.home);
        command.env("LOLIGO_DIR", self.dir()).env("CEPH_CONF", self.dir().join("ceph.conf"));
        command
    }

    /// What a command of the program prints. It must succeed.
    #[track_caller]
    pub fn run(&self, line: &str) -> String {
        let run = finish(&mut self.command(line));
        assert_eq!(run.code, Some(0), "loligo {line}: {}{}", run.stdout, run.stderr);
        run.stdout
    }

    #[track_caller]
    pub fn json(&self, line: &str) -> Value {
        serde_json::from_str(&self.run(line)).unwrap()
    }

    /// The variables of the cluster's `openrc` or `s3rc`.
    pub fn exports(&self, file: &str) -> BTreeMap<String, String> {
        let text = fs::read_to_string(self.dir().join(file)).unwrap();
        let pairs = text.lines().filter_map(|line| line.strip_prefix("export ")?.split_once('='));
        pairs.map(|(name, value)| (name.to_owned(), value.trim_matches('\'').to_owned())).collect()
    }

    /// kill -9 of every daemon. Answers their names.
    pub fn kill_all(&self) -> Vec<String> {
        let status = self.json("status --json");
        let daemons = status["daemons"].as_array().unwrap();
        let pids: Vec<i32> = daemons.iter().map(|daemon| daemon["pid"].as_i64().unwrap() as i32).collect();
        for pid in &pids {
            kill_process(Pid::from_raw(*pid).unwrap(), Signal::KILL).unwrap();
        }

        wait_until("the daemons to end", || pids.iter().copied().all(has_ended));
        daemons.iter().map(|daemon| daemon["name"].as_str().unwrap().to_owned()).collect()
    }
}

/// Until its last thread has ended, a process may hold its locks and ports.
fn has_ended(pid: i32) -> bool {
    let mut threads = fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
    threads.all(|thread| match fs::read_to_string(thread.path().join("status")) {
        Ok(status) => status.contains("State:\tZ"),
        Err(_) => true,
    })
}

fn print_end_of(log: &Path) {
    let text = fs::read_to_string(log).unwrap_or_default();
    let lines: Vec<&str> = text.lines().collect();
    eprintln!("{}:\n{}\n", log.display(), lines[lines.len().saturating_sub(15)..].join("\n"));
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if std::thread::panicking() {
            for log in fs::read_dir(self.dir().join("log")).into_iter().flatten().flatten() {
                print_end_of(&log.path());
            }
        }

        // This closes its input first.
        let _ = self.cleaner.wait();
    }
}
