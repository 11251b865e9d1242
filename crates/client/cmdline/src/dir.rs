//! [`ClusterDir`]: `--dir`, and the variable that stands in for it. [`OpenrcArgs`]: the cloud's login there.

use anyhow::Context;
use std::path::{Path, PathBuf};

/// The environment variable that names the cluster's folder when no flag does.
pub const DIR_VARIABLE: &str = "LOLIGO_DIR";

const OPENRC: &str = "openrc";

/// The folder that has a cluster's configuration and keys.
#[derive(Clone, Debug, Default, clap::Args)]
#[group(skip)]
pub struct ClusterDir {
    /// The cluster's folder, made by `loligo up` or `loligo deploy` [default: $LOLIGO_DIR]
    #[arg(long, global = true, value_name = "DIR", help_heading = "Cluster")]
    dir: Option<PathBuf>,
}

impl ClusterDir {
    /// The folder of `--dir`, without a look at the variable.
    pub fn flag(&self) -> Option<&Path> {
        self.dir.as_deref()
    }

    /// The folder of `--dir`, else that of the variable. An empty variable counts as unset.
    pub fn path(&self) -> Option<PathBuf> {
        let variable = || std::env::var_os(DIR_VARIABLE).filter(|value| !value.is_empty());
        self.dir.clone().or_else(|| variable().map(PathBuf::from))
    }

    /// The same, for a command that has no other way to its cluster.
    pub fn require(&self) -> anyhow::Result<PathBuf> {
        self.path().with_context(|| format!("name the cluster's folder by --dir DIR, or set {DIR_VARIABLE}"))
    }

    /// The login of the cloud's administrator: the `named` file, else the folder's, else that of the current
    /// folder.
    pub fn openrc(&self, named: Option<&Path>) -> PathBuf {
        named.map_or_else(|| self.path().unwrap_or_default().join(OPENRC), Path::to_owned)
    }
}

/// How a command finds a cloud's API.
#[derive(Clone, Debug, clap::Args)]
#[group(skip)]
pub struct OpenrcArgs {
    #[command(flatten)]
    dir: ClusterDir,
    /// The login of the cloud's administrator [default: DIR/openrc, or ./openrc]
    #[arg(long, global = true, value_name = "FILE", help_heading = "Cluster")]
    openrc: Option<PathBuf>,
}

impl OpenrcArgs {
    pub fn path(&self) -> anyhow::Result<PathBuf> {
        // clap sees no conflict between flags that stand before and after a subcommand.
        anyhow::ensure!(
            self.dir.flag().is_none() || self.openrc.is_none(),
            "give --dir or --openrc, not both"
        );
        Ok(self.dir.openrc(self.openrc.as_deref()))
    }
}

/// True if both paths exist, and lead to one file or folder.
pub fn is_same_file(a: &Path, b: &Path) -> bool {
    matches!((a.canonicalize(), b.canonicalize()), (Ok(a), Ok(b)) if a == b)
}
