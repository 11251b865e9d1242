//! Making, removing, renaming and changing images.

use super::call::Call;
use super::fail::{Done, Fail, Tried};
use super::print::Progress;
use super::spec::{DEST, IMAGE, Names, Snap, Strict};
use super::{holders, mirror};
use rados::{Local, Pool, Rados};
use rbd::holders::Command;
use rbd::mirror::NEEDS_LOCK;
use rbd::{Create, directory, removal};
use runtime::say::aside;
use types::rbd::feature;
use types::{Errno, SnapId};

/// Features that need one writer at a time.
const ONE_WRITER: u64 =
    feature::EXCLUSIVE_LOCK | feature::OBJECT_MAP | feature::FAST_DIFF | feature::JOURNALING;
/// Zeros that thick provisioning writes at a time.
const CHUNK: u64 = 4 << 20;

/// The image that a command is about, which has to be there.
pub fn named(call: &Call) -> Result<Names, Fail> {
    Names::read(&call.args, IMAGE, &mut 0, Snap::None, Strict::No)
}

/// How a new image of a pool is made: by the options, or else as `like` says.
pub async fn how(call: &Call, pool: &Pool<Local>, like: Option<Create>) -> Result<Create, Fail> {
    let args = &call.args;
    call.follow_pool(pool).await?;
    let mut how = match like {
        Some(like) => like,
        None => defaults(call)?,
    };

    let format = args.number("image-format").unwrap_or_else(|| call.option_number("rbd_default_format"));
    if format == 1 && !args.is("new-format") {
        aside("rbd: image format 1 is deprecated");
        return Err(Fail::new(Errno::EOPNOTSUPP, "rbd: images of format 1 cannot be made"));
    }

    let by_size = || args.number("object-size").map(|size| (size as f64).log2().round() as u64);
    if let Some(order) = args.number("order").or_else(by_size) {
        how.order = u8::try_from(order).unwrap_or(u8::MAX).max(1);
    }

    how.features = args.number("image-feature").unwrap_or(how.features);
    if args.is("image-shared") {
        how.features &= !ONE_WRITER;
    }

    if let Some(mode) = args.text("mirror-image-mode") {
        mirror::check_new(call, pool, mode).await?;
        if how.features & feature::EXCLUSIVE_LOCK == 0 {
            return Err(Fail::wrong(NEEDS_LOCK));
        }
    }

    if args.is("stripe-unit") || args.is("stripe-count") {
        how.stripe_unit = args.number("stripe-unit").unwrap_or(0);
        how.stripe_count = args.number("stripe-count").unwrap_or(0);
    }

    let default_data_pool = call.option("rbd_default_data_pool");
    if let Some(name) = args.text("data-pool") {
        how.data_pool = Some(data_pool(call, name).await?);
    } else if how.data_pool.is_none() && !default_data_pool.is_empty() {
        how.data_pool = Some(data_pool(call, &default_data_pool).await?);
    }

    warn_of_pool_snaps(&pool.rados, how.data_pool.unwrap_or(pool.id));
    warn_of_erasure_code(&pool.rados, pool.id, how.data_pool.unwrap_or(pool.id));
    Ok(how)
}

/// Says why an erasure coded pool is about to refuse an image, or its data.
fn warn_of_erasure_code(rados: &Local, own: types::PoolId, data: types::PoolId) {
    let map = rados.map();
    let coded = |id| Some((map.pool(id).filter(|pool| pool.is_erasure())?, map.pool_name(id)?));
    if let Some((_, name)) = coded(own) {
        aside(&format!(
            "rbd: pool '{name}' is erasure coded: make the image in a replicated pool, with --data-pool {name}"
        ));
    }

    if let Some((_, name)) = coded(data).filter(|(pool, _)| !pool.has_flag(types::pool::flag::EC_OVERWRITES))
    {
        aside(&format!(
            "rbd: pool missing required overwrite support: ceph osd pool set {name} allow_ec_overwrites true"
        ));
    }
}

/// Says why a pool is about to refuse the data of images, with a bare EINVAL.
pub fn warn_of_pool_snaps(rados: &Local, pool: types::PoolId) {
    let map = rados.map();
    if map.pool(pool).is_some_and(|pool| pool.is_pool_snaps_mode()) {
        let name = map.pool_name(pool).unwrap_or_default();
        aside(&format!(
            "rbd: pool '{name}' not configured for self-managed RBD snapshot support: it uses pool snapshots"
        ));
    }
}

async fn data_pool(call: &Call, name: &str) -> Result<types::PoolId, Fail> {
    let pool = Pool::open(call.cluster().await?, name).await;
    Ok(pool.tried(&format!("rbd: error opening data pool '{name}'"))?.id)
}

fn defaults(call: &Call) -> Result<Create, Fail> {
    let text = call.option("rbd_default_features");
    let bits = text.parse().ok().or_else(|| feature::named(&text));
    Ok(Create {
        order: u8::try_from(call.option_number("rbd_default_order")).unwrap_or(u8::MAX),
        features: bits
            .ok_or_else(|| Fail::wrong(format!("rbd_default_features: '{text}' are no features")))?,
        stripe_unit: call.option_number("rbd_default_stripe_unit"),
        stripe_count: call.option_number("rbd_default_stripe_count"),
        data_pool: None,
    })
}

/// `rbd create`
pub async fn create(call: &Call) -> Done {
    let args = &call.args;
    let names = Names::read(args, IMAGE, &mut 0, Snap::None, Strict::All)?;
    let size = args.number("size").ok_or_else(|| Fail::wrong("must specify --size <M/G/T>"))?;
    let pool = call.pool(&names).await?;
    let how = how(call, &pool, None).await?;
    directory::create(&pool, &names.image, size, &how).await.tried("rbd: create error")?;
    mirror::enable_new(call, &names).await?;

    if !args.is("thick-provision") {
        return Ok(());
    }

    let progress = Progress::new(args, "Thick provisioning");
    call.with_image(&names, false, async |image| {
        let zeros = bytes::Bytes::from(vec![0; CHUNK.min(size) as usize]);
        let write = async || {
            let mut at = 0;
            while at < size {
                let length = CHUNK.min(size - at);
                image.write(at, zeros.slice(..length as usize)).await?;
                at += length;
                progress.step(at, size);
            }
            Ok(())
        };
        let text = "rbd: image created but error encountered during thick provisioning";
        progress.end(write().await).tried(text)
    })
    .await
}

/// `rbd remove`
pub async fn remove(call: &Call) -> Done {
    let names = named(call)?;
    let pool = call.pool(&names).await?;
    let progress = Progress::new(&call.args, "Removing image");
    let removed = removal::remove(&pool, &names.image, |done, all| progress.step(done, all)).await;
    let Err(e) = progress.end(removed) else { return Ok(()) };

    if e == Errno::EBUSY
        && let Ok(id) = directory::id_of(&pool, &names.image).await
        && let Some(refusal) = holders::explain_removal(&pool, &id).await
    {
        return Err(refusal);
    }
    Err(not_removed(e, "rbd: delete error"))
}

/// Why an image stays.
pub fn not_removed(e: Errno, fallback: &str) -> Fail {
    let text = match e {
        Errno::ENOTEMPTY => {
            "rbd: image has snapshots - these must be deleted with 'rbd snap purge' before the image can be removed."
        }
        Errno::EBUSY => {
            "rbd: error: image still has watchers\nThis means the image is still open or the client using it crashed. Try again after closing/unmapping it or waiting 30s for the crashed client to timeout."
        }
        Errno::EROFS => {
            "rbd: error: the image is a mirrored copy\nRemove the primary image, or promote this one."
        }
        Errno::EMLINK => {
            "rbd: error: image belongs to a group\nRemove the image from the group and try again."
        }
        e => return Fail::at(fallback, e),
    };
    Fail::new(e, text)
}

/// `rbd rename`
pub async fn rename(call: &Call) -> Done {
    let mut arg_index = 0;
    let from = Names::read(&call.args, IMAGE, &mut arg_index, Snap::None, Strict::No)?;
    let there = Names { pool: from.pool.clone(), namespace: from.namespace.clone(), ..Names::default() };
    let to = there.read_over(&call.args, DEST, &mut arg_index, Strict::All)?.named(
        DEST,
        Snap::None,
        Strict::All,
    )?;

    if from.pool != to.pool {
        let text = format!(
            "mv/rename across pools not supported\nsource pool: {} dest pool: {}",
            from.pool, to.pool
        );
        return Err(Fail::wrong(text));
    }

    if from.namespace != to.namespace {
        let a = &from.namespace;
        let b = &to.namespace;
        let text =
            format!("mv/rename across namespaces not supported\nsource namespace: {a} dest namespace: {b}");
        return Err(Fail::wrong(text));
    }

    let pool = call.pool(&from).await?;
    directory::rename(&pool, &from.image, &to.image).await.tried("rbd: rename error")
}

/// `rbd resize`
pub async fn resize(call: &Call) -> Done {
    let args = &call.args;
    let names = named(call)?;
    let size = args.number("size").ok_or_else(|| Fail::wrong("must specify --size <M/G/T>"))?;
    call.with_image(&names, false, async |image| {
        if image.size() == size {
            return Err(Fail::wrong("new size is equal to original size "));
        }
        if image.size() > size && !args.is("allow-shrink") {
            return Err(Fail::wrong("shrinking an image is only allowed with the --allow-shrink flag"));
        }
        if image.size() > size {
            holders::check(image.pool(), image.id(), Command::Shrink, "rbd: resize error").await?;
        }

        let progress = Progress::new(args, "Resizing image");
        let step = |done, all| progress.step(done, all);
        progress.end(image.resize(size, args.is("allow-shrink"), step).await).tried("rbd: resize error")
    })
    .await
}

/// `rbd feature enable`, `rbd feature disable`
pub async fn feature(call: &Call, on: bool) -> Done {
    let mut arg_index = 0;
    let names = Names::read(&call.args, IMAGE, &mut arg_index, Snap::None, Strict::No)?;
    let wanted = call.args.positionals_from(arg_index);
    if wanted.is_empty() {
        return Err(Fail::wrong("at least one feature name must be specified"));
    }

    let bits =
        feature::named(&wanted.join(",")).ok_or_else(|| Fail::usage("the argument for option is invalid"))?;
    call.with_image(&names, false, async |image| {
        let failed = "rbd: failed to update image features";
        if !on && bits & feature::EXCLUSIVE_LOCK != 0 && image.mirror().await.tried(failed)?.is_some() {
            return Err(Fail::wrong(NEEDS_LOCK).and(failed));
        }
        image.update_features(bits, on).await.tried(failed)
    })
    .await
}

/// `rbd object-map check`, `rbd object-map rebuild`
pub async fn object_map(call: &Call, check: bool) -> Done {
    let names = Names::read(&call.args, IMAGE, &mut 0, Snap::Maybe, Strict::No)?;
    let head = Names { snap: String::new(), ..names.clone() };
    let (what, failed) = match check {
        true => ("Object Map Check", "rbd: checking object map failed"),
        false => ("Object Map Rebuild", "rbd: rebuilding object map failed"),
    };
    call.with_image(&head, false, async |image| {
        let at = if names.snap.is_empty() { Ok(SnapId::HEAD) } else { image.header().user_snap(&names.snap).map(|s| s.info.id) };
        let at = at.tried("error setting snapshot context")?;
        let progress = Progress::new(&call.args, what);
        let step = |done, all| progress.step(done, all);
        if !check {
            return progress.end(image.rebuild_object_map(at, step).await).tried(failed);
        }

        let wrong = progress.end(image.check_object_map(at, step).await).tried(failed)?;
        if let Some(first) = wrong.first() {
            let count = wrong.len();
            aside(&format!("rbd: the object map is wrong about {count} objects, {first} is the first; `rbd object-map rebuild` mends it"));
        }
        Ok(())
    })
    .await
}

/// `rbd sparsify`
pub async fn sparsify(call: &Call) -> Done {
    let names = named(call)?;
    let piece = call.args.number("sparse-size").unwrap_or(4096);
    call.with_image(&names, false, async |image| {
        let progress = Progress::new(&call.args, "Image sparsify");
        let done = image.sparsify(piece, |done, all| progress.step(done, all)).await;
        progress.end(done).tried("rbd: sparsify error")
    })
    .await
}
