//! The end of a run: what is there must fit the histories, and after its deletion nothing may be left.

use crate::history::{Operation, Outcome, is_linearizable};
use crate::notifications;
use crate::workload::{BRIEF, BUCKETS, Client, LOCK_DAYS, NAMES, token};
use crate::world::{DATA_POOL, INDEX_POOL};
use s3_store::records::{Bucket, LifecycleRule};
use s3_store::{DAY_MS, Deletion, Error, Query, Version};

async fn versions(client: &Client, bucket: &Bucket) -> Result<Vec<(String, Version)>, Error> {
    let all = client.store.list_versions(bucket, Query { max: 10_000, ..Query::default() }).await?;
    Ok(all.entries.into_iter().filter_map(|entry| Some((entry.name, entry.item?))).collect())
}

async fn compare(client: &Client, of: &'static str) -> Result<(), Error> {
    let began = client.world.tick();
    let bucket = client.bucket(of).await?;
    let all = versions(client, &bucket).await?;
    let usage = client.store.usage(&bucket).await?;
    assert_eq!(usage.objects, all.len() as u64, "the shards count other objects");
    *client.records.counts.borrow_mut().entry("splits").or_default() += usage.shards - 1;

    for (name, version) in all.iter().filter(|(_, version)| !version.is_marker) {
        client
            .verify(&bucket, name, &client.store.get(&bucket, name, Some(version.version_id())).await?)
            .await?;
    }

    for name in NAMES {
        let tokens = all.iter().filter(|(of, _)| of == name).map(|(_, version)| token(version)).collect();
        client.observe((of, name), Operation::Versions, began, Outcome::Tokens(tokens));
        let history = client.records.histories.borrow()[&(of, name)].clone();
        assert!(is_linearizable(&history), "the history of {of}/{name:?} is not linearizable: {history:#?}");
    }

    Ok(())
}

/// Rules that want everything gone must leave exactly what is locked.
async fn expire(client: &Client, of: &str) -> Result<(), Error> {
    let rule = LifecycleRule {
        is_enabled: true,
        days: Some(1),
        noncurrent_days: Some(1),
        upload_days: Some(1),
        ..LifecycleRule::default()
    };

    let set = |bucket: &mut Bucket| {
        // As in any bucket with object lock.
        (bucket.lifecycle, bucket.versioning) = (vec![rule.clone()], bucket.versioning.and(Some(true)));
        Ok::<_, Error>(())
    };
    client.store.update_bucket(&*client.bucket(of).await?, &set).await?;

    let bucket = client.bucket(of).await?;
    let locked = |all: &[(String, Version)]| {
        Vec::from_iter(all.iter().filter(|(_, v)| v.attributes.retention.is_some()).map(|(_, v)| v.id))
    };
    let before = locked(&versions(client, &bucket).await?);

    for _ in 0..2 {
        client.world.jump(2 * DAY_MS / 1000);
        client.store.expire(&bucket).await?;
    }

    let left = versions(client, &bucket).await?;
    assert_eq!(locked(&left), before, "a locked version has gone");
    assert_eq!(
        left.iter().filter(|(_, version)| !version.is_marker).count(),
        before.len(),
        "versions outlive their rules"
    );

    assert_eq!(client.store.list_uploads(&bucket, Query { max: 1, ..Query::default() }).await?.entries, []);
    Ok(())
}

async fn settle(client: &Client) -> Result<(), Error> {
    for _ in 0..2 {
        client.world.jump(1000);
        client.store.sweep(client.store.tuning.grace).await?;
    }
    Ok(())
}

/// No gateway runs any more, and no request is under way.
pub async fn audit(client: &Client) -> Result<(), Error> {
    settle(client).await?;

    let report = client.store.check(false, &|_| {}).await?;
    assert!(
        report.damage.is_empty() && report.orphans.is_empty() && report.pending == 0,
        "the check finds {report:?}"
    );

    for of in BUCKETS {
        compare(client, of).await?;
    }

    for of in BUCKETS {
        expire(client, of).await?;
    }

    client.world.jump(LOCK_DAYS * DAY_MS / 1000);
    for of in BUCKETS.into_iter().chain([BRIEF]) {
        let Ok(bucket) = client.bucket(of).await else { continue };
        for (name, version) in versions(client, &bucket).await? {
            client.store.delete(&bucket, &name, &Deletion::of(Some(version.version_id()))).await?;
        }

        if of == BUCKETS[0] {
            settle(client).await?;
            assert_eq!(
                client.store.usage(&bucket).await.map(|usage| [usage.objects, usage.bytes, usage.shards])?,
                [0, 0, 1]
            );
        }

        client.store.delete_bucket(&bucket).await?;
    }

    client.start_delivery(&client.store);
    notifications::audit(&client.world, &client.store, &client.records.received).await?;
    let messages = client.records.received.borrow().len() as u64;
    client.records.counts.borrow_mut().insert("notifications", messages);

    settle(client).await?;
    let mut left = [client.world.objects(INDEX_POOL), client.world.objects(DATA_POOL)].concat();
    left.retain(|name| {
        !["registry", "schedule", "index.0000000000000000.0000000000000000"].contains(&name.as_str())
    });
    assert!(left.is_empty(), "these have leaked: {left:?}");
    Ok(())
}
