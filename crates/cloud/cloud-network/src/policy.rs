//! The rules of the network service. A list shows what its caller owns, or may share (`visibility`).

use cloud_state::Ctx;
use cloud_state::rights::Grant::{self, Admin, InProject, SystemReader, Token};
use cloud_state::rights::{self, Rule, Target};

const ADMIN: &[Grant] = &[Admin];
const READER: &[Grant] = &[Admin, SystemReader];
const OWNER: &[Grant] = &[Admin, InProject];
const ANYBODY: &[Grant] = &[Token];

pub const RULES: &[Rule] = &[
    ("get_resources", ANYBODY),
    ("get_extension", ANYBODY),
    ("get_agents", ANYBODY),
    ("get_agent", READER),
    ("get_availability_zone", ANYBODY),
    ("get_service_provider", ANYBODY),
    ("get_network_ip_availabilities", ANYBODY),
    ("get_network_ip_availability", READER),
    ("get_port_binding", ADMIN),
    ("get_network", ANYBODY),
    ("create_network", OWNER),
    ("update_network", OWNER),
    ("delete_network", OWNER),
    ("get_subnet", ANYBODY),
    ("create_subnet", OWNER),
    ("update_subnet", OWNER),
    ("delete_subnet", OWNER),
    ("get_subnetpool", ANYBODY),
    ("create_subnetpool", OWNER),
    ("update_subnetpool", OWNER),
    ("delete_subnetpool", OWNER),
    ("get_address_scope", ANYBODY),
    ("create_address_scope", OWNER),
    ("update_address_scope", OWNER),
    ("delete_address_scope", OWNER),
    ("get_port", ANYBODY),
    ("create_port", OWNER),
    ("update_port", OWNER),
    ("delete_port", OWNER),
    ("get_security_group", ANYBODY),
    ("create_security_group", OWNER),
    ("update_security_group", OWNER),
    ("delete_security_group", OWNER),
    ("get_security_group_rule", ANYBODY),
    ("create_security_group_rule", OWNER),
    ("delete_security_group_rule", OWNER),
    ("get_router", ANYBODY),
    ("create_router", OWNER),
    ("update_router", OWNER),
    ("delete_router", OWNER),
    ("get_floatingip", ANYBODY),
    ("create_floatingip", OWNER),
    ("update_floatingip", OWNER),
    ("delete_floatingip", OWNER),
    ("add_router_interface", OWNER),
    ("remove_router_interface", OWNER),
    ("add_extraroutes", OWNER),
    ("remove_extraroutes", OWNER),
    ("get_quotas", READER),
    ("get_quota", &[Admin, SystemReader, InProject]),
    ("update_quota", ADMIN),
    ("delete_quota", ADMIN),
    ("get_tags", ANYBODY),
    ("update_tags", OWNER),
    ("delete_tags", OWNER),
    ("get_rbac_policy", ANYBODY),
    ("create_rbac_policy", OWNER),
    ("update_rbac_policy", OWNER),
    ("delete_rbac_policy", OWNER),
    ("get_policy", ANYBODY),
    ("create_policy", ADMIN),
    ("update_policy", ADMIN),
    ("delete_policy", ADMIN),
    ("get_policy_bandwidth_limit_rule", ANYBODY),
    ("create_policy_bandwidth_limit_rule", ADMIN),
    ("update_policy_bandwidth_limit_rule", ADMIN),
    ("delete_policy_bandwidth_limit_rule", ADMIN),
    ("get_rule_type", ANYBODY),
    ("get_floatingip_port_forwarding", ANYBODY),
    ("create_floatingip_port_forwarding", OWNER),
    ("update_floatingip_port_forwarding", OWNER),
    ("delete_floatingip_port_forwarding", OWNER),
    ("get_trunk", ANYBODY),
    ("create_trunk", OWNER),
    ("update_trunk", OWNER),
    ("delete_trunk", OWNER),
    ("get_subports", ANYBODY),
    ("add_subports", OWNER),
    ("remove_subports", OWNER),
    ("get_network_segment_range", READER),
    ("create_network_segment_range", ADMIN),
    ("update_network_segment_range", ADMIN),
    ("delete_network_segment_range", ADMIN),
    ("get_default_security_group_rule", ANYBODY),
    ("create_default_security_group_rule", ADMIN),
    ("delete_default_security_group_rule", ADMIN),
    ("get_auto_allocated_topology", OWNER),
    ("delete_auto_allocated_topology", OWNER),
];

/// True if the caller passes a rule that is about no project.
pub fn allows(ctx: &Ctx<'_>, rule: &str) -> bool {
    rights::allows(RULES, rule, ctx.caller(), &Target::default())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::routes::ROUTES;
    use cloud_state::service::{May, Run};
    use std::collections::BTreeSet;

    #[test]
    fn each_route_has_its_rule_and_nobody_changes_what_is_not_his() {
        let mut named = BTreeSet::new();
        for route in ROUTES {
            let May::Rule(name, _) = route.entry.may else {
                assert_eq!(route.path, "/");
                continue;
            };
            named.insert(name);
            let cases =
                RULES.iter().find(|(n, _)| *n == name).unwrap_or_else(|| panic!("{name} has no rule")).1;
            let is_change = matches!(route.entry.run, Run::Change(_));
            assert!(!is_change || !cases.contains(&Token), "{name}");
        }

        assert_eq!(RULES.iter().map(|(name, _)| *name).collect::<BTreeSet<_>>(), named);
    }
}
