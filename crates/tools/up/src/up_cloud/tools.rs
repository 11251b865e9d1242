//! Other programs of this machine: running them, and finding their sockets.

use anyhow::{Context, ensure};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::{Command, Stdio};

/// Runs a program to its end, and gives its output. An error has the program's own words.
pub fn run(command: &mut Command) -> anyhow::Result<String> {
    let name = command.get_program().to_string_lossy().into_owned();
    let out = command.env("LC_ALL", "C").stdin(Stdio::null()).output();
    let out = out.with_context(|| format!("cannot run {name}"))?;
    ensure!(out.status.success(), "{name} failed: {}", String::from_utf8_lossy(&out.stderr).trim());
    Ok(String::from_utf8_lossy(&out.stdout).into_owned())
}

/// Runs a command whose words have no spaces in them.
pub fn run_line(line: &str) -> anyhow::Result<String> {
    let mut words = line.split(' ');
    run(Command::new(words.next().unwrap_or_default()).args(words))
}

/// True when a process listens at this socket.
pub fn listens(socket: &Path) -> bool {
    UnixStream::connect(socket).is_ok()
}
