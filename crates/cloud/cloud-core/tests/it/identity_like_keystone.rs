//! Answers of identity that the differential tester has shown at Keystone.

use crate::attacks::credential;
use crate::requests::{call, get, id_of};
use crate::world::World;
use cloud_core::Options;
use cloud_core::fuzz::Scene;
use http_core::Method::{Get, Post};
use serde_json::{Value, json};

fn role_names(w: &mut World, token: &str) -> Vec<String> {
    let headers = [("x-auth-token", token), ("x-subject-token", token)];
    let request = w.request(Get, "/v3/auth/tokens", &headers, &Value::Null);
    let shown = w.send(0, request).unwrap().value();

    let roles = shown["token"]["roles"].as_array().unwrap();
    let mut names: Vec<String> = roles.iter().map(|role| role["name"].as_str().unwrap().to_owned()).collect();
    names.sort();
    names
}

#[test]
fn an_application_credential_has_implied_roles_only_in_an_upgraded_cloud() {
    let clouds =
        [(World::strict(Options::default()), vec!["member"]), (World::new(1), vec!["member", "reader"])];
    for (mut w, expected) in clouds {
        let (user, _) = w.user("u", "member");
        let (_, token) = credential(&mut w, &user, "u", json!({"roles": [{"name": "member"}]}));

        assert_eq!(role_names(&mut w, &token), expected);
        w.ok(&token, Post, "/network/v2.0/networks", json!({"network": {}}));
    }
}

#[test]
fn an_application_credential_keeps_the_reader_that_makes_it_read_only() {
    let mut w = World::strict(Options::default());
    let auditor = id_of(&w.post("/v3/roles", json!({"role": {"name": "auditor"}}))["role"]);
    let reader = w.role("reader");
    w.put(&format!("/v3/roles/{auditor}/implies/{reader}"));

    let (user, _) = w.user("u", "auditor");
    let (_, token) = credential(&mut w, &user, "u", json!({"roles": [{"name": "auditor"}]}));
    assert_eq!(w.call(&token, Post, "/network/v2.0/networks", json!({"network": {}})).status, 403);
}

#[test]
fn effective_roles_on_the_system_are_listed_only_on_request() {
    let scene = &mut Scene::default();
    call(scene, "admin", "PUT /identity/v3/system/users/$user/roles/$role-reader", json!({}), 204);

    for (query, count) in [("effective", 0), ("effective&scope.system=all", 1), ("", 1)] {
        let list = get(scene, &format!("/identity/v3/role_assignments?user.id=$user&{query}"));
        let lines = list["role_assignments"].as_array().unwrap();
        assert_eq!(lines.iter().filter(|line| line["scope"]["system"].is_object()).count(), count, "{query}");
    }
}

#[test]
fn a_region_goes_with_those_below_it_unless_one_has_an_endpoint() {
    let scene = &mut Scene::default();
    for (id, parent) in [("top", None), ("middle", Some("top")), ("bottom", Some("middle"))] {
        let region = json!({"region": {"id": id, "parent_region_id": parent}});
        call(scene, "admin", "POST /identity/v3/regions", region, 201);
    }

    let service = id_of(&get(scene, "/identity/v3/services")["services"][0]);
    let endpoint = json!({"endpoint": {
        "service_id": service, "interface": "admin", "url": "http://example.org/", "region_id": "bottom",
    }});
    let endpoint = id_of(&call(scene, "admin", "POST /identity/v3/endpoints", endpoint, 201)["endpoint"]);
    call(scene, "admin", "DELETE /identity/v3/regions/top", json!({}), 403);

    call(scene, "admin", &format!("DELETE /identity/v3/endpoints/{endpoint}"), json!({}), 204);
    call(scene, "admin", "DELETE /identity/v3/regions/top", json!({}), 204);
    call(scene, "admin", "GET /identity/v3/regions/bottom", Value::Null, 404);
}

#[test]
fn a_limit_of_a_missing_service_is_a_bad_request() {
    let scene = &mut Scene::default();
    let limit =
        json!({"project_id": "$project", "service_id": "gone", "resource_name": "k", "resource_limit": 3});
    call(scene, "admin", "POST /identity/v3/limits", json!({"limits": [limit]}), 400);
}

#[test]
fn a_project_below_one_that_is_missing_is_a_bad_request() {
    let scene = &mut Scene::default();
    for field in ["parent_id", "domain_id"] {
        call(
            scene,
            "admin",
            "POST /identity/v3/projects",
            json!({"project": {"name": "p", field: "gone"}}),
            400,
        );
    }
}
