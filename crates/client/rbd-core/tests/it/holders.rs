//! An exported image is not removed, trashed, purged or migrated.

use crate::fake_cluster::FakeCluster;
use rados_core::{Op, Pool};
use rbd_core::header::Rbd;
use rbd_core::holders::{self, Command, EXPORT_MARK, Holder};
use rbd_core::{Create, directory, migration, names, removal};
use std::time::Duration;
use types::rbd::TrashImage;
use types::{Errno, Utime};

/// Makes the image `i`, with what `iscsi export add` leaves in its pool. Gives its id.
async fn exported(pool: &Pool<FakeCluster>) -> String {
    let id = directory::create(pool, "i", 4096, &Create::default()).await.unwrap();
    pool.operate(names::header(&id), Op::write().set_xattr(EXPORT_MARK, b"iqn")).await.unwrap();
    holders::hold(pool, &id).await.unwrap();
    id
}

#[test]
fn an_export_stops_each_command() {
    let fake = FakeCluster::new(1);
    let pool = fake.pool();
    fake.run(async {
        let id = exported(&pool).await;
        for command in Command::ALL {
            assert_eq!(holders::find(&pool, &id, *command).await, Ok(Some(Holder::ManualExport)));
        }

        assert_eq!(removal::remove(&pool, "i", |_, _| ()).await, Err(Errno::EBUSY));
        assert_eq!(removal::move_to_trash(&pool, "i", Duration::ZERO).await, Err(Errno::EBUSY));
        let prepared = migration::prepare(&pool, "i", &pool, "new", &Create::default(), false).await;
        assert_eq!(prepared.map_err(Errno::from), Err(Errno::EBUSY));
        assert_eq!(directory::id_of(&pool, "i").await, Ok(id));
    });
}

#[test]
fn an_export_keeps_its_image_in_the_trash() {
    let fake = FakeCluster::new(2);
    let pool = fake.pool();
    fake.run(async {
        // The cloud deletes a volume in spite of its export.
        let id = exported(&pool).await;
        directory::trash_move_as(&pool, "i", &id, "i", Duration::ZERO).await.unwrap();

        let purge = async || directory::trash_purge(&pool, Utime::from_secs(u32::MAX), |_, _| ()).await;
        assert_eq!(removal::remove_from_trash(&pool, &id, true, |_, _| ()).await, Err(Errno::EBUSY));
        assert_eq!(purge().await, Err(Errno::EBUSY));

        pool.operate(names::header(&id), Op::write().remove_xattr(EXPORT_MARK)).await.unwrap();
        assert_eq!(purge().await, Ok(()));
    });
}

#[test]
fn a_hold_stops_a_client_that_does_not_ask() {
    let fake = FakeCluster::new(3);
    let pool = fake.pool();
    fake.run(async {
        let id = exported(&pool).await;
        let first_step = async || {
            let now = Utime::ZERO;
            let entry = TrashImage {
                source: 0,
                name: "i".into(),
                deletion_time: now,
                deferment_end_time: now,
                state: 1,
            };
            let add = Op::write().rbd("trash_add", |e| {
                e.put(&id);
                e.put(&entry);
            });
            pool.operate(names::TRASH, add).await.map(drop)
        };

        assert_eq!(first_step().await, Err(Errno::EBUSY));
        assert_eq!(directory::trash(&pool).await.unwrap().len(), 0);
        holders::release(&pool, &id).await.unwrap();
        assert_eq!(first_step().await, Ok(()));
    });
}
