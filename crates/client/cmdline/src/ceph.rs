//! [`CephArgs`]: how a command finds the monitors and its key.

use crate::dir::{ClusterDir, DIR_VARIABLE, is_same_file};
use anyhow::{Context, ensure};
use rados::Conf;
use runtime::escaped;
use serde::Deserialize;
use std::path::{Path, PathBuf};

const ADMIN: &str = "client.admin";

/// A cluster by its folder, or by the flags of Ceph's own tools.
#[derive(Clone, Debug, clap::Args)]
#[group(skip)]
pub struct CephArgs {
    #[command(flatten)]
    pub dir: ClusterDir,
    /// The cluster's configuration file [default: DIR/ceph.conf, $CEPH_CONF, or /etc/ceph/ceph.conf]
    #[arg(short, long, global = true, value_name = "FILE", help_heading = "Cluster")]
    pub conf: Option<String>,
    /// The Ceph user to log in as
    #[arg(id = "ceph_name", short = 'n', long = "name", global = true, default_value = ADMIN)]
    #[arg(value_name = "NAME", help_heading = "Cluster")]
    pub name: String,
    /// That user's keyring [default: the one in DIR, or as ceph.conf says]
    #[arg(short, long, global = true, value_name = "FILE", help_heading = "Cluster")]
    pub keyring: Option<String>,
    /// The monitors' addresses [default: as ceph.conf says]
    #[arg(short, long, global = true, value_name = "ADDRESSES", help_heading = "Cluster")]
    pub mon_host: Option<String>,
}

impl Default for CephArgs {
    fn default() -> CephArgs {
        CephArgs { dir: ClusterDir::default(), conf: None, name: ADMIN.into(), keyring: None, mon_host: None }
    }
}

impl CephArgs {
    /// As the administrator of the cluster with this configuration.
    pub fn of(conf: &Path) -> CephArgs {
        CephArgs { conf: Some(escaped::from_os(conf)), ..CephArgs::default() }
    }

    /// The cluster's folder. The variable counts only if no flag names a cluster.
    pub fn folder(&self) -> Option<PathBuf> {
        match self.conf.is_some() || self.mon_host.is_some() {
            true => self.dir.flag().map(Path::to_owned),
            false => self.dir.path(),
        }
    }

    /// The client's configuration, and a warning for each line of `ceph.conf` that has no effect.
    pub fn load(&self) -> anyhow::Result<(Conf, Vec<String>)> {
        let folder = self.folder();
        let file = match (&self.conf, &folder) {
            (None, Some(folder)) => Some(escaped::from_os(self.conf_in(folder)?)),
            (named, _) => named.clone(),
        };

        let conf = Conf::new(&self.name, "ceph")?;
        let warnings = conf.read_optional_file(file.as_deref())?;
        conf.read_env()?;

        // The ceph.conf of deploy's folder is that of the hosts, and so does not name the keyring beside it.
        let beside = folder.map(|folder| folder.join(format!("ceph.{}.keyring", self.name)));
        let keyring = self.keyring.clone().or(beside.filter(|path| path.is_file()).map(escaped::from_os));
        for (name, value) in [("keyring", &keyring), ("mon_host", &self.mon_host)] {
            value.iter().try_for_each(|value| conf.set(name, value))?;
        }

        Ok((conf, warnings))
    }

    fn conf_in(&self, folder: &Path) -> anyhow::Result<PathBuf> {
        let is_by_variable = self.dir.flag().is_none();
        let source = if is_by_variable { DIR_VARIABLE } else { "--dir" };
        let file = conf_of_folder(folder)
            .with_context(|| format!("{source} names {}, which has no ceph.conf", folder.display()))?;

        // `ceph` and `rbd` follow CEPH_CONF. A shell whose commands reach two clusters is a trap.
        let other = escaped::env("CEPH_CONF").filter(|other| is_by_variable && !other.is_empty());
        if let Some(other) = other {
            ensure!(
                is_same_file(&file, &escaped::to_path(&other)),
                "{DIR_VARIABLE} leads to {}, but CEPH_CONF is {}: unset one of them, or give --dir",
                file.display(),
                escaped::display(&other)
            );
        }

        Ok(file)
    }
}

/// The folder's `ceph.conf`. A cloud of `up --ceph-conf` has none, and its settings name another.
fn conf_of_folder(folder: &Path) -> Option<PathBuf> {
    #[derive(Deserialize)]
    struct CloudSettings {
        ceph_conf: Option<PathBuf>,
    }

    let own = folder.join("ceph.conf");
    if own.exists() {
        return Some(own);
    }

    let settings = std::fs::read(folder.join("cloud.json")).ok()?;
    serde_json::from_slice::<CloudSettings>(&settings).ok()?.ceph_conf
}
