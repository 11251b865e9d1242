//! The way to the cluster and its pool of exports.

use crate::args::Cluster;
use anyhow::{Context, anyhow};
use rados::{Conf, Errno, Local, Pool};

impl Cluster {
    pub fn conf(&self) -> anyhow::Result<Conf> {
        let (conf, warnings) = self.ceph.load()?;
        warnings.iter().for_each(|warning| runtime::say::aside(warning));
        Ok(conf)
    }

    /// The pool of exports, by a new client.
    pub async fn connect(&self, conf: &Conf) -> anyhow::Result<Pool<Local>> {
        let name = &self.exports_pool;
        match Pool::open(Local::connect(conf).await?, name).await {
            Err(Errno::ENOENT) => Err(anyhow!(
                "there is no pool {name} for the exports: `ceph osd pool create {name} 8; rbd pool init {name}`"
            )),
            pool => pool.with_context(|| format!("pool {name}")),
        }
    }
}
