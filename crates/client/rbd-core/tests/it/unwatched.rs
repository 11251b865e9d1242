//! A handle that was opened read-only gets its bytes or an error, whatever others remove under it.

use crate::fake_cluster::FakeCluster;
use rbd_core::sync::Slot;
use rbd_core::{Create, Image, Open, directory};
use types::Errno;

const SIZE: u64 = 4 << 12;

type Handle = Image<FakeCluster>;

fn layout() -> Create {
    Create { order: 12, ..Create::default() }
}

async fn writer(fake: &FakeCluster, name: &str) -> Handle {
    Image::open(&fake.pool(), name, &Open::default()).await.unwrap()
}

async fn reader(fake: &FakeCluster, name: &str, snap: Option<&str>) -> Handle {
    let how = Open { snap: snap.map(str::to_owned), read_only: true, ..Open::default() };
    Image::open(&fake.pool(), name, &how).await.unwrap()
}

async fn fill(image: &Handle, byte: u8) {
    image.write(0, vec![byte; SIZE as usize].into()).await.unwrap();
}

async fn remove_snap(fake: &FakeCluster, image: &Handle) {
    image.snap_remove(image.header().user_snap("s").unwrap().info.id).await.unwrap();
    fake.trim();
}

/// The image `i`, whose snapshot `s` is full of ones.
async fn snapshotted(fake: &FakeCluster) -> Handle {
    directory::create(&fake.pool(), "i", SIZE, &layout()).await.unwrap();
    let image = writer(fake, "i").await;
    fill(&image, 1).await;
    image.snap_create("s").await.unwrap();
    fill(&image, 2).await;
    image
}

/// As the C library reads.
async fn first_byte(image: &Handle) -> Result<u8, Errno> {
    let slot = Slot::default();
    let done = slot.clone();
    image.read_then(0, 1, move |found| {
        done.give(found.map(|(pieces, length)| rbd_core::read::join(pieces.to_vec(), length)[0]));
    });
    slot.take().await
}

#[test]
fn a_removed_snapshot_has_no_holes() {
    let fake = FakeCluster::new(1);
    fake.run(async {
        let image = snapshotted(&fake).await;
        let reading = reader(&fake, "i", Some("s")).await;
        let diffing = reader(&fake, "i", Some("s")).await;
        assert_eq!(first_byte(&reading).await, Ok(1));

        remove_snap(&fake, &image).await;
        assert_eq!(first_byte(&reading).await, Err(Errno::ENOENT));
        assert_eq!(diffing.diff(None, 0, SIZE, true, false, |_| Ok(())).await, Err(Errno::ENOENT));
    });
}

#[test]
fn a_removed_snapshot_of_a_clone_does_not_show_the_parent() {
    let fake = FakeCluster::new(2);
    fake.run(async {
        snapshotted(&fake).await.clone_to("s", &fake.pool(), "c", &layout(), 2).await.unwrap();
        let clone = writer(&fake, "c").await;
        fill(&clone, 3).await;
        clone.snap_create("s").await.unwrap();
        fill(&clone, 4).await;

        let reading = reader(&fake, "c", Some("s")).await;
        remove_snap(&fake, &clone).await;
        assert_eq!(first_byte(&reading).await, Err(Errno::ENOENT));
    });
}

#[test]
fn an_image_has_no_holes_at_any_step_of_its_removal() {
    for changes in 1.. {
        let fake = FakeCluster::new(3);
        let reading = fake.run(async {
            directory::create(&fake.pool(), "i", SIZE, &layout()).await.unwrap();
            let image = writer(&fake, "i").await;
            fill(&image, 1).await;
            image.close().await.unwrap();
            reader(&fake, "i", None).await
        });

        let remover = fake.another_client();
        let removed = remover.run_for(changes, directory::remove(&remover.pool(), "i", |_, _| ()));
        let read = fake.run(first_byte(&reading));
        assert!(matches!(read, Ok(1) | Err(Errno::ENOENT)), "after {changes} changes: {read:?}");

        if removed.is_some() {
            return assert_eq!(read, Err(Errno::ENOENT));
        }
    }
}

#[test]
fn the_end_that_an_image_has_lost_is_not_a_hole() {
    let fake = FakeCluster::new(4);
    fake.run(async {
        let image = snapshotted(&fake).await;
        let reading = reader(&fake, "i", None).await;
        image.resize(SIZE / 2, true, |_, _| ()).await.unwrap();
        assert_eq!(reading.read(0, SIZE).await.unwrap(), vec![2; SIZE as usize / 2]);
    });
}
