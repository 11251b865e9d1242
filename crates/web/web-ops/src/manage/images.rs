//! The RBD pools and images that forms offer.

use super::manager::Manager;
use cloud_api::compute::operator::Inventory;
use rados::{Pool, Rados};
use std::time::Duration;

/// Where a cloud keeps its volume backups by default. Its inventory leaves that pool out.
const BACKUPS_POOL: &str = "backups";
/// Of all pools together.
const IMAGES_MAX: usize = 10_000;
/// A pool whose PGs are down must not hold a form up.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The pools for RBD, but for those of the cloud, whose images go by the names of its servers and volumes.
pub fn pools(manager: &Manager<'_>, cloud: Option<&Inventory>) -> Vec<String> {
    let map = manager.rados.map();
    let for_rbd = map.pools.iter().filter(|(_, pool)| pool.application_metadata.contains_key("rbd"));
    let names = for_rbd.filter(|(_, pool)| !pool.is_erasure()).filter_map(|(id, _)| map.pool_name(*id));

    let mut names: Vec<String> = names.map(str::to_owned).collect();
    let is_of_cloud =
        |name: &String| cloud.is_some_and(|cloud| cloud.pools.contains(name) || name == BACKUPS_POOL);
    names.retain(|name| !is_of_cloud(name) && name != iscsi_core::DEFAULT_POOL);
    names.sort();
    names
}

/// Each image of these pools, as its pool and its name. A pool that cannot be listed offers none.
pub async fn images(manager: &Manager<'_>, pools: &[String]) -> Vec<(String, String)> {
    let mut all = Vec::new();
    for name in pools {
        let list = async { rbd_core::directory::list(&Pool::open(manager.rados.clone(), name).await?).await };
        if let Ok(Ok(images)) = tokio::time::timeout(TIMEOUT, list).await {
            all.extend(images.into_keys().map(|image| (name.clone(), image)));
        }
    }

    all.truncate(IMAGES_MAX);
    all
}
