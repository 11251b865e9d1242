//! The client of each command that deletes or overwrites an image's data dies after each of its requests.
//! What the command was not to touch is whole then, and the command can be repeated.

use crate::fake_cluster::FakeCluster;
use bytes::Bytes;
use messages::OsdFlags;
use rados_core::Pool;
use rbd_core::{Create, Image, Open, directory, group, removal};
use std::time::Duration;
use types::Errno;
use types::rbd::feature;

const NAME: &str = "disk";
const SIZE: u64 = 6 << 12;
const AT_SNAPSHOT: u8 = 1;
const NEWEST: u8 = 2;

fn filled(byte: u8, size: u64) -> Bytes {
    vec![byte; size as usize].into()
}

/// A cluster with one image, and that image's id.
fn cluster(seed: u64, snapshots: &[&str]) -> (FakeCluster, String) {
    let cluster = FakeCluster::new(seed);
    let id = cluster.run(async {
        let layout = Create { order: 12, ..Create::default() };
        let id = directory::create(&cluster.pool(), NAME, SIZE, &layout).await.unwrap();

        let image = open(&cluster.pool()).await.unwrap();
        image.write(0, filled(AT_SNAPSHOT, SIZE)).await.unwrap();
        for name in snapshots {
            image.snap_create(name).await.unwrap();
        }
        image.write(0, filled(NEWEST, SIZE)).await.unwrap();
        image.close().await.unwrap();
        id
    });
    (cluster, id)
}

async fn open(pool: &Pool<FakeCluster>) -> Result<Image<FakeCluster>, Errno> {
    Image::open(pool, NAME, &Open::default()).await
}

async fn content(pool: &Pool<FakeCluster>, snapshot: Option<&str>) -> Result<Bytes, Errno> {
    let options = Open { snap: snapshot.map(str::to_owned), read_only: true, ..Open::default() };
    let image = Image::open(pool, NAME, &options).await?;
    image.read(0, image.size()).await
}

/// Kills `command` after each number of changes, on a copy of `start`, and lets a new client `check`.
fn kill_at_each_step(
    start: &FakeCluster,
    command: impl AsyncFn(&Pool<FakeCluster>) -> Result<(), Errno>,
    check: impl AsyncFn(&FakeCluster),
) {
    for changes in 1.. {
        let cluster = start.fork(changes.into());
        let outcome = cluster.run_for(changes, command(&cluster.pool()));

        println!("killed after {changes} changes");
        let cluster = cluster.after_a_crash();
        cluster.run(check(&cluster));

        if let Some(outcome) = outcome {
            assert_eq!(outcome, Ok(()));
            assert!(changes > 2, "the command was never interrupted");
            return;
        }
    }
}

fn assert_nothing_is_left(cluster: &FakeCluster, id: &str) {
    let left: Vec<_> =
        cluster.objects().into_iter().filter(|name| name.contains(id) || name.contains(NAME)).collect();
    assert_eq!(left, Vec::<String>::new());
}

/// The pool as the commands that free space use it.
fn trying(pool: &Pool<FakeCluster>) -> Pool<FakeCluster> {
    Pool { flags: OsdFlags::FULL_TRY, ..pool.clone() }
}

async fn remove(pool: &Pool<FakeCluster>) -> Result<(), Errno> {
    removal::remove(&trying(pool), NAME, |_, _| ()).await
}

async fn assert_whole_or_absent(pool: &Pool<FakeCluster>) {
    match content(pool, None).await {
        Ok(found) => assert!(found == filled(NEWEST, SIZE), "it opens with holes"),
        Err(e) => assert_eq!(e, Errno::ENOENT),
    }
}

#[test]
fn an_interrupted_removal_leaves_no_image_with_holes_and_can_be_finished() {
    for is_full in [false, true] {
        let (start, id) = cluster(1, &[]);
        if is_full {
            start.fill();
        }

        kill_at_each_step(&start, remove, async |fake: &FakeCluster| {
            let pool = fake.pool();
            assert_whole_or_absent(&pool).await;

            assert!(matches!(remove(&pool).await, Ok(()) | Err(Errno::ENOENT)));
            assert_eq!(directory::trash(&pool).await.unwrap().len(), 0);
            assert_eq!(directory::list(&pool).await.unwrap().len(), 0);
            assert_nothing_is_left(fake, &id);
        });
    }
}

#[test]
fn an_interrupted_removal_is_restored_whole_or_not_at_all() {
    let (start, id) = cluster(7, &[]);

    kill_at_each_step(&start, remove, async |fake: &FakeCluster| {
        let pool = fake.pool();
        if directory::trash_restore(&pool, &id, NAME).await.is_ok() {
            assert!(content(&pool, None).await == Ok(filled(NEWEST, SIZE)), "it came back with holes");
        }
    });
}

#[test]
fn the_end_of_an_interrupted_removal_spares_a_new_image_of_its_name() {
    let (start, id) = cluster(8, &[]);

    kill_at_each_step(&start, remove, async |fake: &FakeCluster| {
        let pool = fake.pool();
        if directory::list(&pool).await.unwrap().contains_key(NAME) {
            return;
        }
        let new = directory::create(&pool, NAME, SIZE, &Create::default()).await.unwrap();

        let finished = removal::remove_image(&pool, NAME, &id, |_, _| ()).await;
        assert!(matches!(finished, Ok(()) | Err(Errno::ENOENT)));
        assert_eq!(directory::trash(&pool).await.unwrap().len(), 0);
        assert_eq!(directory::id_of(&pool, NAME).await, Ok(new));
    });
}

/// A cluster whose image has its entry in the trash, and is otherwise untouched by its removal.
fn barely_removed(seed: u64) -> (FakeCluster, String) {
    let (start, id) = cluster(seed, &[]);
    let killed_after = |changes| {
        let fake = start.fork(seed);
        assert_eq!(fake.run_for(changes, remove(&fake.pool())), None);
        fake.after_a_crash()
    };

    let has_entry = |fake: &FakeCluster| fake.run(directory::trash_entry(&fake.pool(), &id)).is_ok();
    let fake = (1..).map(killed_after).find(has_entry).unwrap();
    (fake, id)
}

#[test]
fn an_image_that_is_kept_after_an_interrupted_removal_survives_a_removal_of_its_former_name() {
    for is_renamed in [false, true] {
        let (cluster, id) = barely_removed(9);
        let pool = cluster.pool();
        cluster.run(async {
            if is_renamed {
                directory::rename(&pool, NAME, "other").await.unwrap();
                assert_eq!(remove(&pool).await, Err(Errno::ENOENT));
                directory::rename(&pool, "other", NAME).await.unwrap();
            } else {
                directory::trash_move(&pool, NAME, Duration::ZERO).await.unwrap();
                assert_eq!(remove(&pool).await, Err(Errno::ENOENT));
                directory::trash_restore(&pool, &id, NAME).await.unwrap();
            }

            assert!(content(&pool, None).await == Ok(filled(NEWEST, SIZE)));
        });
    }
}

#[test]
fn an_image_that_is_still_listed_gets_no_holes_from_its_removal_from_the_trash() {
    let (start, id) = barely_removed(10);
    let purge = async |pool: &Pool<FakeCluster>| directory::trash_remove(pool, &id, true, |_, _| ()).await;

    kill_at_each_step(&start, purge, async |cluster: &FakeCluster| {
        assert_whole_or_absent(&cluster.pool()).await
    });
}

#[test]
fn a_removal_that_cannot_be_noted_in_the_trash_deletes_nothing() {
    let (fake, id) = cluster(11, &[]);
    let pool = fake.pool();
    fake.run(directory::trash_move(&pool, NAME, Duration::ZERO)).unwrap();
    let before = fake.objects();

    fake.refuse_trash();
    assert_eq!(fake.run(directory::trash_remove(&pool, &id, true, |_, _| ())), Err(Errno::ENOSPC));
    assert_eq!(fake.objects(), before);
}

#[test]
fn an_image_on_its_way_into_or_out_of_the_trash_comes_back_whole() {
    let (start, id) = cluster(2, &["kept"]);
    let there_and_back = async |pool: &Pool<FakeCluster>| {
        directory::trash_move(pool, NAME, Duration::ZERO).await?;
        directory::trash_restore(pool, &id, NAME).await
    };

    kill_at_each_step(&start, there_and_back, async |fake: &FakeCluster| {
        let pool = fake.pool();
        match directory::trash_restore(&pool, &id, NAME).await {
            Ok(()) | Err(Errno::ENOENT) => {}
            // The move has not ended, and the pool still lists the image.
            Err(Errno::EBUSY) => there_and_back(&pool).await.unwrap(),
            Err(e) => panic!("the restore fails: {e:?}"),
        }

        assert!(content(&pool, None).await == Ok(filled(NEWEST, SIZE)));
        assert!(content(&pool, Some("kept")).await == Ok(filled(AT_SNAPSHOT, SIZE)));
        assert_eq!(directory::trash(&pool).await.unwrap().len(), 0);
    });
}

#[test]
fn an_image_that_is_being_restored_is_not_removed_from_the_trash() {
    let (start, id) = cluster(16, &[]);
    start.run(directory::trash_move(&start.pool(), NAME, Duration::ZERO)).unwrap();
    let restore = async |pool: &Pool<FakeCluster>| directory::trash_restore(pool, &id, NAME).await;
    let refusals = std::cell::Cell::new(0);

    kill_at_each_step(&start, restore, async |fake: &FakeCluster| {
        let pool = fake.pool();
        if !directory::is_being_restored(&pool, &id).await {
            return;
        }
        let entry = directory::trash_entry(&pool, &id).await.unwrap();
        assert_eq!(directory::trash_remove(&pool, &id, true, |_, _| ()).await, Err(Errno::EBUSY));
        assert_eq!(
            directory::trash_purge(&pool, entry.deferment_end_time, |_, _| ()).await,
            Err(Errno::EBUSY)
        );
        refusals.set(refusals.get() + 1);

        assert_eq!(restore(&pool).await, Ok(()));
        assert!(content(&pool, None).await == Ok(filled(NEWEST, SIZE)));
    });
    assert!(refusals.get() > 0);
}

#[test]
fn an_image_that_is_half_removed_from_the_trash_cannot_be_restored() {
    let (start, id) = cluster(3, &[]);
    start.run(directory::trash_move(&start.pool(), NAME, Duration::ZERO)).unwrap();
    let remove = async |pool: &Pool<FakeCluster>| directory::trash_remove(pool, &id, true, |_, _| ()).await;

    kill_at_each_step(&start, remove, async |fake: &FakeCluster| {
        let pool = fake.pool();
        if directory::trash_restore(&pool, &id, NAME).await.is_ok() {
            return assert!(
                content(&pool, None).await == Ok(filled(NEWEST, SIZE)),
                "it came back with holes"
            );
        }

        assert!(matches!(remove(&pool).await, Ok(()) | Err(Errno::ENOENT)));
        assert_nothing_is_left(fake, &id);
    });
}

#[test]
fn an_interrupted_rollback_keeps_its_snapshot_and_can_be_repeated() {
    let (start, _) = cluster(4, &["kept"]);
    let roll_back = async |pool: &Pool<FakeCluster>| {
        let image = open(pool).await?;
        image.snap_rollback("kept", |_, _| ()).await?;
        image.close().await
    };

    kill_at_each_step(&start, roll_back, async |fake: &FakeCluster| {
        let pool = fake.pool();
        assert!(content(&pool, Some("kept")).await == Ok(filled(AT_SNAPSHOT, SIZE)));

        assert_eq!(roll_back(&pool).await, Ok(()));
        assert!(content(&pool, None).await == Ok(filled(AT_SNAPSHOT, SIZE)));
    });
}

#[test]
fn an_interrupted_removal_of_a_snapshot_harms_no_other_state() {
    let (start, _) = cluster(5, &["removed", "kept"]);
    let remove = async |pool: &Pool<FakeCluster>| {
        let image = open(pool).await?;
        let snapshot = image.header().user_snap("removed").map(|snapshot| snapshot.info.id);
        if let Ok(id) = snapshot {
            image.snap_remove(id).await?;
        }
        image.close().await
    };

    kill_at_each_step(&start, remove, async |fake: &FakeCluster| {
        let pool = fake.pool();
        fake.trim();
        assert!(content(&pool, None).await == Ok(filled(NEWEST, SIZE)));
        assert!(content(&pool, Some("kept")).await == Ok(filled(AT_SNAPSHOT, SIZE)));

        assert_eq!(remove(&pool).await, Ok(()));
        assert_eq!(content(&pool, Some("removed")).await, Err(Errno::ENOENT));
    });
}

#[test]
fn a_diff_keeps_the_changes_of_a_snapshot_that_is_removed_before_a_half_removed_one() {
    let start = FakeCluster::new(5);
    start.run(async {
        let features = feature::EXCLUSIVE_LOCK | feature::OBJECT_MAP | feature::FAST_DIFF;
        let layout = Create { features, order: 12, ..Create::default() };
        directory::create(&start.pool(), NAME, SIZE, &layout).await.unwrap();

        let image = open(&start.pool()).await.unwrap();
        image.write(0, filled(AT_SNAPSHOT, SIZE)).await.unwrap();
        image.snap_create("first").await.unwrap();
        image.write(0, filled(NEWEST, 512)).await.unwrap();
        for name in ["changed", "half"] {
            image.snap_create(name).await.unwrap();
        }
        image.close().await.unwrap();
    });

    let remove = async |pool: &Pool<FakeCluster>, name: &str| {
        let image = open(pool).await?;
        let id = image.header().user_snap(name)?.info.id;
        image.snap_remove(id).await?;
        image.close().await
    };

    let remove_half = async |pool: &Pool<FakeCluster>| remove(pool, "half").await;
    kill_at_each_step(&start, remove_half, async |fake: &FakeCluster| {
        remove(&fake.pool(), "changed").await.unwrap();
        let image = open(&fake.pool()).await.unwrap();
        image.finish_snap_removals().await.unwrap();

        let mut offsets = Vec::new();
        let note = |changed: rbd_core::diff::Changed| {
            offsets.push(changed.offset);
            Ok(())
        };
        image.diff(Some("first"), 0, SIZE, false, true, note).await.unwrap();
        assert_eq!(offsets, [0]);
    });
}

#[test]
fn an_interrupted_shrinking_keeps_what_is_to_stay() {
    const SMALLER: u64 = SIZE / 2 - 100;
    let (start, _) = cluster(6, &["kept"]);
    let shrink = async |pool: &Pool<FakeCluster>| {
        let image = open(pool).await?;
        image.resize(SMALLER, true, |_, _| ()).await?;
        image.close().await
    };

    kill_at_each_step(&start, shrink, async |fake: &FakeCluster| {
        let pool = fake.pool();
        assert!(content(&pool, None).await.unwrap().starts_with(&filled(NEWEST, SMALLER)));
        assert!(content(&pool, Some("kept")).await == Ok(filled(AT_SNAPSHOT, SIZE)));

        assert_eq!(shrink(&pool).await, Ok(()));
        assert!(content(&pool, None).await == Ok(filled(NEWEST, SMALLER)));
    });
}

#[test]
fn an_interrupted_flattening_keeps_the_clone_whole() {
    let (start, _) = cluster(12, &["parent"]);
    start.run(async {
        let pool = start.pool();
        directory::rename(&pool, NAME, "base").await.unwrap();
        let base = Image::open(&pool, "base", &Open::default()).await.unwrap();
        base.clone_to("parent", &pool, NAME, &Create { order: 12, ..Create::default() }, 2).await.unwrap();
        base.close().await.unwrap();
    });
    let flatten = async |pool: &Pool<FakeCluster>| {
        let image = open(pool).await?;
        if image.parent().is_some() {
            image.flatten(|_, _| ()).await?;
        }
        image.close().await
    };

    kill_at_each_step(&start, flatten, async |fake: &FakeCluster| {
        let pool = fake.pool();
        assert!(content(&pool, None).await == Ok(filled(AT_SNAPSHOT, SIZE)));

        assert_eq!(flatten(&pool).await, Ok(()));
        assert!(content(&pool, None).await == Ok(filled(AT_SNAPSHOT, SIZE)));
    });
}

#[test]
fn an_interrupted_sparsification_changes_no_byte() {
    let (start, _) = cluster(13, &["kept"]);
    let wanted = Bytes::from([filled(0, SIZE / 2), filled(NEWEST, SIZE / 2)].concat());
    start.run(async {
        let image = open(&start.pool()).await.unwrap();
        image.write(0, wanted.clone()).await.unwrap();
        image.close().await.unwrap();
    });
    let sparsify = async |pool: &Pool<FakeCluster>| {
        let image = open(pool).await?;
        image.sparsify(4096, |_, _| ()).await?;
        image.close().await
    };

    kill_at_each_step(&start, sparsify, async |fake: &FakeCluster| {
        let pool = fake.pool();
        assert!(content(&pool, None).await == Ok(wanted.clone()));
        assert!(content(&pool, Some("kept")).await == Ok(filled(AT_SNAPSHOT, SIZE)));

        assert_eq!(sparsify(&pool).await, Ok(()));
        assert!(content(&pool, None).await == Ok(wanted.clone()));
    });
}

#[test]
fn an_interrupted_rollback_of_a_group_can_be_repeated() {
    let (start, id) = cluster(14, &[]);
    let snapshot = start.run(async {
        let pool = start.pool();
        group::create(&pool, "group").await.unwrap();
        let group_id = group::id_of(&pool, "group").await.unwrap();
        group::image_add(&pool, &group_id, &pool, &id).await.unwrap();
        group::snap_create(&pool, &group_id, "kept").await.unwrap();

        let image = open(&pool).await.unwrap();
        image.write(0, filled(0xff, SIZE)).await.unwrap();
        image.close().await.unwrap();
        group::snap_named(&pool, &group_id, "kept").await.unwrap()
    });
    let roll_back = async |pool: &Pool<FakeCluster>| group::snap_rollback(pool, &snapshot, |_, _| ()).await;

    kill_at_each_step(&start, roll_back, async |fake: &FakeCluster| {
        let pool = fake.pool();
        assert_eq!(roll_back(&pool).await, Ok(()));
        assert!(content(&pool, None).await == Ok(filled(NEWEST, SIZE)));
    });
}

#[test]
fn an_interrupted_encryption_keeps_the_snapshots_and_can_be_repeated() {
    const HEADER: u64 = 2 << 12;
    let (start, _) = cluster(15, &["kept"]);
    let encrypt = async |pool: &Pool<FakeCluster>| {
        let key: Vec<u8> = (0..64).collect();
        let volume = luks::Volume { data_offset: HEADER, sectors: luks::Sectors::new(512, &key).unwrap() };
        let image = open(pool).await?;
        image.encrypt(filled(0xff, HEADER), volume).await?;
        image.close().await
    };

    kill_at_each_step(&start, encrypt, async |fake: &FakeCluster| {
        let pool = fake.pool();
        assert!(content(&pool, Some("kept")).await == Ok(filled(AT_SNAPSHOT, SIZE)));

        assert_eq!(encrypt(&pool).await, Ok(()));
        assert!(content(&pool, None).await.unwrap().starts_with(&filled(0xff, HEADER)));
    });
}

const COPY: &str = "copy";

/// Kills `make` at each step. It makes [`COPY`] of the open image, and that must then hold `wanted`.
fn check_making(wanted: u8, make: impl AsyncFn(&Image<FakeCluster>) -> Result<(), Errno>) {
    let (start, _) = cluster(17, &["kept"]);
    let before = start.objects();
    let read_only = Open { read_only: true, ..Open::default() };
    let command = async |pool: &Pool<FakeCluster>| make(&Image::open(pool, NAME, &read_only).await?).await;

    kill_at_each_step(&start, command, async |fake: &FakeCluster| {
        let pool = fake.pool();
        if Image::open(&pool, COPY, &read_only).await.is_err() {
            for id in directory::trash(&pool).await.unwrap().keys() {
                assert_eq!(directory::trash_restore(&pool, id, "restored").await, Err(Errno::EBUSY));
            }
            assert_eq!(command(&pool).await, Ok(()), "the second run");
        }

        let copy = Image::open(&pool, COPY, &Open::default()).await.unwrap();
        assert!(copy.read(0, SIZE).await == Ok(filled(wanted, SIZE)), "it opens with holes");

        for snap in copy.snaps().await.unwrap() {
            copy.snap_remove(snap.info.id).await.unwrap();
        }
        copy.close().await.unwrap();
        directory::remove(&pool, COPY, |_, _| ()).await.unwrap();

        fake.advance(60);
        directory::trash_purge(&pool, types::Utime::ZERO, |_, _| ()).await.unwrap();
        fake.trim();
        let mut left = fake.objects();
        left.retain(|name| name.contains('.') && !before.contains(name));
        assert_eq!(left, Vec::<String>::new());
        assert_eq!(directory::trash(&pool).await.unwrap().len(), 0);
    });
}

#[test]
fn an_interrupted_copy_is_absent_or_whole_and_can_be_repeated() {
    check_making(NEWEST, async |from| from.copy_to(from.pool(), COPY, &from.like(), 0, |_, _| ()).await);
}

#[test]
fn an_interrupted_deep_copy_is_absent_or_whole_and_can_be_repeated() {
    check_making(NEWEST, async |from| {
        from.deep_copy_to(from.pool(), COPY, &from.like(), false, |_, _| ()).await
    });
}

#[test]
fn an_interrupted_clone_is_absent_or_whole_and_can_be_repeated() {
    check_making(AT_SNAPSHOT, async |from| from.clone_to("kept", from.pool(), COPY, &from.like(), 2).await);
}

#[test]
fn an_interrupted_creation_is_absent_or_whole_and_can_be_repeated() {
    check_making(0, async |from| directory::create(from.pool(), COPY, SIZE, &from.like()).await.map(drop));
}

#[test]
fn a_copy_that_loses_its_name_or_its_place_in_the_trash_fails_and_leaves_nothing() {
    for is_purged in [false, true] {
        let (fake, _) = cluster(18, &[]);
        let pool = fake.pool();
        let mut id = String::new();

        let fill = async |image: &Image<FakeCluster>| {
            id = image.id().to_owned();
            image.write(0, filled(NEWEST, SIZE)).await?;
            assert!(!directory::list(&pool).await?.contains_key(COPY));

            // Here no client sees another's watch, as if the writer had lost its own.
            if is_purged {
                image.release().await;
                return directory::trash_remove(&pool, &id, true, |_, _| ()).await;
            }
            directory::create(&pool, COPY, 1, &Create::default()).await.map(drop)
        };
        let made = fake.run(directory::create_filled(&pool, COPY, SIZE, &Create::default(), fill));

        assert_eq!(made, Err(if is_purged { Errno::ECANCELED } else { Errno::EEXIST }));
        assert!(!fake.objects().iter().any(|name| name.contains(&id)));
        assert_eq!(fake.run(directory::list(&pool)).unwrap().contains_key(COPY), !is_purged);
        assert_eq!(fake.run(directory::trash(&pool)).unwrap().len(), 0);
    }
}
