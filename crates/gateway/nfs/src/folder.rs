//! [`Folder`]: the files that a daemon makes for Ganesha.

use anyhow::{Context, ensure};
use nfs_core::syntax::is_quotable;
use rados::Conf;
use runtime::{Source, write_secret};
use std::fs::{self, DirBuilder, File};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

/// The admin sockets of Ganesha's Ceph clients.
const SOCKETS: &str = "sockets";
/// The options of the daemon's `ceph.conf` that Ganesha's clients get, too.
const INHERITED: [&str; 7] = ["auth_", "cephx_", "client_", "debug_", "ms_", "objecter_", "fsid"];

pub struct Folder {
    pub path: PathBuf,
    _lock: File,
}

impl Folder {
    pub fn open(path: &Path) -> anyhow::Result<Folder> {
        DirBuilder::new().recursive(true).mode(0o700).create(path)?;
        let path = path.canonicalize()?;
        ensure!(path.to_str().is_some_and(is_quotable), "Ganesha cannot take this path");

        let lock = File::open(&path)?;
        lock.try_lock().context("another daemon uses it")?;
        Ok(Folder { path, _lock: lock })
    }

    pub fn ganesha_conf(&self) -> PathBuf {
        self.path.join("ganesha.conf")
    }

    pub fn ceph_conf(&self) -> PathBuf {
        self.path.join("ganesha-ceph.conf")
    }

    pub fn sockets(&self) -> PathBuf {
        self.path.join(SOCKETS)
    }

    /// Makes the folder ready for a new Ganesha, which logs in as the daemon does.
    pub fn prepare(&self, conf: &Conf, mon_host: &str) -> anyhow::Result<()> {
        self.clear();
        fs::create_dir_all(self.sockets())?;

        // The path is relative, since a socket's is limited to 108 bytes.
        let mut text = format!("[global]\nmon_host = {mon_host}\nadmin_socket = {SOCKETS}/$cctid.asok\n");
        let key = conf.key()?;
        let config = conf.config();
        for (name, value) in config.show() {
            let is_inherited = INHERITED.iter().any(|prefix| name.starts_with(prefix));
            if is_inherited && config.source(&name) == Some(Source::File) && is_quotable(&value) {
                text += &format!("{name} = \"{value}\"\n");
            }
        }

        if let Some(key) = key {
            text += &format!("[{}]\nkey = {}\n", conf.name, key.to_base64());
        }
        write_secret(&self.ceph_conf(), &text)
    }

    /// Leaves no key behind. What is missing already needs no removal.
    pub fn clear(&self) {
        let _ = fs::remove_file(self.ganesha_conf());
        let _ = fs::remove_file(self.ceph_conf());
        let _ = fs::remove_dir_all(self.sockets());
    }
}
