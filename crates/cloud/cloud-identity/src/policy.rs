//! The rules of identity. A test walks them with every kind of caller, and compares with
//! `tests/golden/policy.txt`.

use cloud_state::rights::Grant::{
    self, Admin, DomainReader, InDomain, InProject, Owner, Service, SystemAdmin, SystemReader, Token,
};
use cloud_state::rights::Rule;

const ADMIN: &[Grant] = &[Admin];
const READER: &[Grant] = &[Admin, SystemReader];
const DOMAINS_READER: &[Grant] = &[Admin, SystemReader, DomainReader];

pub const RULES: &[Rule] = &[
    ("get_auth_catalog", &[Token]),
    ("get_auth_projects", &[Token]),
    ("get_auth_domains", &[Token]),
    ("get_auth_system", &[Token]),
    ("validate_token", &[Admin, SystemReader, Service, Owner]),
    ("revoke_token", &[Admin, Owner]),
    ("list_domains", READER),
    ("get_domain", &[Admin, SystemReader, InDomain]),
    ("create_domain", ADMIN),
    ("update_domain", ADMIN),
    ("delete_domain", ADMIN),
    ("list_projects", DOMAINS_READER),
    ("get_project", &[Admin, SystemReader, DomainReader, InProject]),
    ("list_user_projects", &[Admin, SystemReader, DomainReader, Owner]),
    ("create_project", ADMIN),
    ("update_project", ADMIN),
    ("delete_project", ADMIN),
    ("list_project_tags", &[Admin, SystemReader, DomainReader, InProject]),
    ("get_project_tag", &[Admin, SystemReader, DomainReader, InProject]),
    ("update_project_tags", ADMIN),
    ("create_project_tag", ADMIN),
    ("delete_project_tags", ADMIN),
    ("delete_project_tag", ADMIN),
    ("list_users", DOMAINS_READER),
    ("get_user", &[Admin, SystemReader, DomainReader, Owner]),
    ("create_user", ADMIN),
    ("update_user", ADMIN),
    ("delete_user", ADMIN),
    ("list_groups", DOMAINS_READER),
    ("get_group", DOMAINS_READER),
    ("list_groups_for_user", &[Admin, SystemReader, DomainReader, Owner]),
    ("create_group", ADMIN),
    ("update_group", ADMIN),
    ("delete_group", ADMIN),
    ("list_users_in_group", DOMAINS_READER),
    ("check_user_in_group", DOMAINS_READER),
    ("add_user_to_group", ADMIN),
    ("remove_user_from_group", ADMIN),
    ("list_roles", READER),
    ("get_role", READER),
    ("create_role", ADMIN),
    ("update_role", ADMIN),
    ("delete_role", ADMIN),
    ("list_role_inference_rules", READER),
    ("list_implied_roles", READER),
    ("get_implied_role", READER),
    ("create_implied_role", ADMIN),
    ("delete_implied_role", ADMIN),
    ("list_grants", DOMAINS_READER),
    ("check_grant", DOMAINS_READER),
    ("create_grant", ADMIN),
    ("revoke_grant", ADMIN),
    ("list_system_grants", READER),
    ("check_system_grant", READER),
    ("create_system_grant", ADMIN),
    ("revoke_system_grant", ADMIN),
    ("list_role_assignments", DOMAINS_READER),
    ("list_regions", &[Token]),
    ("get_region", &[Token]),
    ("create_region", ADMIN),
    ("update_region", ADMIN),
    ("delete_region", ADMIN),
    ("list_services", READER),
    ("get_service", READER),
    ("create_service", ADMIN),
    ("update_service", ADMIN),
    ("delete_service", ADMIN),
    ("list_endpoints", READER),
    ("get_endpoint", READER),
    ("create_endpoint", ADMIN),
    ("update_endpoint", ADMIN),
    ("delete_endpoint", ADMIN),
    ("list_application_credentials", &[Admin, SystemReader, Owner]),
    ("get_application_credential", &[Admin, SystemReader, Owner]),
    // (Nobody makes one for somebody else: it logs in as its owner.)
    ("create_application_credential", &[Owner]),
    ("delete_application_credential", &[Admin, Owner]),
    ("list_access_rules", &[SystemReader, Owner]),
    ("get_access_rule", &[SystemReader, Owner]),
    ("delete_access_rule", &[SystemAdmin, Owner]),
    ("use_trusts", &[Token]),
    ("use_credentials", &[Token]),
    ("use_ec2_keys", &[Admin, Owner]),
    // (Whoever has seen one signed URL must not learn more by it: CVE-2025-65073.)
    ("s3tokens_validate", &[Admin, Service]),
    ("list_limits", &[Token]),
    ("get_limit", &[Admin, SystemReader, Service, DomainReader, InProject]),
    ("modify_limits", ADMIN),
];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::routes::ROUTES;
    use cloud_state::identity::{Caller, Scope, Token};
    use cloud_state::rights::{Target, allows};
    use cloud_state::service::May;
    use std::collections::BTreeSet;

    fn caller(user: &str, scope: Scope, role: &str) -> Caller {
        let scope_domain = match &scope {
            Scope::Project(_) => Some("d".to_owned()),
            Scope::Domain(d) => Some(d.clone()),
            _ => None,
        };

        let token = Token {
            user: user.into(),
            scope,
            methods: Vec::new(),
            issued: 0,
            expires: 0,
            audit: Vec::new(),
            credential: None,
            trust: None,
        };

        let names: &[&str] = match role {
            "admin" => &["admin", "member", "reader"],
            "member" => &["member", "reader"],
            "" => &[],
            other => &[other],
        };
        let role_names: BTreeSet<String> = names.iter().map(|n| (*n).to_owned()).collect();
        Caller { token, roles: role_names.clone(), role_names, scope_domain }
    }

    /// Everybody, each asking about user `u` and project `p` in domain `d`.
    fn callers() -> Vec<(&'static str, Caller)> {
        let p = |id: &str| Scope::Project(id.into());
        let d = |id: &str| Scope::Domain(id.into());
        vec![
            ("project-admin", caller("x", p("q"), "admin")),
            ("system-admin", caller("x", Scope::System, "admin")),
            ("system-reader", caller("x", Scope::System, "reader")),
            ("domain-reader", caller("x", d("d"), "reader")),
            ("other-domain-reader", caller("x", d("e"), "reader")),
            ("member", caller("x", p("p"), "member")),
            ("other-member", caller("x", p("q"), "member")),
            ("service", caller("x", p("q"), "service")),
            ("himself", caller("u", Scope::None, "")),
            ("anybody", caller("x", Scope::None, "")),
        ]
    }

    #[test]
    fn each_rule_allows_those_that_the_table_says() {
        let target = Target { user: Some("u".into()), project: Some("p".into()), domains: vec!["d".into()] };
        let mut table = String::from(
            "# The callers that each rule allows something (src/policy.rs). LOLIGO_RECORD=1 writes it anew.\n",
        );

        for (rule, _) in RULES {
            let callers = callers();
            let who = callers.iter().filter(|(_, c)| allows(RULES, rule, c, &target));
            let who: Vec<&str> = who.map(|(name, _)| *name).collect();
            table.push_str(&format!("{rule}: {}\n", who.join(" ")));
        }

        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/golden/policy.txt");
        if std::env::var_os("LOLIGO_RECORD").is_some() {
            std::fs::write(path, &table).unwrap();
        }
        assert_eq!(std::fs::read_to_string(path).unwrap(), table);
    }

    #[test]
    fn each_route_has_its_rule_and_each_rule_a_route() {
        let named: BTreeSet<&str> = ROUTES
            .iter()
            .filter_map(|r| match r.entry.may {
                May::Rule(name, _) => Some(name),
                May::Everybody => None,
            })
            .collect();

        let rules: BTreeSet<&str> = RULES.iter().map(|(name, _)| *name).collect();
        assert_eq!(rules, named);

        let open: Vec<&str> =
            ROUTES.iter().filter(|r| matches!(r.entry.may, May::Everybody)).map(|r| r.path).collect();
        let (sign_on, open): (Vec<_>, Vec<_>) =
            open.into_iter().partition(|path| path.contains("FEDERATION"));
        assert_eq!(open, ["/", "/v3", "/v3/auth/tokens", "/v3/users/{user_id}/password"]);
        assert_eq!(sign_on.len(), 4);
    }
}
