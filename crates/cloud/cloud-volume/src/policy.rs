//! The rules of volumes. That of a route says whose project its path may name. Another project's resource is
//! not there (`find`), and a handler names the rule for what it does.

use cloud_state::rights::{ADMIN, ANYBODY, OWNER};
use http_core::Fault;

fn refusal(rule: &str) -> Fault {
    Fault::forbidden(format!("Policy doesn't allow {rule} to be performed."))
}

cloud_state::rules! {
    refusal;
    // Those of routes.
    GET_VERSION = "get_version", ANYBODY;
    PROJECT = "project", OWNER;
    NO_PROJECT = "admin", ADMIN;
    // Those for administrators.
    ACCESS_TYPES_QOS_SPECS_ID = "volume_extension:access_types_qos_specs_id", ADMIN;
    BACKUP_ADMIN_ACTIONS = "volume_extension:backup_admin_actions", ADMIN;
    BACKUP_BACKUP_IMPORT = "backup:backup-import", ADMIN;
    BACKUP_BACKUP_PROJECT_ATTRIBUTE = "backup:backup_project_attribute", ADMIN;
    BACKUP_EXPORT_IMPORT = "backup:export-import", ADMIN;
    CAPABILITIES = "volume_extension:capabilities", ADMIN;
    CLUSTERS_GET_ALL = "clusters:get_all", ADMIN;
    DEFAULT_GET = "volume_extension:default_get", ADMIN;
    DEFAULT_GET_ALL = "volume_extension:default_get_all", ADMIN;
    DEFAULT_SET_OR_UPDATE = "volume_extension:default_set_or_update", ADMIN;
    DEFAULT_UNSET = "volume_extension:default_unset", ADMIN;
    GROUP_ACCESS_GROUP_TYPES_SPECS = "group:access_group_types_specs", ADMIN;
    GROUP_GROUP_PROJECT_ATTRIBUTE = "group:group_project_attribute", ADMIN;
    GROUP_GROUP_SNAPSHOT_PROJECT_ATTRIBUTE = "group:group_snapshot_project_attribute", ADMIN;
    GROUP_GROUP_TYPES_CREATE = "group:group_types:create", ADMIN;
    GROUP_GROUP_TYPES_MANAGE = "group:group_types_manage", ADMIN;
    GROUP_RESET_GROUP_SNAPSHOT_STATUS = "group:reset_group_snapshot_status", ADMIN;
    GROUP_RESET_STATUS = "group:reset_status", ADMIN;
    HOSTS = "volume_extension:hosts", ADMIN;
    LIST_MANAGEABLE = "volume_extension:list_manageable", ADMIN;
    QOS_SPECS_MANAGE = "volume_extension:qos_specs_manage", ADMIN;
    QOS_SPECS_MANAGE_CREATE = "volume_extension:qos_specs_manage:create", ADMIN;
    QOS_SPECS_MANAGE_GET_ALL = "volume_extension:qos_specs_manage:get_all", ADMIN;
    QUOTAS_DELETE = "volume_extension:quotas:delete", ADMIN;
    QUOTAS_UPDATE = "volume_extension:quotas:update", ADMIN;
    QUOTA_CLASSES_GET = "volume_extension:quota_classes:get", ADMIN;
    SCHEDULER_EXTENSION_SCHEDULER_STATS_GET_POOLS = "scheduler_extension:scheduler_stats:get_pools", ADMIN;
    SERVICES_INDEX = "volume_extension:services:index", ADMIN;
    SERVICES_UPDATE = "volume_extension:services:update", ADMIN;
    SNAPSHOT_ADMIN_ACTIONS_FORCE_DELETE = "volume_extension:snapshot_admin_actions:force_delete", ADMIN;
    SNAPSHOT_ADMIN_ACTIONS_RESET_STATUS = "volume_extension:snapshot_admin_actions:reset_status", ADMIN;
    SNAPSHOT_EXTENSION_LIST_MANAGEABLE = "snapshot_extension:list_manageable", ADMIN;
    SNAPSHOT_EXTENSION_SNAPSHOT_MANAGE = "snapshot_extension:snapshot_manage", ADMIN;
    SNAPSHOT_EXTENSION_SNAPSHOT_UNMANAGE = "snapshot_extension:snapshot_unmanage", ADMIN;
    TYPES_EXTRA_SPECS_READ_SENSITIVE = "volume_extension:types_extra_specs:read_sensitive", ADMIN;
    TYPES_MANAGE = "volume_extension:types_manage", ADMIN;
    TYPE_CREATE = "volume_extension:type_create", ADMIN;
    VOLUME_ADMIN_ACTIONS_FORCE_DELETE = "volume_extension:volume_admin_actions:force_delete", ADMIN;
    VOLUME_ADMIN_ACTIONS_FORCE_DETACH = "volume_extension:volume_admin_actions:force_detach", ADMIN;
    VOLUME_ADMIN_ACTIONS_MIGRATE_VOLUME = "volume_extension:volume_admin_actions:migrate_volume", ADMIN;
    VOLUME_ADMIN_ACTIONS_RESET_STATUS = "volume_extension:volume_admin_actions:reset_status", ADMIN;
    VOLUME_FORCE_DELETE = "volume:force_delete", ADMIN;
    VOLUME_MANAGE = "volume_extension:volume_manage", ADMIN;
    VOLUME_UNMANAGE = "volume_extension:volume_unmanage", ADMIN;
    // Those for a resource's project.
    QUOTAS_SHOW = "volume_extension:quotas:show", OWNER;
    UPDATE_SNAPSHOT_STATUS = "snapshot_extension:snapshot_actions:update_snapshot_status", OWNER;
    BACKUP_CREATE = "backup:create", OWNER;
    BACKUP_DELETE = "backup:delete", OWNER;
    BACKUP_RESTORE = "backup:restore", OWNER;
    BACKUP_UPDATE = "backup:update", OWNER;
    GROUP_DELETE = "group:delete", OWNER;
    GROUP_DELETE_GROUP_SNAPSHOT = "group:delete_group_snapshot", OWNER;
    GROUP_UPDATE = "group:update", OWNER;
    MESSAGE_DELETE = "message:delete", OWNER;
    VOLUME_ACTIONS_ATTACH = "volume_extension:volume_actions:attach", OWNER;
    VOLUME_ACTIONS_BEGIN_DETACHING = "volume_extension:volume_actions:begin_detaching", OWNER;
    VOLUME_ACTIONS_DETACH = "volume_extension:volume_actions:detach", OWNER;
    VOLUME_ACTIONS_INITIALIZE_CONNECTION = "volume_extension:volume_actions:initialize_connection", OWNER;
    VOLUME_ACTIONS_RESERVE = "volume_extension:volume_actions:reserve", OWNER;
    VOLUME_ACTIONS_ROLL_DETACHING = "volume_extension:volume_actions:roll_detaching", OWNER;
    VOLUME_ACTIONS_TERMINATE_CONNECTION = "volume_extension:volume_actions:terminate_connection", OWNER;
    VOLUME_ACTIONS_UNRESERVE = "volume_extension:volume_actions:unreserve", OWNER;
    VOLUME_ACTIONS_UPLOAD_IMAGE = "volume_extension:volume_actions:upload_image", OWNER;
    VOLUME_ATTACHMENT_COMPLETE = "volume:attachment_complete", OWNER;
    VOLUME_ATTACHMENT_CREATE = "volume:attachment_create", OWNER;
    VOLUME_ATTACHMENT_DELETE = "volume:attachment_delete", OWNER;
    VOLUME_ATTACHMENT_UPDATE = "volume:attachment_update", OWNER;
    VOLUME_CREATE_TRANSFER = "volume:create_transfer", OWNER;
    VOLUME_DELETE = "volume:delete", OWNER;
    VOLUME_DELETE_SNAPSHOT = "volume:delete_snapshot", OWNER;
    VOLUME_DELETE_SNAPSHOT_METADATA = "volume:delete_snapshot_metadata", OWNER;
    VOLUME_DELETE_TRANSFER = "volume:delete_transfer", OWNER;
    VOLUME_DELETE_VOLUME_METADATA = "volume:delete_volume_metadata", OWNER;
    VOLUME_EXTEND = "volume:extend", OWNER;
    VOLUME_GET_SNAPSHOT_METADATA = "volume:get_snapshot_metadata", OWNER;
    VOLUME_GET_VOLUME_METADATA = "volume:get_volume_metadata", OWNER;
    VOLUME_IMAGE_METADATA_REMOVE = "volume_extension:volume_image_metadata:remove", OWNER;
    VOLUME_IMAGE_METADATA_SET = "volume_extension:volume_image_metadata:set", OWNER;
    VOLUME_IMAGE_METADATA_SHOW = "volume_extension:volume_image_metadata:show", OWNER;
    VOLUME_REIMAGE = "volume:reimage", OWNER;
    VOLUME_RETYPE = "volume:retype", OWNER;
    VOLUME_REVERT_TO_SNAPSHOT = "volume:revert_to_snapshot", OWNER;
    VOLUME_UPDATE = "volume:update", OWNER;
    VOLUME_UPDATE_READONLY_FLAG = "volume:update_readonly_flag", OWNER;
    VOLUME_UPDATE_SNAPSHOT = "volume:update_snapshot", OWNER;
    VOLUME_UPDATE_SNAPSHOT_METADATA = "volume:update_snapshot_metadata", OWNER;
    VOLUME_UPDATE_VOLUME_METADATA = "volume:update_volume_metadata", OWNER;
    /// The key of a transfer is the right to take its volume.
    VOLUME_ACCEPT_TRANSFER = "volume:accept_transfer", ANYBODY;
}
