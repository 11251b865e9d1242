//! The rules of the identity service, and whom they allow.

use cloud_identity::policy::EC2TOKENS_VALIDATE;
use cloud_identity::routes::ROUTES;
use cloud_state::identity::{Caller, Scope, Token};
use cloud_state::rights::Target;
use cloud_state::service::May;
use std::collections::{BTreeMap, BTreeSet};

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
        session_end: None,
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
    let target = Target { user: Some("u".into()), domains: vec!["d".into()], ..Target::project("p") };
    let mut table = String::from(
        "# The callers that each rule allows something (src/policy.rs). LOLIGO_RECORD=1 writes it anew.\n",
    );

    let of_routes = ROUTES.iter().filter_map(|route| match route.entry.may {
        May::Rule(rule, _) => Some(rule),
        May::Everybody => None,
    });
    let rules: BTreeMap<_, _> = of_routes.chain([EC2TOKENS_VALIDATE]).map(|rule| (rule.name, rule)).collect();
    for (name, rule) in rules {
        let callers = callers();
        let who = callers.iter().filter(|(_, c)| rule.admits(c, &target));
        let who: Vec<&str> = who.map(|(name, _)| *name).collect();
        table.push_str(&format!("{name}: {}\n", who.join(" ")));
    }

    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../cloud-identity/tests/golden/policy.txt");
    if std::env::var_os("LOLIGO_RECORD").is_some() {
        std::fs::write(path, &table).unwrap();
    }
    assert_eq!(std::fs::read_to_string(path).unwrap(), table);
}

#[test]
fn only_versions_and_logins_need_no_token() {
    let open: Vec<&str> =
        ROUTES.iter().filter(|r| matches!(r.entry.may, May::Everybody)).map(|r| r.path).collect();
    let (sign_on, open): (Vec<_>, Vec<_>) = open.into_iter().partition(|path| path.contains("FEDERATION"));
    assert_eq!(open, ["/", "/v3", "/v3/auth/tokens", "/v3/users/{user_id}/password", "/v3/ec2tokens"]);
    assert_eq!(sign_on.len(), 4);
}
