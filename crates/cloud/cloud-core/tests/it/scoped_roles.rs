//! With scoped roles the `admin` of a project is its member, on every route of every service.

use crate::world::World;
use cloud_core::Options;
use cloud_core::fuzz::Scene;
use cloud_core::identity::SERVICE;
use serde_json::json;

fn scoped() -> Scene {
    let mut options = Options::default();
    options.roles.are_scoped = true;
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
    for (are_scoped, status) in [(false, 200), (true, 403)] {
        let mut options = Options::default();
        options.roles.are_scoped = are_scoped;
        let mut w = crate::world::World::with(1, options);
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
