//! [`PivotMarks`]: stores that a disk has switched to its copy, so that its guest needs no cloud.

use crate::guest_login;
use agent_core::PivotMark;
use anyhow::Context;
use host_state::disk_copy::{PIVOTED, REFUSED, mark_xattr};
use host_state::source::DiskSource;
use libvirt::core::Ticket;
use rados::op::Cmp;
use rados::{Op, OsdFlags, Pool};
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::timeout;

/// For the logins and the writes together.
const TIMEOUT: Duration = Duration::from_secs(40);

/// The marks that are on their way.
pub struct PivotMarks {
    /// Without one the host has no real guests, and stores none.
    ceph_conf: Option<PathBuf>,
    tasks: JoinSet<(Ticket, bool)>,
}

/// Only the mark beside the old image lets the guest go on. So the new image has its own before any write.
async fn store(ceph_conf: &Path, own_monitors: &[(String, u16)], mark: &PivotMark) -> anyhow::Result<()> {
    let xattr = mark_xattr(&mark.to);
    if mark.crosses_clusters() {
        store_beside(ceph_conf, own_monitors, &mark.to, mark.to_source.as_ref(), &xattr).await?;
    }
    store_beside(ceph_conf, own_monitors, &mark.from, mark.source.as_ref(), &xattr).await
}

async fn store_beside(
    ceph_conf: &Path,
    own_monitors: &[(String, u16)],
    image: &str,
    source: Option<&DiskSource>,
    xattr: &[u8],
) -> anyhow::Result<()> {
    let client = guest_login::connect(ceph_conf, own_monitors, source).await?;
    let (pool, image) = guest_login::open_pool(client, image).await?;

    let pool = Pool { flags: OsdFlags::FULL_TRY, ..pool };
    let write = Op::write().assert_exists().cmp_xattr(xattr, Cmp::Ne, REFUSED).set_xattr(xattr, PIVOTED);
    pool.operate(format!("rbd_id.{image}"), write).await?;
    Ok(())
}

impl PivotMarks {
    pub fn new(ceph_conf: Option<PathBuf>) -> PivotMarks {
        PivotMarks { ceph_conf, tasks: JoinSet::new() }
    }

    /// `monitors` are those of the cloud's own cluster.
    pub fn submit(&mut self, ticket: Ticket, mark: PivotMark, monitors: Vec<(String, u16)>) {
        let ceph_conf = self.ceph_conf.clone();
        self.tasks.spawn_local(async move {
            let Some(ceph_conf) = ceph_conf else { return (ticket, false) };
            let stored = timeout(TIMEOUT, store(&ceph_conf, &monitors, &mark)).await;
            let result = stored.context("the storage does not answer").and_then(|result| result);

            let PivotMark { from, to, .. } = mark;
            match &result {
                Ok(()) => {
                    tracing::info!("the storage knows that {from} has moved to {to}; its guest goes on")
                }
                Err(e) => {
                    tracing::warn!("the guest of {from} waits, as its move to {to} is not stored: {e:#}")
                }
            }
            (ticket, result.is_ok())
        });
    }

    /// The next mark that has ended, with true if it is stored. `None` at once if none is on its way.
    pub async fn next(&mut self) -> Option<(Ticket, bool)> {
        Some(self.tasks.join_next().await?.expect("no task is cancelled or panics"))
    }
}
