//! Images from `ImageBuilder` beside those that were made step by step, and builds whose client dies.

use crate::fake_cluster::FakeCluster;
use bytes::Bytes;
use rados_core::Pool;
use rbd_core::sync::{Boxed, all, within};
use rbd_core::{Create, Image, ImageBuilder, Open, directory, names};
use rng::Rng;
use std::task::Poll;
use types::{Errno, SnapId};

const ORDER: u8 = 12;

/// Parts of a file with holes.
fn parts(rng: &mut Rng, size: u64) -> Vec<(u64, Bytes)> {
    let starts = (0..size).step_by(5000).filter(|_| rng.one_in(2));
    starts.map(|at| (at, vec![at as u8 | 1; (size - at).min(5000) as usize].into())).collect()
}

async fn build(
    pool: &Pool<FakeCluster>,
    expected: u64,
    size: u64,
    parts: &[(u64, Bytes)],
) -> Result<(), Errno> {
    let builder = ImageBuilder::new(pool, "draft", ORDER, expected).await?;
    let writes = parts.iter().map(|(at, bytes)| Box::pin(builder.write(*at, bytes.clone())) as Boxed<'_, _>);
    all(writes.collect()).await.into_iter().collect::<Result<(), Errno>>()?;
    builder.finish(size, "snap").await
}

/// All that a user can see of an image and its snapshot, and both object maps.
async fn observe(pool: &Pool<FakeCluster>, name: &str) -> impl PartialEq + use<> {
    let image = Image::open(pool, name, &Open::default()).await.unwrap();
    let header = image.header();
    let snap = header.user_snap("snap").unwrap();
    let mut states = Vec::new();
    for at in [SnapId::HEAD, snap.info.id] {
        image.set_snap(at).await.unwrap();
        let map = pool.call(names::object_map(image.id(), at), "rbd", "object_map_load", &[]).await.unwrap();
        states.push((map, image.read(0, image.size()).await.unwrap()));
    }

    (header.features, header.flags, snap.protection, states)
}

#[test]
fn a_built_image_equals_an_image_with_a_protected_snapshot() {
    for seed in 0..60 {
        let cluster = FakeCluster::new(seed);
        let mut rng = Rng::new(seed);
        let pool = cluster.pool();
        let size = rng.below(seed * 3000 + 1);
        let expected = *rng.pick(&[0, size, size / 2, u64::MAX]);
        let parts = parts(&mut rng, size);
        cluster.run(async {
            build(&pool, expected, size, &parts).await.unwrap();
            directory::create(&pool, "plain", size, &Create { order: ORDER, ..Create::default() })
                .await
                .unwrap();

            let plain = Image::open(&pool, "plain", &Open::default()).await.unwrap();
            for (at, bytes) in parts {
                plain.write(at, bytes).await.unwrap();
            }

            plain.snap_create("snap").await.unwrap();
            plain.snap_protect("snap").await.unwrap();
            assert!(observe(&pool, "draft").await == observe(&pool, "plain").await, "seed {seed}");
        });
    }
}

#[test]
fn a_builder_neither_cuts_bytes_off_nor_touches_another_image() {
    let cluster = FakeCluster::new(1);
    let pool = cluster.pool();
    cluster.run(async {
        assert_eq!(build(&pool, 9, 3, &[(0, "four".into())]).await, Err(Errno::EINVAL));
        let before = cluster.objects();
        assert_eq!(build(&pool, 0, 0, &[]).await, Err(Errno::EEXIST));
        // A renaming that broke off leaves the object of a name that the directory does not have.
        pool.remove(names::DIRECTORY).await.unwrap();
        assert_eq!(build(&pool, 0, 0, &[]).await, Err(Errno::EEXIST));
        assert_eq!((cluster.objects(), directory::list(&pool).await.unwrap().len()), (before, 0));
    });
}

#[test]
fn a_builder_leaves_nothing_wherever_its_client_died() {
    for seed in 0..5 {
        let parts = parts(&mut Rng::new(seed), 90_000);
        for steps in 0.. {
            let cluster = FakeCluster::new(seed);
            let mut polls = 0..steps;
            let death = std::future::poll_fn(|_| polls.next().map_or(Poll::Ready(()), |_| Poll::Pending));
            let whole = cluster.run(within(death, build(&cluster.pool(), 9000, 90_000, &parts)));
            let cluster = cluster.after_a_crash();
            cluster.run(remove(&cluster.pool()));
            assert!(
                !cluster.objects().iter().any(|o| o.contains('.')),
                "{seed}, {steps}: {:?}",
                cluster.objects()
            );

            if whole.is_some() {
                assert_eq!((whole, steps > 15), (Some(Ok(())), true));
                break;
            }
        }
    }
}

async fn remove(pool: &Pool<FakeCluster>) {
    let Some(id) = directory::list(pool).await.unwrap().remove("draft") else { return };
    if let Ok(image) = Image::open_id(pool, &id, &Open::default()).await {
        for snap in image.snaps().await.unwrap() {
            assert!(matches!(image.snap_unprotect("snap").await, Ok(()) | Err(Errno::EINVAL)));
            image.snap_remove(snap.info.id).await.unwrap();
        }
        image.close().await.unwrap();
    }

    directory::remove_image(pool, "draft", &id, |_, _| ()).await.unwrap();
}
