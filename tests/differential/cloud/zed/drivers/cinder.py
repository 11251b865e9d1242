"""Volumes and backups without bytes, which otherwise act as those of Cinder's drivers for Ceph."""

import io

from cinder import exception, objects
from cinder.backup import driver as backup_driver
from cinder.backup.manager import BackupManager
from cinder.volume import driver, volume_utils


def nothing(*_, **__) -> None:
    return None


class Volumes(driver.CloneableImageVD, driver.BaseVD):
    check_for_setup_error = create_volume = delete_volume = extend_volume = create_cloned_volume = nothing
    create_snapshot = delete_snapshot = create_volume_from_snapshot = revert_to_snapshot = nothing
    ensure_export = create_export = remove_export = terminate_connection = nothing
    copy_image_to_volume = unmanage = unmanage_snapshot = nothing

    def get_volume_stats(self, refresh=False):
        space = {"total_capacity_gb": 10**6, "free_capacity_gb": 10**6, "reserved_percentage": 0}
        names = {"volume_backend_name": "ceph", "vendor_name": "Open Source", "driver_version": "1.2.0"}
        return space | names | {"storage_protocol": "ceph", "multiattach": True, "thin_provisioning_support": True}

    def initialize_connection(self, volume, connector):
        return {"driver_volume_type": "rbd", "data": {"name": f"volumes/{volume.name}", "volume_id": volume.id}}

    def clone_image(self, *_):
        return {}, True

    def copy_volume_to_image(self, context, volume, image_service, image_meta):
        image_service.update(context, image_meta["id"], {}, io.BytesIO(bytes(512)))

    def retype(self, *_):
        return True, {}

    def snapshot_revert_use_temp_snapshot(self):
        return False

    def get_backup_device(self, context, backup):
        """RBD backs up the volume itself, also while it is attached."""
        return objects.Volume.get_by_id(context, backup.volume_id), False

    def get_manageable_volumes(self, *_):
        return []

    get_manageable_snapshots = get_manageable_volumes


class Backups(backup_driver.BackupDriver):
    delete_backup = nothing

    def __init__(self, context):
        super().__init__(context)
        # Ceph's driver lacks this, and the API would then answer 405 without a look at the backup.
        self.support_force_delete = True

    def backup(self, backup, volume_file, backup_metadata=True):
        backup.container = backup.container or "backups"
        backup.save()
        METADATA[backup.id] = self.get_metadata(backup.volume_id)

    def restore(self, backup, volume_id, volume_file):
        if backup.id not in METADATA:
            raise exception.BackupOperationError("the backup was never made")
        self.put_metadata(volume_id, METADATA[backup.id])


# By backup: what Ceph's driver stores beside the data.
METADATA: dict[str, str] = {}

volume_utils.brick_get_connector_properties = lambda *_, **__: {}
BackupManager._attach_device = lambda *_, **__: {"device": {"path": io.BytesIO()}}
BackupManager._detach_device = nothing
