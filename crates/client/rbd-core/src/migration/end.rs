//! The last step: a commit removes the source, an abort the target.
//!
//! Before the first byte goes, the decision is stored: a commit's in the source's entry in the trash, an
//! abort's in the target's record. From then on the other way is refused.

use crate::directory::{self, TRASHED_BY_MIGRATION, ignore};
use crate::header::{Header, Snap};
use crate::migration::clones::{hand_over_clones, move_clones, move_group};
use crate::migration::pair::{Error, NOT_MIGRATING, Pair, Side, refuse};
use crate::migration::spec::{ABORT_AFTER_EXECUTE, ABORT_REMOVING, Role, Spec, State};
use crate::migration::turn::in_turn;
use crate::read::join;
use crate::state::Image;
use crate::stream::changed_runs;
use crate::sync::{AT_ONCE, each};
use rados_core::{Host, Pool};
use std::cell::Cell;
use std::time::Duration;
use types::rbd::{protection, snap_ns};
use types::{Errno, SnapId};

/// Ends a migration that was executed (EINVAL otherwise), and removes its source.
pub async fn commit<R: Host>(pool: &Pool<R>, name: &str, progress: impl Fn(u64, u64)) -> Result<(), Error> {
    in_turn(async || Pair::find(pool, name).await, async |pair| remove_source(&pair, &progress).await).await
}

async fn remove_source<R: Host>(pair: &Pair<R>, progress: &impl Fn(u64, u64)) -> Result<(), Error> {
    let Pair { source, target, named } = pair;
    if !directory::is_being_removed(&source.pool, &source.id).await? {
        match pair.spec().map(|spec| spec.state) {
            Some(State::Executed) => {}
            Some(_) => return refuse(Errno::EINVAL, "the migration is not executed"),
            None => return refuse(Errno::EINVAL, NOT_MIGRATING),
        }

        if source.spec.is_none() {
            // An earlier commit has removed it.
            return Ok(target.remove_spec().await?);
        }
        if !target.exists().await? {
            return refuse(Errno::ENOENT, "the target is gone. An abort brings the source back");
        }

        hand_over_clones(pair).await?;
        if source.with_image(async |image| Ok(has_clones(image, |_| true).await?)).await? {
            return refuse(
                Errno::EBUSY,
                "the source has clones of a snapshot that the target lacks. Flatten them",
            );
        }

        directory::begin_removal(&source.pool, &source.id).await?;
    }

    if *named == Role::Source {
        target.remove_spec().await?;
    }

    // Without its record, librbd does not abort to the source either.
    source.remove_spec().await?;
    if source.exists().await? && !Header::load(&source.pool, &source.id, true).await?.snaps.is_empty() {
        source.with_image(async |image| Ok(remove_snaps(image).await?)).await?;
    }
    directory::trash_remove(&source.pool, &source.id, true, progress).await?;
    Ok(target.remove_spec().await?)
}

/// Takes a migration back, while the target is closed and has no snapshots of its own (EBUSY). The source
/// gets the target's present bytes and size.
pub async fn abort<R: Host>(pool: &Pool<R>, name: &str, progress: impl Fn(u64, u64)) -> Result<(), Error> {
    if let Err(e) = Pair::find(pool, name).await {
        return if remove_bare_name(pool, name).await? { Ok(()) } else { Err(e) };
    }

    let step = async |pair| {
        check_not_committed(&pair).await?;
        take_back(&pair, &progress).await
    };
    in_turn(async || Pair::find(pool, name).await, step).await
}

async fn check_not_committed<R: Host>(pair: &Pair<R>) -> Result<(), Error> {
    let Pair { source, target, .. } = pair;
    let is_executed = |side: &Side<R>| side.spec.as_ref().is_some_and(|s| s.state == State::Executed);
    let is_committed = match (&source.spec, &target.spec) {
        (None, Some(spec)) => spec.description != ABORT_REMOVING,
        // (Librbd's commit begins with the target's record.)
        (Some(_), None) => is_executed(source) && target.exists().await?,
        _ => false,
    };

    if is_committed || directory::is_being_removed(&source.pool, &source.id).await? {
        return refuse(Errno::EINVAL, "a commit has begun. Repeat it");
    }
    Ok(())
}

/// Removes the name of a target whose abort came as far as the header. False when this name is none such.
async fn remove_bare_name<R: Host>(pool: &Pool<R>, name: &str) -> Result<bool, Errno> {
    let Some(id) = directory::list(pool).await?.remove(name) else { return Ok(false) };
    let side = Side { pool: pool.clone(), id, name: name.to_owned(), spec: None };
    if side.exists().await? { Ok(false) } else { remove_header(&side).await.map(|()| true) }
}

/// Does all of an abort that is still to be done.
pub(super) async fn take_back<R: Host>(pair: &Pair<R>, progress: &impl Fn(u64, u64)) -> Result<(), Error> {
    let Pair { source, target, named } = pair;
    let name_holder = match directory::id_of(&source.pool, &source.name).await {
        Ok(id) => Some(id),
        Err(Errno::ENOENT) => None,
        Err(e) => return Err(e.into()),
    };

    if source.spec.is_some() {
        if name_holder.as_ref().is_some_and(|id| *id != source.id && *id != target.id) {
            return refuse(Errno::EEXIST, "another image has the source's name now. Rename it");
        }

        if target.exists().await? {
            target.check_unused(0).await?;
            target.detach_lost_parent().await?;
            let with_target = async |image: &Image<R>| {
                source.with_image(async |old| empty_target(pair, old, image, progress).await).await
            };
            target.with_image(with_target).await?;
        } else {
            // A prepare must not go on with a source that is half restored.
            source.set_state(State::Aborting, "").await?;
        }
    }

    let has_other_name = (target.pool.id, &target.pool.nspace, &target.name)
        != (source.pool.id, &source.pool.nspace, &source.name);
    if *named == Role::Target && has_other_name {
        restore_source(source).await?;
        Ok(remove_header(target).await?)
    } else {
        remove_header(target).await?;
        Ok(restore_source(source).await?)
    }
}

/// Gives the source the target's bytes, clones and group. Only the target's header stays.
async fn empty_target<R: Host>(
    pair: &Pair<R>,
    source: &Image<R>,
    target: &Image<R>,
    progress: &impl Fn(u64, u64),
) -> Result<(), Error> {
    let Some(spec) = &pair.target.spec else {
        pair.source.set_state(State::Aborting, "").await?;
        return Ok(remove_content(target, 0, progress).await?);
    };

    if spec.description != ABORT_REMOVING {
        if has_clones(target, |snap| snap > spec.last_snap()).await? {
            return refuse(Errno::EBUSY, "a snapshot that was taken of the target has clones. Flatten them");
        }

        let is_usable = spec.state != State::Preparing;
        if is_usable {
            if spec.state != State::Aborting {
                let _alone = target.alone().await?;
                target.as_sole_writer(begin_abort(pair, target, spec)).await?;
            }

            // A client may have opened it since, and must end its writes.
            target.announce_to_all().await?;
        }

        pair.source.set_state(State::Aborting, "").await?;
        if is_usable {
            target.reload().await?;
            revert(target, source, &|done, all| progress(done, 2 * all)).await?;
        }

        move_clones(target, source, spec.snaps.iter().map(|(from, to)| (*to, *from))).await?;
        if has_clones(target, |_| true).await? {
            return refuse(Errno::EBUSY, "the target has got a new clone. Flatten it");
        }
        move_group(&pair.target, &pair.source).await?;
        pair.target.set_state(State::Aborting, ABORT_REMOVING).await?;
        target.reload().await?;
    }

    let step = |done, all| progress(all + done, 2 * all);
    Ok(remove_content(target, largest_snap(source, spec), &step).await?)
}

/// Closes the target to writers, unless it has snapshots that the source lacks.
async fn begin_abort<R: Host>(pair: &Pair<R>, target: &Image<R>, spec: &Spec) -> Result<(), Error> {
    let is_own = |snap: &Snap| snap.info.id > spec.last_snap() && snap.info.namespace.kind != snap_ns::TRASH;
    if target.header().snaps.values().any(is_own) {
        return refuse(Errno::EBUSY, "an abort would lose the snapshots taken of the target. Remove them");
    }

    let description = if spec.is_pending() { "" } else { ABORT_AFTER_EXECUTE };
    Ok(pair.target.set_state(State::Aborting, description).await?)
}

fn largest_snap<R: Host>(source: &Image<R>, spec: &Spec) -> u64 {
    let header = source.header();
    spec.snaps.keys().filter_map(|snap| header.size_at(*snap).ok()).max().unwrap_or(0)
}

/// Makes the source's present state equal to the target's. That changes nothing which the target shows.
async fn revert<R: Host>(
    target: &Image<R>,
    source: &Image<R>,
    progress: &impl Fn(u64, u64),
) -> Result<(), Errno> {
    // This fences a writer that only seems dead.
    drop(target.alone().await?);
    let layout = target.header().layout;
    let size = target.size();
    source.resize(size, true, |_, _| ()).await?;

    let done = Cell::new(0);
    let all = layout.objects(size);
    let work = async |object| {
        let unchanged = match target.migration_source_of(object) {
            Some(from) if !target.is_complete(&from, object).await? => {
                target.source_overlap(&from, SnapId::HEAD)
            }
            _ => 0,
        };

        for (offset, _, length) in layout.ranges(object, 0, layout.object_size()) {
            let length = length.min(size.saturating_sub(offset));
            if length > 0 && offset + length > unchanged {
                revert_range(target, source, offset, length).await?;
            }
        }

        done.set(done.get() + 1);
        progress(done.get(), all);
        Ok(())
    };
    each(AT_ONCE, 0..all, &work).await
}

async fn revert_range<R: Host>(
    target: &Image<R>,
    source: &Image<R>,
    offset: u64,
    length: u64,
) -> Result<(), Errno> {
    let old = source.read_pieces(offset, length).await?.0;
    let new = target.read_pieces(offset, length).await?.0;
    if old.is_empty() && new.is_empty() {
        return Ok(());
    }

    let old = join(old, length);
    let new = join(new, length);
    for (start, end, is_zero) in changed_runs(&old, &new) {
        match is_zero {
            true => source.write_zeroes(offset + start as u64, (end - start) as u64).await?,
            false => source.write(offset + start as u64, new.slice(start..end)).await?,
        }
    }

    Ok(())
}

/// True when one of the chosen snapshots has a clone.
async fn has_clones<R: Host>(image: &Image<R>, chosen: impl Fn(SnapId) -> bool) -> Result<bool, Errno> {
    for snap in image.snaps().await?.iter().filter(|snap| chosen(snap.info.id)) {
        image.detach_former_clones(snap.info.id, image.children(snap.info.id).await?).await?;
        if !image.children(snap.info.id).await?.is_empty() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Removes all snapshots of an image that has no clones.
async fn remove_snaps<R: Host>(image: &Image<R>) -> Result<(), Errno> {
    for snap in image.snaps().await?.iter().rev() {
        if snap.protection != protection::UNPROTECTED {
            image.snap_unprotect(&snap.info.name).await?;
        }
        image.snap_remove(snap.info.id).await?;
    }

    Ok(())
}

/// Removes a target's snapshots and data. An object that is half pulled can lie anywhere in the source's
/// `largest_snap`, unknown to the object map.
pub(super) async fn remove_content<R: Host>(
    target: &Image<R>,
    largest_snap: u64,
    progress: &impl Fn(u64, u64),
) -> Result<(), Errno> {
    remove_snaps(target).await?;
    if largest_snap > 0 {
        let _alone = target.alone().await?;
        target.forget_map();
        let layout = target.header().layout;
        let size = target.size();
        target.remove_all(layout.objects(size)..layout.objects(largest_snap), &|_, _| ()).await?;
    }

    target.remove_data(progress).await
}

/// Removes a target's header and its name.
pub(super) async fn remove_header<R: Host>(target: &Side<R>) -> Result<(), Errno> {
    if target.id.is_empty() {
        return Ok(());
    }

    let name = match directory::name_of(&target.pool, &target.id).await {
        Err(Errno::ENOENT) => String::new(),
        name => name?,
    };
    directory::remove_parts(&target.pool, &name, &target.id).await
}

/// Moves the source to the trash, unless it is there: its name may be the target's by now.
pub(super) async fn trash_source<R: Host>(source: &Side<R>) -> Result<(), Errno> {
    match directory::trash_entry(&source.pool, &source.id).await {
        Ok(entry) if entry.source == TRASHED_BY_MIGRATION && entry.state != directory::state::MOVING => {
            return Ok(());
        }
        Ok(_) | Err(Errno::ENOENT) => {}
        Err(e) => return Err(e),
    }

    let Side { pool, id, name, .. } = source;
    directory::trash_move_by(TRASHED_BY_MIGRATION, pool, name, id, name, Duration::ZERO).await
}

async fn restore_source<R: Host>(source: &Side<R>) -> Result<(), Errno> {
    match directory::trash_entry(&source.pool, &source.id).await {
        Ok(entry) if entry.source == TRASHED_BY_MIGRATION => {
            // (A move that was interrupted is finished first.)
            trash_source(source).await?;
            directory::restore(&source.pool, &source.id, &source.name).await?;
        }
        found => ignore(Errno::ENOENT, found.map(drop))?,
    }

    source.remove_spec().await
}
