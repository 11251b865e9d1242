//! [`Definitions`]: settings of storage as the operator gave them, with files in place of clusters and keys.

use crate::ceph::key_of;
use anyhow::{Context, ensure};
use cloud_core::storage::{Backend, CephPool, DEFAULT_BACKEND, DiskStore, ImageStore, Owner};
use host_state::source::Credential;
use rados::Conf;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::PathBuf;

/// The options of another cluster's `ceph.conf` that the cloud keeps.
const KEPT_OPTIONS: [&str; 3] = ["mon_host", "ms_client_mode", "ms_mon_client_mode"];

/// How a pool's cluster and key are found.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
pub struct Access {
    /// Without one it is the cloud's own cluster.
    pub ceph_conf: Option<PathBuf>,
    /// In place of the keyrings that `ceph.conf` names.
    pub keyring: Option<PathBuf>,
    /// `rbd_cluster_name`: `$cluster` in `ceph.conf`.
    pub cluster_name: Option<String>,
    /// The user that lifts fences.
    pub fence_user: Option<String>,
    /// The pool of the iSCSI gateways, with their user.
    pub exports: Option<CephPool>,
    /// From the files: the cluster's id, if they have it.
    pub fsid: Option<String>,
    /// From the files: see [`KEPT_OPTIONS`].
    pub options: Option<BTreeMap<String, String>>,
    /// From the files: keys by user.
    pub keys: BTreeMap<String, Credential>,
}

/// The FSID in a configuration.
pub fn fsid_of(conf: &Conf) -> Option<String> {
    conf.get("fsid").map(|fsid| fsid.to_lowercase()).filter(|fsid| fsid.contains(|c| c != '0' && c != '-'))
}

impl Access {
    fn read_files(&mut self, user: &str) -> anyhow::Result<()> {
        if self.ceph_conf.is_none() && self.keyring.is_none() {
            return Ok(());
        }

        let of_gateways = self.exports.as_ref().map(|pool| pool.account.user.clone());
        for user in [user.to_owned()].into_iter().chain(self.fence_user.clone()).chain(of_gateways) {
            let conf = Conf::new(&format!("client.{user}"), self.cluster_name.as_deref().unwrap_or("ceph"))?;
            if let Some(path) = &self.ceph_conf {
                conf.read_file(Some(&path.display().to_string()))?;
                let kept = KEPT_OPTIONS.iter().filter_map(|name| Some(((*name).to_owned(), conf.get(name)?)));
                let options: BTreeMap<_, _> = kept.filter(|(_, value)| !value.is_empty()).collect();
                ensure!(options.contains_key("mon_host"), "{} has no mon_host", path.display());
                (self.fsid, self.options) = (fsid_of(&conf), Some(options));
            }

            if let Some(path) = &self.keyring {
                conf.set("keyring", &path.display().to_string())?;
            }

            match key_of(&conf) {
                Ok(key) => drop(self.keys.insert(user, key)),
                Err(e) if self.keyring.is_some() => {
                    return Err(e.context(format!("the key of client.{user}")));
                }
                // The cloud may know it.
                Err(_) => {}
            }
        }

        Ok(())
    }
}

/// Each part's pool has its name and user, but no cluster yet.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
pub struct Definitions {
    pub backends: Vec<(Backend, Access)>,
    /// The other backends of these owners go.
    pub retires: Vec<Owner>,
    pub images: Option<(ImageStore, Access)>,
    pub disks: Option<(DiskStore, Access)>,
    pub backups: Option<(CephPool, Access)>,
}

impl Definitions {
    /// Each part's name for the operator, its pool, and the access to it.
    pub fn parts(&mut self) -> Vec<(String, &mut CephPool, &mut Access)> {
        let backends =
            self.backends.iter_mut().map(|(b, access)| (format!("backend {}", b.name), &mut b.pool, access));
        let images =
            self.images.iter_mut().map(|(store, access)| ("images".to_owned(), &mut store.pool, access));

        let disks = self
            .disks
            .iter_mut()
            .map(|(store, access)| ("servers' disks".to_owned(), &mut store.pool, access));
        let backups = self.backups.iter_mut().map(|(pool, access)| ("backups".to_owned(), pool, access));
        backends.chain(images).chain(disks).chain(backups).collect()
    }

    /// Reads monitors and keys from the files that the settings name.
    pub fn read_files(&mut self) -> anyhow::Result<()> {
        self.parts()
            .into_iter()
            .try_for_each(|(name, pool, access)| access.read_files(&pool.account.user).context(name))
    }

    /// The `ceph.conf` of the cloud's own cluster, for a member that has no `--ceph-conf`.
    pub fn own_ceph_conf(&self) -> Option<PathBuf> {
        let default = self.backends.iter().find(|(backend, _)| backend.name == DEFAULT_BACKEND);
        let all =
            [self.disks.as_ref().map(|d| &d.1), self.images.as_ref().map(|i| &i.1), default.map(|b| &b.1)];
        all.into_iter().find_map(|access| access?.ceph_conf.clone())
    }
}
