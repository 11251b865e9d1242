//! Export and import of a backup's record. With it, another cloud on the same pool restores the backup.

use crate::common::{invalid, links_of, project, refusal};
use crate::find;
use crate::manage::{gib, inventory};
use crate::policy as rule;
use crate::quotas::check;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use cloud_api::volume::backups::{
    BackupRecord, BackupSummary, BackupSummaryResponse, ExportResponse, ExportedRecord, ImportRecord,
};
use cloud_api::{Created, Parse, Success};
use cloud_state::volume::{Backup, BackupsBy, CopyStatus};
use cloud_state::{Ctx, Halt, State, Timestamp};
use http_core::Fault;
use levels::CloudLevel;
use serde_json::{Value, json};

/// Cinder's driver whose layout our backups have. Older releases name only its module.
const DRIVER: &str = "cinder.backup.drivers.ceph.CephBackupDriver";
const DRIVER_MODULE: &str = "cinder.backup.drivers.ceph";

fn refuse(why: impl std::fmt::Display) -> Halt {
    Fault::bad_request(format!("Invalid backup: {why}")).into()
}

/// `GET .../backups/{backup_id}/export_record`.
pub fn export(ctx: &Ctx<'_>, state: &State) -> Result<Success<ExportResponse>, Halt> {
    rule::BACKUP_EXPORT_IMPORT.check(ctx)?;
    let b = find::backup(ctx, state, ctx.param("backup_id"))?;
    if b.status != CopyStatus::Available {
        return Err(refuse(format!("Backup status must be available and not {}.", b.status.word())));
    }
    if b.encryption.is_some() {
        return Err(refuse("It is encrypted, and its key does not leave this cloud."));
    }

    let record = json!({
        "id": b.id, "volume_id": b.volume, "project_id": b.project, "user_id": b.user, "status": b.status,
        "size": b.size, "display_name": b.name, "display_description": b.description,
        "container": state.storage().backups.name, "parent_id": b.parent, "snapshot_id": b.snapshot,
        "created_at": b.created.seconds(), "metadata": b.metadata, "service": DRIVER,
        "service_metadata": json!({"base": b.base}).to_string(),
        "driver_info": {"snapshot": b.mark, "image_metadata": b.image_metadata},
    });

    let backup_url = BASE64_STANDARD.encode(record.to_string());
    Ok(Success::new(ExportResponse {
        record: ExportedRecord { backup_service: DRIVER.to_owned(), backup_url },
    }))
}

/// A record may have been saved with line breaks.
fn decode(ctx: &Ctx<'_>, text: &str) -> Result<BackupRecord, Fault> {
    let bytes = BASE64_STANDARD.decode(text.split_whitespace().collect::<String>()).ok();
    let json = bytes.and_then(|bytes| serde_json::from_slice::<Value>(&bytes).ok());
    let json = json.ok_or_else(|| invalid("The backup record is not JSON in base64."))?;
    BackupRecord::parse(&json, ctx.minor()).map_err(refusal)
}

/// The RBD image and the snapshot that hold a record's backup, and its GiB.
fn locate(ctx: &Ctx<'_>, state: &State, record: &BackupRecord) -> Result<(String, String, u64), Halt> {
    let pool = &state.storage().backups;
    if let Some(other) = record.container.as_ref().filter(|container| **container != pool.name) {
        return Err(refuse(format!("Backups are in the container {}, and not in {other}.", pool.name)));
    }
    let named = record.service_metadata.as_deref().and_then(|text| serde_json::from_str::<Value>(text).ok());

    // Before Train all backups of a volume were in one image.
    let prefix = format!("volume-{}.backup.", record.volume_id);
    let base = named.as_ref().and_then(|json| json["base"].as_str());
    let base = base.map_or_else(|| format!("{prefix}base"), str::to_owned);
    if !base.starts_with(&prefix) {
        return Err(refuse(format!("Image {base:.100} is no backup of volume {}.", record.volume_id)));
    }

    let mark = record.driver_info.as_ref().and_then(|info| info.snapshot.as_ref());
    let own = format!("backup.{}.snap.", record.id);
    let mut snapshots = inventory(ctx, pool, Some(&base))?.into_iter().flat_map(|image| image.snapshots);
    match snapshots.find(|(name, _)| mark.map_or(name.starts_with(&own), |mark| mark == name)) {
        Some((mark, bytes)) => Ok((base, mark, gib(bytes))),
        None => Err(refuse(format!("The pool {} has no snapshot of it in an image {base}.", pool.name))),
    }
}

/// `POST .../backups/import_record`. The backup belongs to the caller's project.
pub fn import(
    ctx: &Ctx<'_>,
    state: &mut State,
    body: ImportRecord,
) -> Result<Created<BackupSummaryResponse>, Halt> {
    rule::BACKUP_BACKUP_IMPORT.check(ctx)?;
    state.check_level(CloudLevel::V2, "importing backups")?;
    if ![DRIVER, DRIVER_MODULE].contains(&body.record.backup_service.as_str()) {
        return Err(refuse(format!("Only records of {DRIVER} can be imported.")));
    }

    let record = decode(ctx, &body.record.backup_url)?;
    if record.encryption_key_id.is_some() {
        return Err(refuse("It is encrypted, and this cloud does not have its key."));
    }

    let all = &state.volume;
    let project = project(ctx)?;
    if all.backups.get(&record.id).is_some() {
        return Err(refuse("Backup already exists in database."));
    }

    let (base, mark, size) = locate(ctx, state, &record)?;
    if all.backups.by(BackupsBy::Data(&base, &mark)).any(|other| other.is_busy || other.encryption.is_some())
    {
        return Err(refuse("Its data are those of a backup that is encrypted, or is being made or deleted."));
    }

    check(state, &project, "", &[("backups", 1), ("backup_gigabytes", size)])?;
    let now = Timestamp::from(ctx.now);
    let backup = BackupSummary {
        id: record.id.as_str().into(),
        name: record.display_name.clone(),
        links: links_of(ctx, &project, "backups", &record.id),
    };

    let row = Backup {
        id: record.id,
        volume: record.volume_id,
        project,
        user: ctx.caller().token.user.clone(),
        name: record.display_name,
        description: record.display_description,
        size,
        status: CopyStatus::Available,
        since: now,
        why: None,
        is_busy: false,
        // Each snapshot of the image is a whole backup, so one can do without its parent's record.
        parent: record.parent_id.filter(|id| all.backups.get(id).is_some_and(|parent| parent.base == base)),
        snapshot: record.snapshot_id,
        base,
        mark,
        metadata: record.metadata,
        meta: String::new(),
        image_metadata: record.driver_info.map(|info| info.image_metadata).unwrap_or_default(),
        encryption: None,
        created: record.created_at.map_or(now, Timestamp::from).min(now),
        updated: Some(now),
    };
    state.volume.save(row);
    Ok(Created::new(BackupSummaryResponse { backup }))
}
