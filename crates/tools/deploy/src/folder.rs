//! The working folder: `ceph.conf`, keys, and the list of hosts that commands have worked on.

use anyhow::{Context, ensure};
use cmdline::{ClusterDir, DIR_VARIABLE, env_file, is_same_file};
use deploy_core::{Failure, Target, files};
use runtime::output::{OutputFile, PRIVATE};
use runtime::{System, write_secret};
use std::collections::BTreeSet;
use std::fs::{self, File, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

/// One `NAME:DESTINATION` a line. These hosts get each new `mon_host`, and each upgrade.
const HOSTS: &str = "ceph-deploy-hosts";

/// True for a folder from which `deploy` has changed a host.
pub fn is_working_folder(dir: &Path) -> bool {
    dir.join(HOSTS).is_file()
}

/// The working folder, unless it is the current one.
///
/// A forgotten variable must not turn a command against another cluster. So it is refused for a command that
/// `begins_cluster`, and in a folder that has a cluster's files itself.
pub fn choose(dir: &ClusterDir, begins_cluster: bool) -> anyhow::Result<Option<PathBuf>> {
    let Some(path) = dir.path() else { return Ok(None) };
    let shown = path.display();
    if is_same_file(&path, Path::new(".")) {
        return Ok(None);
    }

    let has_own = [files::CONF, files::SPEC].iter().any(|name| Path::new(name).exists());
    ensure!(
        dir.flag().is_some() || !(begins_cluster || has_own),
        "{DIR_VARIABLE} names {shown}, but the current folder may be meant: give --dir, or unset {DIR_VARIABLE}"
    );

    ensure!(path.is_dir(), "the working folder {shown} does not exist");
    let is_of_up =
        path.join("run").is_dir() && ["monmap", "cloud.json"].iter().any(|f| path.join(f).exists());
    ensure!(!is_of_up, "{shown} is a folder of `loligo up`, and no working folder of `loligo deploy`");
    Ok(Some(path))
}

/// Writes a file that everybody may read, whatever the umask is. It has that mode before it has its name.
fn write_public(path: &Path, text: &str) -> io::Result<()> {
    let mut file = OutputFile::staged(path, PRIVATE)?;
    file.write_all(text.as_bytes())?;
    file.file().set_permissions(Permissions::from_mode(0o644))?;
    file.commit()
}

pub struct Folder {
    /// `--ceph-conf`.
    conf: PathBuf,
    _lock: File,
}

impl Folder {
    /// The current folder. Only one command at a time may change things from it.
    pub fn open(conf: &Path, will_change: bool) -> anyhow::Result<Folder> {
        let lock = File::open(".")?;
        if will_change && matches!(lock.try_lock(), Err(fs::TryLockError::WouldBlock)) {
            return Err(
                Failure::new("another command works in this folder", "wait until it has ended").into()
            );
        }

        Ok(Folder { conf: conf.into(), _lock: lock })
    }

    fn path<'a>(&'a self, name: &'a str) -> &'a Path {
        if name == files::CONF { &self.conf } else { Path::new(name) }
    }

    pub fn names(&self) -> anyhow::Result<BTreeSet<String>> {
        let all = fs::read_dir(".")?.flatten().filter_map(|e| e.file_name().into_string().ok());
        Ok(all.chain(self.conf.exists().then(|| files::CONF.into())).collect())
    }

    pub fn read(&self, name: &str) -> anyhow::Result<Option<String>> {
        let path = self.path(name);
        path.exists()
            .then(|| fs::read_to_string(path))
            .transpose()
            .with_context(|| path.display().to_string())
    }

    /// Writes a file, unless it has this text. Another text is kept as `NAME-TIME`. True when it wrote.
    pub fn store(&self, name: &str, text: &str) -> anyhow::Result<bool> {
        let path = self.path(name);
        match self.read(name)? {
            Some(old) if old == text => return Ok(false),
            Some(old) => {
                let time: String = System::now().to_string().matches(char::is_numeric).take(17).collect();
                write_secret(Path::new(&format!("{}-{time}", path.display())), &old)?;
            }
            None => {}
        }

        if name == files::CONF {
            write_public(path, text).with_context(|| format!("cannot write {}", path.display()))?;
        } else {
            write_secret(path, text)?;
        }

        Ok(true)
    }

    /// Writes the file `env`, once the folder has the administrator's key.
    pub fn write_env(&self) -> anyhow::Result<()> {
        let dir = std::env::current_dir()?;
        let keyring = dir.join(files::ADMIN);
        if keyring.exists() { env_file::write(&dir, &dir.join(&self.conf), Some(&keyring)) } else { Ok(()) }
    }

    pub fn hosts(&self) -> anyhow::Result<Vec<Target>> {
        let text = self.read(HOSTS)?.unwrap_or_default();
        text.split_whitespace().map(|l| l.parse().map_err(|e| anyhow::anyhow!("{HOSTS}: {e}"))).collect()
    }

    /// Puts a host on the list, or takes it off.
    pub fn note_host(&self, name: &str, target: Option<&Target>) -> anyhow::Result<()> {
        let hosts = self.hosts()?;
        if hosts.iter().find(|t| t.name == name) == target {
            return Ok(());
        }

        let lines =
            hosts.iter().filter(|t| t.name != name).chain(target).map(|t| format!("{}:{}\n", t.name, t.ssh));
        write_secret(Path::new(HOSTS), &lines.collect::<String>())
    }
}
