//! The rules of compute: who may do what, as in Zed.
//!
//! Whose a server is, `find` (`mod.rs`) looks: somebody else's is not there (404). So most rules only say who
//! may ask at all.

use cloud_state::rights::Grant::{self, Admin, InProject, Token};
use cloud_state::rights::Rule;

const ADMIN: &[Grant] = &[Admin];
const ANY: &[Grant] = &[Token];
const OWN: &[Grant] = &[Admin, InProject];

/// See the module's documentation.
pub const RULES: &[Rule] = &[
    ("agents:create", ADMIN),
    ("format-level:show", ADMIN),
    ("format-level:finalize", ADMIN),
    ("metrics:show", ADMIN),
    ("tls:show", ADMIN),
    ("tls:update", ADMIN),
    ("extensions", ANY),
    ("flavors", ANY),
    ("os-flavor-manage:create", ADMIN),
    ("os-flavor-manage:update", ADMIN),
    ("os-flavor-manage:delete", ADMIN),
    ("os-flavor-access", ANY),
    ("os-flavor-access:change", ADMIN),
    ("os-flavor-extra-specs:index", ANY),
    ("os-flavor-extra-specs:show", ANY),
    ("os-flavor-extra-specs:create", ADMIN),
    ("os-flavor-extra-specs:update", ADMIN),
    ("os-flavor-extra-specs:delete", ADMIN),
    ("os-keypairs", ANY),
    ("limits", ANY),
    ("os-quota-sets:show", ANY),
    ("os-quota-sets:defaults", ANY),
    ("os-quota-sets:update", ADMIN),
    ("os-quota-sets:delete", ADMIN),
    ("os-quota-class-sets:show", ADMIN),
    ("os-quota-class-sets:update", ADMIN),
    ("os-aggregates:index", ADMIN),
    ("os-aggregates:show", ADMIN),
    ("os-aggregates:create", ADMIN),
    ("os-aggregates:update", ADMIN),
    ("os-aggregates:delete", ADMIN),
    ("os-aggregates:action", ADMIN),
    ("os-availability-zone:list", ANY),
    ("os-availability-zone:detail", ADMIN),
    ("os-hypervisors:list", ADMIN),
    ("os-hypervisors:list-detail", ADMIN),
    ("os-hypervisors:statistics", ADMIN),
    ("os-hypervisors:show", ADMIN),
    ("os-hypervisors:search", ADMIN),
    ("os-hypervisors:servers", ADMIN),
    ("os-services:list", ADMIN),
    ("os-services:update", ADMIN),
    ("os-services:delete", ADMIN),
    ("os-server-groups", ANY),
    ("os-simple-tenant-usage:list", ADMIN),
    ("os-simple-tenant-usage:show", ANY),
    ("os-console-auth-tokens", ADMIN),
    ("servers", ANY),
    ("servers:create", ANY),
    ("servers:action", ANY),
    ("os-server-diagnostics", ADMIN),
    // Actions of servers (`actions.rs`). The target is the server's project.
    ("servers:start", OWN),
    ("servers:stop", OWN),
    ("servers:reboot", OWN),
    ("servers:rebuild", OWN),
    ("servers:resize", OWN),
    ("servers:confirm_resize", OWN),
    ("servers:revert_resize", OWN),
    ("servers:create_image", OWN),
    ("os-pause-server:pause", OWN),
    ("os-pause-server:unpause", OWN),
    ("os-suspend-server:suspend", OWN),
    ("os-suspend-server:resume", OWN),
    ("os-lock-server:lock", OWN),
    ("os-lock-server:unlock", OWN),
    ("os-migrate-server:migrate", ADMIN),
    ("os-rescue", OWN),
    ("os-security-groups:add", OWN),
    ("os-security-groups:remove", OWN),
    ("os-unrescue", OWN),
    ("os-shelve:shelve", OWN),
    ("os-shelve:unshelve", OWN),
    ("os-shelve:shelve_offload", ADMIN),
    ("os-admin-actions:reset_state", ADMIN),
    ("os-console-output", OWN),
    ("os-remote-consoles", OWN),
];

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
        let used: BTreeSet<&str> = of_routes.chain(actions::rules()).collect();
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
            "/agents/{host}/password",
            "/agents/{host}/ca-proof",
            "/agents/{host}/console-certificate",
        ];
        assert_eq!(open, [&["/", "/v2", "/v2.1"][..], &agents].concat());
    }
}
