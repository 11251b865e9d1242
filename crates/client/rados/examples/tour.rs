//! A tour of the API on a live cluster: `cargo run -p rados --example tour -- POOL`, with `CEPH_CONF` set.
//!
//! It is a test as well: it ends with an error when something is not as it should be
//! (`tests/clients/r_client.sh`).

use bytes::Bytes;
use rados::{Cluster, Conf, Cursor, Errno, Op, Rados, WatchEvent, lock::Lock};
use std::error::Error;
use std::time::Duration;

fn main() -> Result<(), Box<dyn Error>> {
    let pool = std::env::args().nth(1).ok_or("usage: tour POOL")?;
    tokio::runtime::Builder::new_multi_thread().enable_all().build()?.block_on(async {
        // On another thread than this one: all futures are `Send`.
        tokio::spawn(async move { tour(&pool).await.map_err(|e| e.to_string()) }).await??;
        println!("all is well");
        Ok(())
    })
}

async fn tour(name: &str) -> Result<(), Box<dyn Error>> {
    let cluster = Cluster::connect(Conf::usual()?).await?;
    let pool = cluster.pool(name).await?;

    // Objects are made by writing them.
    pool.write_full("a", "hello".into()).await?;
    pool.append("a", ", world".into()).await?;
    assert_eq!(pool.read("a", 0, 0).await?, "hello, world");
    assert_eq!(pool.stat("a").await?.0, 12);
    assert_eq!(pool.read("nothing", 0, 0).await, Err(Errno::ENOENT));

    // Several operations succeed or fail as one.
    let both = Op::write().create(true).set_xattr(b"color", b"red");
    assert_eq!(pool.operate("a", both.clone()).await.unwrap_err(), Errno::EEXIST);
    assert_eq!(pool.get_xattr("a", b"color").await, Err(Errno::ENODATA));
    pool.operate("b", both).await?;
    assert_eq!(pool.get_xattr("b", b"color").await?, "red");

    // Pairs by key.
    let pairs = (0..2500u32).map(|i| (Bytes::from(format!("k{i:04}")), Bytes::from(i.to_string())));
    pool.operate("b", Op::write().omap_set(&pairs.collect())).await?;
    assert_eq!(pool.omap("b", b"k").await?.len(), 2500);

    // Many at once.
    let writes = (0..200u32).map(|i| {
        let pool = pool.in_namespace("many");
        tokio::spawn(async move { pool.write(format!("o{i}"), 0, Bytes::from(vec![i as u8; 5000])).await })
    });
    for w in writes.collect::<Vec<_>>() {
        w.await??;
    }
    assert_eq!(pool.in_namespace("many").list_all().await?.len(), 200);
    let mut cursor = Cursor::BEGIN;
    let mut found = 0;
    while !cursor.is_end() {
        found += pool.list(&mut cursor, 1).await?.len();
    }
    assert_eq!(found, 2, "objects of the default namespace");

    // A watcher hears a notify, and its reply comes back.
    let watch = pool.watch("a", Duration::ZERO).await?;
    let id = watch.id;
    let watcher = pool.clone();
    let reply = tokio::spawn(async move {
        let Some(WatchEvent::Notified { notify, payload, .. }) = watch.next().await else {
            return Err(Errno::EIO);
        };
        watcher.notify_ack("a", notify, id, &[&payload[..], b"!"].concat()).await
    });
    let (done, replies) = pool.notify("a", "ping".into(), Duration::from_secs(5)).await;
    done?;
    reply.await??;
    assert_eq!(
        replies.replies.into_iter().collect::<Vec<_>>(),
        [((cluster.global_id(), id.0), "ping!".into())]
    );
    assert_eq!(pool.watchers("a").await?.len(), 1);
    pool.unwatch("a", id).await?;
    assert_eq!(pool.watchers("a").await?.len(), 0);

    // Locks.
    let lock = Lock { name: "l".into(), cookie: "c".into(), ..Lock::default() };
    pool.lock_exclusive("a", &lock).await?;
    assert_eq!(pool.lock_exclusive("a", &lock).await, Err(Errno::EEXIST));
    assert_eq!(pool.lock_info("a", "l").await?.lockers.len(), 1);
    pool.unlock("a", "l", "c").await?;

    // Snapshots that we manage ourselves.
    let before = pool.create_snap_id().await?;
    let mut writer = pool.clone();
    (writer.snapc.seq, writer.snapc.snaps) = (before, vec![before]);
    writer.write_full("a", "later".into()).await?;
    assert_eq!(pool.at(before).read("a", 0, 0).await?, "hello, world");
    assert_eq!(pool.clones("a").await?.0.len(), 2);
    pool.remove_snap_id(before).await?;

    let objects = pool.in_namespace("\x01").list_all().await?;
    for o in &objects {
        pool.in_namespace(o.nspace.clone()).remove(o.name.clone()).await?;
    }
    assert_eq!(objects.len(), 202);
    Ok(())
}
