//! [`ProcessId`]: recognizes a process by its pid and start time.
//!
//! A pid alone may be another process's by now. A command line changes at each `exec`, and is empty
//! meanwhile.

use rustix::process::{Pid, Signal, kill_process};
use std::fs;

/// Flags of a task in `/proc/PID/stat`, from Linux's `sched.h`.
const PF_EXITING: u64 = 0x4;
const PF_KTHREAD: u64 = 0x20_0000;

/// One process of this boot. It stays the same through `exec`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ProcessId {
    pub pid: u32,
    /// When it was forked, in clock ticks since the boot.
    pub start_ticks: u64,
}

/// Where a process is in its life.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ProcessState {
    /// It runs, sleeps or is paused.
    Running,
    /// It was killed or exits, and may still hold its files and their locks: a disk that is slow to sync
    /// keeps a killed process for seconds.
    Exiting,
    /// It has ended, even if its parent has not reaped it yet.
    Gone,
}

/// The fields of `/proc/PID/stat` that matter here.
struct Stat {
    is_zombie: bool,
    flags: u64,
    threads: u64,
    start_ticks: u64,
}

impl Stat {
    fn read(pid: u32) -> Option<Stat> {
        Stat::parse(&String::from_utf8_lossy(&fs::read(format!("/proc/{pid}/stat")).ok()?))
    }

    fn parse(text: &str) -> Option<Stat> {
        // The second field is the program's name, which may have spaces and parentheses.
        let fields: Vec<&str> = text.rsplit_once(')')?.1.split_whitespace().collect();
        let number = |field: usize| fields.get(field - 3)?.parse().ok();
        let is_zombie = matches!(*fields.first()?, "Z" | "X");
        Some(Stat { is_zombie, flags: number(9)?, threads: number(20)?, start_ticks: number(22)? })
    }

    fn state(&self, is_killed: bool) -> ProcessState {
        // The files of a zombie are open until its last thread has ended.
        if self.is_zombie && self.threads <= 1 {
            ProcessState::Gone
        } else if is_killed || self.is_zombie || self.flags & PF_EXITING != 0 {
            ProcessState::Exiting
        } else {
            ProcessState::Running
        }
    }
}

/// True if the text of `/proc/PID/status` shows a pending SIGKILL.
fn is_killed(status: &str) -> bool {
    const SIGKILL_BIT: u64 = 1 << (9 - 1);
    let mut masks = status.lines().filter_map(|l| l.strip_prefix("SigPnd:").or(l.strip_prefix("ShdPnd:")));
    masks.any(|mask| u64::from_str_radix(mask.trim(), 16).is_ok_and(|bits| bits & SIGKILL_BIT != 0))
}

impl ProcessId {
    /// The process that has this pid now. `None` if there is none, or only a thread of the kernel.
    pub fn of(pid: u32) -> Option<ProcessId> {
        let stat = Stat::read(pid).filter(|stat| stat.flags & PF_KTHREAD == 0)?;
        Some(ProcessId { pid, start_ticks: stat.start_ticks })
    }

    /// Its state now.
    pub fn state(self) -> ProcessState {
        // Read first: the start time that is read afterwards proves whose status it was.
        let status = fs::read(format!("/proc/{}/status", self.pid)).unwrap_or_default();
        let stat = Stat::read(self.pid).filter(|stat| stat.start_ticks == self.start_ticks);
        stat.map_or(ProcessState::Gone, |stat| stat.state(is_killed(&String::from_utf8_lossy(&status))))
    }

    /// Sends a signal, unless the process is gone.
    pub fn signal(self, signal: Signal) {
        if let Some(pid) = i32::try_from(self.pid).ok().and_then(Pid::from_raw)
            && self.state() != ProcessState::Gone
        {
            let _ = kill_process(pid, signal);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::{Command, Stdio};

    fn stat(state: char, flags: u64, threads: u64) -> Stat {
        let text =
            format!("7 (a) Z (b) {state} 1 7 7 0 -1 {flags} 0 0 0 0 0 0 0 0 20 0 {threads} 0 4711 0 0");
        Stat::parse(&text).unwrap()
    }

    #[test]
    fn a_process_is_gone_only_when_it_holds_no_files() {
        assert_eq!(stat('S', 0, 2).start_ticks, 4711);
        assert_eq!(stat('S', 0, 2).state(false), ProcessState::Running);
        assert_eq!(stat('T', 0, 2).state(false), ProcessState::Running);
        assert_eq!(stat('D', 0, 2).state(true), ProcessState::Exiting);
        assert_eq!(stat('D', PF_EXITING, 1).state(false), ProcessState::Exiting);
        assert_eq!(stat('Z', PF_EXITING, 2).state(false), ProcessState::Exiting);
        assert_eq!(stat('Z', PF_EXITING, 1).state(false), ProcessState::Gone);
        assert!(is_killed("SigPnd:\t0000000000000000\nShdPnd:\t0000000000000100\n"));
        assert!(!is_killed("SigPnd:\t0000000000004000\nShdPnd:\t0000000000000000\n"));
    }

    #[test]
    fn a_later_process_with_the_same_pid_is_another_and_gets_no_signal() {
        let mut child = Command::new("cat").stdin(Stdio::piped()).spawn().unwrap();
        let process = ProcessId::of(child.id()).unwrap();
        let earlier = ProcessId { start_ticks: process.start_ticks - 1, ..process };
        assert_eq!(earlier.state(), ProcessState::Gone);

        earlier.signal(Signal::KILL);
        assert_eq!(process.state(), ProcessState::Running);
        process.signal(Signal::KILL);
        assert_ne!(process.state(), ProcessState::Running);
        child.wait().unwrap();
        assert_eq!(process.state(), ProcessState::Gone);
    }
}
