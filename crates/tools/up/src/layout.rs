//! Where a cluster of `loligo up` keeps things: the layout of a folder, and its `ceph.conf`.
//!
//! Names are stock's (`mon/ceph-a`, `osd/ceph-0`, `ceph.client.admin.keyring`), so that an operator finds
//! them.

use anyhow::{Context, bail, ensure};
use runtime::output::{OutputFile, unfinished};
use std::fs;
use std::io::Write;
use std::net::Ipv4Addr;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// Folders of a cluster.
const FOLDERS: [&str; 5] = ["mon", "osd", "run", "log", "crash"];

/// The process of the storage's web page. It is no daemon of the cluster: scripts and earlier releases count
/// those, and take each pid file in `run` for one.
pub const DASHBOARD: &str = "dashboard";

/// The NFS daemon's name.
pub const NFS: &str = "nfs";
/// The S3 gateway's name as a daemon.
pub const S3: &str = "s3";

/// The steward's name as a daemon.
pub const STEWARD: &str = "steward";

/// A cluster's folder.
#[derive(Debug, Clone)]
pub struct Layout {
    /// Absolute path of the folder.
    pub dir: PathBuf,
}

impl Layout {
    /// The layout under `dir`, which is created when it is missing.
    pub fn create(dir: &Path) -> anyhow::Result<Layout> {
        fs::create_dir_all(dir).with_context(|| format!("cannot create {}", dir.display()))?;
        Layout::open(dir)
    }

    /// The layout under an existing `dir`.
    pub fn open(dir: &Path) -> anyhow::Result<Layout> {
        let dir = dir.canonicalize().with_context(|| format!("no cluster folder {}", dir.display()))?;
        Ok(Layout { dir })
    }

    /// True when a new cluster can be made here, false when there is one of `loligo up`. Every other folder
    /// is refused: its files would be mixed with ours. What an `up` left that was cut off before it had
    /// written the configuration counts as nothing.
    pub fn is_new(&self) -> anyhow::Result<bool> {
        if [self.conf(), self.monmap(), self.mon_keyring()].iter().all(|f| f.is_file()) {
            return Ok(false);
        }

        let mut strange: Vec<String> = Vec::new();
        for entry in fs::read_dir(&self.dir).with_context(|| self.dir.display().to_string())? {
            let entry = entry?;
            let name = entry.file_name().to_string_lossy().into_owned();
            let path = entry.path();
            let ours = if entry.file_type()?.is_dir() {
                // (A file system of its own has the second one from the beginning.)
                (FOLDERS.contains(&name.as_str()) && fs::read_dir(&path)?.next().is_none())
                    || name == "lost+found"
            } else {
                [
                    self.admin_keyring(),
                    self.mon_keyring(),
                    self.monmap(),
                    unfinished(&self.conf()),
                    self.restore_state(),
                    self.pending(),
                ]
                .iter()
                .any(|file| path == *file || path == unfinished(file))
            };

            if !ours {
                strange.push(name);
            }
        }

        if strange.is_empty() {
            return Ok(true);
        }

        strange.sort();
        let more = if strange.len() > 3 { ", ..." } else { "" };
        strange.truncate(3);

        bail!(
            "{} is neither empty nor a cluster of loligo up (it has {}{more}): name another folder",
            self.dir.display(),
            strange.join(", ")
        )
    }

    /// Refuses a folder that `ceph.conf` cannot name: `#` and `;` begin comments, and `,` parts keyrings.
    pub fn check_name(&self) -> anyhow::Result<()> {
        let name =
            self.dir.to_str().with_context(|| format!("{:?} is not UTF-8: name another folder", self.dir))?;
        match name.chars().find(|c| c.is_control() || "#;,\\".contains(*c)) {
            Some(c) => {
                bail!("ceph.conf cannot name a path with {c:?}, such as {name:?}: name another folder")
            }
            None => Ok(()),
        }
    }

    /// Refuses a folder that was moved or copied. Its `ceph.conf` leads to the data at the former path.
    pub fn check_path(&self) -> anyhow::Result<()> {
        let conf = fs::read_to_string(self.conf()).unwrap_or_default();
        let named =
            conf.lines().find_map(|line| line.strip_prefix("pid file = ")?.strip_suffix("/run/$name.pid"));
        let Some(named) = named else { return Ok(()) };

        // A link or a bind mount at the former path will do.
        let identity = |path: &Path| fs::metadata(path).map(|folder| (folder.dev(), folder.ino())).ok();
        ensure!(
            identity(named.as_ref()) == identity(&self.dir),
            "{} was moved or copied, and its ceph.conf leads to {named}: put the folder back at that path",
            self.dir.display()
        );
        Ok(())
    }

    /// The cluster's configuration file.
    pub fn conf(&self) -> PathBuf {
        self.dir.join("ceph.conf")
    }

    /// The administrator's keyring.
    pub fn admin_keyring(&self) -> PathBuf {
        self.dir.join("ceph.client.admin.keyring")
    }

    /// The monitors' shared keyring, used once at `--mkfs`.
    pub fn mon_keyring(&self) -> PathBuf {
        self.dir.join("ceph.mon.keyring")
    }

    /// The initial monitor map.
    pub fn monmap(&self) -> PathBuf {
        self.dir.join("monmap")
    }

    /// A daemon's data folder.
    pub fn data(&self, kind: &str, id: &str) -> PathBuf {
        self.dir.join(kind).join(format!("ceph-{id}"))
    }

    /// The folder of a member of the cloud, or of an agent.
    pub fn home(&self, daemon: &str) -> PathBuf {
        self.dir.join(daemon)
    }

    /// The choices of the cloud's first start. A folder without this file has no cloud.
    pub fn cloud_settings(&self) -> PathBuf {
        self.dir.join("cloud.json")
    }

    /// Which backup the folder is restored from, and how far that is.
    pub fn restore_state(&self) -> PathBuf {
        self.dir.join("restore.json")
    }

    /// The monitors and OSDs that are still to be made.
    pub fn pending(&self) -> PathBuf {
        self.dir.join("pending.json")
    }

    /// A daemon's pid file.
    pub fn pid_file(&self, daemon: &str) -> PathBuf {
        let in_home = self.home(daemon).join("pid");
        match daemon {
            DASHBOARD => in_home,
            // Release 0.4 has started it.
            S3 | STEWARD if in_home.is_file() && !in_home.is_symlink() => in_home,
            _ => self.dir.join("run").join(format!("{daemon}.pid")),
        }
    }

    /// Makes the path where release 0.4 keeps the pid file of a stopped S3 gateway or steward a link into
    /// `run`. So that release still finds the daemon.
    pub fn link_former_pid_file(&self, daemon: &str) -> anyhow::Result<()> {
        let former = self.home(daemon).join("pid");
        if former.is_symlink() {
            return Ok(());
        }

        if former.exists() {
            fs::remove_file(&former)?;
        }

        Ok(std::os::unix::fs::symlink(format!("../run/{daemon}.pid"), former)?)
    }

    /// Which process `up` has last started as this daemon. The pid file is the daemon's own, and has only a
    /// pid.
    pub fn start_record(&self, daemon: &str) -> PathBuf {
        self.pid_file(daemon).with_extension("start")
    }

    /// The daemons of `kind` that have a start record, by names such as `osd.1`.
    pub fn started(&self, kind: &str) -> Vec<String> {
        let prefix = format!("{kind}.");
        let files = fs::read_dir(self.dir.join("run")).into_iter().flatten().flatten();
        let names =
            files.filter_map(|file| Some(file.file_name().to_str()?.strip_suffix(".start")?.to_owned()));
        names.filter(|name| name.starts_with(&prefix)).collect()
    }

    /// A daemon's log.
    pub fn log(&self, daemon: &str) -> PathBuf {
        self.dir.join("log").join(format!("{daemon}.log"))
    }

    /// Ids of the daemons of `kind` that have a data folder, ascending (numbers as numbers).
    pub fn ids(&self, kind: &str) -> Vec<String> {
        let mut ids: Vec<String> = fs::read_dir(self.dir.join(kind))
            .into_iter()
            .flatten()
            .flatten()
            .filter_map(|e| Some(e.file_name().to_str()?.strip_prefix("ceph-")?.to_owned()))
            .collect();
        ids.sort_by_key(|id| (id.parse::<u64>().unwrap_or(u64::MAX), id.clone()));
        ids
    }

    /// Creates the folders.
    pub fn make_folders(&self) -> anyhow::Result<()> {
        for folder in FOLDERS.map(|name| self.dir.join(name)) {
            fs::create_dir_all(&folder).with_context(|| format!("cannot create {}", folder.display()))?;
        }
        Ok(())
    }

    /// Deletes the storage, with all its data. The configuration goes first, so the rest is no cluster.
    pub fn remove_storage(&self) -> anyhow::Result<()> {
        if self.conf().exists() {
            fs::remove_file(self.conf())?;
        }

        let folders = FOLDERS.into_iter().chain(["mds"]).map(|name| self.dir.join(name));
        for folder in folders.filter(|folder| folder.exists()) {
            fs::remove_dir_all(&folder).with_context(|| format!("cannot remove {}", folder.display()))?;
        }
        Ok(())
    }

    /// Writes `ceph.conf` whole and durably, or not at all.
    pub fn write_conf(&self, text: &str) -> anyhow::Result<()> {
        let mut file = OutputFile::staged(&self.conf(), 0o666)?;
        file.write_all(text.as_bytes())?;
        Ok(file.commit()?)
    }

    /// The address that [`Layout::conf_text`] has given the daemons.
    pub fn address(&self) -> anyhow::Result<Ipv4Addr> {
        let conf = fs::read_to_string(self.conf())?;
        let address = conf.lines().find_map(|line| line.strip_prefix("public addr = ")?.parse().ok());
        Ok(address.unwrap_or(Ipv4Addr::LOCALHOST))
    }

    /// What `up --fs` adds to `ceph.conf`.
    pub fn mds_section(&self) -> String {
        let d = self.dir.display();
        format!(
            "[mds]
mds data = {d}/mds/ceph-$id
keyring = {d}/mds/ceph-$id/keyring
log file = {d}/log/$name.log
pid file = {d}/run/$name.pid
admin socket = {d}/run/$name.asok
"
        )
    }

    /// The text of `ceph.conf`.
    pub fn conf_text(&self, fsid: &str, ip: Ipv4Addr, mons: &[(String, u16, u16)], osds: usize) -> String {
        let d = self.dir.display();
        let names: Vec<&str> = mons.iter().map(|(n, _, _)| n.as_str()).collect();
        let addrs: Vec<String> =
            mons.iter().map(|(_, v2, v1)| format!("[v2:{ip}:{v2},v1:{ip}:{v1}]")).collect();

        // Without OSDs yet (their owner will add some), stock's sizes.
        let size = if osds == 0 { 3 } else { osds.min(3) };
        let min_size = if size == 3 { 2 } else { 1 };
        format!(
            "[global]
fsid = {fsid}
mon initial members = {names}
mon host = {addrs}
auth cluster required = cephx
auth service required = cephx
auth client required = cephx
keyring = {d}/ceph.$name.keyring
public addr = {ip}
cluster addr = {ip}
osd pool default size = {size}
osd pool default min size = {min_size}
osd crush chooseleaf type = 0
run dir = {d}/run
crash dir = {d}/crash

[mon]
mon data = {d}/mon/ceph-$id
keyring = {d}/mon/ceph-$id/keyring
mon allow pool delete = true
# (A machine to try things on: its disk may be fuller than a monitor's should be.)
mon data avail warn = 2
mon data avail crit = 1
log file = {d}/log/$name.log
pid file = {d}/run/$name.pid
admin socket = {d}/run/$name.asok

[osd]
osd data = {d}/osd/ceph-$id
keyring = {d}/osd/ceph-$id/keyring
log file = {d}/log/$name.log
pid file = {d}/run/$name.pid
admin socket = {d}/run/$name.asok
",
            names = names.join(","),
            addrs = addrs.join(","),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_releases_find_the_stewards_pid_file() {
        let dir = tempfile::tempdir().unwrap();
        let layout = Layout::create(dir.path()).unwrap();
        layout.make_folders().unwrap();
        let former = layout.home(STEWARD).join("pid");
        fs::create_dir(layout.home(STEWARD)).unwrap();
        fs::write(&former, "1\n").unwrap();
        assert_eq!(layout.pid_file(STEWARD), former);

        layout.link_former_pid_file(STEWARD).unwrap();
        fs::write(layout.pid_file(STEWARD), "2\n").unwrap();
        assert_eq!(layout.pid_file(STEWARD), layout.dir.join("run/steward.pid"));
        assert_eq!(fs::read_to_string(former).unwrap(), "2\n");
    }

    #[test]
    fn only_an_empty_folder_or_a_cluster_of_ours_will_do() {
        let dir = tempfile::tempdir().unwrap();
        let l = Layout::create(dir.path()).unwrap();
        assert!(l.is_new().unwrap(), "empty");

        // As far as an `up` can have come without a configuration.
        l.make_folders().unwrap();
        for file in [l.admin_keyring(), l.mon_keyring(), l.monmap()] {
            fs::write(file, "x").unwrap();
        }

        assert!(l.is_new().unwrap(), "cut off");
        l.write_conf("x").unwrap();
        assert!(!l.is_new().unwrap(), "a cluster");

        // Somebody else's configuration, as in /etc/ceph.
        fs::remove_file(l.mon_keyring()).unwrap();
        let message = l.is_new().unwrap_err().to_string();
        assert!(
            message.contains("neither empty nor a cluster") && message.contains("ceph.conf"),
            "{message}"
        );

        fs::remove_file(l.conf()).unwrap();
        fs::write(dir.path().join("log/syslog"), "x").unwrap();
        assert!(l.is_new().unwrap_err().to_string().contains("(it has log)"), "a folder of ours, but in use");
    }
}
