//! [`Namespace`]: a user namespace in which an ordinary user is root, with a network, mounts and processes of
//! its own.
//!
//! libvirt calls `setgroups` and runs QEMU as another user, so the namespace needs subordinate ids.

use crate::guest_packages;
use anyhow::{Context, ensure};
use std::ffi::OsString;
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

/// The user is root, and subordinate ids stand for the ids from 1 to this one.
pub const LAST_ID: u32 = 65535;

/// Runs [`INIT`], which is `$0`. When that ends, the kernel kills all that is left of the cloud. Then the
/// files in `$1` go to the user, who could not remove those of subordinate ids.
const SUPERVISE: &str = r#"trap '' HUP INT TERM
umask 022
unshare --net --mount --pid --kill-child sh -c "$0"
[ ! -e "$1" ] || chown -hR 0:0 "$1""#;

const INIT: &str = include_str!("namespace.sh");

/// Where a user's ranges in `/etc/subuid` and `/etc/subgid` begin.
pub struct SubordinateIds {
    pub first_uid: u32,
    pub first_gid: u32,
}

/// The namespaces. They end with this value, or with this process, however it ends.
pub struct Namespace {
    /// Its input is a pipe from this process, whose end is the end of the namespaces.
    supervisor: Child,
    init_pid: u32,
    apt_config: PathBuf,
    /// A second demo would remove this one's folder, and could not stop its cloud.
    _lock: File,
}

/// An ordinary user's `PATH` lacks the administrator's programs.
fn path_with_sbin() -> OsString {
    let mut path = std::env::var_os("PATH").unwrap_or("/usr/bin:/bin".into());
    path.push(":/usr/sbin:/sbin");
    path
}

impl Namespace {
    /// Makes the namespaces for a cloud in `dir`.
    pub fn start(dir: &Path, ids: SubordinateIds) -> anyhow::Result<Namespace> {
        // There is no network inside.
        let apt_config = guest_packages::apt_config()?;

        let lock_path = dir.with_extension("lock");
        let lock =
            File::create(&lock_path).with_context(|| format!("cannot write {}", lock_path.display()))?;
        ensure!(lock.try_lock().is_ok(), "another demo runs in {}: end it first", dir.display());

        let mut unshare = Command::new("unshare");
        unshare.arg("--map-root-user");
        unshare.arg(format!("--map-users={},1,{LAST_ID}", ids.first_uid));
        unshare.arg(format!("--map-groups={},1,{LAST_ID}", ids.first_gid));
        unshare.args(["sh", "-c", SUPERVISE, INIT]).arg(dir).env("PATH", path_with_sbin());
        unshare.stdin(Stdio::piped()).stdout(Stdio::piped()).process_group(0);
        let mut supervisor = unshare.spawn().context("cannot run unshare")?;

        let mut line = String::new();
        BufReader::new(supervisor.stdout.take().context("no pipe from unshare")?).read_line(&mut line)?;
        let init_pid = line.trim().parse().ok().context("cannot set up the demo's user namespace")?;
        Ok(Namespace { supervisor, init_pid, apt_config, _lock: lock })
    }

    /// A command that runs `program` inside, as root.
    pub fn command(&self, program: &str) -> Command {
        let mut c = Command::new("nsenter");
        c.arg(format!("--target={}", self.init_pid));
        c.args(["--user", "--preserve-credentials", "--net", "--mount", "--pid", "--wd"]);

        // With a stricter umask, QEMU could not enter libvirt's folders.
        c.args(["sh", "-c", r#"umask 022; exec "$@""#, "sh", program]);
        c.env("PATH", path_with_sbin()).env("APT_CONFIG", &self.apt_config);

        // No proxy can be reached from inside.
        for (name, _) in std::env::vars_os() {
            if name.to_ascii_lowercase().as_encoded_bytes().ends_with(b"_proxy") {
                c.env_remove(name);
            }
        }

        c
    }
}

impl Drop for Namespace {
    fn drop(&mut self) {
        // `wait` closes the pipe first.
        let _ = self.supervisor.wait();
    }
}
