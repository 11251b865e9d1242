//! What keeps an action of the cloud or of a restore from an RBD image, as far as RADOS shows it.

use image_holders::Verdict;
pub use image_holders::{Action, Holder};
use rados::{Errno, Pool, Rados};
pub(crate) use rbd::holders::has_mirror_snaps as is_mirrored;
use rbd::holders::holds;
use rbd::{Header, directory};

/// A holder that keeps an action from an image.
#[derive(Clone, Copy, Debug)]
pub struct Obstacle {
    pub holder: Holder,
    /// The action is refused. Otherwise it may wait.
    pub is_final: bool,
}

/// What keeps an action from the image of this name. Nothing holds an image that does not exist.
pub async fn obstacle<R: Rados>(
    pool: &Pool<R>,
    name: &str,
    action: Action,
) -> Result<Option<Obstacle>, Errno> {
    let found = async { obstacle_by_id(pool, &directory::id_of(pool, name).await?, action).await };
    match found.await {
        Err(Errno::ENOENT) => Ok(None),
        found => found,
    }
}

/// The same for an RBD id. A watcher is named only if nothing else is in the way.
pub async fn obstacle_by_id<R: Rados>(
    pool: &Pool<R>,
    id: &str,
    action: Action,
) -> Result<Option<Obstacle>, Errno> {
    let header = Header::load(pool, id, true).await?;

    for &holder in Holder::ALL {
        let verdict = action.verdict(holder);
        if verdict != Verdict::Proceed && holds(holder, pool, id, &header).await? {
            return Ok(Some(Obstacle { holder, is_final: verdict == Verdict::Refuse }));
        }
    }
    Ok(None)
}
