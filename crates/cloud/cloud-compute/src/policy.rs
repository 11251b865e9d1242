//! The rules of compute: who may do what, as in Zed.
//!
//! Another project's server is not there (`common::find`). So the rule of a server's route only says who may
//! ask at all, and a handler that changes the server names another.

use cloud_state::rights::Grant::{Admin, Owner, Service};
use cloud_state::rights::{ADMIN, ANYBODY, OWNER};
use http_core::Fault;

fn refusal(rule: &str) -> Fault {
    Fault::forbidden(format!("Policy doesn't allow os_compute_api:{rule} to be performed."))
}

cloud_state::rules! {
    refusal;
    AGENTS_CREATE = "agents:create", ADMIN;
    FORMAT_LEVEL_SHOW = "format-level:show", ADMIN;
    FORMAT_LEVEL_FINALIZE = "format-level:finalize", ADMIN;
    METRICS_SHOW = "metrics:show", ADMIN;
    OPERATOR_BACKUP = "operator:backup", ADMIN;
    OPERATOR_RESTORE = "operator:restore", ADMIN;
    OPERATOR_SHOW = "operator:show", ADMIN;
    OPERATOR_CHANGE_CLUSTER = "operator:change-cluster", ADMIN;
    OPERATOR_REMOVE_MEMBER = "operator:remove-member", ADMIN;
    BACKUP_RIGHTS = "backup-rights", ANYBODY;
    HOSTS_DRAIN = "hosts:drain", ADMIN;
    PCI_DEVICES_LIST = "pci-devices:list", ADMIN;
    PCI_DEVICES_OFFER = "pci-devices:offer", ADMIN;
    TLS_SHOW = "tls:show", ADMIN;
    TLS_UPDATE = "tls:update", ADMIN;
    EXTENSIONS = "extensions", ANYBODY;
    FLAVORS = "flavors", ANYBODY;
    FLAVOR_MANAGE_CREATE = "os-flavor-manage:create", ADMIN;
    FLAVOR_MANAGE_UPDATE = "os-flavor-manage:update", ADMIN;
    FLAVOR_MANAGE_DELETE = "os-flavor-manage:delete", ADMIN;
    FLAVOR_ACCESS = "os-flavor-access", ANYBODY;
    FLAVOR_ACCESS_CHANGE = "os-flavor-access:change", ADMIN;
    FLAVOR_EXTRA_SPECS_INDEX = "os-flavor-extra-specs:index", ANYBODY;
    FLAVOR_EXTRA_SPECS_SHOW = "os-flavor-extra-specs:show", ANYBODY;
    FLAVOR_EXTRA_SPECS_CREATE = "os-flavor-extra-specs:create", ADMIN;
    FLAVOR_EXTRA_SPECS_UPDATE = "os-flavor-extra-specs:update", ADMIN;
    FLAVOR_EXTRA_SPECS_DELETE = "os-flavor-extra-specs:delete", ADMIN;
    KEYPAIRS = "os-keypairs", ANYBODY;
    LIMITS = "limits", ANYBODY;
    QUOTA_SETS_SHOW = "os-quota-sets:show", OWNER;
    QUOTA_SETS_DEFAULTS = "os-quota-sets:defaults", ANYBODY;
    QUOTA_SETS_UPDATE = "os-quota-sets:update", ADMIN;
    QUOTA_SETS_DELETE = "os-quota-sets:delete", ADMIN;
    QUOTA_CLASS_SETS_SHOW = "os-quota-class-sets:show", ADMIN;
    QUOTA_CLASS_SETS_UPDATE = "os-quota-class-sets:update", ADMIN;
    AGGREGATES_INDEX = "os-aggregates:index", ADMIN;
    AGGREGATES_SHOW = "os-aggregates:show", ADMIN;
    AGGREGATES_CREATE = "os-aggregates:create", ADMIN;
    AGGREGATES_UPDATE = "os-aggregates:update", ADMIN;
    AGGREGATES_DELETE = "os-aggregates:delete", ADMIN;
    AGGREGATES_ACTION = "os-aggregates:action", ADMIN;
    AVAILABILITY_ZONE_LIST = "os-availability-zone:list", ANYBODY;
    AVAILABILITY_ZONE_DETAIL = "os-availability-zone:detail", ADMIN;
    HYPERVISORS_LIST = "os-hypervisors:list", ADMIN;
    HYPERVISORS_LIST_DETAIL = "os-hypervisors:list-detail", ADMIN;
    HYPERVISORS_STATISTICS = "os-hypervisors:statistics", ADMIN;
    HYPERVISORS_SHOW = "os-hypervisors:show", ADMIN;
    HYPERVISORS_SEARCH = "os-hypervisors:search", ADMIN;
    HYPERVISORS_SERVERS = "os-hypervisors:servers", ADMIN;
    SERVICES_LIST = "os-services:list", ADMIN;
    SERVICES_UPDATE = "os-services:update", ADMIN;
    SERVICES_DELETE = "os-services:delete", ADMIN;
    SERVER_GROUPS = "os-server-groups", ANYBODY;
    SIMPLE_TENANT_USAGE_LIST = "os-simple-tenant-usage:list", ADMIN;
    SIMPLE_TENANT_USAGE_SHOW = "os-simple-tenant-usage:show", OWNER;
    CONSOLE_AUTH_TOKENS = "os-console-auth-tokens", ADMIN;
    HYPERVISORS_UPTIME = "os-hypervisors:uptime", ADMIN;
    SERVER_EXTERNAL_EVENTS = "os-server-external-events:create", &[Admin, Service];
    // The service behind a proxy checks its own rule, too.
    PROXIES = "proxies", ANYBODY;
    SERVERS = "servers", ANYBODY;
    SERVERS_CREATE = "servers:create", ANYBODY;
    SERVERS_ACTION = "servers:action", ANYBODY;
    MIGRATIONS_INDEX = "os-migrations:index", ADMIN;
    SERVERS_MIGRATIONS_INDEX = "servers:migrations:index", ADMIN;
    SERVERS_MIGRATIONS_SHOW = "servers:migrations:show", ADMIN;
    SERVERS_MIGRATIONS_FORCE_COMPLETE = "servers:migrations:force_complete", ADMIN;
    SERVERS_MIGRATIONS_DELETE = "servers:migrations:delete", ADMIN;
    VOLUMES_ATTACHMENTS_SWAP = "os-volumes-attachments:swap", ADMIN;
    SERVER_DIAGNOSTICS = "os-server-diagnostics", ADMIN;
    // Changes of servers, which their handlers name. The target is the server's project.
    SERVERS_START = "servers:start", OWNER;
    SERVERS_STOP = "servers:stop", OWNER;
    SERVERS_REBOOT = "servers:reboot", OWNER;
    SERVERS_REBUILD = "servers:rebuild", OWNER;
    SERVERS_RESIZE = "servers:resize", OWNER;
    SERVERS_CONFIRM_RESIZE = "servers:confirm_resize", OWNER;
    SERVERS_REVERT_RESIZE = "servers:revert_resize", OWNER;
    SERVERS_CREATE_IMAGE = "servers:create_image", OWNER;
    SERVERS_TRIGGER_CRASH_DUMP = "servers:trigger_crash_dump", OWNER;
    CREATE_BACKUP = "os-create-backup", OWNER;
    ADMIN_PASSWORD = "os-admin-password", OWNER;
    PAUSE_SERVER_PAUSE = "os-pause-server:pause", OWNER;
    PAUSE_SERVER_UNPAUSE = "os-pause-server:unpause", OWNER;
    SUSPEND_SERVER_SUSPEND = "os-suspend-server:suspend", OWNER;
    SUSPEND_SERVER_RESUME = "os-suspend-server:resume", OWNER;
    LOCK_SERVER_LOCK = "os-lock-server:lock", OWNER;
    LOCK_SERVER_UNLOCK = "os-lock-server:unlock", OWNER;
    MIGRATE_SERVER_MIGRATE = "os-migrate-server:migrate", ADMIN;
    MIGRATE_SERVER_MIGRATE_LIVE = "os-migrate-server:migrate_live", ADMIN;
    EVACUATE = "os-evacuate", ADMIN;
    RESCUE = "os-rescue", OWNER;
    SECURITY_GROUPS_ADD = "os-security-groups:add", OWNER;
    SECURITY_GROUPS_REMOVE = "os-security-groups:remove", OWNER;
    FLOATING_IPS_ADD = "os-floating-ips:add", OWNER;
    FLOATING_IPS_REMOVE = "os-floating-ips:remove", OWNER;
    MULTINIC_ADD = "os-multinic:add", OWNER;
    MULTINIC_REMOVE = "os-multinic:remove", OWNER;
    DEFERRED_DELETE_FORCE = "os-deferred-delete:force", OWNER;
    DEFERRED_DELETE_RESTORE = "os-deferred-delete:restore", OWNER;
    UNRESCUE = "os-unrescue", OWNER;
    SHELVE_SHELVE = "os-shelve:shelve", OWNER;
    SHELVE_UNSHELVE = "os-shelve:unshelve", OWNER;
    SHELVE_SHELVE_OFFLOAD = "os-shelve:shelve_offload", ADMIN;
    ADMIN_ACTIONS_RESET_STATE = "os-admin-actions:reset_state", ADMIN;
    CONSOLE_OUTPUT = "os-console-output", OWNER;
    REMOTE_CONSOLES = "os-remote-consoles", OWNER;
    SERVERS_UPDATE = "servers:update", OWNER;
    SERVERS_DELETE = "servers:delete", OWNER;
    SERVER_METADATA_UPDATE = "server-metadata:update", OWNER;
    SERVER_TAGS_UPDATE = "os-server-tags:update", OWNER;
    SERVER_PASSWORD_CLEAR = "os-server-password:clear", OWNER;
    VOLUMES_ATTACHMENTS_CREATE = "os-volumes-attachments:create", OWNER;
    VOLUMES_ATTACHMENTS_UPDATE = "os-volumes-attachments:update", OWNER;
    VOLUMES_ATTACHMENTS_DELETE = "os-volumes-attachments:delete", OWNER;
    ATTACH_INTERFACES_CREATE = "os-attach-interfaces:create", OWNER;
    ATTACH_INTERFACES_DELETE = "os-attach-interfaces:delete", OWNER;
    SNAPSHOTS_CREATE = "servers:snapshots:create", OWNER;
    SNAPSHOTS_DELETE = "servers:snapshots:delete", OWNER;
    SNAPSHOTS_ROLLBACK = "servers:snapshots:rollback", OWNER;
    SERVERS_CHANGE_CD = "servers:change_cd", OWNER;
    SERVERS_CLONE = "servers:clone", OWNER;
    // Others that handlers name.
    SERVER_GROUPS_DELETE = "os-server-groups:delete", OWNER;
    SERVER_GROUPS_ALL_PROJECTS = "os-server-groups:index:all_projects", ADMIN;
    KEYPAIRS_OF_USER = "os-keypairs", &[Admin, Owner];
    LIMITS_OTHER_PROJECT = "limits:other_project", ADMIN;
    UNLOCK_OVERRIDE = "os-lock-server:unlock:unlock_override", ADMIN;
    UNSHELVE_TO_HOST = "os-shelve:unshelve_to_host", ADMIN;
    FORCED_HOST = "servers:create:forced_host", ADMIN;
    REQUESTED_DESTINATION = "servers:create:requested_destination", ADMIN;
    ZERO_DISK_FLAVOR = "servers:create:zero_disk_flavor", ADMIN;
    ALL_TENANTS = "servers:detail:get_all_tenants", ADMIN;
    ALLOW_ALL_FILTERS = "servers:allow_all_filters", ADMIN;
    EXTENDED_SERVER_ATTRIBUTES = "os-extended-server-attributes", ADMIN;
    INSTANCE_ACTIONS_EVENTS = "os-instance-actions:events", ADMIN;
}

#[cfg(test)]
mod tests {
    use crate::routes::ROUTES;
    use cloud_state::service::May;

    #[test]
    fn only_versions_and_agents_need_no_token() {
        let open = ROUTES.iter().filter(|r| matches!(r.entry.may, May::Everybody)).map(|r| r.path);
        let mut open: Vec<&str> = open.collect();
        open.dedup();

        // (Agents prove themselves in their handlers.)
        let agents = [
            "/agents/{host}/state",
            "/agents/{host}/sync",
            "/agents/{host}/told",
            "/agents/{host}/questions",
            "/agents/{host}/load",
            "/agents/{host}/ceph-addresses",
            "/agents/{host}/password",
            "/agents/{host}/tpm",
            "/agents/{host}/uefi",
            "/agents/{host}/ca-proof",
            "/agents/{host}/console-certificate",
        ];
        assert_eq!(open, [&["/", "/v2", "/v2.1"][..], &agents].concat());
    }
}
