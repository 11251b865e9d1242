//! Logs in to the storage as a guest does for one of its disks. The host's own key may not reach its pool.

use crate::{key, record};
use anyhow::Context;
use host_state::source::DiskSource;
use rados::{Local, Pool};
use std::path::Path;

/// `own_monitors` are those of the cloud's own cluster.
pub async fn connect(
    ceph_conf: &Path,
    own_monitors: &[(String, u16)],
    source: Option<&DiskSource>,
) -> anyhow::Result<Local> {
    let (conf, monitors) = match source {
        None => (key::conf(ceph_conf)?, own_monitors),
        Some(DiskSource::Rbd(rbd)) => {
            let conf = rados::Conf::new(&format!("client.{}", rbd.user), "ceph")?;
            if rbd.cluster.is_none() {
                conf.read_file(Some(&ceph_conf.display().to_string()))?;
            }
            conf.set("key", &rbd.key.0)?;
            (conf, rbd.cluster.as_ref().map_or(own_monitors, |cluster| &cluster.monitors))
        }
        Some(DiskSource::Iscsi(_)) => anyhow::bail!("the disk is attached by iSCSI"),
    };
    Ok(record::connect(conf, monitors).await??)
}

/// Opens the pool of `POOL/IMAGE`, and returns it with the image's name.
pub async fn open_pool(client: Local, image: &str) -> anyhow::Result<(Pool<Local>, &str)> {
    let (pool, name) = image.split_once('/').context("the image has no pool")?;
    Ok((Pool::open(client, pool).await?, name))
}
