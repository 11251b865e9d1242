//! Two clusters in memory that mirror an image, with daemons and operators who die at any step.

use crate::fake_cluster::FakeCluster;
use rados_core::{Op, Pool};
use rbd_core::header::Rbd;
use rbd_core::mirror::{Direction, ImageMode, Link, PoolMode, Replay, Report, pool};
use rbd_core::notify::{ClientId, News, RequestId, Work};
use rbd_core::sync::within;
use rbd_core::{Create, Image, Open, directory, names};
use rng::Rng;
use std::collections::BTreeMap;
use std::task::Poll;
use types::rbd::{feature, snap_ns};
use types::{Errno, SnapId};

const SIZE: u64 = 300_000;

/// An image's bytes, those of its users' snapshots with their protection, and its metadata.
type View = (Vec<u8>, BTreeMap<String, (Vec<u8>, u8)>, Vec<u8>);

/// Enables mirroring as Ceph's clients do, which also accept an image without the exclusive lock.
pub async fn enable_as_stock(image: &Image<FakeCluster>) {
    if image.header().has(feature::EXCLUSIVE_LOCK) {
        return image.mirror_enable(ImageMode::Snapshot).await.unwrap();
    }

    let set_lock = async |bits: u64| {
        let op = Op::write().rbd("set_features", |e| {
            e.u64(bits);
            e.u64(feature::EXCLUSIVE_LOCK);
        });
        image.pool().operate(names::header(image.id()), op).await.unwrap();
    };

    set_lock(feature::EXCLUSIVE_LOCK).await;
    let locked = Image::open_id(image.pool(), image.id(), &Open::default()).await.unwrap();
    locked.mirror_enable(ImageMode::Snapshot).await.unwrap();
    locked.close().await.unwrap();
    set_lock(0).await;

    image.pool().rados.deliver(News::HeaderUpdated).await;
    image.refresh().await.unwrap();
}

/// The sites, by index.
pub struct Sites(pub [FakeCluster; 2]);

impl Sites {
    pub fn new(seed: u64) -> Sites {
        let sites = Sites([FakeCluster::new(seed), FakeCluster::new(seed + 1000)]);
        for (at, other) in [(0, "1"), (1, "0")] {
            sites.on(at, async |pool| {
                pool::set_mode(&pool, PoolMode::Image).await.unwrap();
                pool::add_peer(&pool, other, "client.peer", Direction::RxTx).await.unwrap();
            });
        }

        sites
    }

    pub fn on<T>(&self, at: usize, work: impl AsyncFnOnce(Pool<FakeCluster>) -> T) -> T {
        self.0[at].run_beside(&self.0[1 - at], work(self.0[at].pool()))
    }

    /// `None` if the client died after so many changes at its site.
    pub fn dying<T>(
        &mut self,
        at: usize,
        writes: u32,
        work: impl AsyncFnOnce(Pool<FakeCluster>, Pool<FakeCluster>) -> T,
    ) -> Option<T> {
        let cluster = self.0[at].clone();
        let remote = self.0[1 - at].pool();
        let end = cluster.writes().saturating_add(writes);
        let death =
            std::future::poll_fn(|_| if cluster.writes() < end { Poll::Pending } else { Poll::Ready(()) });
        let done = self.on(at, async |local| within(death, work(local, remote)).await);
        self.0 = [0, 1].map(|at| self.0[at].after_a_crash());
        done
    }

    pub fn image<T>(&self, at: usize, name: &str, work: impl AsyncFnOnce(&Image<FakeCluster>) -> T) -> T {
        self.on(at, async |pool| {
            let image = Image::open(&pool, name, &Open::default()).await.unwrap();
            let done = work(&image).await;
            image.close().await.unwrap();
            done
        })
    }

    /// The daemon of a site, until it has nothing left to do or dies. Gives its reports.
    pub fn replay(&mut self, at: usize, writes: u32) -> Option<Vec<Report>> {
        self.dying(at, writes, async |local, remote| {
            let link = Link::open(local, remote, &at.to_string()).await.unwrap();
            let mut reports = Vec::new();

            // A clone waits for its parent.
            for _ in 0..2 {
                let mut all = Vec::from_iter(pool::images(&link.local).await.unwrap().into_values());
                all.extend(pool::images(&link.remote).await.unwrap().into_values());
                reports.clear();
                for global in all {
                    reports.push(loop {
                        match link.replay(&global, &|_, _| ()).await {
                            Ok(None) => {}
                            Ok(Some(report)) => break report,
                            Err(e) => break Report::unsettled(Replay::Error, e.to_string()),
                        }
                    });
                }
            }

            link.empty_trash().await.unwrap();
            reports
        })
    }

    pub fn settle(&mut self, at: usize) {
        let reports = self.replay(at, u32::MAX).unwrap();
        assert!(
            reports.iter().all(|report| report.is_settled && report.state != Replay::Error),
            "{reports:?}"
        );
    }

    fn view(&self, at: usize) -> View {
        self.0[at].trim();
        self.image(at, "i", async |image| {
            let mut snaps = BTreeMap::new();
            for snap in image.header().snaps.values().filter(|snap| snap.info.namespace.kind == snap_ns::USER)
            {
                image.set_snap(snap.info.id).await.unwrap();
                snaps.insert(
                    snap.info.name.clone(),
                    (image.read(0, 1 << 20).await.unwrap().to_vec(), snap.protection),
                );
            }

            image.set_snap(SnapId::HEAD).await.unwrap();
            (
                image.read(0, 1 << 20).await.unwrap().to_vec(),
                snaps,
                image.metadata_get("k").await.unwrap_or_default().to_vec(),
            )
        })
    }

    /// Makes the image `i` at site 0: a plain one, or a clone.
    fn create(&self, rng: &mut Rng) {
        let (stripe_unit, stripe_count) = *rng.pick(&[(0, 0), (4096, 3)]);
        let how = Create {
            order: 14,
            features: *rng.pick(&[1, 5, 61]),
            stripe_unit,
            stripe_count,
            data_pool: None,
        };

        let name = *rng.pick(&["i", "parent"]);
        self.on(0, async |pool| directory::create(&pool, name, SIZE, &how).await.unwrap());
        self.image(0, name, async |image| {
            image.write(20_000, vec![200; 200_000].into()).await.unwrap();
            image.snap_create("first").await.unwrap();
            enable_as_stock(image).await;
            if name == "parent" {
                image.clone_to("first", image.pool(), "i", &how, 2).await.unwrap();
            }
        });
        if name == "parent" {
            self.image(0, "i", enable_as_stock);
        }
    }

    /// Changes the image in every way.
    fn change(&self, at: usize, rng: &mut Rng) {
        self.image(at, "i", async |image| {
            for _ in 0..rng.below(12) {
                let offset = rng.below(image.size());
                let name = format!("s{}", rng.below(4));
                let length = rng.below((image.size() - offset).min(50_000)) + 1;
                let snap = image.header().user_snap(&name).map(|snap| snap.info.id);

                // Some of these are refused, for a name that is taken or a snapshot that is protected.
                let _ = match (rng.below(16), snap) {
                    (0..6, _) => {
                        image.write(offset, vec![rng.next_u64() as u8; length as usize].into()).await
                    }
                    (6..8, _) => image.write_zeroes(offset, length).await,
                    (8..10, _) => image.resize(rng.range(1, SIZE), true, |_, _| ()).await,
                    (10, _) => image.metadata_set("k", name.as_bytes()).await,
                    (11, _) if rng.one_in(3) => image.flatten(|_, _| ()).await,
                    (_, Err(_)) => image.snap_create(&name).await,
                    (11 | 12, Ok(id)) => image.snap_remove(id).await,
                    (13, Ok(id)) => image.snap_rename(id, &format!("s{}", rng.below(4))).await,
                    (14, _) => image.snap_rollback(&name, |_, _| ()).await,
                    _ => image.snap_protect(&name).await.or(Ok::<(), Errno>(())),
                };
            }
        });
    }

    fn promote(&mut self, at: usize, force: bool, rng: &mut Rng) {
        let promote = async |pool: Pool<FakeCluster>, _| {
            let image = Image::open(&pool, "i", &Open::default()).await.unwrap();
            let promoted = image.mirror_promote(force).await;
            image.close().await.unwrap();
            promoted.map_err(|e| e.reason)
        };
        let promoted =
            self.dying(at, rng.below(40) as u32, promote).or_else(|| self.dying(at, u32::MAX, promote));
        assert!(matches!(promoted, Some(Ok(()) | Err(Some("the image is already primary")))), "{promoted:?}");
    }
}

fn play(seed: u64) {
    let mut sites = Sites::new(seed);
    let mut rng = Rng::stream(seed, 1);
    let mut primary = 0;
    sites.create(&mut rng);
    while sites.replay(1, rng.range(3, 80) as u32).is_none() && !rng.one_in(4) {}

    sites.settle(1);
    for _ in 0..6 {
        let other = 1 - primary;
        let mut states = vec![sites.view(primary).0];
        for _ in 0..rng.range(1, 4) {
            sites.change(primary, &mut rng);
            sites.image(primary, "i", async |image| image.mirror_snapshot().await.unwrap());
            states.push(sites.view(primary).0);
            sites.replay(other, rng.below(50) as u32);
        }

        match rng.below(4) {
            0 => {
                sites.change(primary, &mut rng);
                sites.image(primary, "i", async |image| {
                    image.mirror_demote().await.unwrap();
                    assert_eq!(image.write(0, "x".into()).await, Err(Errno::EROFS));
                });

                let early = sites.image(other, "i", async |image| image.mirror_promote(false).await);
                assert_eq!(early.map_err(Errno::from), Err(Errno::EBUSY));
                sites.settle(other);
                sites.promote(other, false, &mut rng);
                primary = other;
            }
            1 => {
                sites.promote(other, true, &mut rng);
                assert!(
                    states.contains(&sites.view(other).0),
                    "a forced promotion gives a state that the image had"
                );

                sites.image(primary, "i", async |image| image.mirror_demote().await.unwrap());
                let before = sites.view(primary);
                let reports = sites.replay(primary, u32::MAX).unwrap();
                assert!(
                    reports.iter().any(|report| report.description == "split-brain")
                        && before == sites.view(primary)
                );

                sites.image(primary, "i", async |image| image.mirror_resync().await.unwrap());
                sites.replay(primary, rng.below(50) as u32);
                primary = other;
            }
            _ => {}
        }

        sites.settle(1 - primary);
        assert!(sites.view(0) == sites.view(1));
        assert_eq!(sites.image(1 - primary, "i", async |image| image.header().mirror_snaps().len()), 1);
    }

    sites.image(primary, "i", async |image| image.mirror_disable(false).await.unwrap());
    sites.settle(1 - primary);
    assert!(sites.on(1 - primary, async |pool| directory::id_of(&pool, "i").await).is_err());

    let settings =
        |at: usize| sites.0[at].objects().iter().filter(|name| name.starts_with("rbd_mirror_snap")).count();
    assert!(settings(0) <= 1 && settings(1) <= 1, "only a parent's stay");
}

#[test]
fn a_copy_follows_every_change_and_failover_wherever_its_daemon_dies() {
    for seed in testkit::seeds((0..25).step_by(testkit::stride(9))) {
        assert!(std::panic::catch_unwind(|| play(seed)).is_ok(), "seed {seed}");
    }
}

#[test]
fn a_removed_image_takes_its_copy_along_and_a_copy_is_not_removed_by_hand() {
    let mut sites = Sites::new(1);
    sites.on(0, async |pool| directory::create(&pool, "i", SIZE, &Create::default()).await.unwrap());
    sites.image(0, "i", async |image| image.mirror_enable(ImageMode::Snapshot).await.unwrap());
    sites.settle(1);

    let remove =
        |sites: &Sites, at| sites.on(at, async |pool| directory::remove(&pool, "i", |_, _| ()).await);
    assert_eq!([remove(&sites, 1), remove(&sites, 0)], [Err(Errno::EROFS), Ok(())]);
    sites.settle(1);
    sites.0[1].advance(8 * 24 * 3600);
    sites.settle(1);
    assert!(sites.0.iter().flat_map(FakeCluster::objects).all(|name| !name.contains('.')));
}

#[test]
fn a_refused_removal_leaves_an_image_mirrored() {
    let sites = Sites::new(1);
    sites.on(0, async |pool| directory::create(&pool, "i", SIZE, &Create::default()).await.unwrap());
    sites.image(0, "i", async |image| image.mirror_enable(ImageMode::Snapshot).await.unwrap());
    sites.on(0, async |pool| {
        rbd_core::group::create(&pool, "g").await.unwrap();
        let group = rbd_core::group::id_of(&pool, "g").await;
        let image = directory::id_of(&pool, "i").await;
        rbd_core::group::image_add(&pool, &group.unwrap(), &pool, &image.unwrap()).await.unwrap();
        assert_eq!(directory::remove(&pool, "i", |_, _| ()).await, Err(Errno::EMLINK));
    });
    sites.image(0, "i", async |image| assert_eq!(image.snaps().await.unwrap().len(), 1));
}

#[test]
fn fast_diff_has_what_a_rollback_has_changed() {
    let sites = Sites::new(1);
    sites.on(0, async |pool| directory::create(&pool, "i", SIZE, &Create::default()).await.unwrap());
    sites.image(0, "i", async |image| {
        for (name, bytes) in [("a", "old"), ("b", ""), ("c", "new")] {
            image.write(0, bytes.into()).await.unwrap();
            image.snap_create(name).await.unwrap();
        }
        image.snap_rollback("b", |_, _| ()).await.unwrap();

        let mut changed = 0;
        let count = |_| {
            changed += 1;
            Ok(())
        };
        image.diff(Some("c"), 0, SIZE, false, true, count).await.unwrap();
        assert_eq!(changed, 1);
    });
}

#[test]
fn a_demotion_takes_no_snapshot_for_another_client_behind_its_own() {
    let mut taken = 0;
    for steps in 0.. {
        let sites = Sites::new(1);
        sites.on(0, async |pool| directory::create(&pool, "i", SIZE, &Create::default()).await.unwrap());

        let has_ended = sites.image(0, "i", async |image| {
            image.mirror_enable(ImageMode::Snapshot).await.unwrap();
            let mut demotion = std::pin::pin!(image.mirror_demote());
            let mut polls = 0..steps;
            let pause = std::future::poll_fn(|_| polls.next().map_or(Poll::Ready(()), |_| Poll::Pending));
            if within(pause, &mut demotion).await.is_some() {
                return true;
            }

            let id = RequestId { client: ClientId { gid: 1, handle: 1 }, request: 1 };
            let work = Work::SnapCreate { name: "late".into(), namespace: Default::default(), flags: 0 };
            sites.0[0].deliver(News::Work(Some(id), work)).await;
            demotion.await.unwrap();
            false
        });

        // No peer would copy a snapshot behind the demotion's, and a later promotion would remove it.
        let header = sites.image(0, "i", async |image| image.header());
        let newest = header.snaps.values().last().unwrap();
        assert_eq!(newest.info.namespace.kind, snap_ns::MIRROR, "after {steps} steps");

        taken += u32::from(header.user_snap("late").is_ok());
        if has_ended {
            return assert!(taken > 0);
        }
    }
}

#[test]
fn a_client_that_was_frozen_during_a_demotion_takes_no_snapshot_behind_it() {
    let how = Create { features: types::rbd::feature::LAYERING, ..Create::default() };
    for steps in 0.. {
        let sites = Sites::new(1);
        sites.on(0, async |pool| directory::create(&pool, "i", SIZE, &how).await.unwrap());

        let has_ended = sites.image(0, "i", async |image| {
            enable_as_stock(image).await;
            let mut snapshot = std::pin::pin!(image.mirror_snapshot());
            let mut polls = 0..steps;
            let pause = std::future::poll_fn(|_| polls.next().map_or(Poll::Ready(()), |_| Poll::Pending));
            if within(pause, &mut snapshot).await.is_some() {
                return true;
            }

            sites.0[0].advance(60);
            let other = Image::open(image.pool(), "i", &Open::default()).await.unwrap();
            other.mirror_demote().await.unwrap();

            let result = snapshot.await;
            let header = Image::open(image.pool(), "i", &Open::default()).await.unwrap().header();
            assert!(header.mirror_snaps().last().unwrap().is_demoted(), "after {steps} steps: {result:?}");
            false
        });

        if has_ended {
            return assert!(steps > 5);
        }
    }
}

#[test]
fn bytes_that_a_growth_uncovers_reach_the_copy() {
    let mut sites = Sites::new(1);
    let how = Create { order: 14, features: types::rbd::feature::LAYERING, ..Create::default() };
    sites.on(0, async |pool| directory::create(&pool, "i", SIZE, &how).await.unwrap());

    sites.image(0, "i", async |writer| {
        let other = Image::open(writer.pool(), "i", &Open::default()).await.unwrap();
        other.resize(4096, true, |_, _| ()).await.unwrap();

        // The late write of one of Ceph's clients, which nothing fences.
        let late = Op::write().write_at(8192, vec![7; 512].into());
        writer.pool().operate(names::data(&other.header().prefix, 0), late).await.unwrap();

        enable_as_stock(&other).await;
        other.resize(SIZE, false, |_, _| ()).await.unwrap();
        other.mirror_snapshot().await.unwrap();
    });
    sites.replay(1, u32::MAX).unwrap();

    let bytes_at = |at| sites.image(at, "i", async |image| image.read(8192, 512).await.unwrap());
    assert_eq!(bytes_at(0), vec![7; 512]);
    assert_eq!(bytes_at(1), vec![7; 512]);
}

#[test]
fn a_mirrored_image_needs_the_exclusive_lock() {
    let sites = Sites::new(1);
    let how = Create { features: feature::LAYERING, ..Create::default() };
    sites.on(0, async |pool| directory::create(&pool, "i", SIZE, &how).await.unwrap());

    sites.image(0, "i", async |image| {
        let refused = image.mirror_enable(ImageMode::Snapshot).await;
        assert_eq!(refused.map_err(Errno::from), Err(Errno::EINVAL));

        image.update_features(feature::EXCLUSIVE_LOCK, true).await.unwrap();
        image.mirror_enable(ImageMode::Snapshot).await.unwrap();
        assert_eq!(image.update_features(feature::EXCLUSIVE_LOCK, false).await, Err(Errno::EINVAL));

        image.mirror_disable(false).await.unwrap();
        assert_eq!(image.update_features(feature::EXCLUSIVE_LOCK, false).await, Ok(()));
    });
}
