//! Long work on all objects of an image lets its user read and write meanwhile.

use crate::fake_cluster::FakeCluster;
use rbd_core::sync::{Boxed, all};
use rbd_core::{Create, Image, Open, directory};
use std::cell::Cell;
use types::rbd::feature;

const OBJECT: u64 = 4096;
const OBJECTS: u64 = 200;
const SIZE: u64 = OBJECTS * OBJECT;

/// A clone whose parent has ones in each object.
async fn open_clone(cluster: &FakeCluster) -> Image<FakeCluster> {
    let pool = cluster.pool();
    let features = feature::LAYERING | feature::EXCLUSIVE_LOCK | feature::OBJECT_MAP;
    let how = Create { features, order: 12, ..Create::default() };
    directory::create(&pool, "parent", SIZE, &how).await.unwrap();

    let parent = Image::open(&pool, "parent", &Open::default()).await.unwrap();
    parent.write(0, vec![1; SIZE as usize].into()).await.unwrap();
    parent.snap_create("s").await.unwrap();
    parent.clone_to("s", &pool, "clone", &how, 2).await.unwrap();

    Image::open(&pool, "clone", &Open::default()).await.unwrap()
}

/// Writes twos into each seventh object beside some work, which counts its objects in `done`.
async fn check_writes_beside(image: &Image<FakeCluster>, done: &Cell<u64>, work: Boxed<'_, ()>) {
    let mut expected = image.read(0, SIZE).await.unwrap().to_vec();
    let guest = async {
        for (count, object) in (0..OBJECTS).rev().step_by(7).enumerate() {
            image.write(object * OBJECT, vec![2; 512].into()).await.unwrap();
            expected[(object * OBJECT) as usize..][..512].fill(2);
            assert!(count > 2 || done.get() < OBJECTS, "write {count} has waited for all objects");
        }
    };
    all(vec![work, Box::pin(guest)]).await;

    assert_eq!(done.get(), OBJECTS);
    assert!(image.read(0, SIZE).await.unwrap() == expected);
}

#[test]
#[ignore = "slow: CI runs it"]
fn a_guest_writes_during_a_flatten() {
    for seed in 0..4 {
        let cluster = FakeCluster::new(seed);
        cluster.run(async {
            let image = open_clone(&cluster).await;
            if seed % 2 == 0 {
                image.snap_create("own").await.unwrap();
            }
            image.acquire().await.unwrap();

            let done = Cell::new(0);
            let flatten = async { image.flatten(|count, _| done.set(count)).await.unwrap() };
            check_writes_beside(&image, &done, Box::pin(flatten)).await;
            assert!(image.parent().is_none());
        });
    }
}

#[test]
#[ignore = "slow: CI runs it"]
fn a_guest_writes_during_a_sparsify() {
    for seed in 0..4 {
        let cluster = FakeCluster::new(seed);
        cluster.run(async {
            let image = open_clone(&cluster).await;
            image.flatten(|_, _| ()).await.unwrap();
            image.write(0, vec![0; SIZE as usize].into()).await.unwrap();

            let done = Cell::new(0);
            let sparsify = async { image.sparsify(OBJECT, |count, _| done.set(count)).await.unwrap() };
            check_writes_beside(&image, &done, Box::pin(sparsify)).await;
        });
    }
}
