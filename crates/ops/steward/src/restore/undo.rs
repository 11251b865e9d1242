//! `loligo backup undo-restore`: an image that a restore has put into RBD's trash becomes the disk again.
//!
//! It leaves the trash under a name of its own, and is then swapped in as a staging image is. That name is no
//! staging image's, since whoever cleans up after a restore deletes staging images.

use super::plan::check_replaceable;
use super::report::{Report, Restored};
use crate::check::{RETURNING, owner_id};
use crate::{Cluster, cloud};
use anyhow::{Context, bail, ensure};
use backup::disks::{SNAPSHOT_PREFIX, pool};
use backup::holders::Action;
use backup::replace::{self, FORMER_KEPT_DAYS, Former};
use rados::{Errno, Local, Pool};
use rbd::{Header, LocalImage, Open, directory, metadata, names};
use runtime::say;
use steward_core::text::quote;

/// The key of the metadata in which a former image names the encryption key that opens it.
const KEY_NOTE: &str = "loligo.encryption_key_id";

/// Copies of an image inherit its metadata, so the note also names the image that it is true of.
fn key_note(id: &str, key_id: &str) -> String {
    format!("{id}:{key_id}")
}

/// Notes its volume's key on the image with this id, before that is replaced.
pub(super) async fn note_key(pool: &Pool<Local>, id: &str, key_id: &str) -> anyhow::Result<()> {
    let noted = metadata::set(pool, &names::header(id), KEY_NOTE, key_note(id, key_id).as_bytes()).await;
    noted.with_context(|| format!("cannot note the encryption key's id on {id}"))
}

/// Refuses a former image that is not known to open with the key that its volume has now.
async fn check_key(pool: &Pool<Local>, id: &str, key_id: &str) -> anyhow::Result<()> {
    let is_same = match metadata::get(pool, &names::header(id), KEY_NOTE).await {
        Ok(note) => note == key_note(id, key_id),
        Err(Errno::ENOENT) => false,
        Err(e) => return Err(e).with_context(|| format!("cannot read {id}")),
    };
    ensure!(
        is_same,
        "{id} was not replaced under the volume's present encryption key, and may be unreadable"
    );
    Ok(())
}

/// Says how to get back the image with this id, which has been replaced by another at `image_spec`.
pub fn advice(image_spec: &str, id: &str) -> String {
    let image_spec = quote(image_spec);
    format!(
        "  The former disk is safe in RBD's trash for {FORMER_KEPT_DAYS} days. To get it back, stop its users and run:\n    \
         loligo backup undo-restore {image_spec} {id}"
    )
}

/// The name that an image has in the trash, or had there before an interrupted command took it out.
async fn trash_label(pool: &Pool<Local>, id: &str) -> anyhow::Result<String> {
    match directory::trash_entry(pool, id).await {
        Ok(entry) => return Ok(entry.name),
        Err(Errno::ENOENT) => {}
        Err(e) => return Err(e).context("cannot read the trash"),
    }

    match directory::name_of(pool, id).await {
        Ok(name) => match name.strip_suffix(RETURNING) {
            Some(label) => Ok(label.to_owned()),
            None => bail!("{id} is not in the trash: it is the image {name}"),
        },
        Err(Errno::ENOENT) => bail!("the trash has no image {id}: it may have expired. No disk was changed"),
        Err(e) => Err(e).with_context(|| format!("cannot look for {id}")),
    }
}

/// A cloud's disk that has grown keeps its size, which its record has.
async fn grow(pool: &Pool<Local>, id: &str, bytes: u64) -> Result<(), Errno> {
    let image = LocalImage::open_id(pool, id, &Open::default()).await?;
    let grown = if image.size() < bytes { image.resize(bytes, false, |_, _| ()).await } else { Ok(()) };
    grown.and(image.close().await)
}

/// Refuses a swap that would take the disk from a user, a group, a mirror or one of its snapshots.
async fn check_swap(pool: &Pool<Local>, image: &str, present: &Former, id: &str) -> anyhow::Result<()> {
    present.check_free(pool, Action::RestoreInPlace).await?;
    ensure!(!present.is_overwritten, "{image} is mirrored or in a group, and so must keep its id");

    let returning = Header::load(pool, id, true).await.with_context(|| format!("cannot read {id}"))?;
    if let Some(new) = present.snapshots().find(|snap| returning.user_snap(&snap.info.name).is_err()) {
        bail!("{image} has the snapshot {}, which the former disk lacks: delete it first", new.info.name);
    }
    Ok(())
}

/// Swaps the disk at `POOL[/NAMESPACE]/IMAGE` with its former image `id`. It can be repeated.
pub async fn undo(cluster: &Cluster, image_spec: &str, id: &str, report: &Report) -> anyhow::Result<()> {
    let (pool_name, image) = image_spec.rsplit_once('/').context("write POOL/IMAGE")?;
    let pool = pool(&cluster.rados, pool_name).await?;

    let label = trash_label(&pool, id).await?;
    let has_cloud_label = label.strip_suffix(".deleted") == Some(image);
    ensure!(has_cloud_label || label == image, "{id} is no former disk of {image}, but was {label}");
    let is_clouds = has_cloud_label || owner_id(image).is_some();
    let returning = format!("{label}{RETURNING}");

    replace::resume(&pool, image, &label).await?;
    let present = Former::find(&pool, image).await?;
    let present = present.with_context(|| format!("{image_spec} does not exist: use `rbd trash restore`"))?;

    // The name opens the former disk already if an earlier command was interrupted in its swap.
    let has_begun = present.id == id;
    if !has_begun {
        let mut key_id = None;
        if is_clouds && let Some(link) = cluster.settings().await?.0.cloud {
            key_id = check_replaceable(&cloud::log_in(Some(&link)).await?, pool_name, image).await?;
        }
        check_swap(&pool, image, &present, id).await?;

        if let Some(key_id) = key_id {
            check_key(&pool, id, &key_id).await?;
            note_key(&pool, &present.id, &key_id).await?;
        }
    }

    let swap = async {
        if !has_begun {
            match directory::trash_restore(&pool, id, &returning).await {
                Ok(()) | Err(Errno::ENOENT) => {}
                Err(e) => return Err(e).with_context(|| format!("cannot take {id} out of the trash")),
            }
            if is_clouds {
                grow(&pool, id, Header::load(&pool, &present.id, true).await?.size).await?;
            }
        }

        anyhow::Ok(replace::replace(&pool, image, &returning, id, &label).await?)
    };
    swap.await.context("the swap has not ended: mend the cause, and repeat the command")?;

    let former_id = (!has_begun).then(|| present.id.clone());
    let restored = Restored { former_id, ..Restored::new("rbd", image_spec) };
    report.add(restored, &format!("{image_spec} is its former disk {id} again"))?;
    if has_begun {
        return Ok(());
    }

    // `rbd trash purge` leaves an image that has snapshots. The cloud removes those of its own.
    if !has_cloud_label && let Err(e) = replace::remove_snapshots(&pool, &present.id, SNAPSHOT_PREFIX).await {
        say::aside(&format!("the replaced disk keeps its snapshots {SNAPSHOT_PREFIX}*: {e}"));
    }
    report.say(&advice(image_spec, &present.id))
}
