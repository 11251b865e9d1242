//! Live migration of an image.

use crate::ffi::{Arg, Given, Handle, Out, OutBuffer, Owned, Text, answer};
use crate::rados::IoCtx;
use crate::rbd::create::in_pool;
use crate::rbd::image::Opened;
use crate::rbd::lists::{self, record};
use crate::rbd::options::{FLATTEN, Options};
use crate::rbd::snaps::{Progress, progress};
use ::rados::Errno;
use ::rbd::migration;
use std::ffi::c_int;

record! {
    /// `rbd_image_migration_status_t`.
    Status {
        source_pool: i64 = -1,
        source_namespace: Given = Given::NONE,
        source_name: Given = Given::NONE,
        source_id: Given = Given::NONE,
        target_pool: i64 = -1,
        target_namespace: Given = Given::NONE,
        target_name: Given = Given::NONE,
        target_id: Given = Given::NONE,
        state: c_int = -1,
        description: Given = Given::NONE,
    } owns source_namespace, source_name, source_id, target_namespace, target_name, target_id, description
}

#[unsafe(no_mangle)]
extern "C" fn rbd_migration_prepare(
    io: Handle<IoCtx>,
    name: Text,
    to: Handle<IoCtx>,
    to_name: Text,
    options: Owned<Options>,
) -> c_int {
    answer(|| {
        let io = io.get()?;
        let to = to.get()?;
        let options = Options::of(&options)?;
        let name = name.str()?.to_owned();
        let to_name = to_name.str()?.to_owned();
        let source = name.clone();
        let like = in_pool(io, async move |pool| Ok(migration::like(&pool, &source).await?))?;
        let how = options.create(to, Some(like))?;

        let flatten = options.number(FLATTEN).unwrap_or(0) != 0;
        let there = ::rbd::on_thread(&to.pool());
        in_pool(io, async move |pool| {
            migration::prepare(&pool, &name, &there(pool.rados.clone()), &to_name, &how, flatten).await?;
            Ok(0)
        })
    })
}

/// Declares a step, with and without a function for its progress.
macro_rules! step {
    ($step:path, $plain:ident, $with_progress:ident) => {
        #[unsafe(no_mangle)]
        extern "C" fn $with_progress(io: Handle<IoCtx>, name: Text, tell: Progress, arg: Arg) -> c_int {
            answer(|| {
                let name = name.str()?.to_owned();
                in_pool(io.get()?, async move |pool| {
                    $step(&pool, &name, progress(tell, arg)).await?;
                    Ok(0)
                })
            })
        }
        #[unsafe(no_mangle)]
        extern "C" fn $plain(io: Handle<IoCtx>, name: Text) -> c_int {
            $with_progress(io, name, None, Arg::NONE)
        }
    };
}

step!(migration::execute, rbd_migration_execute, rbd_migration_execute_with_progress);
step!(migration::commit, rbd_migration_commit, rbd_migration_commit_with_progress);
step!(migration::abort, rbd_migration_abort, rbd_migration_abort_with_progress);

#[unsafe(no_mangle)]
extern "C" fn rbd_migration_status(io: Handle<IoCtx>, name: Text, out: Out<Status>, size: usize) -> c_int {
    answer(|| {
        if size != size_of::<Status>() {
            return Err(Errno::ERANGE);
        }

        let name = name.str()?.to_owned();
        let out = out.needed()?;
        let found = in_pool(io.get()?, async move |pool| Ok(migration::status(&pool, &name).await?))?;
        out.set(Status {
            source_pool: found.source.pool,
            source_namespace: found.source.namespace.as_str().into(),
            source_name: found.source.name.as_str().into(),
            source_id: found.source.id.as_str().into(),
            target_pool: found.target.pool,
            target_namespace: found.target.namespace.as_str().into(),
            target_name: found.target.name.as_str().into(),
            target_id: found.target.id.as_str().into(),
            state: found.state as c_int,
            description: found.description.as_str().into(),
        });
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_migration_status_cleanup(of: Out<Status>) {
    lists::free(of, 1);
}

#[unsafe(no_mangle)]
extern "C" fn rbd_get_migration_source_spec(image: Handle<Opened>, to: OutBuffer, size: Out<usize>) -> c_int {
    answer(|| {
        let found = image.get()?.wait(async |i| i.refresh().await.map(|()| i.header().migration.clone()))?;
        let spec = found.ok_or(Errno::EINVAL)?;
        let native = serde_json::json!({
            "image_id": spec.image_id,
            "image_name": spec.image_name,
            "pool_id": spec.pool,
            "pool_namespace": spec.namespace,
            "type": "native",
        });
        let text = if spec.import.is_empty() { native.to_string() } else { spec.import };
        to.give_text(size, text.as_bytes()).map(|()| 0)
    })
}
