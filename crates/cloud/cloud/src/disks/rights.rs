//! Finds out which capability a Ceph user lacks. An OSD only says that something is not permitted.

use super::id;
use cloud_core::storage::CephPool;
use rados_core::{Host, Pool};
use types::Errno;

/// No object and no image has this name.
const NOTHING: &str = "loligo.no-such-object";

fn is_denied<T>(result: Result<T, Errno>) -> bool {
    matches!(result, Err(Errno::EPERM | Errno::EACCES))
}

/// True if the user may open the pool's images to read them.
pub async fn may_read<R: Host>(pool: &Pool<R>) -> bool {
    let (by_class, plain) = tokio::join!(id(pool, NOTHING), pool.stat(NOTHING));
    !is_denied(by_class) && !is_denied(plain)
}

/// The capability that the user lacks to read the pool's images, or with `writes` to change them.
pub async fn missing<R: Host>(open: &Pool<R>, pool: &CephPool, writes: bool) -> Option<String> {
    let is_lacking = !may_read(open).await || writes && is_denied(open.remove(NOTHING).await);
    let rights = if writes { "rwx" } else { "rx" };
    is_lacking.then(|| format!("{} needs osd 'allow {rights} pool={}'", pool.account.entity(), pool.name))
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
