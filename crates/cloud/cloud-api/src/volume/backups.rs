//! The records of backups, which bring a backup into another cloud.

use super::{Label, Properties};
use crate::{Defaulted, Link, MapOf, Text, Timestamp, Uuid, request, response};

request! {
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

response! {
    /// `GET /backups/{id}/export_record`.
    pub struct ExportResponse {
        record: ExportedRecord as "backup-record",
    }

    /// See [`EncodedRecord`].
    pub struct ExportedRecord {
        backup_service: String,
        backup_url: String,
    }

    /// The backup that an import has made.
    pub struct ImportResponse {
        backup: BackupSummary,
    }

    /// A backup in short.
    pub struct BackupSummary {
        id: String,
        name: Option<String>,
        links: Vec<Link>,
    }
}
