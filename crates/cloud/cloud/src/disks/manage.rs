//! Images and snapshots that others have made: what a pool has, and taking one in.

use super::volumes::{change, extend, share, snap_name};
use super::{At, Fail, GIB, find_id, forget_name, id, identity};
use cloud_core::volume::{FoundImage, is_reusable_name};
use rados_core::{Host, Pool};
use rbd_core::{Image, Open, directory, names, sync};
use std::cell::RefCell;
use types::Errno;
use types::rbd::{protection, snap_ns};

/// Images that are looked at at a time.
const AT_ONCE: usize = 16;

async fn inspect<R: Host>(pool: &Pool<R>, name: &str) -> Result<FoundImage, Errno> {
    let image = Image::open(pool, name, &Open { read_only: true, ..Open::default() }).await?;
    let id = Some(image.id().to_owned());
    let bytes = image.size();
    let snaps = image.snaps().await;
    let watchers = pool.watchers(names::header(image.id())).await;
    image.close().await?;

    let snaps = snaps?.into_iter().map(|snap| snap.info).filter(|snap| snap.namespace.kind == snap_ns::USER);
    let snapshots = snaps.map(|snap| (snap.name, snap.image_size)).collect();
    Ok(FoundImage {
        name: name.to_owned(),
        id,
        bytes,
        is_open: !watchers?.is_empty(),
        snapshots,
        problem: None,
    })
}

/// The images of a pool, without a look into them.
pub async fn names<R: Host>(pool: Pool<R>) -> Result<Vec<FoundImage>, Fail> {
    let names = directory::list(&pool).await.at("listing images")?.into_keys();
    Ok(names.map(|name| FoundImage { name, ..FoundImage::default() }).collect())
}

/// The images of a pool, or the one with this name.
pub async fn inventory<R: Host>(pool: Pool<R>, only: Option<String>) -> Result<Vec<FoundImage>, Fail> {
    const WHAT: &str = "listing images";
    let all = match only {
        Some(name) => Vec::from_iter(id(&pool, &name).await.at(WHAT)?.map(|_| name)),
        None => directory::list(&pool).await.at(WHAT)?.into_keys().collect(),
    };

    let found = RefCell::new(Vec::new());
    let one = async |name: String| {
        let image = match inspect(&pool, &name).await {
            Err(Errno::ENOENT) => return Ok(()),
            Err(e) => {
                FoundImage { name, problem: Some(format!("it cannot be opened: {e}")), ..Default::default() }
            }
            Ok(image) => image,
        };
        found.borrow_mut().push(image);
        Ok(())
    };
    sync::each(AT_ONCE, all, &one).await.at(WHAT)?;
    Ok(found.into_inner())
}

/// Makes the image `old` that of a volume, and gives it the volume's GiB. `image_id` is the one that the name
/// `old` must still have. `new` differs from `old` only in a request that an earlier release has taken.
pub async fn manage<R: Host>(
    pool: &Pool<R>,
    [old, new]: [&str; 2],
    image_id: Option<&str>,
    volume: &str,
    size: u64,
    shared: bool,
) -> Result<(), Fail> {
    if old == new {
        let present = check_identity(pool, old, image_id).await?;
        if is_reusable_name(old) {
            identity::tag_by_id(pool, &present, volume).await.at(old)?;
        }
    } else if id(pool, new).await.at(new)?.is_none() {
        check_identity(pool, old, image_id).await?;
        forget_name(pool, new).await?;
        directory::rename(pool, old, new).await.at(old)?;
    } else if id(pool, old).await.at(old)?.is_none() {
        forget_name(pool, old).await?;
    }

    extend(pool, new, size * GIB).await?;
    if shared { share(pool, new, true).await } else { Ok(()) }
}

/// The RBD id of the image with this name. Fails if that is not the expected one.
async fn check_identity<R: Host>(pool: &Pool<R>, name: &str, expected: Option<&str>) -> Result<String, Fail> {
    let Some(present) = find_id(pool, name).await? else {
        return Err(Fail::never(format!("image {name} is not there")));
    };
    if expected.is_some_and(|expected| expected != present) {
        return Err(Fail::never(format!("another image has taken the name {name}")));
    }
    Ok(present)
}

/// Renames a snapshot to the name of the one with this id, and protects it.
pub async fn manage_snapshot<R: Host>(pool: &Pool<R>, volume: &str, old: &str, id: &str) -> Result<(), Fail> {
    let new = snap_name(id);
    change(pool, volume, async |image: &Image<R>| {
        let header = image.header();
        let Ok(snap) = header.user_snap(&new).or_else(|_| header.user_snap(old)).cloned() else {
            return Err(Fail::never(format!("image {volume} has no snapshot {old}")));
        };
        if snap.info.name != new {
            image.snap_rename(snap.info.id, &new).await.at(old)?;
        }

        if snap.protection == protection::PROTECTED {
            Ok(())
        } else {
            image.snap_protect(&new).await.at(&new)
        }
    })
    .await
}
