//! A primary site removes mirror snapshots while their makers and the peer's daemon go on.

use crate::failover::{A, B, FOREVER, polls};
use crate::fake_cluster::FakeCluster;
use crate::mirror::Sites;
use rados_core::Pool;
use rbd_core::mirror::Error;
use rbd_core::sync::within;
use rbd_core::{Create, Image, Open};
use types::rbd::feature;

impl Sites {
    fn fork(&self) -> Sites {
        Sites(self.0.each_ref().map(|cluster| cluster.fork(1)))
    }

    /// The daemon of `B` copies one snapshot after the other, and stops at the first that has this write.
    fn copy_up_to(&self, block: u64) {
        let link = self.link_of_b();
        let global_id = self.global_id(B);
        while !self.content(B).contains(&block) {
            let report = self.on(B, async |_| link.replay(&global_id, &|_, _| ()).await.unwrap());
            assert!(report.is_none(), "{report:?}");
        }
    }

    fn assert_copy_catches_up(&mut self, scene: &str) {
        let reports = self.replay(B, FOREVER);
        assert_eq!(self.content(B), self.content(A), "{scene}: {reports:?}");
    }
}

async fn take_snapshot(pool: Pool<FakeCluster>) -> Result<(), Error> {
    let image = Image::open(&pool, "i", &Open::default()).await?;
    image.mirror_snapshot().await?;
    Ok(image.close().await?)
}

/// No lock makes its clients take turns.
fn unlocked() -> Sites {
    Sites::mirrored_as(1, &Create { order: 14, features: feature::LAYERING, ..Create::default() })
}

#[test]
fn a_late_pruning_leaves_a_peer_the_snapshot_that_it_has_reached() {
    // The peer has five snapshots linked then. A sixth makes the fifth a surplus one.
    const LAST_LINKED: u64 = 3;
    let behind = unlocked();
    for block in 0..=LAST_LINKED {
        behind.write(A, block);
        behind.snapshot(A);
    }
    behind.write(A, LAST_LINKED + 1);

    for steps in 0.. {
        let mut sites = behind.fork();
        let mut taking = std::pin::pin!(take_snapshot(sites.0[A].pool()));
        if sites.0[A].run(within(polls(steps), &mut taking)).is_some() {
            return assert!(steps > 0);
        }

        sites.copy_up_to(LAST_LINKED);
        sites.0[A].run(taking).unwrap();
        sites.assert_copy_catches_up(&format!("after {steps} steps"));
    }
}

#[test]
fn a_copy_passes_over_a_half_removed_snapshot_that_is_completed_late() {
    let written = unlocked();
    written.write(A, 0);

    for steps in 0.. {
        for lifetime in 0.. {
            let mut sites = written.fork();
            let maker = sites.0[A].another_client();
            let mut taking = std::pin::pin!(take_snapshot(maker.pool()));
            if maker.run(within(polls(steps), &mut taking)).is_some() {
                return assert!(steps > 0);
            }

            let pruned = sites.dying(A, lifetime, async |pool, _| take_snapshot(pool).await);

            // The maker fails if its snapshot is gone. The pruner's has the write then.
            let _ = maker.run(taking);
            sites.assert_copy_catches_up(&format!("after {steps} steps, death after {lifetime}"));

            if pruned.is_some() {
                break;
            }
        }
    }
}
