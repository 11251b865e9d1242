//! Conditions in headers and bodies are obeyed or refused, and a refused request changes nothing.

use cloud_core::fuzz::{Scene, of_admin, of_member};
use serde_json::{Value, json};

#[test]
fn a_network_resource_changes_only_at_the_revision_that_is_named() {
    for path in ["networks", "subnets", "subnetpools", "ports", "routers", "floatingips", "security-groups"] {
        let mut scene = Scene::default();
        let url = format!("/network/v2.0/{path}/${path}");
        let kind = path.trim_end_matches('s').replace('-', "_");
        let before = scene.call("member", &format!("GET {url}")).value();
        let revision = format!("revision_number={}", before[&kind]["revision_number"]);
        let update = format!("PUT {url} {}", json!({&kind: {"description": "new"}}));
        let mut request =
            |user, line: &str, etag: &str| scene.request_with(user, line, &[("if-match", etag)]);

        let refused = request("member", &update, "revision_number=99");
        let why = &refused.value()["NeutronError"]["type"];
        assert_eq!((refused.status, why.as_str()), (412, Some("RevisionNumberConstraintFailed")), "{path}");
        for malformed in ["revision_number=x", "revision_number=1, revision_number=2"] {
            assert_eq!(request("member", &update, malformed).status, 400, "{path}");
        }
        assert_eq!(request("stranger", &update, "revision_number=99").status, 404, "{path}");
        assert_eq!(request("member", &format!("GET {url}"), &revision).value(), before);
        assert_eq!(request("member", &update, &format!("\"{revision}\"")).status, 200, "{path}");
        assert_eq!(request("member", &update, &revision).status, 412, "{path}: the second writer loses");
    }
}

#[test]
fn the_default_group_has_its_revision_before_it_is_stored() {
    let mut scene = Scene::default();
    let made = scene.call("admin", r#"POST /identity/v3/projects {"project":{"name":"new"}}"#).value();
    let project = made["project"]["id"].as_str().unwrap();
    scene.call("admin", &format!("PUT /identity/v3/projects/{project}/users/$member/roles/$role-member"));
    scene.login("member", "new");

    let groups = scene.call("member", "GET /network/v2.0/security-groups").value();
    let rule = &groups["security_groups"][0]["security_group_rules"][0];
    let delete = format!("DELETE /network/v2.0/security-group-rules/{}", rule["id"].as_str().unwrap());
    for (revision, status) in [(&json!(99), 412), (&rule["revision_number"], 204)] {
        let etag = format!("revision_number={revision}");
        assert_eq!(scene.request_with("member", &delete, &[("if-match", &etag)]).status, status);
    }
}

#[test]
fn no_change_is_made_under_a_false_condition() {
    // One scene for all: a request that changed something would break those behind it.
    let mut scene = Scene::default();
    let lines = of_member().map(|l| ("member", l)).chain(of_admin().map(|l| ("admin", l)));
    for (user, line) in lines.filter(|(_, l)| !l.starts_with("GET") && !l.contains("/agents/")) {
        for condition in [("if-match", "\"other\""), ("if-unmodified-since", "Thu, 01 Jan 1970 00:00:00 GMT")]
        {
            let status = scene.request_with(user, line, &[condition]).status;
            // Some wait for a host.
            assert!(matches!(status, 412 | 304), "{line} with {condition:?}: {status}");
        }
    }
}

#[test]
fn a_star_asks_whether_the_resource_exists() {
    let mut scene = Scene::default();
    let add_tag = "PUT /compute/v2.1/servers/$servers/tags/new";
    for (header, status) in
        [("if-match", 412), ("if-none-match", 201), ("if-none-match", 412), ("if-match", 204)]
    {
        assert_eq!(scene.request_with("member", add_tag, &[(header, "*")]).status, status, "{header}");
    }
}

#[test]
fn a_download_has_ranges_and_an_entity_tag() {
    let mut scene = Scene::default();
    let get = "GET /image/v2/images/$images/file";
    let whole = scene.call("member", get);
    let etag = whole.header("etag").unwrap();
    assert_eq!((whole.status, whole.header("accept-ranges")), (200, Some("bytes")));

    let cases: [(&[(&str, &str)], _, _); 6] = [
        (&[("range", "bytes=5-"), ("if-range", etag)], 206, Some("bytes 5-1048575/1048576")),
        (&[("range", "bytes=5-"), ("if-range", "\"other\"")], 200, None),
        (&[("range", "bytes=1048576-")], 416, Some("bytes */1048576")),
        (&[("if-match", etag), ("if-none-match", "\"other\"")], 200, None),
        (&[("if-none-match", etag)], 304, None),
        (&[("if-match", "\"other\"")], 412, None),
    ];

    for (headers, status, range) in cases {
        let answer = scene.request_with("member", get, headers);
        assert_eq!((answer.status, answer.header("content-range")), (status, range), "{headers:?}");
    }

    let part = [("content-range", "bytes 0-9/100")];
    assert_eq!(scene.request_with("member", "PUT /image/v2/images/$queued/file", &part).status, 400);
}

#[test]
fn a_patch_that_cannot_be_read_whole_changes_nothing() {
    let mut scene = Scene::default();
    for operation in [
        json!({"op": "test", "path": "/name", "value": "other"}),
        json!({"op": "add", "path": "/os/version", "value": "1"}),
        json!({"op": "add", "path": "/os~2", "value": "1"}),
        json!({"op": "replace", "path": "/name"}),
    ] {
        let patch = json!([{"op": "add", "path": "/name", "value": "new"}, operation]);
        assert_eq!(
            scene.call("member", &format!("PATCH /image/v2/images/$images {patch}")).status,
            400,
            "{patch}"
        );
    }

    assert_eq!(scene.call("member", "GET /image/v2/images/$images").value()["name"], Value::Null);
}

#[test]
fn a_network_quota_is_checked_against_the_usage_on_demand() {
    let mut scene = Scene::default();
    for (quota, status) in [
        (json!({"network": 1, "check_limit": true}), 400),
        (json!({"network": 1, "force": "maybe"}), 400),
        (json!({"network": -1, "check_limit": true}), 200),
        (json!({"network": 3, "check_limit": true}), 200),
        (json!({"network": 1, "force": true}), 200),
    ] {
        let answer =
            scene.call("admin", &format!("PUT /network/v2.0/quotas/$project {}", json!({"quota": quota})));
        assert_eq!(answer.status, status, "{quota}");
        assert!(status != 200 || answer.value()["quota"]["network"] == quota["network"]);
    }
}

#[test]
fn a_switch_that_is_no_boolean_deletes_nothing() {
    let mut scene = Scene::default();
    for query in ["cascade=maybe", "cascade=n", "cascade=", "force=maybe"] {
        assert_eq!(
            scene.call("admin", &format!("DELETE /volume/v3/$project/volumes/$volumes?{query}")).status,
            400
        );
    }
}

#[test]
fn an_expiry_may_have_an_offset() {
    let body = json!({"application_credential": {"name": "k", "expires_at": "2030-01-01T02:00:00.5+02:00"}});
    let line = format!("POST /identity/v3/users/$member/application_credentials {body}");
    let made = Scene::default().call("member", &line).value();
    assert_eq!(made["application_credential"]["expires_at"], "2030-01-01T00:00:00.500000");
}
