//! Handing an image's clones and its group to the other image of a migration.
//!
//! A clone is put on the new parent's list, pointed there, and taken off the old list. So its parent always
//! lists it, and cannot be removed under it.

use crate::clone::old_parent;
use crate::directory::ignore;
use crate::group;
use crate::header::{Header, Rbd, input, update_parent};
use crate::migration::pair::{Error, Pair, Side};
use crate::migration::spec::Role;
use crate::names;
use crate::notify::{News, tell_until_heard};
use crate::state::{Image, Open};
use rados_core::{Host, Op, Pool};
use std::collections::BTreeSet;
use types::rbd::{Child, Parent, op_feature};
use types::{Errno, PoolId, SnapId};

/// Moves the source's clones to the target.
pub(super) async fn hand_over_clones<R: Host>(pair: &Pair<R>) -> Result<(), Error> {
    let Some(spec) = pair.target.spec.as_ref().filter(|spec| !spec.snaps.is_empty()) else { return Ok(()) };
    let with_source = async |source: &Image<R>| {
        let with_target =
            async |target: &Image<R>| Ok(move_clones(source, target, spec.snaps.clone()).await?);
        pair.target.with_image(with_target).await
    };
    pair.source.with_image(with_source).await
}

/// Moves the clones of each snapshot of `from` to its counterpart in `to`.
pub(super) async fn move_clones<R: Host>(
    from: &Image<R>,
    to: &Image<R>,
    snaps: impl IntoIterator<Item = (SnapId, SnapId)>,
) -> Result<(), Errno> {
    from.reload().await?;
    to.reload().await?;
    for (old, new) in snaps {
        if to.header().snap(new).is_err() {
            continue;
        }

        // (An interrupted move of librbd's leaves a clone on the list of the parent that it does not name.)
        let children: BTreeSet<Child> =
            [from.children(old).await?, to.children(new).await?].into_iter().flatten().collect();
        for child in &children {
            // It may have been removed meanwhile.
            ignore(Errno::ENOENT, move_clone(child, (from, old), (to, new)).await)?;
        }

        if !children.is_empty() {
            from.tell_update().await;
            to.tell_update().await;
        }
    }

    from.reload().await?;
    to.reload().await
}

/// Tells those who have a clone open, or a clone of it, that it has another parent.
async fn tell_descendants<R: Host>(any_pool: &Pool<R>, child: &Child) -> Result<(), Errno> {
    let mut waiting = vec![child.clone()];
    while let Some(child) = waiting.pop() {
        let pool = Pool { id: PoolId(child.pool), ..any_pool.in_namespace(child.namespace) };
        let tell = async {
            tell_until_heard(&pool, names::header(&child.image_id), &News::HeaderUpdated).await?;

            let how = Open { read_only: true, ..Open::default() };
            let image = Image::open_as(&pool, &child.image_id, String::new(), &how, true).await?;
            let header = image.header();
            for snap in header.snaps.keys() {
                waiting.extend(image.children(*snap).await?);
            }

            // The target of its own migration reads through it, too.
            if let Some(spec) = header.migration.as_ref().filter(|spec| spec.role == Role::Source) {
                waiting.push(Child {
                    pool: spec.pool,
                    namespace: spec.namespace.clone(),
                    image_id: spec.image_id.clone(),
                });
            }
            image.close().await
        };
        ignore(Errno::ENOENT, tell.await)?;
    }
    Ok(())
}

async fn move_clone<R: Host>(
    child: &Child,
    from: (&Image<R>, SnapId),
    to: (&Image<R>, SnapId),
) -> Result<(), Errno> {
    let pool = Pool { id: PoolId(child.pool), nspace: child.namespace.clone().into(), ..to.0.pool().clone() };
    let old = from.0.as_parent(from.1)?;
    let new = to.0.as_parent(to.1)?;
    let header = Header::load(&pool, &child.image_id, true).await?;
    let is_v1 = header.op_features & op_feature::CLONE_CHILD == 0;
    let list = async |(image, snap): (&Image<R>, SnapId), v1_method: &str, method: &str| {
        if is_v1 {
            let args = [old_parent(image.pool().id, image.id(), snap), input(|e| e.put(&child.image_id))];
            return pool.call_write(names::CHILDREN, "rbd", v1_method, &args.concat()).await;
        }
        let op = Op::write().rbd(method, |e| {
            e.put(&snap);
            e.put(child);
        });
        image.pool().operate(image.header_name(), op).await.map(drop)
    };

    if !to.0.children(to.1).await?.contains(child) {
        ignore(Errno::EEXIST, list(to, "add_child", "child_attach").await)?;
    }

    // Somebody may be removing that snapshot. If they are quicker, the clone keeps its parent.
    if is_v1 {
        let protected = to.0.keep_protected(to.1).await;
        if protected == Err(Errno::ENOENT) {
            list(to, "remove_child", "child_detach").await?;
        }
        protected?;
    }

    let redirect = |parent: Parent| {
        parent.same_spec(&old).then(|| Parent { head_overlap: parent.head_overlap, ..new.clone() })
    };
    update_parent(&pool, &child.image_id, redirect).await?;

    if Header::load(&pool, &child.image_id, true).await?.parent.is_some_and(|p| p.same_spec(&old)) {
        // Only its snapshots name the parent, in the format of releases before 14.
        return Err(Errno::EOPNOTSUPP);
    }

    tell_descendants(&pool, child).await?;
    ignore(Errno::ENOENT, list(from, "remove_child", "child_detach").await)
}

/// `to` takes the place of `from` in its group.
pub(super) async fn move_group<R: Host>(from: &Side<R>, to: &Side<R>) -> Result<(), Errno> {
    let group_of = async |side: &Side<R>| Header::load(&side.pool, &side.id, true).await.map(|h| h.group);
    let Some(group) = group_of(from).await?.or(group_of(to).await?) else { return Ok(()) };
    let pool = Pool { id: PoolId(group.pool), ..from.pool.clone() };
    group::image_add(&pool, &group.id, &to.pool, &to.id).await?;
    group::image_remove(&pool, &group.id, &from.pool, &from.id).await
}
