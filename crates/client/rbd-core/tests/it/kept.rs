//! A copy keeps for a week what a removal, a rollback or a shrink has taken from its primary image.

use crate::failover::{A, B, FOREVER, Writes};
use crate::mirror::Sites;
use rbd_core::{Create, Image, Open, directory};
use types::rbd::snap_ns;

const BLOCK: usize = 1024;
const DAY: u32 = 24 * 3600;

impl Sites {
    /// `i` has the writes 0 and 1 at both sites, and a snapshot `s` with the first.
    fn with_snapshot() -> Sites {
        let mut sites = Sites::mirrored_as(1, &Create { order: 14, ..Create::default() });
        sites.write(A, 0);
        sites.image(A, "i", async |image| image.snap_create("s").await.unwrap());
        sites.write(A, 1);
        sites.sync();
        sites
    }

    fn sync(&mut self) {
        self.snapshot(A);
        self.settle(B);
    }

    fn roll_back(&self) {
        self.image(A, "i", async |image| image.snap_rollback("s", |_, _| ()).await.unwrap());
    }

    fn remove_snapshot(&self) {
        self.image(A, "i", async |image| {
            image.snap_remove(image.header().user_snap("s").unwrap().info.id).await.unwrap();
        });
    }

    /// The writes in each snapshot that `B` keeps, oldest first.
    fn kept(&self) -> Vec<Writes> {
        self.0[B].trim();
        self.image(B, "i", async |image| {
            let mut kept = Vec::new();
            for (id, snap) in &image.header().snaps {
                if snap.info.name.starts_with(".mirror.kept.") {
                    image.set_snap(*id).await.unwrap();
                    let bytes = image.read(0, image.size()).await.unwrap();
                    let blocks = (0..).zip(bytes.chunks(BLOCK)).filter(|(_, block)| block[0] != 0);
                    kept.push(blocks.map(|(number, _)| number).collect());
                }
            }
            kept
        })
    }
}

#[test]
fn a_rollback_and_a_removal_leave_both_former_states_wherever_the_daemon_dies() {
    for lifetime in (1..40).step_by(testkit::stride(6)) {
        let mut sites = Sites::with_snapshot();
        sites.roll_back();
        sites.remove_snapshot();
        sites.snapshot(A);
        sites.replay(B, lifetime);
        sites.settle(B);

        assert_eq!(sites.content(B), [0].into());
        assert_eq!(sites.kept(), [[0].into(), [0, 1].into()], "after {lifetime} changes");
        assert!(sites.image(B, "i", async |image| image.header().user_snap("s").is_err()));
    }
}

#[test]
fn ordinary_writes_keep_nothing_and_a_rollback_or_a_shrink_keeps_the_state_before_it() {
    let mut sites = Sites::with_snapshot();
    assert_eq!(sites.kept(), []);

    sites.roll_back();
    sites.sync();
    sites.write(A, 2);
    sites.sync();
    assert_eq!(sites.kept(), [[0, 1].into()]);

    sites.image(A, "i", async |image| image.resize(BLOCK as u64, true, |_, _| ()).await.unwrap());
    sites.sync();
    assert_eq!(sites.kept(), [[0, 1].into(), [0, 2].into()]);
}

#[test]
fn kept_snapshots_go_after_a_week() {
    let mut sites = Sites::with_snapshot();
    sites.remove_snapshot();
    sites.sync();

    for (days, count) in [(6, 2), (8, 0)] {
        sites.0[B].advance(days * DAY);
        sites.settle(B);
        assert_eq!(sites.kept().len(), count);
    }
}

#[test]
fn kept_snapshots_outlast_a_promotion_and_go_with_their_image() {
    let mut sites = Sites::with_snapshot();
    sites.remove_snapshot();
    sites.sync();

    sites.image(B, "i", async |image| image.mirror_promote(true).await.unwrap());
    sites.snapshot(B);
    assert_eq!(sites.kept().len(), 2);
    sites.on(B, async |pool| directory::remove(&pool, "i", |_, _| ()).await.unwrap());
}

#[test]
fn a_copy_takes_its_kept_snapshots_to_the_trash() {
    let mut sites = Sites::with_snapshot();
    sites.remove_snapshot();
    sites.sync();
    sites.on(A, async |pool| directory::remove(&pool, "i", |_, _| ()).await.unwrap());
    sites.replay(B, FOREVER);

    sites.on(B, async |pool| {
        let (id, _) = directory::trash(&pool).await.unwrap().pop_first().unwrap();
        directory::trash_restore(&pool, &id, "").await.unwrap();
        let image = Image::open(&pool, "i", &Open::default()).await.unwrap();
        assert!(image.header().snaps.values().all(|snap| snap.info.namespace.kind == snap_ns::USER));
        image.close().await.unwrap();
    });
    assert_eq!(sites.kept(), [[0].into(), [0, 1].into()]);
}
