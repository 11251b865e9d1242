//! A tour of images on a live cluster: `cargo run -p rbd --example images -- POOL DATA_POOL`, with
//! `CEPH_CONF` set.
//!
//! It is a test as well (`tests/clients/r_client.sh`): it ends with an error when something is not as it
//! should be.

use bytes::Bytes;
use rados::{Cluster, Conf, Errno, Pool};
use rbd::{Create, Image, Open, directory};
use std::error::Error;

const MIB: u64 = 1 << 20;

fn main() -> Result<(), Box<dyn Error>> {
    let mut args = std::env::args().skip(1);
    let (Some(pool), Some(data)) = (args.next(), args.next()) else {
        return Err("usage: images POOL DATA_POOL".into());
    };

    tokio::runtime::Builder::new_multi_thread().enable_all().build()?.block_on(async {
        tokio::spawn(async move { tour(&pool, &data).await.map_err(|e| e.to_string()) }).await??;
        println!("all is well");
        Ok(())
    })
}

async fn tour(name: &str, data: &str) -> Result<(), Box<dyn Error>> {
    let cluster = Cluster::connect(Conf::usual()?).await?;
    let pool = cluster.pool(name).await?;
    rbd::create(&pool, "tour", 20 * MIB, &Create::default()).await?;
    assert_eq!(rbd::create(&pool, "tour", MIB, &Create::default()).await, Err(Errno::EEXIST));
    let disk = Image::open(&pool, "tour", &Open::default()).await?;

    // Bytes go where they belong, over the borders of objects too. The rest is zero.
    let text = Bytes::from(vec![b'x'; 3 * MIB as usize]);
    disk.write(3 * MIB, text.clone()).await?;
    assert_eq!(disk.read(3 * MIB, 3 * MIB).await?, text);
    let around = disk.read(0, 8 * MIB).await?;
    assert!(around.iter().enumerate().all(|(i, b)| (*b == b'x') == (3 * MIB..6 * MIB).contains(&(i as u64))));
    // Where the image ends, a write is cut off.
    disk.write(20 * MIB - 1, "ab".into()).await?;
    assert_eq!(disk.read(20 * MIB - 2, 9).await?, "\0a");
    assert_eq!(disk.write(20 * MIB + 1, "ab".into()).await, Err(Errno::EINVAL));

    // A snapshot keeps what was there.
    disk.snapshot("before").await?;
    disk.write(4 * MIB, "new".into()).await?;
    disk.write_zeroes(0, 4 * MIB).await?;
    let old = Image::open(&pool, "tour", &Open { snap: Some("before".into()), ..Open::default() }).await?;
    assert_eq!(old.read(4 * MIB - 2, 5).await?, "xxxxx");
    assert_eq!(disk.read(4 * MIB - 2, 5).await?, "\0\0new");
    assert_eq!(old.write(0, "a".into()).await, Err(Errno::EROFS));
    old.close().await?;

    // A clone shares bytes until it has its own.
    disk.with(async |i| i.snap_protect("before").await).await?;
    let there = rbd::on_thread(&pool);
    disk.with(async move |i| {
        let pool = there(i.pool().rados.clone());
        i.clone_to("before", &pool, "child", &Create::default(), 0).await
    })
    .await?;
    let child = Image::open(&pool, "child", &Open::default()).await?;
    child.write(5 * MIB, "own".into()).await?;
    assert_eq!(child.read(5 * MIB - 1, 5).await?, "xownx");
    child.with(async |i| i.flatten(|_, _| ()).await).await?;
    assert_eq!(child.read(3 * MIB, 2).await?, "xx");
    child.resize(5 * MIB + 2).await?;
    child.resize(6 * MIB).await?;
    assert_eq!(child.read(5 * MIB - 1, 5).await?, "xow\0\0");
    child.close().await?;
    rbd::remove(&pool, "child").await?;

    shrink_and_flatten(&pool, &disk).await?;
    with_data_pool(&pool, &cluster.pool(data).await?).await?;

    assert_eq!(rbd::remove(&pool, "tour").await, Err(Errno::ENOTEMPTY), "it has a snapshot");
    disk.with(async |i| i.snap_unprotect("before").await).await?;
    let rolled = disk.with(async |i| i.snap_rollback("before", |_, _| ()).await).await;
    rolled?;
    assert_eq!(disk.read(4 * MIB - 2, 5).await?, "xxxxx");
    let id = disk.with(async |i| Ok(i.snaps().await?[0].info.id)).await?;
    disk.with(async move |i| i.snap_remove(id).await).await?;
    assert_eq!(rbd::remove(&pool, "tour").await, Err(Errno::EBUSY), "it is open");
    disk.close().await?;
    rbd::remove(&pool, "tour").await?;
    assert!(directory::list(&pool).await?.is_empty());
    Ok(())
}

/// A clone's snapshot keeps what it shares with the parent, although the clone shrinks and parts from it.
async fn shrink_and_flatten(pool: &Pool<Cluster>, parent: &Image) -> Result<(), Box<dyn Error>> {
    let there = rbd::on_thread(pool);
    parent
        .with(async move |i| {
            let pool = there(i.pool().rados.clone());
            i.clone_to("before", &pool, "child", &Create::default(), 0).await
        })
        .await?;

    let child = Image::open(pool, "child", &Open::default()).await?;
    child.snapshot("whole").await?;
    child.resize(MIB).await?;
    child.with(async |i| i.flatten(|_, _| ()).await).await?;

    let old = Image::open(pool, "child", &Open { snap: Some("whole".into()), ..Open::default() }).await?;
    assert_eq!(old.read(5 * MIB, 2).await?, "xx");
    old.close().await?;
    child.with(async |i| i.snap_rollback("whole", |_, _| ()).await).await?;
    assert_eq!(child.read(5 * MIB, 2).await?, "xx");

    let id = child.with(async |i| Ok(i.snaps().await?[0].info.id)).await?;
    child.with(async move |i| i.snap_remove(id).await).await?;
    child.close().await?;
    Ok(rbd::remove(pool, "child").await?)
}

/// Snapshots of an image whose data are elsewhere: the ids that were used up there are no good for it.
async fn with_data_pool(pool: &Pool<Cluster>, data: &Pool<Cluster>) -> Result<(), Box<dyn Error>> {
    let mut used = data.create_snap_id().await?;
    for _ in 0..20 {
        data.remove_snap_id(used).await?;
        used = data.create_snap_id().await?;
    }

    data.remove_snap_id(used).await?;
    rbd::create(pool, "apart", 8 * MIB, &Create { data_pool: Some(data.id), ..Create::default() }).await?;
    let disk = Image::open(pool, "apart", &Open::default()).await?;
    disk.write(0, "old".into()).await?;
    disk.snapshot("s").await?;
    disk.write(0, "new".into()).await?;

    let old = Image::open(pool, "apart", &Open { snap: Some("s".into()), ..Open::default() }).await?;
    assert_eq!((old.read(0, 3).await?, disk.read(0, 3).await?), ("old".into(), "new".into()));
    old.close().await?;

    let id = disk.with(async |i| Ok(i.snaps().await?[0].info.id)).await?;
    assert!(id > used, "{id} is not the data pool's");
    disk.with(async move |i| i.snap_remove(id).await).await?;
    disk.close().await?;
    Ok(rbd::remove(pool, "apart").await?)
}
