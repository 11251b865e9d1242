//! `loligo backup undo-restore`: an image that a restore has put into RBD's trash becomes the disk again.
//!
//! It leaves the trash under a name of its own, and is then swapped in as a staging image is. That name is no
//! staging image's, since whoever cleans up after a restore deletes staging images. For the same reason this
//! process swaps, and the cloud only holds the disk's servers and volume meanwhile.

use super::hold::{HeldDisk, Hold};
use super::in_place::HOLD_WAIT;
use super::machine;
use super::plan::{Refused, check_replaceable};
use super::report::{Report, Restored};
use super::server_in_place::FormerMachine;
use crate::check::RETURNING;
use crate::cloud::owner_id;
use crate::other_clusters::Location;
use crate::{Cluster, cloud};
use anyhow::{Context, anyhow, bail, ensure};
use backup::disks::SNAPSHOT_PREFIX;
use backup::holders::Action;
use backup::replace::{self, FORMER_KEPT_DAYS, Former};
use cloud_client::Api;
use rados::{Errno, Local, Pool};
use rbd::{Header, LocalImage, Open, directory, metadata, names};
use runtime::say;
use std::time::Duration;
use steward_core::ownership::Refusal;
use steward_core::text::quote;
use tokio::time::{Instant, sleep};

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

/// Says how to get back the image with this id, which has been replaced by another.
pub fn advice(at: Location<'_>, id: &str) -> String {
    let image_spec = quote(&format!("{}/{}", at.pool, at.image));
    let cluster = at.cluster.map(|fsid| format!(" --in-cluster {fsid}")).unwrap_or_default();
    format!(
        "  The former disk is safe in RBD's trash for {FORMER_KEPT_DAYS} days. To get it back, stop its users and run:\n    \
         loligo backup undo-restore {image_spec} {id}{cluster}"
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

/// What the cloud has of a disk whose restore is undone.
struct CloudDisk {
    api: Api,
    disk: HeldDisk,
    /// The id of its volume's encryption key.
    key_id: Option<String>,
}

impl CloudDisk {
    /// Refuses one that is in use. It waits for the hold of a killed command to end.
    async fn when_free(api: Api, at: Location<'_>) -> anyhow::Result<CloudDisk> {
        let deadline = Instant::now() + HOLD_WAIT;
        loop {
            let checked = check_replaceable(&api, at).await;
            let refused = checked.as_ref().err().and_then(|error| error.downcast_ref::<Refused>());
            if refused.is_none_or(|refused| refused.refusal != Refusal::Restoring)
                || Instant::now() > deadline
            {
                let (disk, key_id) = checked?;
                return Ok(CloudDisk { api, disk, key_id });
            }
            sleep(Duration::from_secs(1)).await;
        }
    }

    async fn hold(&self, report: &Report) -> anyhow::Result<Option<Hold<'_>>> {
        let HeldDisk { image, volume, servers, .. } = &self.disk;
        if volume.is_none() && servers.is_empty() || !Hold::is_offered(&self.api).await? {
            return Ok(None);
        }

        let name = format!("the former disk of {image:.200}");
        Hold::begin(&self.api, &name, std::slice::from_ref(&self.disk), report, false).await.map(Some)
    }
}

/// The swap of a disk with its former image.
struct Exchange<'a> {
    pool: &'a Pool<Local>,
    image: &'a str,
    /// Of the former image.
    id: &'a str,
    /// That image's name in the trash.
    label: &'a str,
    present: &'a Former,
}

impl Exchange<'_> {
    /// Makes the checks, and notes on the present image what a second undoing needs.
    async fn prepare(&self, cloud: Option<&CloudDisk>) -> anyhow::Result<()> {
        let Exchange { pool, image, id, present, .. } = *self;
        check_swap(pool, image, present, id).await?;
        let Some(cloud) = cloud else { return Ok(()) };

        if let Some(key_id) = &cloud.key_id {
            check_key(pool, id, key_id).await?;
            note_key(pool, &present.id, key_id).await?;
        }
        if let Some(former) = FormerMachine::find(pool, id).await?
            && cloud.disk.servers.contains(&former.server)
        {
            return FormerMachine::note(&cloud.api, &former.server, pool, &present.id).await;
        }
        FormerMachine::forget(pool, &present.id).await
    }

    async fn run(&self, cloud: Option<&CloudDisk>, is_clouds: bool) -> anyhow::Result<()> {
        let Exchange { pool, image, id, label, present } = *self;
        let returning = format!("{label}{RETURNING}");

        // The name opens the former disk already if an earlier command was interrupted in its swap.
        let has_begun = present.id == id;
        if !has_begun {
            self.prepare(cloud).await?;
        }

        let swap = async {
            if !has_begun {
                match directory::trash_restore(pool, id, &returning).await {
                    Ok(()) | Err(Errno::ENOENT) => {}
                    Err(e) => return Err(e).with_context(|| format!("cannot take {id} out of the trash")),
                }
                if is_clouds {
                    grow(pool, id, Header::load(pool, &present.id, true).await?.size).await?;
                }
            }

            anyhow::Ok(replace::replace(pool, image, &returning, id, label).await?)
        };
        swap.await.context("the swap has not ended: mend the cause, and repeat the command")
    }

    /// The same, while the cloud keeps the disk's servers and volume still.
    async fn run_held(&self, cloud: &CloudDisk, hold: Hold<'_>) -> anyhow::Result<()> {
        let result = tokio::select! {
            lost = hold.keep() => Err(lost),
            done = self.run(Some(cloud), true) => done,
        };

        // The cloud finds the image in its place already, and records the restore as done.
        let ended = match result {
            Ok(()) => hold.swap(&[self.id.to_owned()]).await.and_then(|swapped| swapped),
            Err(_) => hold.cancel().await,
        };
        if let Err(error) = ended {
            say::aside(&format!("the cloud may hold the disk for another minute: {error:#}"));
        }
        result
    }
}

/// Gives a server the machine that it had with the root disk `id`, which it has again.
async fn return_machine(cloud: &CloudDisk, pool: &Pool<Local>, id: &str) -> anyhow::Result<()> {
    let former = FormerMachine::find(pool, id).await?;
    if let Some(former) = former.filter(|former| cloud.disk.servers.contains(&former.server)) {
        let outcome = machine::set(&cloud.api, &former.server.as_str().into(), &former.machine).await;
        let outcome = outcome.and_then(|outcome| outcome.map_err(|refusal| anyhow!(refusal.message)));
        outcome.context(
            "the server lacks its former hardware and TPM: mend the cause, and repeat the command",
        )?;
    }
    FormerMachine::forget(pool, id).await
}

/// Swaps a disk with its former image `id`. It can be repeated.
pub async fn undo(cluster: &Cluster, at: Location<'_>, id: &str, report: &Report) -> anyhow::Result<()> {
    let image = at.image;
    let image_spec = &format!("{}/{image}", at.pool);
    let pool = cluster.pool_of(at).await?;
    let cloud_disk = async || -> anyhow::Result<Option<CloudDisk>> {
        let Some(link) = cluster.settings().await?.0.cloud else { return Ok(None) };
        CloudDisk::when_free(cloud::log_in(Some(&link)).await?, at).await.map(Some)
    };
    let line = format!("{image_spec} is its former disk {id} again");

    // An earlier command has ended between the disk and its server.
    if directory::name_of(&pool, id).await.is_ok_and(|name| name == image)
        && FormerMachine::find(&pool, id).await?.is_some()
        && let Some(cloud) = cloud_disk().await?
    {
        return_machine(&cloud, &pool, id).await?;
        return report.add(Restored::new("rbd", image_spec), &line);
    }

    let label = trash_label(&pool, id).await?;
    let has_cloud_label = label.strip_suffix(".deleted") == Some(image);
    ensure!(has_cloud_label || label == image, "{id} is no former disk of {image}, but was {label}");
    let is_clouds = has_cloud_label || owner_id(image).is_some();

    replace::resume(&pool, image, &label).await?;
    let present = Former::find(&pool, image).await?;
    let present = present.with_context(|| format!("{image_spec} does not exist: use `rbd trash restore`"))?;
    let has_begun = present.id == id;

    // A swap that has begun must end, whatever has become of the server.
    let cloud = if is_clouds && !has_begun { cloud_disk().await? } else { None };
    let exchange = Exchange { pool: &pool, image, id, label: &label, present: &present };
    match &cloud {
        Some(cloud) => match cloud.hold(report).await? {
            Some(hold) => exchange.run_held(cloud, hold).await?,
            None => exchange.run(Some(cloud), is_clouds).await?,
        },
        None => exchange.run(None, is_clouds).await?,
    }

    let former_id = (!has_begun).then(|| present.id.clone());
    report.add(Restored { former_id, ..Restored::new("rbd", image_spec) }, &line)?;

    if !has_begun {
        // `rbd trash purge` leaves an image that has snapshots. The cloud removes those of its own.
        if !has_cloud_label
            && let Err(e) = replace::remove_snapshots(&pool, &present.id, SNAPSHOT_PREFIX).await
        {
            say::aside(&format!("the replaced disk keeps its snapshots {SNAPSHOT_PREFIX}*: {e}"));
        }
        report.say(&advice(at, &present.id))?;
    }

    if FormerMachine::find(&pool, id).await?.is_some()
        && let Some(cloud) = cloud_disk().await?
    {
        return_machine(&cloud, &pool, id).await?;
    }
    Ok(())
}
