//! The first step: the source goes to the trash, and a target without data takes its place.
//!
//! The source's record comes first, so it names all that follows. The target gets its name only when it has
//! its record, so nobody can take it for an empty image. A target without a record is garbage.

use crate::directory::{self, Create};
use crate::header::Header;
use crate::holders;
use crate::migration::clones::{hand_over_clones, move_group};
use crate::migration::end::{remove_content, remove_header, take_back, trash_source};
use crate::migration::pair::{Error, MIRRORED, Pair, Side, refuse};
use crate::migration::spec::{Role, Spec, State};
use crate::migration::turn::in_turn;
use crate::state::Image;
use rados_core::{Host, Pool};
use std::collections::BTreeMap;
use types::rbd::{feature, op_feature, protection, snap_ns};
use types::{Errno, SnapId};

/// The source of a migration that has begun, or else the image of this name.
async fn find_source<R: Host>(pool: &Pool<R>, name: &str) -> Result<Pair<R>, Error> {
    match Pair::find(pool, name).await {
        Err(Error { errno: Errno::EINVAL, .. }) => {
            let id = directory::id_of(pool, name).await?;
            Ok(Pair::around(Side { pool: pool.clone(), id, name: name.to_owned(), spec: None }).await?)
        }
        found => found,
    }
}

/// How a target is made unless the user says otherwise: as the source, but with the data in its own pool.
pub async fn like<R: Host>(pool: &Pool<R>, name: &str) -> Result<Create, Error> {
    let pair = find_source(pool, name).await?;
    pair.check_supported()?;
    let header = Header::load(&pair.source.pool, &pair.source.id, true).await?;
    Ok(Create { data_pool: None, ..Create::like(&header) })
}

/// Begins the migration of an image that nobody has open (EBUSY). An empty `to_name` keeps the name. With
/// `flatten`, the target of a clone has no parent. Clones and the group go over to the target.
pub async fn prepare<R: Host>(
    pool: &Pool<R>,
    name: &str,
    to: &Pool<R>,
    to_name: &str,
    how: &Create,
    flatten: bool,
) -> Result<(), Error> {
    let to_name = if to_name.is_empty() { name } else { to_name };
    let step = async |pair| prepare_pair(pair, (pool, name), (to, to_name), how, flatten).await;
    in_turn(async || find_source(pool, name).await, step).await
}

async fn prepare_pair<R: Host>(
    mut pair: Pair<R>,
    (pool, name): (&Pool<R>, &str),
    (to, to_name): (&Pool<R>, &str),
    how: &Create,
    flatten: bool,
) -> Result<(), Error> {
    let is_at = |side: &Side<R>, pool: &Pool<R>, name: &str| {
        (side.pool.id, &side.pool.nspace, side.name.as_str()) == (pool.id, &pool.nspace, name)
    };
    match pair.spec() {
        None => {
            let id = directory::new_id(&to.rados);
            pair.target = Side { pool: to.clone(), id, name: to_name.to_owned(), spec: None };
            let keeps_name = is_at(&pair.source, to, to_name);
            match directory::id_of(to, to_name).await {
                Ok(_) if !keeps_name => return Err(Errno::EEXIST.into()),
                Ok(_) | Err(Errno::ENOENT) => {}
                Err(e) => return Err(e.into()),
            }
            mark_source(&mut pair, how, flatten).await?;
        }
        Some(spec)
            if matches!(spec.state, State::Preparing | State::Prepared)
                && is_at(&pair.source, pool, name)
                && is_at(&pair.target, to, to_name) => {}
        Some(_) => return refuse(Errno::EBUSY, "the image is migrating already"),
    }

    if pair.spec().is_some_and(|spec| spec.state == State::Preparing)
        && let Err(e) = make_target(&mut pair, how).await
    {
        // (The first error is the one that matters. What is left, an abort takes back.)
        let _ = take_back(&pair, &|_, _| ()).await;
        return Err(e);
    }

    hand_over_clones(&pair).await
}

/// The record that points to an image.
fn record<R: Host>(role: Role, other: &Side<R>, flatten: bool) -> Result<Spec, Errno> {
    let other = other.location()?;
    Ok(Spec {
        role,
        pool: other.pool,
        namespace: other.namespace,
        image_name: other.name,
        image_id: other.id,
        snaps: BTreeMap::new(),
        overlap: 0,
        flatten,
        mirroring: false,
        state: State::Preparing,
        description: String::new(),
        mirror_mode: 0,
        import: String::new(),
    })
}

/// Gives the source its record, after which nobody can write it.
async fn mark_source<R: Host>(pair: &mut Pair<R>, how: &Create, flatten: bool) -> Result<(), Error> {
    let Pair { source, target, .. } = pair;
    if directory::is_being_removed(&source.pool, &source.id).await? {
        return refuse(Errno::EBUSY, "the last migration of this name is not fully committed");
    }
    if Header::load(&source.pool, &source.id, true).await?.has(feature::JOURNALING) {
        return refuse(Errno::ENOSYS, "loligo's rbd cannot migrate an image with the feature journaling");
    }

    // An export knows the image by its id, and the target gets another.
    if holders::is_exported(&source.pool, &source.id).await? {
        return refuse(Errno::EBUSY, "the image is exported by iSCSI: remove its export first");
    }

    directory::plan(&target.pool, how)?;
    source.check_unused(0).await?;

    let spec = record(Role::Source, target, flatten)?;
    let image = Image::open_for_migration(&source.pool, &source.id).await?;
    let mark = async {
        // A former writer that only seems dead is fenced by this.
        if image.header().has(feature::EXCLUSIVE_LOCK) {
            image.acquire_if_free().await?;
        }
        check_source(&image, &target.pool, how, flatten).await?;
        source.set_spec(spec).await?;

        // Somebody may have opened it since, or changed it.
        let unused = async {
            source.check_unused(1).await?;
            image.reload().await?;
            if image.has_other_writers() {
                image.announce_to_all().await?;
                image.reload().await?;
            }
            check_source(&image, &target.pool, how, flatten).await
        };
        let unused = unused.await;
        if unused.is_err() {
            source.remove_spec().await?;
        }
        unused
    };

    let marked = mark.await;
    let closed = image.close().await;
    marked.and(closed.map_err(Error::from))
}

async fn check_source<R: Host>(
    source: &Image<R>,
    to: &Pool<R>,
    how: &Create,
    flatten: bool,
) -> Result<(), Error> {
    source.finish_snap_removals().await?;
    let header = source.header();
    if source.mirror().await?.is_some() {
        return refuse(Errno::EOPNOTSUPP, MIRRORED);
    }
    if header.snaps.values().any(|s| s.info.namespace.kind != snap_ns::USER) {
        let reason = "the image has snapshots of a group, or removed ones that clones still use";
        return refuse(Errno::EBUSY, reason);
    }

    let mut has_clones = false;
    let mut has_v1_clones = false;
    for snap in header.snaps.values() {
        let clones = source.children(snap.info.id).await?.len();
        has_clones |= clones > 0;
        has_v1_clones |= clones > snap.info.child_count as usize;
    }

    if (has_clones || header.parent.is_some() && !flatten) && how.features & feature::LAYERING == 0 {
        return refuse(
            Errno::EINVAL,
            "the image is a clone or has some: the target needs the feature layering",
        );
    }
    if (has_v1_clones || header.group.is_some()) && to.nspace != source.pool().nspace {
        return refuse(Errno::EXDEV, "a group and clones of version 1 cannot follow into another namespace");
    }

    Ok(())
}

async fn make_target<R: Host>(pair: &mut Pair<R>, how: &Create) -> Result<(), Error> {
    trash_source(&pair.source).await?;
    if pair.target.spec.is_none() {
        if pair.target.exists().await? {
            pair.target.detach_lost_parent().await?;
            pair.target.with_image(async |image| Ok(remove_content(image, 0, &|_, _| ()).await?)).await?;
        }
        remove_header(&pair.target).await?;
        let flatten = pair.spec().is_some_and(|spec| spec.flatten);
        let spec = record(Role::Target, &pair.source, flatten)?;
        let copy = async |source: &Image<R>| copy_header(source, &pair.target, how, spec).await;
        let spec = pair.source.with_image(copy).await?;
        pair.target.set_spec(spec).await?;
    }

    directory::link(&pair.target.pool, &pair.target.name, &pair.target.id).await?;
    move_group(&pair.source, &pair.target).await?;
    pair.source.set_state(State::Prepared, "").await?;
    Ok(pair.target.set_state(State::Prepared, "").await?)
}

/// Makes the target with the source's parent, snapshots and metadata, and completes its record.
async fn copy_header<R: Host>(
    source: &Image<R>,
    target: &Side<R>,
    how: &Create,
    mut spec: Spec,
) -> Result<Spec, Error> {
    let header = source.header();
    let first = header.snaps.keys().next().copied().unwrap_or(SnapId::HEAD);
    directory::create_unnamed(&target.pool, &target.id, header.size_at(first)?, how).await?;

    if let Some(parent) = header.parent.as_ref().filter(|_| !spec.flatten && header.overlap_at(first) > 0) {
        let image = source.open_parent(parent).await?;
        let is_v1 =
            header.op_features & op_feature::CLONE_CHILD == 0 && image.pool().nspace == target.pool.nspace;
        image.attach(&target.pool, &target.id, parent.snap, header.overlap_at(first), is_v1).await?;
    }

    let fill = async |image: &Image<R>| {
        let _alone = image.alone().await?;
        for state in header.snaps.keys().copied().chain([SnapId::HEAD]) {
            // An overlap only ever shrinks, and does so with the size.
            if image.header().overlap_at(SnapId::HEAD) > header.overlap_at(state) {
                image.set_size(header.overlap_at(state)).await?;
            }

            image.set_size(header.size_at(state)?).await?;
            let Ok(snap) = header.snap(state) else { continue };
            let id = image.take_snap_alone(&snap.info.name, &snap.info.namespace).await?;
            if snap.protection != protection::UNPROTECTED && image.header().has(feature::LAYERING) {
                image.change_header(Image::<R>::protect_op(id, protection::PROTECTED)).await?;
            }
            spec.snaps.insert(state, id);
        }

        source.copy_metadata(image).await?;
        Ok(Spec { overlap: header.size, ..spec })
    };
    target.with_image(fill).await
}
