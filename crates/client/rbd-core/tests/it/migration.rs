//! Migrations against plain bytes: with writes meanwhile, and with a client that dies after each change.

use crate::fake_cluster::FakeCluster;
use rados_core::Pool;
use rbd_core::migration::{self, Error, State};
use rbd_core::sync::{Boxed, all};
use rbd_core::{Create, Image, Open, directory, group};
use rng::Rng;
use types::rbd::feature;
use types::{Errno, SnapId};

const SIZE: u64 = 40_000;
const READ_ONLY: Open = Open { snap: None, snap_id: None, read_only: true, cache: false };

/// An image as it should be, and the migration that it goes through.
#[derive(Clone)]
struct Model {
    now: Vec<u8>,
    snaps: Vec<(String, Vec<u8>)>,
    /// Its clones, which never change.
    clones: Vec<(String, Vec<u8>)>,
    /// Snapshots at `prepare`.
    first_snaps: Vec<(String, Vec<u8>)>,
    in_group: bool,
    how: Create,
    flatten: bool,
    changes_pool: bool,
    new_name: &'static str,
    /// Steps get the source's name, not the target's.
    by_source: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Prepare,
    Execute,
    Commit,
    Abort,
}

fn any_layout(rng: &mut Rng) -> Create {
    let (order, stripe_unit, stripe_count) = *rng.pick(&[(14, 0, 0), (14, 0, 0), (13, 0, 0), (13, 4096, 3)]);
    Create { order, features: *rng.pick(&[1, 5, 61, 61]), stripe_unit, stripe_count, data_pool: None }
}

impl Model {
    /// An image "i" with a history.
    async fn new(pool: &Pool<FakeCluster>, rng: &mut Rng) -> Model {
        let changes_pool = rng.one_in(2);
        let mut model = Model {
            now: vec![0; SIZE as usize],
            snaps: Vec::new(),
            clones: Vec::new(),
            first_snaps: Vec::new(),
            in_group: rng.one_in(3),
            how: any_layout(rng),
            flatten: rng.one_in(3),
            changes_pool,
            new_name: if rng.one_in(2) { "i" } else { "new" },
            by_source: rng.one_in(3),
        };

        if rng.one_in(2) {
            directory::create(pool, "parent", SIZE, &any_layout(rng)).await.unwrap();
            let parent = Image::open(pool, "parent", &Open::default()).await.unwrap();
            parent.write(5000, vec![200; 30_000].into()).await.unwrap();
            model.now[5000..35_000].fill(200);
            parent.snap_create("s").await.unwrap();
            parent.snap_protect("s").await.unwrap();
            parent.clone_to("s", pool, "i", &any_layout(rng), rng.range(1, 3) as u8).await.unwrap();
            parent.close().await.unwrap();
        } else {
            directory::create(pool, "i", SIZE, &any_layout(rng)).await.unwrap();
        }

        let image = Image::open(pool, "i", &Open::default()).await.unwrap();
        model.change(&image, rng, true).await;
        for (i, (snap, bytes)) in model.snaps.iter().enumerate().take(rng.index(3)) {
            let name = format!("clone{i}");
            image.snap_protect(snap).await.unwrap();
            image.clone_to(snap, pool, &name, &any_layout(rng), i as u8 + 1).await.unwrap();
            model.clones.push((name, bytes.clone()));
        }

        image.metadata_set("key", b"value").await.unwrap();
        if model.in_group {
            group::create(pool, "g").await.unwrap();
            group::image_add(pool, &group::id_of(pool, "g").await.unwrap(), pool, image.id()).await.unwrap();
        }

        image.close().await.unwrap();
        model.first_snaps.clone_from(&model.snaps);
        model
    }

    /// Changes an image at random.
    async fn change(&mut self, image: &Image<FakeCluster>, rng: &mut Rng, may_shrink: bool) {
        for _ in 0..rng.range(0, 14) {
            let size = self.now.len() as u64;
            let at = if rng.one_in(4) { rng.below(size) / 8192 * 8192 } else { rng.below(size) };
            let length = (size - at).min(if rng.one_in(3) { 16_384 } else { rng.range(1, 6000) });
            let range = at as usize..(at + length) as usize;
            let byte = rng.range(1, 199) as u8;
            let bytes = vec![byte; length as usize];
            match rng.below(12) {
                0..4 => {
                    image.write(at, bytes.into()).await.unwrap();
                    self.now[range].fill(byte);
                }
                4..6 => {
                    image.write_zeroes(at, length).await.unwrap();
                    self.now[range].fill(0);
                }
                6 => {
                    let old = vec![self.now[range.start]];
                    image.compare_and_write(at, old.into(), vec![byte].into()).await.unwrap();
                    self.now[range.start] = byte;
                }
                7 => {
                    let new = *rng.pick(&[13_000, 24_576, 49_152, 70_001]);
                    if new >= size || may_shrink {
                        image.resize(new, true, |_, _| ()).await.unwrap();
                        self.now.resize(new as usize, 0);
                    }
                }
                8 if self.snaps.len() > self.clones.len() => {
                    let (name, _) = self.snaps.remove(self.clones.len());
                    image.snap_remove(image.header().user_snap(&name).unwrap().info.id).await.unwrap();
                }
                _ => {
                    let name = format!("s{}", rng.next_u64());
                    image.snap_create(&name).await.unwrap();
                    self.snaps.push((name, self.now.clone()));
                }
            }
        }
    }

    fn target_pool(&self, cluster: &FakeCluster) -> Pool<FakeCluster> {
        if self.changes_pool { cluster.other_pool() } else { cluster.pool() }
    }

    async fn open_target(&self, cluster: &FakeCluster) -> Image<FakeCluster> {
        Image::open(&self.target_pool(cluster), self.new_name, &Open::default()).await.unwrap()
    }

    /// Removes the snapshots that were taken of the target, as an abort demands.
    async fn remove_later_snaps(&self, cluster: &FakeCluster) {
        let image = self.open_target(cluster).await;
        for rbd_core::Snap { info, .. } in image.snaps().await.unwrap() {
            if !self.first_snaps.iter().any(|(name, _)| *name == info.name) {
                image.snap_remove(info.id).await.unwrap();
            }
        }
        image.close().await.unwrap();
    }

    async fn take(&self, cluster: &FakeCluster, step: Step) -> Result<(), Error> {
        let from = cluster.pool();
        let to = self.target_pool(cluster);
        let (pool, name) = if self.by_source { (&from, "i") } else { (&to, self.new_name) };
        match step {
            Step::Prepare => {
                migration::prepare(&from, "i", &to, self.new_name, &self.how, self.flatten).await
            }
            Step::Execute => migration::execute(pool, name, |_, _| ()).await,
            Step::Commit => migration::commit(pool, name, |_, _| ()).await,
            Step::Abort => migration::abort(pool, name, |_, _| ()).await,
        }
    }

    async fn check_clones(&self, cluster: &FakeCluster) {
        for (name, bytes) in &self.clones {
            let clone = Image::open(&cluster.pool(), name, &READ_ONLY).await.unwrap();
            assert!(clone.read(0, clone.size()).await.unwrap() == *bytes, "{name}");
        }
    }

    /// Compares all states of an image, by reads and by differences.
    async fn check(&self, pool: &Pool<FakeCluster>, name: &str) {
        let image = Image::open(pool, name, &READ_ONLY).await.unwrap();
        assert_eq!(image.header().snaps.len(), self.snaps.len());
        assert_eq!(image.metadata_get("key").await.unwrap(), "value");
        assert_eq!(image.header().group.is_some(), self.in_group);

        let mut before = None;
        let mut old = Vec::new();
        let snaps = self.snaps.iter().map(|(name, bytes)| (Some(name.as_str()), bytes));
        for (snap, bytes) in snaps.chain([(None, &self.now)]) {
            let id = snap.map_or(SnapId::HEAD, |name| image.header().user_snap(name).unwrap().info.id);
            image.set_snap(id).await.unwrap();
            assert!(image.read(0, image.size()).await.unwrap() == *bytes, "the bytes of {snap:?}");

            // (A clone's differences leave out what a shrink cut off from the parent.)
            if image.header().parent.is_none() {
                old.resize(bytes.len(), 0);
                let apply = |c: rbd_core::diff::Changed| {
                    let range = c.offset as usize..(c.offset + c.length) as usize;
                    old[range.clone()].copy_from_slice(&bytes[range]);
                    Ok(())
                };
                image.diff(before, 0, image.size(), true, true, apply).await.unwrap();
                assert!(old == *bytes, "the difference from {before:?} to {snap:?}");
            }

            before = snap;
        }

        self.check_clones(&pool.rados).await;
    }

    /// Compares the image that is left in the end, and removes all. Nothing may stay.
    fn check_end(&self, cluster: &FakeCluster, last: Step) {
        let (pool, name, snaps) = match last {
            Step::Commit => (self.target_pool(cluster), self.new_name, &self.snaps),
            _ => (cluster.pool(), "i", &self.first_snaps),
        };

        cluster.run(async {
            Model { snaps: snaps.clone(), ..self.clone() }.check(&pool, name).await;
            let image = Image::open(&pool, name, &Open::default()).await.unwrap();
            assert_eq!(image.header().migration, None);
            assert_eq!(image.clones(SnapId::HEAD, false).await.unwrap().len(), self.clones.len());

            // The lock's owner trusts the object map.
            image.acquire().await.unwrap();
            assert!(image.read(0, image.size()).await.unwrap() == self.now);

            image.close().await.unwrap();
            if self.in_group {
                let id = group::id_of(&cluster.pool(), "g").await.unwrap();
                assert_eq!(group::members(&cluster.pool(), &id).await.unwrap().len(), 1);
            }

            group::remove(&cluster.pool(), "g").await.unwrap();
            for (name, _) in &self.clones {
                remove(&cluster.pool(), name).await;
            }

            remove(&pool, name).await;
            if directory::id_of(&cluster.pool(), "parent").await.is_ok() {
                remove(&cluster.pool(), "parent").await;
            }

            for pool in [cluster.pool(), cluster.other_pool()] {
                assert_eq!(directory::list(&pool).await.unwrap().len(), 0);
                assert_eq!(directory::trash(&pool).await.unwrap().len(), 0);
            }
        });

        cluster.trim();
        assert_eq!(Vec::from_iter(cluster.objects().into_iter().filter(|name| name.contains('.'))), [""; 0]);
    }
}

async fn remove(pool: &Pool<FakeCluster>, name: &str) {
    let image = Image::open(pool, name, &Open::default()).await.unwrap();
    for snap in image.snaps().await.unwrap() {
        if snap.protection != 0 {
            image.snap_unprotect(&snap.info.name).await.unwrap();
        }
        image.snap_remove(snap.info.id).await.unwrap();
    }

    image.close().await.unwrap();
    directory::remove(pool, name, |_, _| ()).await.unwrap();
}

fn for_seeds(count: u64, play: fn(u64)) {
    for seed in testkit::seeds(0..count) {
        assert!(std::panic::catch_unwind(|| play(seed)).is_ok(), "seed {seed}");
    }
}

#[test]
#[ignore = "slow: CI runs it"]
fn a_target_is_like_its_source_while_it_is_written_and_copied() {
    for_seeds(30, |seed| {
        let mut cluster = FakeCluster::new(seed);
        let mut rng = Rng::stream(seed, 1);
        let mut model = cluster.run(Model::new(&cluster.pool(), &mut rng));
        cluster.run(model.take(&cluster, Step::Prepare)).unwrap();

        // It hears of nothing, as a clone's parent does not.
        let how = Open { snap: model.snaps.last().map(|(name, _)| name.clone()), ..READ_ONLY };
        let unwatched = cluster.run(Image::open(&model.target_pool(&cluster), model.new_name, &how)).unwrap();
        let first = cluster.clone();
        let is_executed = !rng.one_in(4);
        cluster = cluster.after_a_crash();
        if cluster.run_for(rng.below(12) as u32, model.take(&cluster, Step::Execute)).is_none() {
            cluster = cluster.after_a_crash();
        }

        cluster.run(async {
            model.check(&model.target_pool(&cluster), model.new_name).await;
            let image = model.open_target(&cluster).await;

            // (Without notifies, two clients cannot hand a lock over.)
            if is_executed && !image.header().has(feature::EXCLUSIVE_LOCK) {
                let plan = model.clone();
                let execute: Boxed<'_, ()> =
                    Box::pin(async { plan.take(&cluster, Step::Execute).await.unwrap() });
                all(vec![execute, Box::pin(model.change(&image, &mut rng, false))]).await;
            } else {
                model.change(&image, &mut rng, false).await;
            }

            image.close().await.unwrap();
            model.check(&model.target_pool(&cluster), model.new_name).await;
            if is_executed {
                model.take(&cluster, Step::Execute).await.unwrap();
                let image = model.open_target(&cluster).await;
                model.change(&image, &mut rng, true).await;
                image.close().await.unwrap();
            }
        });

        let last = if is_executed && !rng.one_in(3) { Step::Commit } else { Step::Abort };
        if last == Step::Abort {
            cluster.run(model.remove_later_snaps(&cluster));
        }
        cluster.run(model.take(&cluster, last)).unwrap();
        cluster.trim();

        let kept = model.snaps.iter().find(|(name, _)| how.snap.as_ref() == Some(name));
        if let Some((_, bytes)) = kept.filter(|_| last == Step::Commit) {
            assert!(first.run(unwatched.read(0, unwatched.size())).unwrap() == *bytes, "without a watch");
        }
        model.check_end(&cluster, last);
    });
}

/// Lets the client of a step die after each of its changes in turn. Then the step is repeated, or the
/// migration aborted.
fn crash_in(step: Step, seed: u64) {
    let start = FakeCluster::new(seed);
    let mut rng = Rng::stream(seed, 2);
    let mut model = start.run(Model::new(&start.pool(), &mut rng));
    start.run(async {
        if step != Step::Prepare {
            model.take(&start, Step::Prepare).await.unwrap();
            let is_executed = step == Step::Commit || step == Step::Abort && rng.one_in(2);
            if is_executed {
                model.take(&start, Step::Execute).await.unwrap();
            }
            let image = model.open_target(&start).await;
            model.change(&image, &mut rng, is_executed).await;
            image.close().await.unwrap();
        }
        if step == Step::Abort {
            model.remove_later_snaps(&start).await;
        }
    });

    for writes in (1..).step_by(testkit::stride(7)) {
        let cluster = start.fork(1000 + u64::from(writes));
        if let Some(done) = cluster.run_for(writes, model.take(&cluster, step)) {
            done.unwrap();
            return assert!(writes > 2);
        }

        let cluster = cluster.after_a_crash();
        let gives_up = step != Step::Commit && rng.one_in(2);
        let last = cluster.run(async {
            model.check_clones(&cluster).await;
            if step == Step::Execute {
                model.check(&model.target_pool(&cluster), model.new_name).await;
                if gives_up {
                    model.remove_later_snaps(&cluster).await;
                }
            }

            let steps: &[Step] = match step {
                Step::Prepare if !gives_up => &[Step::Prepare, Step::Execute, Step::Commit],
                Step::Execute if !gives_up => &[Step::Execute, Step::Commit],
                Step::Commit => &[Step::Commit],
                _ => &[Step::Abort],
            };

            // (The target has no name before it is made.)
            let plan = Model { by_source: model.by_source || step == Step::Prepare, ..model.clone() };
            for next in steps {
                let done = plan.take(&cluster, *next).await.map_err(|e| e.errno);
                // The dead client may have made its last change, or none that counts.
                let may_be_over = step != Step::Execute && steps.len() == 1;
                let is_over = matches!(done, Err(Errno::EINVAL | Errno::ENOENT));
                assert!(done.is_ok() || may_be_over && is_over, "{next:?} after {writes} changes: {done:?}");
            }

            steps[steps.len() - 1]
        });

        let checked =
            std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| model.check_end(&cluster, last)));
        assert!(checked.is_ok(), "{last:?} after {writes} changes");
    }
}

#[test]
fn a_prepare_can_be_repeated_or_aborted_wherever_its_client_died() {
    for_seeds(1, |seed| crash_in(Step::Prepare, seed));
}

#[test]
fn an_execute_can_be_repeated_or_aborted_wherever_its_client_died() {
    for_seeds(1, |seed| crash_in(Step::Execute, seed));
}

#[test]
fn a_commit_can_be_repeated_wherever_its_client_died() {
    for_seeds(1, |seed| crash_in(Step::Commit, seed));
}

#[test]
fn an_abort_can_be_repeated_wherever_its_client_died() {
    for_seeds(1, |seed| crash_in(Step::Abort, seed));
}

#[test]
fn an_abort_waits_for_the_removal_of_the_targets_own_snapshots() {
    for features in [feature::LAYERING, directory::DEFAULT_FEATURES] {
        let cluster = FakeCluster::new(1);
        let pool = cluster.pool();
        let how = Create { order: 14, features, ..Create::default() };
        cluster.run(async {
            directory::create(&pool, "i", SIZE, &how).await.unwrap();
            migration::prepare(&pool, "i", &pool, "", &how, false).await.unwrap();
            let image = Image::open(&pool, "i", &Open::default()).await.unwrap();
            image.snap_create("later").await.unwrap();
            image.close().await.unwrap();

            let refused = migration::abort(&pool, "i", |_, _| ()).await;
            assert_eq!(refused.map_err(Errno::from), Err(Errno::EBUSY));

            let image = Image::open(&pool, "i", &Open::default()).await.unwrap();
            image.snap_remove(image.header().user_snap("later").unwrap().info.id).await.unwrap();
            image.close().await.unwrap();
            migration::abort(&pool, "i", |_, _| ()).await.unwrap();
        });
    }
}

#[test]
fn what_would_lose_data_is_refused() {
    let cluster = FakeCluster::new(1);
    let from = cluster.pool();
    let to = cluster.other_pool();

    let how = Create { order: 14, ..Create::default() };
    let errno = |done: Result<(), Error>| done.unwrap_err().errno;
    cluster.run(async {
        let id = directory::create(&from, "i", SIZE, &how).await.unwrap();
        directory::create(&to, "taken", SIZE, &how).await.unwrap();
        assert_eq!(errno(migration::execute(&from, "i", |_, _| ()).await), Errno::EINVAL);
        assert_eq!(errno(migration::abort(&from, "none", |_, _| ()).await), Errno::ENOENT);
        assert_eq!(errno(migration::prepare(&from, "i", &to, "taken", &how, false).await), Errno::EEXIST);
        migration::prepare(&from, "i", &to, "", &how, false).await.unwrap();
        assert_eq!(migration::status(&to, "i").await.unwrap().state, State::Prepared);
        assert_eq!(errno(migration::prepare(&to, "i", &from, "j", &how, false).await), Errno::EBUSY);
        assert_eq!(errno(migration::commit(&to, "i", |_, _| ()).await), Errno::EINVAL);

        assert_eq!(Image::open_id(&from, &id, &Open::default()).await.err(), Some(Errno::EROFS));
        assert_eq!(directory::trash_remove(&from, &id, true, |_, _| ()).await, Err(Errno::EBUSY));
        assert_eq!(directory::trash_restore(&from, &id, "").await, Err(Errno::EINVAL));
        assert_eq!(directory::remove(&to, "i", |_, _| ()).await, Err(Errno::EBUSY));
        assert_eq!(directory::trash_move(&to, "i", Default::default()).await, Err(Errno::EBUSY));

        let image = Image::open(&to, "i", &Open::default()).await.unwrap();
        image.snap_create("s").await.unwrap();
        assert_eq!(image.resize(1, true, |_, _| ()).await, Err(Errno::EBUSY));
        assert_eq!(image.snap_rollback("s", |_, _| ()).await, Err(Errno::EBUSY));
        image.clone_to("s", &to, "clone", &how, 2).await.unwrap();
        image.close().await.unwrap();
        assert_eq!(errno(migration::abort(&to, "i", |_, _| ()).await), Errno::EBUSY);

        migration::execute(&to, "i", |_, _| ()).await.unwrap();
    });
    assert!(cluster.run_for(2, migration::commit(&to, "i", |_, _| ())).is_none());

    let cluster = cluster.after_a_crash();
    for pool in [cluster.pool(), cluster.other_pool()] {
        assert_eq!(errno(cluster.run(migration::abort(&pool, "i", |_, _| ()))), Errno::EINVAL);
    }
}

#[test]
fn an_interrupted_prepare_of_a_clone_outlasts_the_migration_of_its_parent() {
    let base = FakeCluster::new(1);
    let how = Create { features: feature::LAYERING, ..Create::default() };
    base.run(async {
        directory::create(&base.pool(), "parent", SIZE, &how).await.unwrap();
        let parent = Image::open(&base.pool(), "parent", &Open::default()).await.unwrap();
        parent.write(0, vec![1; 512].into()).await.unwrap();
        parent.snap_create("s").await.unwrap();
        parent.clone_to("s", &base.pool(), "clone", &how, 2).await.unwrap();
        parent.close().await.unwrap();
    });

    let prepare =
        async |pool: &Pool<FakeCluster>, name| migration::prepare(pool, name, pool, "", &how, false).await;
    for writes in 1.. {
        let cluster = base.fork(1);
        if cluster.run_for(writes, prepare(&cluster.pool(), "clone")).is_some() {
            return assert!(writes > 5);
        }

        let cluster = cluster.after_a_crash();
        cluster.run(async {
            let pool = cluster.pool();
            prepare(&pool, "parent").await.unwrap();
            migration::execute(&pool, "parent", |_, _| ()).await.unwrap();
            migration::commit(&pool, "parent", |_, _| ()).await.unwrap();
        });

        for is_repeated in [false, true] {
            let cluster = cluster.fork(2);
            cluster.run(async {
                let pool = cluster.pool();
                if is_repeated {
                    assert_eq!(prepare(&pool, "clone").await, Ok(()), "after {writes} writes");
                } else if migration::status(&pool, "clone").await.is_ok() {
                    assert_eq!(
                        migration::abort(&pool, "clone", |_, _| ()).await,
                        Ok(()),
                        "after {writes} writes"
                    );
                }

                let clone = Image::open(&pool, "clone", &READ_ONLY).await.unwrap();
                assert_eq!(clone.read(0, 512).await.unwrap(), vec![1; 512]);
            });
        }
    }
}

#[test]
fn a_clone_is_not_handed_to_a_snapshot_that_is_being_removed() {
    // A fork with the same seed could draw an image's id again.
    let base = FakeCluster::new(100);
    let how = Create { features: feature::LAYERING, ..Create::default() };
    base.run(async {
        directory::create(&base.pool(), "parent", SIZE, &how).await.unwrap();
        let parent = Image::open(&base.pool(), "parent", &Open::default()).await.unwrap();
        parent.write(0, vec![1; 512].into()).await.unwrap();
        parent.snap_create("s").await.unwrap();
        parent.snap_protect("s").await.unwrap();
        parent.clone_to("s", &base.pool(), "clone", &how, 1).await.unwrap();
        parent.close().await.unwrap();
    });

    let mut removals = 0;
    for seed in 0..100 {
        let cluster = base.fork(seed);
        let pool = cluster.pool();
        let prepare =
            async { migration::prepare(&pool, "parent", &pool, "target", &how, false).await.unwrap() };
        let remove = async {
            let target = loop {
                if let Ok(target) = Image::open(&pool, "target", &Open::default()).await {
                    break target;
                }
            };

            // Reads of the header let the other client get ahead.
            for _ in 0..seed % 25 {
                target.metadata().await.unwrap();
            }

            let id = target.header().user_snap("s").unwrap().info.id;
            if target.snap_unprotect("s").await.is_ok() && target.snap_remove(id).await.is_ok() {
                removals += 1;
            }
        };

        cluster.run(async {
            all(vec![Box::pin(prepare) as Boxed<'_, ()>, Box::pin(remove)]).await;

            let read = async { Image::open(&pool, "clone", &READ_ONLY).await?.read(0, 512).await };
            assert_eq!(read.await, Ok(vec![1; 512].into()), "seed {seed}");
        });
    }
    assert!((1..100).contains(&removals), "each client wins at times: {removals}");
}

#[test]
fn a_snapshot_is_copied_although_a_late_removal_has_moved_it_to_the_trash() {
    let cluster = FakeCluster::new(1);
    cluster.run(async {
        let pool = cluster.pool();
        let how = Create::default();
        let id = directory::create(&pool, "disk", SIZE, &how).await.unwrap();
        let source = Image::open(&pool, "disk", &Open::default()).await.unwrap();
        source.write(0, vec![1; 512].into()).await.unwrap();
        source.snap_create("s").await.unwrap();
        let snap = source.header().user_snap("s").unwrap().info.id;
        source.close().await.unwrap();

        migration::prepare(&pool, "disk", &pool, "", &how, false).await.unwrap();
        let header = rbd_core::names::header(&id);
        pool.call_write(header, "rbd", "snapshot_trash_add", &snap.0.to_le_bytes()).await.unwrap();
        migration::execute(&pool, "disk", |_, _| ()).await.unwrap();
        migration::commit(&pool, "disk", |_, _| ()).await.unwrap();

        let copy = Image::open(&pool, "disk", &Open { snap: Some("s".into()), ..READ_ONLY }).await.unwrap();
        assert_eq!(copy.read(0, 512).await.unwrap(), vec![1; 512]);
    });
}
