//! Images on a cluster in memory ([`cluster::FakeCluster`]), compared with plain bytes.

mod builder;
mod copy_ups;
mod failover;
mod fake_cluster;
mod holders;
mod interruptions;
mod kept;
mod migration;
mod mirror;
mod options;
mod pruning;
mod turns;
mod unwatched;

use bytes::Bytes;
use fake_cluster::FakeCluster;
use rbd_core::sync::{Slot, within};
use rbd_core::{Create, Image, Open, directory};
use rng::Rng;
use std::task::Poll;

const SIZE: u64 = 100_000;

/// An image with a cache of this size.
async fn open_cached(cluster: &FakeCluster, max_dirty: u64, after_flush: bool) -> Image<FakeCluster> {
    cluster.set_option("rbd_cache_max_dirty", &max_dirty.to_string());
    cluster.set_option("rbd_cache_writethrough_until_flush", &after_flush.to_string());
    Image::open(&cluster.pool(), "i", &Open { cache: true, ..Open::default() }).await.unwrap()
}

/// An image, as it should be.
struct Model {
    now: Vec<u8>,
    /// Since the last flush, a byte may have been any of these, should the client die.
    since: Vec<Vec<u8>>,
    snaps: Vec<(String, Vec<u8>)>,
}

impl Model {
    fn change(&mut self, at: usize, bytes: &[u8]) {
        for (i, b) in bytes.iter().enumerate() {
            self.now[at + i] = *b;
            self.since[at + i].push(*b);
        }
    }

    fn flushed(&mut self) {
        for (since, now) in self.since.iter_mut().zip(&self.now) {
            since.clear();
            since.push(*now);
        }
    }
}

async fn write_then(image: &Image<FakeCluster>, at: u64, bytes: Bytes) {
    let slot = Slot::default();
    let done = slot.clone();
    image.write_then(at, bytes, move |result| done.give(result));
    slot.take().await.unwrap();
}

async fn read_then(image: &Image<FakeCluster>, at: u64, length: u64) -> Vec<u8> {
    let slot = Slot::default();
    let done = slot.clone();
    image.read_then(at, length, move |found| {
        let (pieces, length) = found.unwrap();
        let mut bytes = vec![0xee; length as usize];
        rbd_core::read::fill(pieces, &mut bytes);
        done.give(bytes);
    });
    slot.take().await
}

/// Changes an image in every way, one step after the other, and compares all that is read.
async fn live(image: &Image<FakeCluster>, model: &mut Model, rng: &mut Rng) {
    for step in 0..rng.range(20, 120) {
        let at = rng.below(SIZE);
        let most = if rng.one_in(4) { 30_000 } else { 3000 };
        let length = rng.below((SIZE - at).min(most)) + 1;
        let from = at as usize;
        let to = (at + length) as usize;
        let bytes = vec![step as u8 + 1; length as usize];
        match rng.below(20) {
            0..6 => {
                write_then(image, at, bytes.clone().into()).await;
                model.change(from, &bytes);
            }
            6..9 => {
                image.write(at, bytes.clone().into()).await.unwrap();
                model.change(from, &bytes);
            }
            9 => {
                image.write_through(at, bytes.clone().into()).await.unwrap();
                model.change(from, &bytes);
            }
            10 => {
                image.write_zeroes(at, length).await.unwrap();
                model.change(from, &vec![0; bytes.len()]);
            }
            11 => {
                let there = model.now[from..to].to_vec();
                let done = image.compare_and_write(at, there.into(), bytes.clone().into()).await;
                // (Only a range in one object can be compared.)
                if done.is_ok() {
                    model.change(from, &bytes);
                }
            }
            12 => {
                let pattern = [step as u8, 1, 2, 3, 4, 5][..*rng.pick(&[1, 4, 6])].to_vec();
                let all = pattern.repeat(bytes.len() / pattern.len());
                image.write_same(at, all.len() as u64, pattern.into()).await.unwrap();
                model.change(from, &all);
            }
            13..15 => assert_eq!(read_then(image, at, length).await, model.now[from..to], "{step}"),
            15..18 => assert_eq!(image.read(at, length).await.unwrap(), model.now[from..to], "{step}"),
            18 => {
                image.flush().await.unwrap();
                model.flushed();
            }
            _ => {
                let name = format!("s{step}");
                image.snap_create(&name).await.unwrap();
                model.snaps.push((name, model.now.clone()));
                model.flushed();
            }
        }
    }
}

fn play(seed: u64) {
    let cluster = FakeCluster::new(seed);
    let mut rng = Rng::stream(seed, 1);
    let pool = cluster.pool();
    let features = *rng.pick(&[1, 5, 61, 63 & !2]);
    let (stripe_unit, stripe_count) = *rng.pick(&[(0, 0), (0, 0), (4096, 3)]);
    let how = Create { order: 14, features, stripe_unit, stripe_count, ..Create::default() };
    let mut model = Model { now: vec![0; SIZE as usize], since: Vec::new(), snaps: Vec::new() };

    cluster.run(async {
        directory::create(&pool, "i", SIZE, &how).await.unwrap();
        if rng.one_in(2) {
            // A child: some of its bytes are the parent's.
            let parent = Image::open(&pool, "i", &Open::default()).await.unwrap();
            parent.write(30_000, vec![200; 50_000].into()).await.unwrap();
            parent.snap_create("s").await.unwrap();
            parent.snap_protect("s").await.unwrap();
            parent.clone_to("s", &pool, "c", &how, 1).await.unwrap();
            parent.close().await.unwrap();
            directory::rename(&pool, "i", "parent").await.unwrap();
            directory::rename(&pool, "c", "i").await.unwrap();
            model.now[30_000..80_000].fill(200);
        }
    });

    model.since = model.now.iter().map(|b| vec![*b]).collect();
    let max_dirty = *rng.pick(&[0, 1, 10_000, 1 << 20]);
    let closes = cluster.run(async {
        let image = open_cached(&cluster, max_dirty, false).await;
        live(&image, &mut model, &mut rng).await;
        let closes = rng.one_in(2);
        if closes {
            image.close().await.unwrap();
            model.flushed();
        }
        closes
    });

    // Another client, after the first one's end or death.
    let cluster = cluster.after_a_crash();
    cluster.run(async {
        let how = Open { read_only: true, ..Open::default() };
        let image = Image::open(&cluster.pool(), "i", &how).await.unwrap();
        let found = image.read(0, SIZE).await.unwrap();
        for (i, b) in found.iter().enumerate() {
            assert!(model.since[i].contains(b), "{b} at {i} of {:?}, closed: {closes}", model.since[i]);
        }

        for (name, bytes) in &model.snaps {
            let how = Open { snap: Some(name.clone()), ..how.clone() };
            let image = Image::open(&cluster.pool(), "i", &how).await.unwrap();
            assert!(image.read(0, SIZE).await.unwrap() == *bytes, "snapshot {name}");
        }
    });
}

#[test]
fn an_image_is_like_plain_bytes_with_and_without_a_cache() {
    for seed in (0..150).step_by(testkit::stride(10)) {
        if std::panic::catch_unwind(|| play(seed)).is_err() {
            panic!("seed {seed}");
        }
    }
}

#[test]
fn many_small_writes_leave_in_few_requests_and_are_durable_after_a_flush() {
    let cluster = FakeCluster::new(1);
    let pool = cluster.pool();
    cluster.run(async {
        directory::create(&pool, "i", 4 << 20, &Create::default()).await.unwrap();
        let image = open_cached(&cluster, 1 << 20, false).await;
        image.write(0, Bytes::from_static(b"x")).await.unwrap();
        let before = cluster.writes();
        for i in 0..200 {
            write_then(&image, i * 8192, vec![i as u8; 4096].into()).await;
        }
        image.flush().await.unwrap();
        assert!(cluster.writes() - before < 20, "{} requests", cluster.writes() - before);
    });

    let cluster = cluster.after_a_crash();
    cluster.run(async {
        let image = Image::open(&cluster.pool(), "i", &Open::default()).await.unwrap();
        assert_eq!(image.read(199 * 8192, 4096).await.unwrap(), vec![199; 4096]);
    });
}

#[test]
fn a_pattern_is_not_repeated_in_memory_for_its_whole_range() {
    let cluster = FakeCluster::new(1);
    let pool = cluster.pool();
    cluster.run(async {
        directory::create(&pool, "i", SIZE, &Create { order: 14, ..Create::default() }).await.unwrap();
        let image = Image::open(&pool, "i", &Open::default()).await.unwrap();
        // (The range is cut off where the image ends. No machine could hold it.)
        image.write_same(1, 3 << 60, Bytes::from_static(b"abc")).await.unwrap();
        assert_eq!(image.read(1, SIZE - 1).await.unwrap(), b"abc".repeat(SIZE as usize / 3));
    });
}

#[test]
fn a_lease_is_renewed_on_a_pool_that_has_just_become_full() {
    let cluster = FakeCluster::new(1);
    let pool = cluster.pool();
    cluster.run(async {
        directory::create(&pool, "i", SIZE, &Create::default()).await.unwrap();
        let image = Image::open(&pool, "i", &Open::default()).await.unwrap();
        image.write(0, vec![1; 512].into()).await.unwrap();

        cluster.fill();
        cluster.advance(60);
        assert_eq!(image.read(0, 512).await.unwrap(), vec![1; 512]);
    });
}

#[test]
fn a_refresh_waits_for_one_that_is_under_way() {
    let cluster = FakeCluster::new(1);
    let pool = cluster.pool();
    cluster.run(async {
        directory::create(&pool, "i", SIZE, &Create { features: 1, ..Create::default() }).await.unwrap();
        let image = Image::open(&pool, "i", &Open::default()).await.unwrap();
        let other = Image::open(&pool, "i", &Open::default()).await.unwrap();
        other.resize(2 * SIZE, false, |_, _| ()).await.unwrap();
        cluster.deliver(rbd_core::notify::News::HeaderUpdated).await;
        let size = async || image.refresh().await.map(|()| image.size());
        let sizes = rbd_core::sync::all(vec![Box::pin(size()), Box::pin(size())]).await;
        assert_eq!(sizes, [Ok(2 * SIZE); 2]);
    });
}

#[test]
fn an_image_opens_whenever_it_loses_a_snapshot_and_its_parent() {
    for steps in 0.. {
        let cluster = FakeCluster::new(1);
        let pool = cluster.pool();
        let how = Create { features: types::rbd::feature::LAYERING, ..Create::default() };
        let was_open = cluster.run(async {
            directory::create(&pool, "i", SIZE, &how).await.unwrap();
            let parent = Image::open(&pool, "i", &Open::default()).await.unwrap();
            parent.snap_create("s").await.unwrap();
            parent.clone_to("s", &pool, "c", &how, 2).await.unwrap();
            let clone = Image::open(&pool, "c", &Open::default()).await.unwrap();
            clone.snap_create("s").await.unwrap();

            let reading = Open { read_only: true, ..Open::default() };
            let mut opening = std::pin::pin!(Image::open(&pool, "c", &reading));
            let mut polls = 0..steps;
            let pause = std::future::poll_fn(|_| polls.next().map_or(Poll::Ready(()), |_| Poll::Pending));
            if within(pause, &mut opening).await.is_some() {
                return true;
            }
            clone.flatten(|_, _| ()).await.unwrap();
            for image in [clone, parent] {
                image.snap_remove(image.header().user_snap("s").unwrap().info.id).await.unwrap();
            }
            assert_eq!(opening.await.map(|image| image.size()), Ok(SIZE), "after {steps} steps");
            false
        });

        if was_open {
            return assert!(steps > 5);
        }
    }
}

#[test]
#[ignore = "slow: CI runs it"]
fn a_copy_and_a_diff_have_what_was_written_and_not_flushed() {
    const OBJECTS: u64 = 400;
    let cluster = FakeCluster::new(3);
    let pool = cluster.pool();
    let how = Create { order: 12, ..Create::default() };
    cluster.run(async {
        directory::create(&pool, "i", OBJECTS << 12, &how).await.unwrap();
        let image = open_cached(&cluster, 8 << 20, false).await;

        // The objects that are read first are written last.
        let fill = async |byte: u8| {
            for object in (0..OBJECTS).rev() {
                write_then(&image, object << 12, vec![byte; 4096].into()).await;
            }
        };

        cluster.slow_down();
        fill(7).await;
        image.deep_copy_to(&pool, "deep", &how, false, |_, _| ()).await.unwrap();

        let copy = Image::open(&pool, "deep", &Open::default()).await.unwrap();
        assert!(copy.read(0, OBJECTS << 12).await.unwrap().iter().all(|b| *b == 7));
        image.write_zeroes(0, OBJECTS << 12).await.unwrap();
        fill(8).await;

        let mut there = 0;
        let tell = |c: rbd_core::diff::Changed| {
            there += c.length;
            Ok(())
        };
        image.diff(None, 0, OBJECTS << 12, true, false, tell).await.unwrap();
        assert_eq!(there, OBJECTS << 12);
    });
}

#[test]
fn without_a_flush_nobody_has_a_cache_who_does_not_know_of_it() {
    let cluster = FakeCluster::new(2);
    let pool = cluster.pool();
    cluster.run(async {
        directory::create(&pool, "i", 4 << 20, &Create::default()).await.unwrap();
        let image = open_cached(&cluster, 1 << 20, true).await;
        for i in 0..3 {
            let before = cluster.writes();
            write_then(&image, i << 13, vec![1; 4096].into()).await;
            assert!(cluster.writes() > before, "it is durable");
        }

        image.flush().await.unwrap();
        let before = cluster.writes();
        write_then(&image, 0, vec![1; 4096].into()).await;
        assert_eq!(cluster.writes(), before);
    });
}

#[test]
fn a_clone_can_be_removed_wherever_its_client_died() {
    for steps in 0.. {
        let cluster = FakeCluster::new(steps);
        let pool = cluster.pool();
        let how = Create { features: types::rbd::feature::LAYERING, ..Create::default() };
        let parent = cluster.run(async {
            directory::create(&pool, "i", SIZE, &how).await.unwrap();
            let parent = Image::open(&pool, "i", &Open::default()).await.unwrap();
            parent.snap_create("s").await.unwrap();
            parent
        });

        let clear = async |pool: &rados_core::Pool<FakeCluster>| {
            let parent = Image::open(pool, "i", &Open::default()).await.unwrap();
            if let Ok(snap) = parent.header().user_snap("s") {
                parent.snap_remove(snap.info.id).await.unwrap();
            }

            if let Some(id) = directory::list(pool).await.unwrap().get("c") {
                directory::trash_move_as(pool, "c", id, "gone", Default::default()).await.unwrap();
            }

            for id in directory::trash(pool).await.unwrap().keys() {
                directory::trash_remove(pool, id, true, |_, _| ()).await.unwrap();
            }
        };

        let mut polls = 0..steps;
        let death = std::future::poll_fn(|_| polls.next().map_or(Poll::Ready(()), |_| Poll::Pending));
        let whole = cluster.run(within(death, async {
            parent.clone_to("s", &pool, "c", &how, 2).await.unwrap();
            clear(&pool).await;
        }));

        let cluster = cluster.after_a_crash();
        cluster.run(async {
            let pool = cluster.pool();
            clear(&pool).await;
            // (A snapshot that has stayed would refuse this.)
            directory::remove(&pool, "i", |_, _| ()).await.unwrap();
            assert!(directory::list(&pool).await.unwrap().is_empty());
            assert!(directory::trash(&pool).await.unwrap().is_empty());
        });

        if whole.is_some() {
            return assert!(steps > 30);
        }
    }
}
