//! The actions of volumes, snapshots and backups.

use super::fields::{Boolean, Connector, Metadata, Size};
use super::types::VolumeType;
use super::volumes::Volume;
use super::{Label, Reference};
use crate::{IdOf, Json, Late, Nullable, Text, request, response};
use std::collections::BTreeMap;

request! {
    /// An action of a volume that takes no arguments.
    pub struct NoArguments: Open {}

    /// `os-extend`.
    pub struct Extend: Open {
        new_size_gib: Late<Size> as "new_size",
    }

    /// `os-attach`: to a server, or to a host.
    pub struct Attach: Open {
        instance_uuid: Late<Option<Label>>,
        host_name: Late<Option<Label>>,
        mountpoint: Late<Option<Label>>,
        /// `rw` or `ro`.
        mode: Late<Option<Label>>,
    }

    /// `os-detach`.
    pub struct Detach: Open {
        /// It is needed if the volume has several attachments.
        attachment_id: Late<Option<Label>>,
    }

    /// `os-force_detach`.
    pub struct ForceDetach: Open {
        attachment_id: Late<Option<Label>>,
        connector: Late<Connector>,
    }

    /// `os-initialize_connection` and `os-terminate_connection`.
    pub struct Connect: Open {
        connector: Late<Connector>,
    }

    /// `os-set_bootable`.
    pub struct SetBootable: Open {
        bootable: Late<Boolean>,
    }

    /// `os-update_readonly_flag`.
    pub struct SetReadOnly: Open {
        readonly: Late<Boolean>,
    }

    /// `os-set_image_metadata`.
    pub struct SetImageMetadata: Open {
        metadata: Late<Metadata>,
    }

    /// `os-unset_image_metadata`.
    pub struct UnsetImageMetadata: Open {
        key: Late<Text<1, 255>>,
    }

    /// `os-reset_status` of a volume: at least one of these.
    pub struct ResetVolume: Open {
        status: Late<Option<Text<1, 255>>>,
        /// Only `detached` has an effect.
        attach_status: Late<Option<Text<1, 255>>>,
        migration_status: Late<Option<Text<1, 255>>>,
    }

    /// `os-retype`.
    pub struct Retype: Open {
        new_type: Late<Reference>,
        /// `never` or `on-demand`.
        migration_policy: Late<Option<Label>>,
    }

    /// `os-migrate_volume`.
    pub struct Migrate: Open {
        host: Late<Option<Label>>,
        /// It chooses between Cinder's ways to copy, and there is one here.
        force_host_copy: Late<Boolean>,
        lock_volume: Late<Boolean>,
    }

    /// `os-volume_upload_image`.
    pub struct UploadImage: Open {
        image_name: Late<Text<1, 255>>,
        /// The volume may be in use.
        force: Late<Boolean>,
        /// Only `raw` is taken.
        disk_format: Late<Option<Text<1, 255>>>,
        /// Only `bare` is taken.
        container_format: Late<Option<Text<1, 255>>>,
        /// Before 3.1 it has no effect.
        visibility: Late<Option<Text<1, 255>>>,
        protected: Late<Boolean>,
    }

    /// `revert`.
    pub struct Revert: Open {
        snapshot_id: Late<Reference>,
    }

    /// `POST /snapshots/{snapshot_id}/action`: one of these.
    pub struct SnapshotAction: Open {
        force_delete: Nullable<Json> as "os-force_delete",
        unmanage: Nullable<Json> as "os-unmanage",
        reset: Option<SnapshotStatus> as "os-reset_status",
        report: Option<SnapshotStatus> as "os-update_snapshot_status",
    }

    /// The status that a snapshot is to have.
    pub struct SnapshotStatus: Open {
        status: Late<Text<1, 255>>,
        progress: Late<Option<Text<1, 10>>>,
    }

    /// `POST /backups/{backup_id}/action`: one of these.
    pub struct BackupAction: Open {
        force_delete: Nullable<Json> as "os-force_delete",
        reset: Option<BackupStatus> as "os-reset_status",
    }

    /// The status that a backup is to have.
    pub struct BackupStatus: Open {
        status: Late<Text<1, 255>>,
    }
}

response! {
    /// The response to `os-initialize_connection`.
    pub struct ConnectionResponse {
        connection_info: Connection,
    }

    /// What a host needs to open a volume.
    pub struct Connection {
        /// `rbd` or `iscsi`.
        driver_volume_type: Json,
        data: Json,
    }

    pub struct UploadResponse {
        upload: Upload as "os-volume_upload_image",
    }

    /// A volume, and the image that is being made of it.
    pub struct Upload {
        id: IdOf<Volume>,
        updated_at: String,
        status: String,
        display_description: Option<String>,
        size_gib: u64 as "size",
        volume_type: Option<TypeRow>,
        image_id: String,
        container_format: String,
        disk_format: String,
        image_name: String,
        protected: bool,
        visibility: String,
    }

    /// A type as Cinder's database has it.
    pub struct TypeRow {
        id: IdOf<VolumeType>,
        name: String,
        description: Option<String>,
        is_public: bool,
        /// It is empty for others than administrators.
        extra_specs: BTreeMap<String, String>,
        qos_specs_id: Option<String>,
        created_at: String,
        updated_at: (),
        deleted_at: (),
        deleted: bool,
    }
}
