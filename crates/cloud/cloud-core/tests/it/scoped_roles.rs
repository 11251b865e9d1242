//! With scoped roles the `admin` of a project is its member, on every route of every service.

use crate::world::World;
use cloud_core::fuzz::Scene;
use cloud_core::identity::SERVICE;
use cloud_core::{Cloud, Options};
use http_core::Method::{Delete, Get, Post, Put};
use replica::Machine;
use serde_json::{Value, json};

fn scoped() -> Scene {
    let mut options = Options::default();
    options.roles.are_scoped = Some(true);
    Scene::default().with_options(options)
}

/// Identity's routes, about the other project and its user.
fn of_identity() -> impl Iterator<Item = String> {
    let routes = SERVICE.routes.iter().filter(|route| route.path != "/v3/auth/tokens");
    routes.map(|route| {
        let names =
            [("project", "^project"), ("user", "^user"), ("domain", "default"), ("role", "$role-admin")];
        let path = names
            .iter()
            .fold(route.path.to_owned(), |path, (kind, id)| path.replace(&format!("{{{kind}_id}}"), id));
        format!("{} /identity{path}", route.method.name())
    })
}

/// Every eleventh request is tried; `LOLIGO_LONG=1` tries all.
#[test]
#[ignore = "slow: CI runs it"]
fn a_projects_admin_gets_what_a_member_gets() {
    // The scene leads administrators to the agents' routes with an agent's secret.
    let own: Vec<String> = crate::routes::all().into_iter().filter(|l| !l.contains("/agents/")).collect();
    let names = Scene::default().names;
    let foreign = own.iter().filter(|line| line.contains("/$")).map(|line| {
        let others = names.keys().filter_map(|name| name.strip_prefix('^')).filter(|name| *name != "project");
        others.fold(line.clone(), |line, name| line.replace(&format!("/${name}"), &format!("/^{name}")))
    });

    let mut refused = 0;
    let step = testkit::stride(11);
    for line in own.iter().cloned().chain(foreign).chain(of_identity()).step_by(step) {
        let [admin, member] = ["admin", "member"].map(|user| scoped().call(user, &line).status);
        // Key pairs and a user's own quota belong to the user who made them.
        assert!(admin == member || admin >= 400 && member < 400, "{line}: {admin}, not {member}");
        refused += usize::from(admin == 403);
    }

    assert!(refused * step > 100, "{refused}");
}

#[test]
fn its_lists_show_no_other_project() {
    let mut scene = scoped();
    let foreign = scene.names["^project"].clone();
    for line in crate::routes::all().iter().filter(|l| l.starts_with("GET") && !l.contains("/agents/")) {
        let line = format!("{}?all_tenants=1&all_projects=1", line.split('?').next().unwrap());
        assert!(!scene.call("admin", &line).value().to_string().contains(&foreign), "{line}");
    }
}

#[test]
fn the_administrators_project_and_the_system_rule_the_cloud() {
    let mut scene = scoped();
    let calls =
        ["GET /identity/v3/users", "GET /compute/v2.1/os-hypervisors", "GET /image/v2/images/^images"];
    assert_eq!(calls.map(|line| scene.call("admin", line).status), [403, 403, 404]);
    assert_eq!(scene.call("admin", "DELETE /image/v2/images/$queued").status, 204);
    scene.login("admin", "admin");
    assert_eq!(calls.map(|line| scene.call("admin", line).status), [200; 3]);

    let identity = json!({"methods": ["token"], "token": {"id": scene.names["admin"]}});
    let login = json!({"auth": {"identity": identity, "scope": {"system": {"all": true}}}});
    let answer = scene.call("nobody", &format!("POST /identity/v3/auth/tokens {login}"));
    scene.names.insert("admin".into(), answer.header("x-subject-token").unwrap().into());
    assert_eq!(calls.map(|line| scene.call("admin", line).status), [200; 3]);
}

#[test]
fn a_role_without_meaning_opens_nothing() {
    for (are_scoped, status) in [(None, 200), (Some(false), 200), (Some(true), 403)] {
        let mut options = Options::default();
        options.roles.are_scoped = are_scoped;
        let mut w = World::strict(options);
        w.post("/v3/roles", json!({"role": {"name": "other"}}));
        w.user("u", "other");
        let token = w.token("u", "pw", Some("u"));
        assert_eq!(w.call(&token, http_core::Method::Get, "/image/v2/images", json!(null)).status, status);
    }
}

#[test]
fn an_implied_role_is_not_renamed_to_admin() {
    let mut w = World::new(1);
    let admin = w.admin.clone();
    let [prior, implied] = ["lead", "helper"].map(|name| {
        let role = w.post("/v3/roles", json!({"role": {"name": name, "domain_id": "default"}}));
        role["role"]["id"].as_str().unwrap().to_owned()
    });
    w.put(&format!("/v3/roles/{prior}/implies/{implied}"));

    let rename = json!({"role": {"name": "admin"}});
    let answer = w.call(&admin, http_core::Method::Patch, &format!("/v3/roles/{implied}"), rename);
    assert_eq!(answer.status, 403);
}

fn options_with(are_scoped: Option<bool>) -> Options {
    let mut options = Options::default();
    options.roles.are_scoped = are_scoped;
    options
}

fn is_administrator(w: &mut World, token: &str) -> bool {
    match w.call(token, Get, "/v3/roles", Value::Null).status {
        200 => true,
        403 => false,
        status => panic!("{status}"),
    }
}

fn is_warned(w: &mut World) -> bool {
    let health = w.ok(&w.admin.clone(), Get, "/compute/operator/health", Value::Null);
    health.to_string().contains("CLOUD_ADMIN_UNSCOPED")
}

#[test]
fn a_new_cloud_confines_admin_and_an_upgraded_one_warns() {
    for (is_new, option, rules, warns) in [
        (true, None, false, false),
        (true, Some(false), true, false),
        (false, None, true, true),
        (false, Some(false), true, false),
        (false, Some(true), false, false),
    ] {
        let options = options_with(option);
        let w = &mut if is_new { World::strict(options) } else { World::with(1, options) };
        assert!(!is_warned(w), "nobody else has the role yet");

        w.user("boss", "admin");
        let boss = w.token("boss", "pw", Some("boss"));
        assert_eq!(is_administrator(w, &boss), rules, "{is_new} {option:?}");
        assert_eq!(is_warned(w), warns, "{is_new} {option:?}");
        w.ok(&boss, Get, "/image/v2/images", Value::Null);
    }
}

/// A new user with this role on the system, and its token for that.
fn system_token(w: &mut World, role: &str) -> String {
    let name = format!("system-{role}");
    let (user, _) = w.user(&name, "reader");
    let role = w.role(role);
    w.put(&format!("/v3/system/users/{user}/roles/{role}"));

    let answer = w.login(World::password(&name, "pw"), json!({"system": {"all": true}}));
    answer.header("x-subject-token").unwrap().to_owned()
}

/// Clouds, each with true if it has Zed's rules where releases up to 0.5 allowed more.
fn new_and_upgraded_clouds() -> [(World, bool); 4] {
    [
        (World::strict(options_with(None)), true),
        (World::strict(options_with(Some(false))), false),
        (World::with(1, options_with(None)), false),
        (World::with(1, options_with(Some(true))), false),
    ]
}

#[test]
fn the_systems_reader_sees_network_agents_only_in_an_upgraded_cloud() {
    for (mut w, is_strict) in new_and_upgraded_clouds() {
        let host = json!({"address": "192.0.2.1", "vcpus": 1, "memory_mib": 1024, "disk_gib": 1,
            "hypervisor": "QEMU", "version": 1});
        let made = w.post("/compute/agents", json!({"agent": {"host": "node"}}));
        let secret = made["agent"]["secret"].as_str().unwrap();
        let level = Cloud::NEWEST_LEVEL.to_string();
        let headers = [("x-auth-token", secret), (levels::HEADER, level.as_str())];
        let report = w.request(Post, "/compute/agents/node/told", &headers, &json!({"host": host}));
        assert_eq!(w.send(0, report).unwrap().status, 204);

        let admin = w.admin.clone();
        let reader = system_token(&mut w, "reader");
        for (token, count) in [(admin, 1), (reader, usize::from(!is_strict))] {
            let agents = w.ok(&token, Get, "/network/v2.0/agents", Value::Null);
            assert_eq!(agents["agents"].as_array().unwrap().len(), count, "{is_strict}");
        }
    }
}

#[test]
fn a_new_cloud_shares_a_subnet_pool_only_after_its_address_scope() {
    for (mut w, is_strict) in new_and_upgraded_clouds() {
        let scope = w.post("/network/v2.0/address-scopes", json!({"address_scope": {"ip_version": 4}}));
        let scope = &scope["address_scope"]["id"];
        let pool = json!({"subnetpool": {"prefixes": ["10.0.0.0/16"], "address_scope_id": scope}});
        let pool = w.post("/network/v2.0/subnetpools", pool);

        let mut share = |object_type: &str, id: &Value, target: &str| {
            let policy = json!({"rbac_policy": {
                "object_type": object_type, "object_id": id, "action": "access_as_shared", "target_tenant": target,
            }});
            w.call(&w.admin.clone(), Post, "/network/v2.0/rbac-policies", policy).status
        };
        assert_eq!(share("subnetpool", &pool["subnetpool"]["id"], "one"), if is_strict { 400 } else { 201 });
        assert_eq!(share("address_scope", scope, "other"), 201);
        assert_eq!(share("subnetpool", &pool["subnetpool"]["id"], "other"), 201);
    }
}

#[test]
fn a_new_cloud_has_barbicans_rule_for_quotas() {
    for (mut w, is_strict) in new_and_upgraded_clouds() {
        w.post("/v3/roles", json!({"role": {"name": "key-manager:service-admin"}}));
        let (keeper, project) = w.user("keeper", "member");
        let member = w.token("keeper", "pw", Some("keeper"));
        let quotas = format!("/key-manager/v1/project-quotas/{project}");
        let requests = [
            (Put, quotas.as_str(), json!({"project_quotas": {"secrets": 3}})),
            (Get, quotas.as_str(), Value::Null),
            (Get, "/key-manager/v1/project-quotas", Value::Null),
            (Delete, quotas.as_str(), Value::Null),
        ];
        let check = |w: &mut World, token: &str, is_allowed: bool| {
            let statuses =
                requests.clone().map(|(method, path, body)| w.call(token, method, path, body).status);
            assert_eq!(statuses, if is_allowed { [204, 200, 200, 204] } else { [403; 4] }, "{is_strict}");
        };

        let admin = w.admin.clone();
        let system_admin = system_token(&mut w, "admin");
        check(&mut w, &admin, !is_strict);
        check(&mut w, &system_admin, true);
        check(&mut w, &member, false);

        let role = w.role("key-manager:service-admin");
        w.put(&format!("/v3/projects/{project}/users/{keeper}/roles/{role}"));
        check(&mut w, &member, true);
    }
}

#[test]
fn a_project_named_admin_in_another_domain_rules_nothing() {
    let w = &mut World::strict(Options::default());
    let (user, _) = w.user("boss", "admin");
    let domain = w.post("/v3/domains", json!({"domain": {"name": "other"}}))["domain"]["id"].take();
    let project = w.post("/v3/projects", json!({"project": {"name": "admin", "domain_id": domain}}));
    let project = project["project"]["id"].as_str().unwrap();
    let role = w.role("admin");
    w.put(&format!("/v3/projects/{project}/users/{user}/roles/{role}"));

    let answer = w.login(World::password("boss", "pw"), json!({"project": {"id": project}}));
    assert_eq!(answer.value()["token"]["is_admin_project"], false);
    assert!(!is_administrator(w, answer.header("x-subject-token").unwrap()));
}

#[test]
fn a_domains_admin_rules_only_with_the_same_role_for_the_system() {
    let w = &mut World::strict(Options::default());
    let (user, _) = w.user("heat", "admin");
    let role = w.role("admin");
    w.put(&format!("/v3/domains/default/users/{user}/roles/{role}"));

    let answer = w.login(World::password("heat", "pw"), json!({"domain": {"id": "default"}}));
    let of_domain = answer.header("x-subject-token").unwrap();
    assert!(!is_administrator(w, of_domain));

    w.put(&format!("/v3/system/users/{user}/roles/{role}"));
    assert!(is_administrator(w, of_domain));

    let of_project = w.token("heat", "pw", Some("heat"));
    assert!(!is_administrator(w, &of_project), "an application credential could give that token");
}
