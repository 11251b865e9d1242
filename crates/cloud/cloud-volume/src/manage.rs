//! Images and snapshots that were made in Ceph: listing them, taking them in (`manage`), and letting a
//! volume's go (`unmanage`).
//!
//! A request reads the pool before it changes anything, so a wrong name or a full quota is refused at once.

use crate::common::{Body, check_zone, invalid};
use crate::quotas::{check, check_size};
use crate::retype::{backend_at, check_backend};
use crate::{encryption, find, policy as rule, snapshots, volume_types, volumes, work, writers};
use cloud_api::volume::actions::NoArguments;
use cloud_api::volume::manage::{
    ManageSnapshot, ManageVolume, Manageable, ManageableSnapshots, ManageableVolumes, SourceName,
};
use cloud_api::volume::snapshots::SnapshotResponse;
use cloud_api::volume::volumes::VolumeResponse;
use cloud_api::{Accepted, Success};
use cloud_state::holders::{self, Action};
use cloud_state::rights::Rule;
use cloud_state::storage::{CephPool, Location};
use cloud_state::volume::{
    FoundImage, Placement, Snapshot, SnapshotsBy, Task, Volume, VolumesBy, is_internal_snapshot,
    is_reusable_name,
};
use cloud_state::{Ctx, Halt, State, Work, WorkResult};
use http_core::Fault;
use levels::CloudLevel;
use serde_json::Value;
use std::collections::BTreeMap;

const MANAGED: &str = "already managed";
const PAGE_MAX: usize = 1000;

/// The whole GiB that hold so many bytes.
pub fn gib(bytes: u64) -> u64 {
    bytes.div_ceil(1 << 30).max(1)
}

/// The images of a pool, or the one with this name.
pub fn inventory(ctx: &Ctx<'_>, pool: &CephPool, only: Option<&str>) -> Result<Vec<FoundImage>, Halt> {
    found(ctx, Work::Inventory { pool: pool.clone(), only: only.map(str::to_owned) })
}

/// The images of a pool, with nothing but their names.
pub fn directory(ctx: &Ctx<'_>, pool: &CephPool) -> Result<Vec<FoundImage>, Halt> {
    found(ctx, Work::Directory(pool.clone()))
}

fn found(ctx: &Ctx<'_>, work: Work) -> Result<Vec<FoundImage>, Halt> {
    match ctx.work(work)? {
        WorkResult::Inventory(Ok(images)) => Ok(images),
        WorkResult::Inventory(Err(why)) => Err(Fault::busy(format!("The pool cannot be read: {why}")).into()),
        _ => Err(Fault::busy("The pool cannot be read.").into()),
    }
}

/// The volumes of a pool, by their images. One that an earlier release began to manage has two.
fn owners<'s>(state: &'s State, pool: &CephPool) -> BTreeMap<String, &'s str> {
    let all = &state.volume;
    let mut owners = BTreeMap::new();
    for backend in all.storage().backends.values().filter(|backend| backend.pool.is_same(pool)) {
        for v in all.volumes.by(VolumesBy::Backend(&backend.name)) {
            owners.extend(all.locate(&v.id, &v.placement).map(|at| (at.image, v.id.as_str())));
            if let Some(Task::Manage(name)) = &v.task {
                owners.insert(name.clone(), &v.id);
            }
        }
    }

    owners
}

/// Why an image that is no volume's must be left alone.
fn obstacle(state: &State, image: &FoundImage) -> Option<String> {
    let all = &state.volume;
    let name = image.name.strip_suffix(".new").unwrap_or(&image.name);
    let id = name.strip_prefix("volume-").unwrap_or(name);

    // A backend's pool may also be that of images, backups or servers' disks.
    let is_the_clouds = all.moves.iter().any(|m| m.image == name)
        || all.discards.get(name).is_some()
        || name.contains(".loligo-restore-")
        || name.ends_with(".loligo-new")
        || name != image.name && all.volumes.get(id).is_some()
        || name.starts_with("volume-") && name.contains(".backup.")
        || state.image.images.get(name).is_some()
        || name.split_once("_disk").is_some_and(|(server, _)| state.compute.servers.get(server).is_some());

    match &image.problem {
        _ if is_the_clouds => Some("used by the cloud".to_owned()),
        Some(problem) => Some(problem.clone()),
        None if image.is_open => Some("volume in use".to_owned()),
        None => name.ends_with(".deleted").then(|| "volume marked as deleted".to_owned()),
    }
}

/// The snapshot that has this name in a volume's image, or is about to lose it.
fn snapshot_named<'s>(state: &'s State, volume: &str, name: &str) -> Option<&'s str> {
    let has_name =
        |s: &&Snapshot| name.strip_prefix("snapshot-") == Some(&s.id) || s.found_as.as_deref() == Some(name);
    state.volume.snapshots.by(SnapshotsBy::Volume(volume)).find(has_name).map(|s| s.id.as_str())
}

/// A line of a list.
struct Candidate<'s> {
    name: String,
    /// Of a snapshot.
    image: Option<String>,
    gib: u64,
    id: Option<&'s str>,
    obstacle: Option<String>,
}

impl Candidate<'_> {
    fn view(&self, is_detailed: bool) -> Manageable {
        let reason = self.id.map(|_| MANAGED).or(self.obstacle.as_deref());
        Manageable {
            reference: SourceName { name: self.name.clone() },
            size: self.gib,
            safe_to_manage: reason.is_none(),
            source_reference: self.image.clone().map(|name| SourceName { name }),
            reason_not_safe: is_detailed.then(|| reason.map(str::to_owned)),
            cinder_id: is_detailed.then(|| self.id.map(str::to_owned)),
            extra_info: is_detailed.then_some(()),
        }
    }
}

/// Sorts and cuts a list as the query asks. Its marker is a reference, as JSON or as a bare name.
fn page(ctx: &Ctx<'_>, mut all: Vec<Candidate<'_>>) -> Result<Vec<Manageable>, Fault> {
    let query = |key| ctx.request.query(key);
    let sort = query("sort").unwrap_or_else(|| {
        let key = query("sort_key").unwrap_or_else(|| "reference".to_owned());
        format!("{key}:{}", query("sort_dir").unwrap_or_else(|| "desc".to_owned()))
    });

    // The sort is stable, so the first key comes last.
    for part in sort.rsplit(',') {
        let (key, direction) = part.split_once(':').unwrap_or((part, "desc"));
        let order: fn(&Candidate<'_>, &Candidate<'_>) -> _ = match key.trim() {
            "reference" => |a, b| a.name.cmp(&b.name),
            "size" => |a, b| a.gib.cmp(&b.gib),
            _ => return Err(Fault::bad_request(format!("Invalid sort keys passed: {key:.50}"))),
        };

        match direction.trim() {
            "asc" => all.sort_by(order),
            "desc" => all.sort_by(|a, b| order(b, a)),
            _ => return Err(Fault::bad_request(format!("Invalid sort dirs passed: {direction:.50}"))),
        }
    }

    let mut start = 0;
    if let Some(marker) = query("marker") {
        let reference = serde_json::from_str::<Value>(&marker).unwrap_or_default();
        let at = all.iter().position(|c| c.name == reference["source-name"].as_str().unwrap_or(&marker));
        start = at.ok_or_else(|| invalid(format!("marker not found: {marker:.255}")))? + 1;
    }

    let number = |key| {
        let wrong = |_| Fault::bad_request(format!("{key} param must be a positive integer"));
        query(key).map(|text| text.parse::<usize>().map_err(wrong)).transpose()
    };
    let offset = number("offset")?.unwrap_or(0);
    let limit = number("limit")?.unwrap_or(PAGE_MAX).min(PAGE_MAX);
    let is_detailed = ctx.request.path.ends_with("/detail");
    Ok(all.iter().skip(start).skip(offset).take(limit).map(|c| c.view(is_detailed)).collect())
}

/// The paths `manageable_*` came with 3.8.
fn check_path(ctx: &Ctx<'_>) -> Result<(), Fault> {
    if ctx.request.path.contains("/manageable_") && !ctx.is_from(8) {
        return Err(Fault::not_found("This path needs API version 3.8."));
    }
    Ok(())
}

fn listed_pool<'s>(ctx: &Ctx<'_>, state: &'s State, rule: Rule) -> Result<&'s CephPool, Fault> {
    check_path(ctx)?;
    rule.check(ctx)?;
    Ok(&backend_at(state, ctx.request.query("host").as_deref())?.pool)
}

/// `GET /v3/{project_id}/manageable_volumes`, with or without `/detail`.
pub fn list_volumes(ctx: &Ctx<'_>, state: &State) -> Result<Success<ManageableVolumes>, Halt> {
    let pool = listed_pool(ctx, state, rule::LIST_MANAGEABLE)?;
    let images = inventory(ctx, pool, None)?;
    let owners = owners(state, pool);
    let candidates = images.iter().map(|image| Candidate {
        name: image.name.clone(),
        image: None,
        gib: gib(image.bytes),
        id: owners.get(&image.name).copied(),
        obstacle: obstacle(state, image),
    });
    Ok(Success::new(ManageableVolumes { volumes: page(ctx, candidates.collect())? }))
}

/// `GET /v3/{project_id}/manageable_snapshots`, with or without `/detail`.
pub fn list_snapshots(ctx: &Ctx<'_>, state: &State) -> Result<Success<ManageableSnapshots>, Halt> {
    let pool = listed_pool(ctx, state, rule::SNAPSHOT_EXTENSION_LIST_MANAGEABLE)?;
    let images = inventory(ctx, pool, None)?;
    let owners = owners(state, pool);
    let snapshots =
        images.iter().flat_map(|image| image.snapshots.iter().map(move |snapshot| (image, snapshot)));
    let candidates = snapshots.map(|(image, (name, bytes))| Candidate {
        name: name.clone(),
        image: Some(image.name.clone()),
        gib: gib(*bytes),
        id: owners.get(&image.name).and_then(|volume| snapshot_named(state, volume, name)),
        obstacle: is_internal_snapshot(name).then(|| "used for a clone, a backup or an image".to_owned()),
    });
    Ok(Success::new(ManageableSnapshots { snapshots: page(ctx, candidates.collect())? }))
}

/// The name that a request's `ref` gives.
fn reference<'f>(
    ctx: &Ctx<'_>,
    state: &State,
    given: Option<&'f Value>,
    rule: Rule,
) -> Result<&'f str, Fault> {
    check_path(ctx)?;
    rule.check(ctx)?;
    state.check_level(CloudLevel::V2, "managing images")?;
    let name = given.and_then(|reference| reference.as_str().or(reference["source-name"].as_str()));
    let name = name.filter(|name| (1..=255).contains(&name.len()));
    name.ok_or_else(|| invalid("'ref' must contain a source-name of 1 to 255 bytes."))
}

fn refuse(name: &str, why: &str) -> Fault {
    Fault::bad_request(format!("Manage existing failed due to invalid backend reference {name}: {why}"))
}

fn find_image(ctx: &Ctx<'_>, at: &Location) -> Result<FoundImage, Halt> {
    let image = inventory(ctx, &at.pool, Some(&at.image))?.pop();
    Ok(image.ok_or_else(|| refuse(&at.image, "Specified rbd image does not exist."))?)
}

/// `POST /v3/{project_id}/manageable_volumes`. The image keeps its name, since mirroring would carry a new
/// one to the other site, whose cloud knows the image by the present one.
pub fn manage_volume(
    ctx: &Ctx<'_>,
    state: &mut State,
    Body(body): Body<ManageVolume>,
) -> Result<Accepted<VolumeResponse>, Halt> {
    let name = reference(ctx, state, body.reference.as_ref(), rule::VOLUME_MANAGE)?;
    let backend = backend_at(state, body.host?.as_deref())?;
    check_zone(body.availability_zone?.as_deref(), [backend.zone()])?;

    let volume_type =
        volume_types::choose(ctx, state, body.volume_type?.as_deref().filter(|t| !t.is_empty()), None)?;
    if encryption::is_encrypted(&state.volume, volume_type)? {
        return Err(invalid("An image that was made elsewhere cannot get an encrypted type.").into());
    }

    let mut v = Volume {
        name: body.name?,
        description: body.description?,
        metadata: body.metadata?.unwrap_or_default(),
        bootable: body.bootable?.unwrap_or(false),
        task: Some(Task::Manage(name.to_owned())),
        volume_type_id: volume_type.id.clone(),
        multiattach: volume_type.is_multiattach(),
        placement: Placement { backend: Some(backend.name.clone()), image: Some(name.to_owned()) },
        is_tagged: is_reusable_name(name),
        ..volumes::new(ctx)?
    };

    let image = find_image(ctx, &backend.pool.locate(name))?;
    let owner = owners(state, &backend.pool).get(name).map(|_| MANAGED.to_owned());
    if let Some(why) = owner.or_else(|| obstacle(state, &image)) {
        return Err(refuse(name, &why).into());
    }
    v.size = gib(image.bytes);
    v.found_id = image.id;

    // Its space is taken already.
    check_backend(ctx, state, backend, &v.volume_type_id, 0)?;
    check_size(state, &v.project, v.size)?;
    check(state, &v.project, &v.volume_type_id, &[("volumes", 1), ("gigabytes", v.size)])?;

    let response = Accepted::new(VolumeResponse { volume: volumes::view(ctx, state, &v) });
    state.volume.save(v);
    Ok(response)
}

/// `POST /v3/{project_id}/manageable_snapshots`. The snapshot is renamed to `snapshot-<id>`.
pub fn manage_snapshot(
    ctx: &Ctx<'_>,
    state: &mut State,
    Body(body): Body<ManageSnapshot>,
) -> Result<Accepted<SnapshotResponse>, Halt> {
    let name = reference(ctx, state, body.reference.as_ref(), rule::SNAPSHOT_EXTENSION_SNAPSHOT_MANAGE)?;
    let v = find::volume(ctx, state, &body.volume_id?)?;
    snapshots::check_volume(state, v, true)?;
    encryption::need_plain(v, "take in a snapshot, which may have another key")?;

    let at = state.volume.location(&v.id).ok_or_else(|| invalid("The volume has no backend."))?;
    let found = find_image(ctx, &at)?.snapshots.into_iter().find(|(other, _)| other == name);
    let size = match found {
        None => Err("Specified snapshot does not exist."),
        Some(_) if snapshot_named(state, &v.id, name).is_some() => Err(MANAGED),
        Some(_) if is_internal_snapshot(name) => Err("used by the cloud"),
        Some((_, bytes)) => Ok(gib(bytes)),
    };

    let size = size.map_err(|why| refuse(name, why))?;
    let snapshot = Snapshot {
        name: body.name?,
        description: body.description?,
        metadata: body.metadata?.unwrap_or_default(),
        size,
        found_as: Some(name.to_owned()),
        ..snapshots::new(ctx, state, v)
    };
    Ok(snapshots::add(state, snapshot)?)
}

/// The action `os-unmanage`: the record goes, and the image stays.
pub fn unmanage_volume(_: &Ctx<'_>, state: &mut State, v: Volume, _: NoArguments) -> Result<Accepted, Halt> {
    encryption::need_plain(&v, "be unmanaged: its key would be lost")?;
    writers::check_settled(&v)?;

    let is_held = holders::refusal(state, Action::UnmanageVolume, &v.id, &[]).is_some();
    let all = &mut state.volume;
    let is_bound = is_held || all.snapshots.totals(SnapshotsBy::Volume(&v.id)).count > 0;
    if is_bound || v.task.is_some() || !volumes::is_deletable(v.status) {
        let message = "Invalid volume: To be unmanaged, a volume must be available or in error, and must not be \
                    attached, have snapshots, or be the source of a copy.";
        return Err(Fault::bad_request(message).into());
    }

    work::forget(all, v);
    Ok(Accepted::EMPTY)
}
