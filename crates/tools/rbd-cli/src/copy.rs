//! `rbd clone`, `rbd flatten`, `rbd copy`, `rbd deep copy`.

use super::call::Call;
use super::fail::{Done, Fail, Tried};
use super::image::{how, named};
use super::mirror;
use super::print::Progress;
use super::spec::{DEST, IMAGE, Names, Snap, Strict};
use super::undo::check_whole;
use rbd::Create;
use types::SnapId;

/// The two images: the first may have a snapshot, or must.
fn both(call: &Call, snap: Snap) -> Result<(Names, Names), Fail> {
    let mut arg_index = 0;
    let from = Names::read(&call.args, IMAGE, &mut arg_index, snap, Strict::No)?;
    let to = Names::read(&call.args, DEST, &mut arg_index, Snap::None, Strict::All)?;
    Ok((from, to))
}

/// `rbd clone`
pub async fn clone(call: &Call) -> Done {
    let (mut from, to) = both(call, Snap::Needed)?;
    let snap = std::mem::take(&mut from.snap);
    let pool = call.pool(&to).await?;
    call.follow_pool(&pool).await?;

    let version = match call.option("rbd_default_clone_format").as_str() {
        "1" => 1,
        "2" => 2,
        _ => 0,
    };

    call.with_image(&from, true, async |image| {
        let like = Create { data_pool: None, ..image.like() };
        let how = how(call, &pool, Some(like)).await?;
        image.clone_to(&snap, &pool, &to.image, &how, version).await.tried("rbd: clone error")
    })
    .await?;
    mirror::enable_new(call, &to).await
}

/// `rbd flatten`
pub async fn flatten(call: &Call) -> Done {
    call.with_image(&named(call)?, false, async |image| {
        let progress = Progress::new(&call.args, "Image flatten");
        let flat = image.flatten(|done, all| progress.step(done, all)).await;
        progress.end(flat).tried("rbd: flatten error")
    })
    .await
}

/// `rbd copy`
pub async fn copy(call: &Call) -> Done {
    let (from, to) = both(call, Snap::Maybe)?;
    let snap_id = call.args.number("snap-id");
    if snap_id.is_some() && !from.snap.is_empty() {
        return Err(Fail::wrong("trying to access snapshot using both name and id."));
    }

    let piece = call.args.number("sparse-size").unwrap_or(4096) as usize;
    call.with_image(&from, true, async |image| {
        if let Some(id) = snap_id {
            image.set_snap(SnapId(id)).await.tried("rbd: error opening the snapshot")?;
        }
        check_whole(image, "rbd: copy failed").await?;

        let pool = call.pool(&to).await?;
        let how = how(call, &pool, Some(image.like())).await?;
        let progress = Progress::new(&call.args, "Image copy");
        let step = |done, all| progress.step(done, all);
        progress.end(image.copy_to(&pool, &to.image, &how, piece, step).await).tried("rbd: copy failed")
    })
    .await?;
    mirror::enable_new(call, &to).await
}

/// `rbd deep copy`
pub async fn deep_copy(call: &Call) -> Done {
    let (from, to) = both(call, Snap::Maybe)?;
    let flat = call.args.is("flatten");
    call.with_image(&from, true, async |image| {
        check_whole(image, "rbd: deep copy failed").await?;
        let pool = call.pool(&to).await?;
        let how = how(call, &pool, Some(image.like())).await?;
        let progress = Progress::new(&call.args, "Image deep copy");
        let step = |done, all| progress.step(done, all);
        progress
            .end(image.deep_copy_to(&pool, &to.image, &how, flat, step).await)
            .tried("rbd: deep copy failed")
    })
    .await?;
    mirror::enable_new(call, &to).await
}
