//! Finds out which capability a Ceph user lacks. An OSD only says that something is not permitted.

use super::{data_pool, id};
use cloud_core::storage::CephPool;
use rados_core::{Host, Pool};
use types::{Errno, PoolId};

/// No object and no image has this name.
const NOTHING: &str = "loligo.no-such-object";

fn is_denied<T>(result: Result<T, Errno>) -> bool {
    matches!(result, Err(Errno::EPERM | Errno::EACCES))
}

/// The pool that the user may not read, or with `writes` not change: this one, or its data pool.
async fn denied_pool<R: Host>(pool: &Pool<R>, writes: bool) -> Option<PoolId> {
    let denies = async |pool: &Pool<R>| {
        is_denied(pool.stat(NOTHING).await) || writes && is_denied(pool.remove(NOTHING).await)
    };
    let (by_class, is_own_denied, data) = tokio::join!(id(pool, NOTHING), denies(pool), data_pool(pool));
    match data {
        _ if is_denied(by_class) || is_own_denied => Some(pool.id),
        Ok(Some(data)) if denies(&data).await => Some(data.id),
        _ => None,
    }
}

/// True if the user may open the pool's images to read them.
pub async fn may_read<R: Host>(pool: &Pool<R>) -> bool {
    denied_pool(pool, false).await.is_none()
}

/// The capability that the user lacks to read the pool's images, or with `writes` to change them.
pub async fn missing<R: Host>(open: &Pool<R>, pool: &CephPool, writes: bool) -> Option<String> {
    let denied = denied_pool(open, writes).await?;
    let map = open.rados.map();
    let rights = if writes { "rwx" } else { "rx" };
    let name = map.pool_name(denied).unwrap_or(&pool.name);
    Some(format!("{} needs osd 'allow {rights} pool={name}'", pool.account.entity()))
}

/// Why some work in these pools was refused. Each comes with true if it is written.
pub async fn explain<'a, R: Host + 'a>(
    pools: impl Iterator<Item = (&'a Pool<R>, &'a CephPool, bool)>,
) -> String {
    let mut users = Vec::new();
    for (open, pool, writes) in pools {
        if let Some(missing) = missing(open, pool, writes).await {
            return missing;
        }
        users.push(pool.account.entity());
    }

    users.dedup();
    format!(
        "{} needs mon 'profile rbd' to shut another client out, and osd 'allow class-read object_prefix \
         rbd_children' to find clones",
        users.join(" or ")
    )
}
