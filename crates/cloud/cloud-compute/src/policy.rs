//! The rules of compute: who may do what, as in Zed.
//!
//! `common::find` checks a server's owner: another project's is not there (404). So most rules only say who
//! may ask at all.

use cloud_state::Ctx;
use cloud_state::rights::Grant::{self, Admin, InProject, Token};
use cloud_state::rights::{Rule, Target};
use http_core::Fault;

const ADMIN: &[Grant] = &[Admin];
const ANY: &[Grant] = &[Token];
const OWN: &[Grant] = &[Admin, InProject];

/// Checks a rule that depends on the request's body, so that no route can name it.
pub fn enforce(ctx: &Ctx<'_>, (name, grants): Rule, target: &Target) -> Result<(), Fault> {
    if grants.iter().any(|grant| grant.allows(ctx.caller(), target)) {
        return Ok(());
    }
    Err(Fault::forbidden(format!("Policy doesn't allow os_compute_api:{name} to be performed.")))
}

/// Declares each rule as a constant, and [`RULES`] with all of them.
macro_rules! rules {
    ($($constant:ident = $name:literal, $grants:expr;)*) => {
        $(pub const $constant: Rule = ($name, $grants);)*
        pub const RULES: &[Rule] = &[$($constant),*];
    };
}

rules! {
    AGENTS_CREATE = "agents:create", ADMIN;
    FORMAT_LEVEL_SHOW = "format-level:show", ADMIN;
    FORMAT_LEVEL_FINALIZE = "format-level:finalize", ADMIN;
    METRICS_SHOW = "metrics:show", ADMIN;
    OPERATOR_BACKUP = "operator:backup", ADMIN;
    OPERATOR_RESTORE = "operator:restore", ADMIN;
    OPERATOR_SHOW = "operator:show", ADMIN;
    OPERATOR_CHANGE_CLUSTER = "operator:change-cluster", ADMIN;
    OPERATOR_REMOVE_MEMBER = "operator:remove-member", ADMIN;
    BACKUP_RIGHTS = "backup-rights", ANY;
    HOSTS_DRAIN = "hosts:drain", ADMIN;
    TLS_SHOW = "tls:show", ADMIN;
    TLS_UPDATE = "tls:update", ADMIN;
    EXTENSIONS = "extensions", ANY;
    FLAVORS = "flavors", ANY;
    FLAVOR_MANAGE_CREATE = "os-flavor-manage:create", ADMIN;
    FLAVOR_MANAGE_UPDATE = "os-flavor-manage:update", ADMIN;
    FLAVOR_MANAGE_DELETE = "os-flavor-manage:delete", ADMIN;
    FLAVOR_ACCESS = "os-flavor-access", ANY;
    FLAVOR_ACCESS_CHANGE = "os-flavor-access:change", ADMIN;
    FLAVOR_EXTRA_SPECS_INDEX = "os-flavor-extra-specs:index", ANY;
    FLAVOR_EXTRA_SPECS_SHOW = "os-flavor-extra-specs:show", ANY;
    FLAVOR_EXTRA_SPECS_CREATE = "os-flavor-extra-specs:create", ADMIN;
    FLAVOR_EXTRA_SPECS_UPDATE = "os-flavor-extra-specs:update", ADMIN;
    FLAVOR_EXTRA_SPECS_DELETE = "os-flavor-extra-specs:delete", ADMIN;
    KEYPAIRS = "os-keypairs", ANY;
    LIMITS = "limits", ANY;
    QUOTA_SETS_SHOW = "os-quota-sets:show", ANY;
    QUOTA_SETS_DEFAULTS = "os-quota-sets:defaults", ANY;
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
    AVAILABILITY_ZONE_LIST = "os-availability-zone:list", ANY;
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
    SERVER_GROUPS = "os-server-groups", ANY;
    SIMPLE_TENANT_USAGE_LIST = "os-simple-tenant-usage:list", ADMIN;
    SIMPLE_TENANT_USAGE_SHOW = "os-simple-tenant-usage:show", ANY;
    CONSOLE_AUTH_TOKENS = "os-console-auth-tokens", ADMIN;
    HYPERVISORS_UPTIME = "os-hypervisors:uptime", ADMIN;
    SERVER_EXTERNAL_EVENTS = "os-server-external-events:create", &[Admin, Grant::Service];
    // The service behind a proxy checks its own rule, too.
    PROXIES = "proxies", ANY;
    SERVERS = "servers", ANY;
    SERVERS_CREATE = "servers:create", ANY;
    SERVERS_ACTION = "servers:action", ANY;
    SNAPSHOTS_CREATE = "servers:snapshots:create", ANY;
    SNAPSHOTS_DELETE = "servers:snapshots:delete", ANY;
    SNAPSHOTS_ROLLBACK = "servers:snapshots:rollback", ANY;
    MIGRATIONS_INDEX = "os-migrations:index", ADMIN;
    SERVERS_MIGRATIONS_INDEX = "servers:migrations:index", ADMIN;
    SERVERS_MIGRATIONS_SHOW = "servers:migrations:show", ADMIN;
    SERVERS_MIGRATIONS_FORCE_COMPLETE = "servers:migrations:force_complete", ADMIN;
    SERVERS_MIGRATIONS_DELETE = "servers:migrations:delete", ADMIN;
    VOLUMES_ATTACHMENTS_SWAP = "os-volumes-attachments:swap", ADMIN;
    SERVER_DIAGNOSTICS = "os-server-diagnostics", ADMIN;
    // Actions of servers (`actions.rs`). The target is the server's project.
    SERVERS_START = "servers:start", OWN;
    SERVERS_STOP = "servers:stop", OWN;
    SERVERS_REBOOT = "servers:reboot", OWN;
    SERVERS_REBUILD = "servers:rebuild", OWN;
    SERVERS_RESIZE = "servers:resize", OWN;
    SERVERS_CONFIRM_RESIZE = "servers:confirm_resize", OWN;
    SERVERS_REVERT_RESIZE = "servers:revert_resize", OWN;
    SERVERS_CREATE_IMAGE = "servers:create_image", OWN;
    SERVERS_TRIGGER_CRASH_DUMP = "servers:trigger_crash_dump", OWN;
    CREATE_BACKUP = "os-create-backup", OWN;
    ADMIN_PASSWORD = "os-admin-password", OWN;
    PAUSE_SERVER_PAUSE = "os-pause-server:pause", OWN;
    PAUSE_SERVER_UNPAUSE = "os-pause-server:unpause", OWN;
    SUSPEND_SERVER_SUSPEND = "os-suspend-server:suspend", OWN;
    SUSPEND_SERVER_RESUME = "os-suspend-server:resume", OWN;
    LOCK_SERVER_LOCK = "os-lock-server:lock", OWN;
    LOCK_SERVER_UNLOCK = "os-lock-server:unlock", OWN;
    MIGRATE_SERVER_MIGRATE = "os-migrate-server:migrate", ADMIN;
    MIGRATE_SERVER_MIGRATE_LIVE = "os-migrate-server:migrate_live", ADMIN;
    EVACUATE = "os-evacuate", ADMIN;
    RESCUE = "os-rescue", OWN;
    SECURITY_GROUPS_ADD = "os-security-groups:add", OWN;
    SECURITY_GROUPS_REMOVE = "os-security-groups:remove", OWN;
    FLOATING_IPS_ADD = "os-floating-ips:add", OWN;
    FLOATING_IPS_REMOVE = "os-floating-ips:remove", OWN;
    MULTINIC_ADD = "os-multinic:add", OWN;
    MULTINIC_REMOVE = "os-multinic:remove", OWN;
    DEFERRED_DELETE_FORCE = "os-deferred-delete:force", OWN;
    DEFERRED_DELETE_RESTORE = "os-deferred-delete:restore", OWN;
    UNRESCUE = "os-unrescue", OWN;
    SHELVE_SHELVE = "os-shelve:shelve", OWN;
    SHELVE_UNSHELVE = "os-shelve:unshelve", OWN;
    SHELVE_SHELVE_OFFLOAD = "os-shelve:shelve_offload", ADMIN;
    ADMIN_ACTIONS_RESET_STATE = "os-admin-actions:reset_state", ADMIN;
    CONSOLE_OUTPUT = "os-console-output", OWN;
    REMOTE_CONSOLES = "os-remote-consoles", OWN;
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::actions;
    use crate::routes::ROUTES;
    use cloud_state::service::May;
    use std::collections::BTreeSet;

    #[test]
    fn each_route_and_action_has_its_rule_and_each_rule_a_use() {
        let of_routes = ROUTES.iter().filter_map(|r| match r.entry.may {
            May::Rule(name, _) => Some(name),
            May::Everybody => None,
        });
        let used: BTreeSet<&str> =
            of_routes.chain(actions::rules()).chain([VOLUMES_ATTACHMENTS_SWAP.0]).collect();
        assert_eq!(RULES.iter().map(|(name, _)| *name).collect::<BTreeSet<_>>(), used);

        let open = ROUTES.iter().filter(|r| matches!(r.entry.may, May::Everybody)).map(|r| r.path);
        let mut open: Vec<&str> = open.collect();
        open.dedup();

        // (Agents prove themselves in their handlers.)
        let agents = [
            "/agents/{host}/state",
            "/agents/{host}/sync",
            "/agents/{host}/told",
            "/agents/{host}/questions",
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
