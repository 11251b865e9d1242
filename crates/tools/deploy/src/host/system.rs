//! The means of all steps: programs, durable files, waiting, and lines for the operator.

use crate::wire::{self, Level, Reply};
use anyhow::{Context, bail, ensure};
use runtime::output::OutputFile;
use std::fs::{self, File, Permissions};
use std::io::{self, Read, Seek, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt, fchown, lchown};
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};
use tempfile::NamedTempFile;

/// A wait ends with an error when nothing has changed for so long.
pub const TIMEOUT: Duration = Duration::from_secs(60);

/// The environment with the HTTP proxy, as the daemons' units read it.
pub const PROXY_FILE: &str = "/var/lib/loligo/proxy.env";

static HAS_DEPLOYER: AtomicBool = AtomicBool::new(false);

/// From now on [`say`] speaks to the deployer, not to stderr.
pub fn speak_to_deployer() {
    HAS_DEPLOYER.store(true, Relaxed);
}

/// A line for the operator. A step goes on to its end when nobody listens any more.
pub fn say(level: Level, text: &str) {
    let _ = match HAS_DEPLOYER.load(Relaxed) {
        true => wire::send(&mut io::stdout(), &Reply::Log(level, text.into())),
        false => writeln!(io::stderr(), "{text}"),
    };
}

/// Waits until no other step runs on this host. The turn ends when the file is dropped.
pub fn take_turn() -> anyhow::Result<File> {
    use std::os::unix::fs::OpenOptionsExt;
    rustix::process::umask(rustix::fs::Mode::from_raw_mode(0o022));

    let lock = File::options().create(true).append(true).mode(0o600).open("/run/loligo-deploy.lock");
    let lock = lock.context("steps need root")?;
    if lock.try_lock().is_err() {
        say(Level::Info, "waiting for a step of another command");
        lock.lock()?;
    }

    Ok(lock)
}

pub fn new_uuid() -> String {
    let mut bytes = [0; 16];
    runtime::System::random(&mut bytes);
    types::Fsid::from_random(bytes).to_string()
}

/// Runs a program to its end, whatever its exit code.
pub fn output(line: &[&str], input: Stdio) -> anyhow::Result<Output> {
    let mut command = Command::new(line[0]);
    command.args(&line[1..]).envs([("LC_ALL", "C"), ("DEBIAN_FRONTEND", "noninteractive")]).stdin(input);

    // It opens stores, and must reach them as the steward does.
    if line.starts_with(&[crate::package::THIS_PROGRAM, "steward"]) {
        let environment = fs::read_to_string(PROXY_FILE).unwrap_or_default();
        command.envs(environment.lines().filter_map(|line| line.split_once('=')));
    }

    // The operator's shell may point at another cluster.
    command
        .env_remove(cmdline::DIR_VARIABLE)
        .env_remove("CEPH_CONF")
        .env_remove("CEPH_ARGS")
        .output()
        .with_context(|| format!("cannot run {}", line[0]))
}

fn checked(line: &[&str], input: Stdio) -> anyhow::Result<String> {
    let out = output(line, input)?;
    let message = String::from_utf8_lossy(&out.stderr);
    ensure!(out.status.success(), "Failed to execute command: {}\n{}", line.join(" "), message.trim());
    Ok(String::from_utf8_lossy(&out.stdout).into_owned())
}

/// The output of a program that changes nothing.
pub fn read_output(line: &[&str]) -> anyhow::Result<String> {
    checked(line, Stdio::null())
}

/// Runs a program that changes something. Its words go to the log, so they must hold no secret.
pub fn run(line: &[&str]) -> anyhow::Result<String> {
    feed(line, "")
}

/// The same, with a text on its stdin.
pub fn feed(line: &[&str], input: &str) -> anyhow::Result<String> {
    say(Level::Debug, &format!("Running command: {}", line.join(" ")));
    let mut file = in_memory(input)?.into_file();
    file.rewind()?;
    checked(line, file.into())
}

/// A file that only root reads, and that reaches no disk.
pub fn in_memory(text: &str) -> anyhow::Result<NamedTempFile> {
    let mut file = NamedTempFile::new_in("/run")?;
    file.write_all(text.as_bytes())?;
    Ok(file)
}

/// Tries until `attempt` succeeds. Its error says what is missing; each change of that counts as progress.
pub fn wait<T>(timeout: Duration, mut attempt: impl FnMut() -> anyhow::Result<T>) -> anyhow::Result<T> {
    let mut since = Instant::now();
    let mut seen = std::collections::BTreeSet::new();
    let start = since;
    loop {
        let missing = match attempt() {
            Ok(value) => return Ok(value),
            Err(e) => format!("{e:#}"),
        };
        if start.elapsed() > Duration::from_secs(1) && seen.insert(missing.clone()) {
            say(Level::Progress, missing.lines().last().unwrap_or_default());
            since = Instant::now();
        }

        if since.elapsed() > timeout {
            bail!("{missing} (no progress for {} s)", timeout.as_secs());
        }

        std::thread::sleep((start.elapsed() / 8).clamp(Duration::from_millis(30), Duration::from_secs(2)));
    }
}

fn ids(user: &str) -> anyhow::Result<(u32, u32)> {
    let id =
        |file| runtime::daemon::id_in(Path::new(file), user).with_context(|| format!("{file} has no {user}"));
    Ok((id("/etc/passwd")?, id("/etc/group")?))
}

/// Gives a file to a user. A link is not followed.
pub fn give(path: impl AsRef<Path>, user: &str) -> anyhow::Result<()> {
    let (uid, gid) = ids(user)?;
    lchown(&path, Some(uid), Some(gid)).with_context(|| path.as_ref().display().to_string())
}

/// Writes a file, whole and durable.
pub fn put(path: &str, text: &str, mode: u32, user: &str) -> anyhow::Result<()> {
    let (uid, gid) = ids(user)?;
    let folder = Path::new(path).parent().context("a file lies in a folder")?;
    let write = || -> io::Result<()> {
        fs::create_dir_all(folder)?;
        let mut file = OutputFile::private(path.into())?;
        file.write_all(text.as_bytes())?;
        fchown(file.file(), Some(uid), Some(gid))?;
        file.file().set_permissions(Permissions::from_mode(mode))?;
        file.commit()?;

        // The folder may be new, too.
        folder.ancestors().skip(1).take(2).try_for_each(|f| File::open(f)?.sync_all())
    };
    write().with_context(|| format!("cannot write {path}"))
}

/// The text of a file, without white space at its ends.
pub fn read_trimmed(path: impl AsRef<Path>) -> anyhow::Result<String> {
    // The file may lie on a stranger's disk.
    const BYTES_MAX: u64 = 16 << 20;

    let name = path.as_ref().display();
    let text = File::open(&path)
        .and_then(|f| io::read_to_string(f.take(BYTES_MAX)))
        .with_context(|| name.to_string())?;
    ensure!((text.len() as u64) < BYTES_MAX, "{name} is too large");
    Ok(text.trim().into())
}

/// A folder's entries in order; none if it is missing.
pub fn entries(folder: impl AsRef<Path>) -> Vec<PathBuf> {
    let mut all: Vec<PathBuf> =
        fs::read_dir(folder).into_iter().flatten().flatten().map(|e| e.path()).collect();
    all.sort();
    all
}

pub fn name_of(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

pub fn exists(path: &str) -> bool {
    Path::new(path).exists()
}

/// True when two paths lead to one file.
pub fn is_same_file(a: &str, b: &str) -> bool {
    let id = |path| fs::metadata(path).ok().map(|m| (m.dev(), m.ino()));
    id(a).is_some() && id(a) == id(b)
}

/// Makes the work of other programs durable: systemctl, for one, does not sync its links.
pub fn sync() -> anyhow::Result<()> {
    ["/etc", "/var/lib"].iter().try_for_each(|path| Ok(rustix::fs::syncfs(File::open(path)?)?))
}
