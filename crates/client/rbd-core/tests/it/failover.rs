//! Operators at two sites who demote, promote and resync in any order, while daemons lag behind and die.
//!
//! The model knows only what the operators did. A site keeps each write that it has acknowledged, unless a
//! resync was requested there after its last promotion. The writes are then in its trash.

use crate::fake_cluster::FakeCluster;
use crate::mirror::{Sites, enable_as_stock};
use rados_core::{Op, Pool};
use rbd_core::header::input;
use rbd_core::mirror::{ImageMode, Link, Replay, Report, pool};
use rbd_core::sync::within;
use rbd_core::{Create, Header, Image, Open, directory, metadata, names};
use rng::Rng;
use std::collections::BTreeSet;
use std::task::Poll;
use types::Errno;
use types::rbd::feature;

pub const A: usize = 0;
pub const B: usize = 1;
/// Each write has a block of its own, so an image's content is a set of writes.
const BLOCK: u64 = 1024;
const BLOCKS: u64 = 64;
const DAY: u32 = 24 * 3600;
pub const FOREVER: u32 = u32::MAX;

pub type Writes = BTreeSet<u64>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Promotion {
    /// As `loligo rbd` does it.
    AskingPeer,
    /// As librbd does it.
    Local,
    Forced,
}

impl Sites {
    /// The image `i`, primary at `A`, with a copy at `B`.
    fn mirrored(seed: u64) -> Sites {
        Sites::mirrored_as(seed, &Create { order: 14, ..Create::default() })
    }

    pub fn mirrored_as(seed: u64, how: &Create) -> Sites {
        let mut sites = Sites::new(seed);
        sites.on(A, async |pool| directory::create(&pool, "i", BLOCKS * BLOCK, how).await.unwrap());
        sites.image(A, "i", enable_as_stock);
        sites.settle(B);
        sites.settle(A);
        sites
    }

    fn id(&self, at: usize) -> Option<String> {
        self.on(at, async |pool| directory::id_of(&pool, "i").await.ok())
    }

    pub fn write(&self, at: usize, block: u64) {
        self.image(at, "i", async |image| image.write(block * BLOCK, "x".into()).await.unwrap());
    }

    pub fn snapshot(&self, at: usize) {
        self.image(at, "i", async |image| image.mirror_snapshot().await.unwrap());
    }

    fn demote(&self, at: usize) {
        self.image(at, "i", async |image| image.mirror_demote().await.unwrap());
    }

    fn try_promote(&self, at: usize, how: Promotion) -> Result<(), Errno> {
        let peer = self.0[1 - at].pool();
        let promoted = self.image(at, "i", async |image| match how {
            Promotion::AskingPeer => image.mirror_promote_after(&peer).await,
            _ => image.mirror_promote(how == Promotion::Forced).await,
        });
        Ok(promoted?)
    }

    fn resync(&self, at: usize) -> Result<(), Errno> {
        Ok(self.image(at, "i", async |image| image.mirror_resync().await)?)
    }

    /// The writes in an image, which may be in the trash. `None` if it is gone.
    fn writes_in(&self, at: usize, id: &str) -> Option<Writes> {
        self.0[at].trim();
        self.on(at, async |pool| {
            let image = Image::open_id(&pool, id, &Open { read_only: true, ..Open::default() }).await.ok()?;
            let bytes = image.read(0, BLOCKS * BLOCK).await.unwrap();
            image.close().await.unwrap();
            Some((0..BLOCKS).filter(|block| bytes[(block * BLOCK) as usize] != 0).collect())
        })
    }

    pub fn content(&self, at: usize) -> Writes {
        self.writes_in(at, &self.id(at).unwrap()).unwrap()
    }

    fn trash(&self, at: usize) -> Vec<String> {
        self.on(at, async |pool| directory::trash(&pool).await.unwrap().into_keys().collect())
    }

    fn empty_trash_after(&mut self, at: usize, seconds: u32) {
        self.0[at].advance(seconds);
        self.dying(at, FOREVER, async |local, remote| {
            Link::open(local, remote, &at.to_string()).await.unwrap().empty_trash().await.unwrap();
        });
    }

    fn sees_split_brain(&mut self, at: usize) -> bool {
        has_split_brain(&self.replay(at, FOREVER).unwrap())
    }

    pub fn link_of_b(&self) -> Link<FakeCluster> {
        self.on(B, async |local| Link::open(local, self.0[A].pool(), "1").await.unwrap())
    }

    pub fn global_id(&self, at: usize) -> String {
        self.on(at, async |pool| pool::images(&pool).await.unwrap().pop_first().unwrap().1)
    }

    /// After so many steps of the daemon of `B`, `A` stops answering, and `operator` acts. False if the
    /// daemon has ended before.
    fn while_daemon_waits(&self, steps: usize, operator: impl FnOnce()) -> bool {
        let link = self.link_of_b();
        let global_id = self.global_id(B);
        let mut daemon = std::pin::pin!(link.replay(&global_id, &|_, _| ()));

        if self.on(B, async |_| within(polls(steps), &mut daemon).await).is_some()
            || self.0[B].run(within(polls(300), &mut daemon)).is_some()
        {
            return false;
        }

        operator();

        // No notify reaches the daemon here, so its lease must end.
        self.0[B].advance(60);
        let _ = self.on(B, async |_| daemon.await);
        true
    }

    /// Both sites have the write 0. `A` has 1 besides, and is demoted. `B` has 2, and is primary.
    fn split(seed: u64) -> Sites {
        let mut sites = Sites::mirrored(seed);
        sites.write(A, 0);
        sites.snapshot(A);
        sites.settle(B);

        sites.write(A, 1);
        sites.try_promote(B, Promotion::Forced).unwrap();
        sites.write(B, 2);
        sites.snapshot(B);
        sites.demote(A);
        assert!(sites.sees_split_brain(A));
        sites
    }

    /// `B` has been primary, and is demoted again. The daemon of `A` has seen nothing of that.
    fn there_and_back(change: impl AsyncFnOnce(&Image<FakeCluster>)) -> Sites {
        let mut sites = Sites::mirrored(1);
        sites.write(A, 1);
        sites.image(A, "i", async |image| image.snap_create("s").await.unwrap());
        sites.demote(A);
        sites.settle(B);
        sites.try_promote(B, Promotion::AskingPeer).unwrap();
        sites.image(B, "i", change);
        sites.demote(B);
        sites
    }
}

pub fn polls(count: usize) -> impl Future<Output = ()> {
    let mut left = 0..count;
    std::future::poll_fn(move |_| left.next().map_or(Poll::Ready(()), |_| Poll::Pending))
}

fn has_split_brain(reports: &[Report]) -> bool {
    reports.iter().any(|report| report.description == "split-brain")
}

#[derive(Default)]
struct Site {
    is_primary: bool,
    /// The image that took the writes.
    id: String,
    acknowledged: Writes,
    may_be_replaced: bool,
    /// The images that resyncs have replaced, with their writes.
    replaced: Vec<(String, Writes)>,
}

struct Game {
    sites: Sites,
    rng: Rng,
    model: [Site; 2],
    /// All promotions ask the peer, so the sites can never disagree.
    is_orderly: bool,
    next_block: u64,
}

impl Game {
    fn step(&mut self) {
        let at = self.rng.index(2);
        let roll = self.rng.below(10);
        if self.model[at].is_primary {
            self.step_of_primary(at, roll);
        } else if self.sites.id(at).is_none() {
            self.run_daemon(at);
        } else {
            self.step_of_copy(at, roll);
        }

        self.check(at);
    }

    fn step_of_primary(&mut self, at: usize, roll: u64) {
        match roll {
            0..4 => {
                self.sites.write(at, self.next_block);
                self.model[at].acknowledged.insert(self.next_block);
                self.next_block += 1;
            }
            4 => self.sites.snapshot(at),
            5 => self.run_daemon(at),
            _ => {
                self.sites.demote(at);
                self.model[at].is_primary = false;
            }
        }
    }

    fn step_of_copy(&mut self, at: usize, roll: u64) {
        match roll {
            0..5 => self.run_daemon(at),
            5 | 6 => self.model[at].may_be_replaced |= self.sites.resync(at).is_ok(),
            _ => {
                let how = match self.is_orderly {
                    true => Promotion::AskingPeer,
                    false => *self.rng.pick(&[Promotion::Local, Promotion::Forced]),
                };
                if self.sites.try_promote(at, how).is_ok() {
                    self.model[at].is_primary = true;
                    self.model[at].may_be_replaced = false;
                }
            }
        }
    }

    fn run_daemon(&mut self, at: usize) {
        let lifetime = if self.rng.one_in(3) { self.rng.below(50) as u32 } else { FOREVER };
        let reports = self.sites.replay(at, lifetime).unwrap_or_default();
        assert!(!(self.is_orderly && has_split_brain(&reports)), "a split brain without a cause");
    }

    fn check(&mut self, at: usize) {
        let site = &mut self.model[at];
        let id = self.sites.id(at).unwrap_or_default();
        if id != site.id {
            let old_id = std::mem::replace(&mut site.id, id);
            let writes = std::mem::take(&mut site.acknowledged);
            if !writes.is_empty() {
                assert!(site.may_be_replaced, "writes were replaced, and nobody has asked for that");
                site.replaced.push((old_id, writes));
            }
        }

        if !site.acknowledged.is_empty() {
            assert!(self.sites.content(at).is_superset(&site.acknowledged), "a write is lost");
        }
        for (id, writes) in &site.replaced {
            let kept = self.sites.writes_in(at, id).unwrap_or_default();
            assert!(kept.is_superset(writes), "a replaced image is not in the trash");
        }
    }

    /// Whatever has happened, the steps of the manual bring the sites together again.
    fn finish(mut self) {
        let is_promoted = |at: &usize| {
            self.model[*at].is_primary
                || (self.sites.id(*at).is_some() && self.sites.try_promote(*at, Promotion::Forced).is_ok())
        };
        let primary = [A, B].into_iter().find(is_promoted).expect("one site has a whole image");
        let copy = 1 - primary;
        if self.model[copy].is_primary {
            self.sites.demote(copy);
        }

        self.sites.snapshot(primary);
        if self.sites.sees_split_brain(copy) {
            self.sites.resync(copy).unwrap();
            self.model[copy].may_be_replaced = true;
        }
        self.sites.settle(copy);
        self.check(copy);
        assert_eq!(self.sites.content(copy), self.sites.content(primary));
    }
}

fn play(seed: u64) {
    let mut game = Game {
        sites: Sites::mirrored(seed),
        rng: Rng::stream(seed, 2),
        model: Default::default(),
        is_orderly: seed.is_multiple_of(3),
        next_block: 0,
    };
    game.model[A].is_primary = true;
    game.check(A);
    game.check(B);

    for _ in 0..BLOCKS {
        game.step();
    }
    game.finish();
}

#[test]
fn no_order_of_failovers_loses_an_acknowledged_write() {
    for seed in testkit::seeds((0..15).step_by(testkit::stride(8))) {
        assert!(std::panic::catch_unwind(|| play(seed)).is_ok(), "seed {seed}");
    }
}

#[test]
fn a_promotion_by_librbd_ends_the_request_for_a_resync() {
    let sites = Sites::mirrored(1);
    sites.resync(B).unwrap();
    let header = names::header(&sites.id(B).unwrap());

    let pairs = sites.on(B, async |pool| {
        let open_to_writers = input(|e| e.put(&(0u64, feature::NON_PRIMARY)));
        pool.operate(header.clone(), Op::write().call("rbd", "set_features", &open_to_writers))
            .await
            .unwrap();
        metadata::list(&pool, &header).await.unwrap()
    });
    assert!(pairs.is_empty(), "{pairs:?}");
}

#[test]
fn the_daemon_removes_an_old_request_from_a_primary_image() {
    let mut sites = Sites::mirrored(1);
    let request = br#"{"resync_requested": true}"#;
    sites.image(A, "i", async |image| image.metadata_set(".rbd_mirror.uuid", request).await.unwrap());

    sites.settle(A);
    assert!(sites.image(A, "i", async |image| image.metadata().await.unwrap().is_empty()));
}

#[test]
fn a_hasty_failback_without_a_change_is_no_split_brain_wherever_the_daemon_dies() {
    for lifetime in (0..30).step_by(testkit::stride(7)) {
        let mut sites = Sites::there_and_back(async |_| ());
        sites.try_promote(A, Promotion::Local).unwrap();
        sites.write(A, 2);
        sites.snapshot(A);

        sites.replay(B, lifetime);
        sites.settle(B);
        assert_eq!(sites.content(B), Writes::from([1, 2]));
        assert!(sites.trash(B).is_empty());
    }
}

#[test]
fn a_hasty_failback_after_any_change_is_a_split_brain() {
    for kind in 0..6 {
        let mut sites = Sites::there_and_back(async |image| {
            let changed = match kind {
                0 => image.write(0, "x".into()).await,
                1 => image.write_zeroes(0, BLOCKS * BLOCK).await,
                2 => image.resize(2 * BLOCKS * BLOCK, true, |_, _| ()).await,
                3 => image.metadata_set("k", b"v").await,
                4 => image.snap_create("t").await,
                _ => image.snap_protect("s").await,
            };
            changed.unwrap();
        });
        sites.try_promote(A, Promotion::Local).unwrap();
        assert!(sites.sees_split_brain(B), "change {kind}");
    }
}

#[test]
fn a_promotion_that_asks_the_peer_waits_for_its_writes() {
    let mut sites = Sites::there_and_back(async |image| image.write(0, "x".into()).await.unwrap());
    assert_eq!(sites.try_promote(A, Promotion::AskingPeer), Err(Errno::EBUSY));

    sites.settle(A);
    sites.try_promote(A, Promotion::AskingPeer).unwrap();
    assert_eq!(sites.content(A), Writes::from([0, 1]));
    assert_eq!(sites.try_promote(B, Promotion::AskingPeer), Err(Errno::EBUSY));
}

#[test]
fn a_replaced_image_stays_in_the_trash_for_a_week() {
    let mut sites = Sites::split(1);
    let old = sites.id(A).unwrap();
    sites.resync(A).unwrap();
    sites.settle(A);
    assert_eq!(sites.content(A), Writes::from([0, 2]));

    sites.empty_trash_after(A, 6 * DAY);
    assert_eq!(sites.writes_in(A, &old), Some(Writes::from([0, 1])));
    sites.empty_trash_after(A, 8 * DAY);
    assert!(sites.trash(A).is_empty());
}

#[test]
fn a_resync_that_dies_and_loses_its_source_leaves_the_old_image_or_the_new() {
    for lifetime in (0..).step_by(testkit::stride(5)) {
        let mut sites = Sites::split(lifetime.into());
        let old = sites.id(A).unwrap();
        sites.resync(A).unwrap();
        if sites.replay(A, lifetime).is_some() {
            break;
        }

        // No daemon can go on, and the retention passes.
        sites.empty_trash_after(A, 100 * DAY);
        let is_new_whole =
            sites.id(A).is_some_and(|id| id != old) && sites.try_promote(A, Promotion::Forced).is_ok();
        if is_new_whole {
            let states_of_source = [Writes::from([0]), Writes::from([0, 2])];
            assert!(states_of_source.contains(&sites.content(A)), "death after {lifetime}");
            continue;
        }

        // A daemon comes back, and finds that the source was removed.
        sites.on(B, async |pool| directory::remove(&pool, "i", |_, _| ()).await.unwrap());
        sites.replay(A, FOREVER);
        sites.empty_trash_after(A, 100 * DAY);
        if sites.trash(A).contains(&old) {
            sites.on(A, async |pool| directory::trash_restore(&pool, &old, "").await.unwrap());
            let is_writable = sites.image(A, "i", async |image| !image.header().has(feature::NON_PRIMARY));
            assert!(is_writable, "death after {lifetime}");
        }
        assert_eq!(sites.content(A), Writes::from([0, 1]), "death after {lifetime}");
    }
}

#[test]
fn a_clone_that_blocks_a_transfer_is_named_as_the_cause() {
    let mut sites = Sites::mirrored(1);
    sites.image(A, "i", async |image| {
        image.snap_create("s").await.unwrap();
        image.snap_protect("s").await.unwrap();
        image.mirror_snapshot().await.unwrap();
    });
    sites.settle(B);
    sites
        .image(B, "i", async |image| image.clone_to("s", image.pool(), "c", &image.like(), 1).await.unwrap());
    sites.image(A, "i", async |image| {
        image.snap_unprotect("s").await.unwrap();
        image.mirror_snapshot().await.unwrap();
    });

    let report = sites.replay(B, FOREVER).unwrap().remove(0);
    assert_eq!(report.state, Replay::Error);
    assert!(report.description.contains("has a clone at this site"), "{report:?}");

    sites.image(B, "c", async |clone| clone.flatten(|_, _| ()).await.unwrap());
    sites.settle(B);
}

#[test]
fn the_marker_of_a_transfer_has_the_settings_that_librbd_removes_with_it() {
    let has_marker = async |pool: Pool<FakeCluster>| {
        let image = Image::open(&pool, "i", &Open { read_only: true, ..Open::default() }).await.unwrap();
        let snaps = image.header().mirror_snaps();
        let has_data = image.read(0, 1).await.unwrap() == "x";
        let marker = snaps.get(1).filter(|_| has_data)?;
        Some(format!("rbd_mirror_snapshot.{}.{}.0", image.id(), marker.id.0))
    };

    let found = (0..20).find_map(|lifetime| {
        let mut sites = Sites::mirrored(1);
        sites.write(A, 0);
        sites.snapshot(A);
        sites.replay(B, lifetime);
        sites.on(B, has_marker).map(|settings| sites.0[B].objects().contains(&settings))
    });
    assert_eq!(found, Some(true));
}

#[test]
fn released_mirror_snapshots_make_room_under_a_limit() {
    let mut sites = Sites::mirrored(1);
    sites.image(A, "i", async |image| image.set_snap_limit(Some(2)).await.unwrap());
    for _ in 0..3 {
        sites.snapshot(A);
        sites.settle(B);
    }
    assert_eq!(sites.image(A, "i", async |image| image.header().mirror_snaps().len()), 2);
}

#[test]
fn a_late_answer_that_the_original_is_gone_leaves_a_promoted_image_alone() {
    for steps in (0..).step_by(testkit::stride(3)) {
        let mut sites = Sites::mirrored(1);
        let id = sites.id(B).unwrap();
        sites.image(A, "i", async |image| image.mirror_disable(false).await.unwrap());

        let fail_over = || {
            sites.try_promote(B, Promotion::Forced).unwrap();
            sites.write(B, 1);
        };
        if !sites.while_daemon_waits(steps, fail_over) {
            return assert!(steps > 0);
        }

        sites.replay(B, FOREVER);
        assert_eq!(sites.writes_in(B, &id), Some(Writes::from([1])), "after {steps} steps");
    }
}

#[test]
fn a_late_transfer_leaves_an_image_alone_that_was_primary_meanwhile() {
    let how = Create { order: 14, features: feature::LAYERING, ..Create::default() };
    for steps in (0..).step_by(testkit::stride(7)) {
        let mut sites = Sites::mirrored_as(1, &how);
        sites.write(A, 0);
        sites.snapshot(A);

        let mut own = Writes::new();
        let there_and_back = || {
            sites.try_promote(B, Promotion::Forced).unwrap();
            sites.write(B, 1);
            sites.image(B, "i", async |image| image.snap_create("own").await.unwrap());
            own = sites.content(B);
            sites.demote(B);
        };
        if !sites.while_daemon_waits(steps, there_and_back) {
            return assert!(steps > 0);
        }

        assert_eq!(sites.content(B), own, "after {steps} steps");
        assert!(sites.image(B, "i", async |image| image.header().user_snap("own").is_ok()));
        assert!(sites.sees_split_brain(B), "after {steps} steps");
    }
}

#[test]
fn a_promotion_outlasts_a_move_to_the_trash_that_had_only_begun() {
    for lifetime in 0.. {
        let mut sites = Sites::mirrored(1);
        sites.image(A, "i", async |image| image.mirror_disable(false).await.unwrap());
        sites.replay(B, lifetime);
        let Some(id) = sites.id(B) else { return assert!(lifetime > 1) };

        sites.try_promote(B, Promotion::Forced).unwrap();
        sites.write(B, 1);
        sites.settle(B);
        assert_eq!(sites.writes_in(B, &id), Some(Writes::from([1])), "death after {lifetime}");
        assert!(sites.trash(B).is_empty(), "death after {lifetime}");
    }
}

/// The copy at `B` has the snapshot `s`, and its original is no longer mirrored.
fn abandoned_copy() -> Sites {
    let mut sites = Sites::mirrored(1);
    sites.image(A, "i", async |image| image.snap_create("s").await.unwrap());
    sites.snapshot(A);
    sites.settle(B);
    sites.image(A, "i", async |image| image.mirror_disable(false).await.unwrap());
    sites
}

#[test]
fn an_image_that_is_restored_while_the_trash_is_emptied_keeps_its_snapshots() {
    for steps in (0..).step_by(testkit::stride(3)) {
        let sites = abandoned_copy();
        let id = sites.id(B).unwrap();
        let link = sites.link_of_b();
        let global_id = sites.global_id(B);
        sites.on(B, async |_| link.replay(&global_id, &|_, _| ()).await.unwrap());
        sites.0[B].advance(8 * DAY);

        let mut emptying = std::pin::pin!(link.empty_trash());
        assert_eq!(sites.on(B, async |_| within(polls(steps), &mut emptying).await), None);
        if sites.on(B, async |pool| directory::trash_restore(&pool, &id, "").await) == Err(Errno::EBUSY) {
            return assert!(steps > 0);
        }

        let emptied = sites.on(B, async |_| emptying.await);
        let has_snapshot = sites.image(B, "i", async |image| image.header().user_snap("s").is_ok());
        assert!(has_snapshot, "after {steps} steps: {emptied:?}");
    }
}

#[test]
fn a_discarded_copy_stays_whole_while_it_has_a_clone() {
    let mut sites = abandoned_copy();
    let id = sites.id(B).unwrap();
    sites
        .image(B, "i", async |image| image.clone_to("s", image.pool(), "c", &image.like(), 2).await.unwrap());
    sites.settle(B);
    sites.empty_trash_after(B, 8 * DAY);

    let header = sites.on(B, async |pool| Header::load(&pool, &id, true).await.unwrap());
    assert!(header.user_snap("s").is_ok());

    sites.image(B, "c", async |clone| clone.flatten(|_, _| ()).await.unwrap());
    sites.empty_trash_after(B, 8 * DAY);
    assert!(sites.trash(B).is_empty());
}

#[test]
fn the_copy_of_a_removed_image_stays_in_the_trash_for_a_week() {
    let mut sites = Sites::mirrored(1);
    sites.write(A, 0);
    sites.snapshot(A);
    sites.settle(B);
    let id = sites.id(B).unwrap();

    sites.on(A, async |pool| directory::remove(&pool, "i", |_, _| ()).await.unwrap());
    sites.settle(B);
    sites.empty_trash_after(B, 6 * DAY);
    assert_eq!(sites.writes_in(B, &id), Some(Writes::from([0])));

    sites.empty_trash_after(B, 8 * DAY);
    assert!(sites.trash(B).is_empty());
}

#[test]
fn a_discarded_clone_does_not_hold_up_the_mirroring_of_its_parent() {
    let mut sites = Sites::mirrored(1);
    sites.write(A, 0);
    sites.image(A, "i", async |image| {
        image.snap_create("s").await.unwrap();
        image.snap_protect("s").await.unwrap();
        image.clone_to("s", image.pool(), "c", &image.like(), 1).await.unwrap();
    });
    sites.snapshot(A);
    sites.image(A, "c", enable_as_stock);
    sites.settle(B);

    sites.on(A, async |pool| directory::remove(&pool, "c", |_, _| ()).await.unwrap());
    sites.settle(B);
    sites.image(A, "i", async |image| {
        image.snap_unprotect("s").await.unwrap();
        image.snap_remove(image.header().user_snap("s").unwrap().info.id).await.unwrap();
    });
    sites.write(A, 1);
    sites.snapshot(A);
    sites.settle(B);

    assert_eq!(sites.content(B), Writes::from([0, 1]));
    assert_eq!(sites.writes_in(B, &sites.trash(B)[0]), Some(Writes::from([0])));
}

#[test]
fn both_sites_report_an_image_that_is_primary_at_both() {
    let mut sites = Sites::mirrored(1);
    sites.try_promote(B, Promotion::Forced).unwrap();

    for at in [A, B] {
        let report = sites.replay(at, FOREVER).unwrap().remove(0);
        assert_eq!(report.state, Replay::Error);
        assert!(report.description.starts_with("split-brain"), "{report:?}");
    }

    let link = sites.link_of_b();
    let global_id = sites.global_id(B);
    assert_eq!(sites.on(B, async |_| link.image_name(&global_id).await).as_deref(), Ok("i"));
}

#[test]
fn a_limit_of_snapshots_prevents_no_failover() {
    for how in [Promotion::Forced, Promotion::AskingPeer] {
        let mut sites = Sites::mirrored(1);
        sites.image(A, "i", async |image| image.set_snap_limit(Some(2)).await.unwrap());
        sites.write(A, 0);
        sites.snapshot(A);
        sites.settle(B);

        if how == Promotion::AskingPeer {
            sites.demote(A);
            sites.settle(B);
        }
        assert_eq!(sites.try_promote(B, how), Ok(()), "{how:?}");
        assert_eq!(sites.content(B), Writes::from([0]));
    }
}

#[test]
fn a_transfer_that_loses_the_data_pool_of_its_original_is_not_completed() {
    const SIZE: u64 = 1 << 20;
    let mut sites = Sites::new(1);
    let how = Create { order: 12, data_pool: Some(sites.0[A].other_pool().id), ..Create::default() };
    sites.on(A, async |pool| directory::create(&pool, "i", SIZE, &how).await.unwrap());
    sites.image(A, "i", async |image| image.mirror_enable(ImageMode::Snapshot).await.unwrap());
    sites.settle(B);

    sites.write(A, 0);
    sites.write(A, SIZE / BLOCK - 1);
    sites.snapshot(A);

    let link = sites.link_of_b();
    let global_id = sites.global_id(B);
    let replayed =
        sites.on(B, async |_| link.replay(&global_id, &|_, _| sites.0[A].delete_other_pool()).await);

    sites.try_promote(B, Promotion::Forced).unwrap();
    assert_eq!(sites.content(B), Writes::new(), "the copy has one of the two writes");
    assert!(replayed.is_err());
}
