//! The steps of a live migration. Any client takes any step at any time, and the image keeps its name.

use crate::actions::draw_create;
use crate::client::Client;
use crate::model::{ImageModel, ORDER};
use rbd_core::{Create, Image, Open, migration};
use std::rc::Rc;
use types::Errno;
use types::rbd::feature;

pub(crate) async fn prepare(client: &Client, image: &ImageModel, is_mirrored: bool) -> Result<(), Errno> {
    let pool = client.pool(image.site.get());
    let order = client.world().draw(|rng| *rng.pick(&[ORDER - 1, ORDER, ORDER + 1]));
    let flatten = client.world().draw(|rng| rng.chance(300));
    let mut how = Create { order, ..draw_create(client.world()) };

    if is_mirrored {
        how.features |= feature::EXCLUSIVE_LOCK;
    }
    if how.features & feature::EXCLUSIVE_LOCK == 0 {
        image.was_shared.set(true);
    }
    migration::prepare(&pool, &image.name, &pool, "", &how, flatten).await.map_err(|e| e.errno)
}

pub(crate) async fn execute(client: &Client, image: &ImageModel) -> Result<(), Errno> {
    migration::execute(&client.pool(image.site.get()), &image.name, |_, _| ()).await.map_err(|e| e.errno)
}

pub(crate) async fn commit(client: &Client, image: &ImageModel) -> Result<(), Errno> {
    migration::commit(&client.pool(image.site.get()), &image.name, |_, _| ()).await.map_err(|e| e.errno)
}

pub(crate) async fn abort(client: &Client, image: &ImageModel) -> Result<(), Errno> {
    migration::abort(&client.pool(image.site.get()), &image.name, |_, _| ()).await.map_err(|e| e.errno)
}

pub(crate) async fn migrate(client: &Client, image: &ImageModel, is_mirrored: bool) -> Result<(), Errno> {
    prepare(client, image, is_mirrored).await?;
    execute(client, image).await?;
    commit(client, image).await
}

/// Whatever was interrupted, a commit or an abort must end the migration. `newer` has the image's clones.
pub(crate) async fn finish(
    client: &Client,
    image: &ImageModel,
    newer: &[Rc<ImageModel>],
) -> Result<(), String> {
    let pool = client.pool(image.site.get());
    if migration::status(&pool, &image.name).await.is_err() {
        return Ok(());
    }

    let executed = execute(client, image).await;
    let Err(committed) = commit(client, image).await else { return Ok(()) };
    let Err(aborted) = migration::abort(&pool, &image.name, |_, _| ()).await else { return Ok(()) };

    // Either way is refused if it would take a snapshot from its clones.
    if committed == Errno::EBUSY || aborted.reason.is_some_and(|reason| reason.contains("Flatten")) {
        for clone in newer {
            // Most of these images have no parent.
            let _ = flatten(client, clone).await;
        }
        if commit(client, image).await.is_ok() || abort(client, image).await.is_ok() {
            return Ok(());
        }
    }

    Err(format!("{} stays migrating: execute {executed:?}, commit {committed}, abort {aborted}", image.name))
}

async fn flatten(client: &Client, clone: &ImageModel) -> Result<(), Errno> {
    let image = Image::open(&client.pool(clone.site.get()), &clone.name, &Open::default()).await?;
    let flattened = image.flatten(|_, _| ()).await;
    image.close().await.and(flattened)
}
