//! Backups of volumes, and their records, which bring a backup into another cloud.

use super::fields::{Boolean, DisplayText, DisplayTextUpdate, Metadata};
use super::snapshots::Snapshot;
use super::volumes::Volume;
use super::{Label, Properties, Reference};
use crate::{Defaulted, Enveloped, IdOf, Late, Link, MapOf, Omit, Text, Timestamp, Uuid, request, response};
use std::collections::BTreeMap;

request! {
    /// `POST /backups/{id}/restore`: into that volume, or into a new one with that name.
    pub struct RestoreBackup: Open {
        volume_id: Late<Option<Reference>>,
        name: Late<Option<Reference>>,
    }

    /// `POST /backups`.
    pub struct NewBackup: Open {
        volume_id: Late<Reference>,
        /// A snapshot of the volume, to save in its place.
        snapshot_id: Late<Option<Reference>>,
        /// The volume may be in use.
        force: Late<Boolean>,
        incremental: Late<Boolean>,
        /// Only the name of the backups' pool is taken.
        container: Late<Option<Label>>,
        /// Any zone of volumes is taken: one pool has the backups of all.
        availability_zone: Late<Option<Label>>,
        name: Late<DisplayText>,
        description: Late<DisplayText>,
        /// Before 3.43 it is checked, and has no effect.
        metadata: Late<Metadata>,
    }

    /// `PUT /backups/{backup_id}`.
    pub struct BackupUpdate: Open {
        name: Late<DisplayTextUpdate>,
        description: Late<DisplayTextUpdate>,
        /// Before 3.43 it is checked, and has no effect.
        metadata: Late<Metadata>,
    }

    /// `POST /backups/import_record`.
    pub struct ImportRecord: Closed {
        record: EncodedRecord as "backup-record",
    }

    /// A record as it was exported.
    pub struct EncodedRecord: Closed {
        backup_service: Text<1, 255>,
        /// A [`BackupRecord`] as JSON, in base64.
        backup_url: Text<1, 262_144>,
    }

    /// What an import reads of a record, ours or Cinder's.
    pub struct BackupRecord: Open {
        id: Uuid,
        volume_id: Uuid,
        display_name: Option<Label>,
        display_description: Option<Label>,
        container: Option<Label>,
        parent_id: Option<Uuid>,
        snapshot_id: Option<Uuid>,
        encryption_key_id: Option<Label>,
        created_at: Option<Timestamp>,
        metadata: Defaulted<Properties>,
        /// JSON, with the name of the RBD image under `base`.
        service_metadata: Option<Text<0, 1024>>,
        driver_info: Option<DriverInfo>,
    }

    /// What our records have beyond Cinder's.
    pub struct DriverInfo: Open {
        /// The snapshot of the RBD image.
        snapshot: Option<Text<1, 255>>,
        image_metadata: Defaulted<MapOf<Text<1, 255>, Text<0, 65_535>, 256>>,
    }
}

impl Enveloped for RestoreBackup {
    const KEY: &str = "restore";
}

impl Enveloped for NewBackup {
    const KEY: &str = "backup";
}

impl Enveloped for BackupUpdate {
    const KEY: &str = "backup";
}

response! {
    pub struct RestoreResponse {
        restore: Restore,
    }

    pub struct Restore {
        backup_id: IdOf<Backup>,
        volume_id: IdOf<Volume>,
        volume_name: Option<String>,
    }

    pub struct BackupResponse {
        backup: Backup,
    }

    /// A page of `GET /backups`.
    pub struct BackupSummaries {
        backups: Vec<BackupSummary>,
        links: Omit<Vec<Link>> as "backups_links",
        count: Omit<u64> where 45..,
    }

    /// A page of `GET /backups/detail`.
    pub struct Backups {
        backups: Vec<Backup>,
        links: Omit<Vec<Link>> as "backups_links",
        count: Omit<u64> where 45..,
    }

    /// A backup in full.
    pub struct Backup: Decode {
        id: IdOf<Backup>,
        status: String,
        size_gib: u64 as "size",
        object_count: u64,
        availability_zone: String,
        container: String,
        created_at: String,
        updated_at: Option<String>,
        name: Option<String>,
        description: Option<String>,
        fail_reason: Option<String>,
        volume_id: IdOf<Volume>,
        links: Vec<Link>,
        is_incremental: bool,
        has_dependent_backups: bool,
        snapshot_id: Option<IdOf<Snapshot>>,
        data_timestamp: String,
        /// Only administrators see it.
        project: Omit<String> as "os-backup-project-attr:project_id" where 18..,
        metadata: BTreeMap<String, String> where 43..,
        user_id: String where 56..,
        encryption_key_id: Option<String> where 64..,
    }

    /// `GET /backups/{id}/export_record`.
    pub struct ExportResponse {
        record: ExportedRecord as "backup-record",
    }

    /// See [`EncodedRecord`].
    pub struct ExportedRecord {
        backup_service: String,
        backup_url: String,
    }

    /// The response to a creation, an update or an import.
    pub struct BackupSummaryResponse {
        backup: BackupSummary,
    }

    /// A backup in short.
    pub struct BackupSummary {
        id: IdOf<Backup>,
        name: Option<String>,
        links: Vec<Link>,
    }
}
