//! Replacing the master key beside running gateways.
//!
//! One change of the registry makes the new key the one that seals. Then all that a former key has sealed is
//! sealed again, so that such a key alone opens nothing. The command can stop at any step, and be repeated.

use crate::error::{Error, Result};
use crate::notify::ENDPOINT_SECRET;
use crate::vault::Vault;
use s3_store::iam::Directory;
use s3_store::notify::{TOPICS, Topic};
use s3_store::records::{Bucket, Config, User};
use s3_store::registry::{Update, key};
use s3_store::{LocalFuture, Store};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::time::Duration;

/// Requests that began before the switch know only the former key. They get so long to open their secrets.
const SETTLING: Duration = Duration::from_secs(2);

/// What was sealed again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Resealed {
    /// Records of the registry, such as users.
    pub records: u64,
    /// Versions and uploads with SSE-S3.
    pub objects: u64,
}

/// Makes `new_key` the master key. The source of `master` must have it already.
pub fn replace_master_key<'a>(
    store: &'a Store,
    master: &'a Vault,
    new_key: &'a [u8],
) -> LocalFuture<'a, Result<Resealed>> {
    Box::pin(async move {
        store.require_level_4("Replacing the master key").await?;
        let switch = async |update: &mut Update<'_>| {
            let mut config: Config = update.get(key::CONFIG).await?.ok_or(s3_store::Error::Unprepared)?;
            master.hand_over(&*store.io, new_key, &mut config)?;
            update.put(key::CONFIG, &config);
            Ok::<_, Error>(())
        };
        store.registry.update(switch).await?;

        store.registry.refresh().await?;
        master.follow(store).await?;
        store.io.pause(SETTLING).await;

        // A request that was under way may store an old seal behind a pass, so the last pass finds none.
        let mut total = Resealed::default();
        loop {
            let records = reseal_registry(store, master).await?;
            let objects = reseal_objects(store, master).await?;
            if records + objects == 0 {
                return Ok(total);
            }
            total.records += records;
            total.objects += objects;
        }
    })
}

async fn reseal_objects(store: &Store, master: &Vault) -> Result<u64> {
    let reseal = |sealed: &[u8]| master.reseal_data_key(&*store.io, sealed);
    let mut count = 0;
    store
        .for_each_bucket(async |bucket| store.reseal(bucket, &reseal).await.map(|more| count += more))
        .await?;
    Ok(count)
}

async fn reseal_registry(store: &Store, master: &Vault) -> Result<u64> {
    let reseal = |(purpose, sealed): (&String, &mut String)| master.reseal(&*store.io, purpose, sealed);
    let of_config = |config: &mut Config| config.secrets.iter_mut().for_each(reseal);
    let of_user = |user: &mut User| user.keys.iter_mut().chain(&mut user.temp_url_keys).for_each(reseal);
    let of_bucket = |bucket: &mut Bucket| bucket.container.temp_url_keys.iter_mut().for_each(reseal);
    let of_account = |directory: &mut Directory| directory.secrets_mut().for_each(reseal);
    let of_topic = |topic: &mut Topic| {
        if let Some(sealed) = &mut topic.sealed_endpoint {
            master.reseal(&*store.io, ENDPOINT_SECRET, sealed);
        }
    };

    let mut count = change_record(store, key::CONFIG, &of_config).await?;
    count += change_records(store, &key::user(""), &of_user).await?;
    count += change_records(store, &key::bucket(""), &of_bucket).await?;
    count += change_records(store, &key::iam(""), &of_account).await?;
    count += change_records(store, TOPICS, &of_topic).await?;
    Ok(count)
}

/// Changes the records whose keys have a prefix, and counts those that differ then.
async fn change_records<T>(store: &Store, prefix: &str, change: &dyn Fn(&mut T)) -> Result<u64>
where
    T: Clone + PartialEq + Serialize + DeserializeOwned,
{
    let mut count = 0;
    for (rest, _) in store.registry.list::<serde::de::IgnoredAny>(prefix, "", usize::MAX).await? {
        count += change_record(store, &format!("{prefix}{rest}"), change).await?;
    }
    Ok(count)
}

async fn change_record<T>(store: &Store, key: &str, change: &dyn Fn(&mut T)) -> Result<u64>
where
    T: Clone + PartialEq + Serialize + DeserializeOwned,
{
    let apply = async |update: &mut Update<'_>| {
        let Some(old) = update.get::<T>(key).await? else { return Ok(0) };
        let mut new = old.clone();
        change(&mut new);
        if new == old {
            return Ok(0);
        }

        update.put(key, &new);
        Ok(1)
    };
    store.registry.update(apply).await
}
