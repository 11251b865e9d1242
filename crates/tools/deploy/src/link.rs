//! [`Link`]: one ssh session with a host, with this program at its other end.

use crate::package::{INSTALLED, THIS_PROGRAM};
use crate::report::Report;
use crate::wire::{self, Reply, Request};
use crate::{client_lib, manual};
use data_encoding::HEXLOWER;
use deploy_core::spec::CLIENT_LIB;
use deploy_core::{Failure, Target};
use sha2::{Digest, Sha256};
use std::fs::File;
use std::io::{self, BufReader, Read};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::thread::JoinHandle;

/// ssh never asks: many sessions share the terminal. A host that falls silent is given up after 30 s.
const SSH_OPTIONS: [&str; 5] =
    ["-T", "-oBatchMode=yes", "-oConnectTimeout=10", "-oServerAliveInterval=2", "-oServerAliveCountMax=15"];
/// The host's shell asks for the program with this line.
const SEND: &str = "loligo-send";
/// It asks for the client library with this one.
const SEND_LIBRARY: &str = "loligo-send-library";
/// On a host, this variable has the path of the deployer's client library, if the installed one differs.
pub const SENT_LIBRARY: &str = "LOLIGO_SENT_LIBRARY";
/// It asks for the manual with this line.
const SEND_MANUAL: &str = "loligo-send-manual";
/// On a host, this variable has the path of the deployer's manual, if the installed one differs.
pub const SENT_MANUAL: &str = "LOLIGO_SENT_MANUAL";
/// A login may print so many lines of its own.
const BANNER_LINES_MAX: usize = 1000;

fn own_library() -> Option<PathBuf> {
    client_lib::installed().map(|folder| folder.join(client_lib::FILE))
}

/// Shell that asks for `file` by the line `request`, unless the host has the same bytes at `installed`.
///
/// The copy has no name, so nothing stays behind, whatever happens. It is open as `fd`, and `variable` has
/// its path.
fn fetch(file: &Path, installed: &str, request: &str, fd: u8, variable: &str) -> io::Result<String> {
    let mut content = File::open(file)?;
    let mut buffer = vec![0; 64 << 10];
    let mut hash = Sha256::new();
    let mut bytes = 0;
    while let length @ 1.. = content.read(&mut buffer)? {
        hash.update(&buffer[..length]);
        bytes += length;
    }

    let sum = HEXLOWER.encode(&hash.finalize());
    Ok(format!(
        r#"if ! echo "{sum}  {installed}" | sha256sum -c --status 2>/dev/null; then
        f=$(mktemp -p /var/lib); chmod 700 $f; exec {fd}<$f 4>$f; rm $f
        echo {request}; head -c {bytes} >&4; exec 4>&-; {variable}=/proc/self/fd/{fd}; fi"#
    ))
}

/// The shell command that starts this very program on a host, as root, with its library and manual at hand.
pub fn start_script() -> io::Result<String> {
    let program = fetch(THIS_PROGRAM.as_ref(), INSTALLED, SEND, 3, "program")?;
    let installed = format!("{CLIENT_LIB}/{}", client_lib::FILE);
    let library = own_library().map(|file| fetch(&file, &installed, SEND_LIBRARY, 5, SENT_LIBRARY));
    let library = library.transpose()?.unwrap_or_default();
    let manual = manual::installed().map(|file| fetch(&file, manual::ARCHIVE, SEND_MANUAL, 6, SENT_MANUAL));
    let manual = manual.transpose()?.unwrap_or_default();

    let arch = std::env::consts::ARCH;
    Ok(format!(
        r#"sh -c '[ "$(id -u)" = 0 ] || set -- sudo -n "$@"; exec "$@"' sh sh -ec '
        export PATH=/usr/sbin:/usr/bin:/sbin:/bin; cd /
        [ "$(uname -m)" = {arch} ] || {{ echo "Platform is not supported: $(uname -m)" >&2; exit 1; }}
        program={INSTALLED}; unset {SENT_LIBRARY} {SENT_MANUAL}; export {SENT_LIBRARY} {SENT_MANUAL}
        {program}
        {library}
        {manual}
        exec $program deploy serve'"#
    ))
}

pub struct Link {
    target: Target,
    child: Child,
    to: ChildStdin,
    from: BufReader<ChildStdout>,
    /// It reads the beginning of the session's stderr.
    complaints: Option<JoinHandle<String>>,
}

fn read_complaints(mut from: impl Read) -> String {
    let mut bytes = Vec::new();
    let _ = from.by_ref().take(4096).read_to_end(&mut bytes);
    let _ = io::copy(&mut from, &mut io::sink());
    String::from_utf8_lossy(&bytes).into_owned()
}

/// What to do about a failed login, by the words of ssh, sudo or the host's shell.
fn advice(ssh: &str, reason: &str) -> String {
    let has = |text: &str| reason.contains(text);
    if has("Could not resolve hostname") {
        format!("check the name {ssh}, or give it an address in /etc/hosts or ~/.ssh/config")
    } else if has("connect to host") || has("timed out") {
        format!("check that the host is up, runs sshd, and can be reached: ssh {ssh}")
    } else if has("Host key verification failed") {
        format!("check the host's key, and accept it: ssh {ssh}")
    } else if has("Permission denied (") || has("Too many authentication failures") {
        format!("`ssh {ssh}` must need no password: ssh-copy-id {ssh}")
    } else if has("sudo") {
        "log in as root, or as a user whose sudo needs no password".to_owned()
    } else {
        Failure::AGAIN.to_owned()
    }
}

impl Link {
    /// Connects. This machine itself is reached without ssh.
    pub fn open(target: &Target, user: Option<&str>, script: &str) -> Result<Link, Failure> {
        let mut command = Command::new("sh");
        if target.ssh == runtime::short_host() && user.is_none() {
            command.arg("-c");
        } else {
            command = Command::new("ssh");
            command.args(SSH_OPTIONS).args(user.iter().flat_map(|u| ["-l", u])).args(["--", &target.ssh]);
        }

        let child =
            command.arg(script).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
        let mut child = child
            .map_err(|e| Failure::new(format!("cannot run ssh: {e}"), "apt-get install openssh-client"))?;
        let to = child.stdin.take().expect("piped");

        let from = BufReader::new(child.stdout.take().expect("piped"));
        let complaints = child.stderr.take().map(|e| std::thread::spawn(|| read_complaints(e)));
        let mut link = Link { target: target.clone(), child, to, from, complaints };
        if let Err(e) = link.greet() {
            let ssh = &target.ssh;
            let reason = link.end(&e);
            let why = format!("connecting to host: {ssh} resulted in errors: {reason}");
            return Err(Failure::new(why, advice(ssh, &reason)).on(&target.name));
        }

        Ok(link)
    }

    fn greet(&mut self) -> io::Result<()> {
        for _ in 0..BANNER_LINES_MAX {
            let line = wire::line(&mut self.from)?;
            if line.trim_end() == SEND {
                io::copy(&mut File::open(THIS_PROGRAM)?, &mut self.to)?;
            } else if line.trim_end() == SEND_LIBRARY {
                let library = own_library().ok_or_else(|| io::Error::other("the client library is gone"))?;
                io::copy(&mut File::open(library)?, &mut self.to)?;
            } else if line.trim_end() == SEND_MANUAL {
                let archive = manual::installed().ok_or_else(|| io::Error::other("the manual is gone"))?;
                io::copy(&mut File::open(archive)?, &mut self.to)?;
            } else if let Ok(Reply::Hello) = serde_json::from_str(&line) {
                return Ok(());
            }
        }

        Err(io::Error::other("the login prints without end"))
    }

    /// Ends a broken session, and answers the best reason.
    fn end(&mut self, error: &io::Error) -> String {
        // A session that has closed its output is about to say why.
        if !matches!(error.kind(), io::ErrorKind::UnexpectedEof | io::ErrorKind::BrokenPipe) {
            return error.to_string();
        }
        let output = self.complaints.take().and_then(|thread| thread.join().ok()).unwrap_or_default();
        if output.trim().is_empty() { error.to_string() } else { output.trim().into() }
    }

    /// Sends a request, shows the host's lines, and gives the last reply.
    pub fn request(&mut self, request: &Request, report: &Report) -> Result<Reply, Failure> {
        let mut talk = || {
            wire::send(&mut self.to, request)?;
            loop {
                match wire::receive(&mut self.from)? {
                    Reply::Log(level, text) => report.say(&self.target.name, level, &text),
                    last => return Ok(last),
                }
            }
        };

        let failure = match talk() {
            Ok(Reply::Failed(failure)) => failure,
            Ok(reply) => return Ok(reply),
            Err(e) => {
                let why = format!("the connection is lost: {}", self.end(&e));
                Failure::new(why, "when the host is back, run the same command again")
            }
        };
        Err(failure.on(&self.target.name))
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        // sudo takes no signal from us. Its program ends when its input closes, just after this.
        if self.child.kill().is_ok() {
            let _ = self.child.wait();
        }
    }
}
