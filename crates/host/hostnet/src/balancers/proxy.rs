//! [`Proxy`]: a balancer's HAProxy. All of it runs on a thread in the balancer's namespace, and blocks.
//!
//! HAProxy never has privileges, and has no files: its configuration and its keys are in memory. It outlives
//! the agent, which finds it again by its namespace.

use super::keys::Keys;
use super::namespace::failed;
use crate::program::Failure;
use hostnet_core::balancer::{Balancer, Health, proxy};
use rustix::fs::{MemfdFlags, memfd_create};
use rustix::process::{Pid, Signal, kill_process};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read, Seek, Write};
use std::net::TcpStream;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::time::Duration;

const PROGRAM: &str = "haproxy";
/// The user and the group `nobody`.
const NOBODY: u32 = 65_534;
/// Commands in one line, which must fit into HAProxy's buffer.
const COMMANDS_MAX: usize = 50;

#[derive(Debug, Default)]
pub struct Proxy {
    /// The configuration in force, or that there is no process. `None`: that is not known.
    running: Option<Option<String>>,
    /// The health that the process has.
    health: Health,
    /// Malformed requests of all processes, and of the running one.
    errors: [BTreeMap<String, u64>; 2],
}

/// The namespace's proxies, the newest first.
fn processes() -> Vec<Pid> {
    let own = fs::read_link("/proc/thread-self/ns/net").ok();
    let found = |entry: fs::DirEntry| {
        let pid = Pid::from_raw(entry.file_name().to_str()?.parse().ok()?)?;
        (Some(fs::read_link(entry.path().join("ns/net")).ok()?) == own).then_some(())?;
        let stat = fs::read_to_string(entry.path().join("stat")).ok()?;
        let started: u64 = stat.split_once("(haproxy) ")?.1.split(' ').nth(19)?.parse().ok()?;
        Some((started, pid))
    };

    let mut all: Vec<_> = fs::read_dir("/proc").into_iter().flatten().flatten().filter_map(found).collect();
    all.sort_by_key(|(started, _)| std::cmp::Reverse(*started));
    all.into_iter().map(|(_, pid)| pid).collect()
}

/// The bytes of memory that a process shares with no other. One that has ended has none.
fn private_bytes(pid: &Pid) -> u64 {
    let status = fs::read_to_string(format!("/proc/{}/status", pid.as_raw_pid())).unwrap_or_default();
    let kib = status.lines().find_map(|line| line.strip_prefix("RssAnon:")?.split_whitespace().next());
    kib.and_then(|kib| kib.parse::<u64>().ok()).unwrap_or(0) * 1024
}

fn worst_case_bytes(pid: &Pid) -> u64 {
    let sockets = fs::read_dir(format!("/proc/{}/fd", pid.as_raw_pid())).map_or(0, Iterator::count);
    proxy::worst_case_bytes(private_bytes(pid), sockets)
}

fn send_signal(processes: &[Pid], signal: Signal) {
    for pid in processes {
        // It may have ended by itself.
        let _ = kill_process(*pid, signal);
    }
}

/// Ends the namespace's proxies, with their connections.
pub fn end_all() {
    send_signal(&processes(), Signal::KILL);
}

fn command(line: &str) -> io::Result<String> {
    let mut socket = TcpStream::connect(proxy::SOCKET)?;
    socket.set_read_timeout(Some(Duration::from_secs(2)))?;
    socket.write_all(format!("{line}\n").as_bytes())?;
    let mut answer = String::new();
    socket.take(1 << 20).read_to_string(&mut answer)?;
    Ok(answer)
}

/// Starts a process, which replaces the running one. That stays if it fails.
fn start(balancer: &Balancer, configuration: &str) -> Result<(), Failure> {
    let old = processes();
    let (draining, surplus) = old.split_at(proxy::draining_count(old.iter().map(worst_case_bytes)));
    let run = || {
        let keys = Keys::new(balancer, NOBODY)?;
        let mut file = File::from(memfd_create("haproxy.cfg", MemfdFlags::CLOEXEC)?);
        file.write_all(keys.with_paths(configuration).as_bytes())?;
        file.rewind()?;
        let mut command = Command::new(PROGRAM);
        command
            .args(["-D", "-f", "/proc/self/fd/0", "-sf"])
            .args(draining.iter().map(|pid| pid.as_raw_pid().to_string()));
        command.env_clear().env("PATH", "/usr/local/sbin:/usr/sbin:/usr/bin").current_dir("/");
        command.uid(NOBODY).gid(NOBODY).stdin(file).stdout(Stdio::null());
        keys.give_to(&mut command)?;
        command.output()
    };
    let output = run().map_err(failed(PROGRAM))?;
    if !output.status.success() {
        let text = String::from_utf8_lossy(&output.stderr);
        let alert = text.lines().find_map(|line| Some(line.strip_prefix("[ALERT]")?.split_once(" : ")?.1));
        return Err(Failure::Refused { program: PROGRAM, message: alert.unwrap_or(&text).to_owned() });
    }

    if !surplus.is_empty() {
        tracing::warn!("a load balancer's old proxies take too much memory: {} are ended", surplus.len());
        send_signal(surplus, Signal::KILL);
    }
    Ok(())
}

impl Proxy {
    /// That of a new namespace.
    pub fn absent() -> Proxy {
        Proxy { running: Some(None), ..Proxy::default() }
    }

    /// By the listeners' ids.
    pub fn request_errors(&self) -> impl Iterator<Item = (&String, &u64)> {
        self.errors[0].iter().filter(|(_, count)| **count > 0)
    }

    /// Reads the process's counters. If it is gone, it must be started again.
    fn read_counters(&mut self) {
        match command(proxy::SHOW_FRONTENDS) {
            Ok(answer) => {
                let [sums, last] = &mut self.errors;
                let now = proxy::request_errors(&answer);
                for (id, count) in &now {
                    *sums.entry(id.clone()).or_default() +=
                        count.saturating_sub(last.get(id).copied().unwrap_or(0));
                }
                *last = now;
            }
            Err(e) if e.kind() == io::ErrorKind::ConnectionRefused => self.running = None,
            // It is busy.
            Err(_) => {}
        }
    }

    pub fn apply(&mut self, balancer: &Balancer, health: &Health) -> Result<(), Failure> {
        if matches!(self.running, Some(Some(_))) {
            self.read_counters();
        }

        let desired = proxy::configuration(balancer);
        if self.running.as_ref() != Some(&desired) {
            match &desired {
                Some(configuration) => start(balancer, &proxy::with_health(configuration, health))?,
                None if balancer.listeners.is_empty() => end_all(),
                // nftables takes the new connections. The old ones are served to their end.
                None => send_signal(&processes(), Signal::USR1),
            }
            self.errors[0].retain(|id, _| balancer.listeners.iter().any(|listener| listener.id == *id));
            (self.running, self.health, self.errors[1]) = (Some(desired), health.clone(), BTreeMap::new());
        }

        for some in proxy::commands(balancer, &self.health, health).chunks(COMMANDS_MAX) {
            command(&some.join(";")).map_err(failed(PROGRAM))?;
        }
        self.health.clone_from(health);
        Ok(())
    }
}
