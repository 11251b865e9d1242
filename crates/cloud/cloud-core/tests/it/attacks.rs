//! Attacks that worked on OpenStack once, or would on a careless copy of it. Each is refused.
//!
//! Others are in `logins` (CVE-2021-38155), in `agent-core`'s tests (CVE-2020-17376), and in `diskimage`'s.

use crate::routes::expect;
use crate::world::World;
use cloud_core::fuzz::Scene;
use http_core::Method::{Delete, Get, Patch, Post, Put};
use serde_json::{Value, json};

/// An application credential of a user, and a token that was got with it.
pub fn credential(w: &mut World, user: &str, name: &str, more: Value) -> (Value, String) {
    let token = w.token(name, "pw", Some(name));
    let mut body = json!({"name": format!("c{}", w.hashed), "unrestricted": false});
    body.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());

    let made = w.ok(
        &token,
        Post,
        &format!("/v3/users/{user}/application_credentials"),
        json!({"application_credential": body}),
    );

    let made = made["application_credential"].clone();
    let answer = w.login(by_credential(&made), Value::Null);
    assert_eq!(answer.status, 201, "{}", answer.value());
    (made, answer.header("x-subject-token").unwrap().to_owned())
}

fn by_credential(c: &Value) -> Value {
    json!({"methods": ["application_credential"], "application_credential": {"id": c["id"], "secret": c["secret"]}})
}

/// CVE-2026-33551, CVE-2020-12689 and -12691: a program's credential made itself others, with more rights.
#[test]
fn an_application_credential_makes_no_other_and_gives_no_more_than_it_has() {
    let mut w = World::new(1);
    let (user, _) = w.user("u", "admin");
    let (_, other) = w.user("v", "member");
    let admin_role = w.role("admin");
    w.put(&format!("/v3/projects/{other}/users/{user}/roles/{admin_role}"));

    let (made, token) = credential(&mut w, &user, "u", json!({"roles": [{"name": "reader"}]}));
    let path = format!("/v3/users/{user}/application_credentials");
    let another = json!({"application_credential": {"name": "more"}});
    assert_eq!(w.call(&token, Post, &path, another).status, 403);

    let own = format!("{path}/{}", made["id"].as_str().unwrap());
    assert_eq!(w.call(&token, Delete, &own, Value::Null).status, 403);

    // It reads, and does not write, though its owner is an administrator.
    assert_eq!(w.call(&token, Post, "/v3/projects", json!({"project": {"name": "x"}})).status, 403);

    for path in ["/v3/credentials", &format!("/v3/users/{user}/credentials/OS-EC2")] {
        assert!(w.call(&token, Post, path, json!({"tenant_id": other})).status >= 400, "{path}");
    }

    // Its token leads to no other project, and its scope cannot be chosen.
    let by_token = json!({"methods": ["token"], "token": {"id": token}});
    assert_eq!(w.login(by_token.clone(), json!({"project": {"id": other}})).status, 401);
    assert_eq!(w.login(by_token.clone(), json!({"system": {"all": true}})).status, 401);
    assert_eq!(w.login(by_credential(&made), json!({"project": {"id": other}})).status, 401);

    let again = w.login(by_token, Value::Null).value();
    assert_eq!(again["token"]["roles"].as_array().unwrap().len(), 1, "{again}");
}

/// CVE-2020-12691: the owner of a credential could be changed to somebody with more rights.
#[test]
fn nobody_makes_or_sees_a_credential_for_somebody_else() {
    let mut w = World::new(1);
    let (user, _) = w.user("u", "member");
    let (thief, _) = w.user("t", "member");
    let (made, _) = credential(&mut w, &user, "u", json!({}));

    let token = w.token("t", "pw", Some("t"));
    let admin = w.admin.clone();
    let body = json!({"application_credential": {"name": "x", "user_id": user}});
    assert_eq!(
        w.call(&token, Post, &format!("/v3/users/{user}/application_credentials"), body.clone()).status,
        403
    );

    assert_eq!(
        w.call(&admin, Post, &format!("/v3/users/{user}/application_credentials"), body.clone()).status,
        403
    );

    let own = w.ok(&token, Post, &format!("/v3/users/{thief}/application_credentials"), body);
    assert_eq!(own["application_credential"]["user_id"], json!(thief), "a body does not say whose it is");

    // By his own path, with the other's id.
    let id = made["id"].as_str().unwrap();
    for method in [Get, Delete] {
        let answer =
            w.call(&token, method, &format!("/v3/users/{thief}/application_credentials/{id}"), Value::Null);
        assert_eq!(answer.status, 403);
    }
}

/// CVE-2020-12692 (signatures without an end), and roles that outlived their owner's.
#[test]
fn a_credential_ends_with_its_time_and_with_its_owners_rights() {
    let mut w = World::new(1);
    let (user, project) = w.user("u", "member");
    let until = w.now + std::time::Duration::from_secs(60);
    let (made, token) = credential(&mut w, &user, "u", json!({"expires_at": http_core::time::zulu(until)}));
    w.now = until;
    assert_eq!(w.login(by_credential(&made), Value::Null).status, 401);
    assert_eq!(w.call(&token, Get, "/v3/auth/system", Value::Null).status, 401);

    let (made, token) = credential(&mut w, &user, "u", json!({"name": "second"}));
    let role = w.role("member");
    let admin = w.admin.clone();
    w.ok(&admin, Delete, &format!("/v3/projects/{project}/users/{user}/roles/{role}"), Value::Null);
    assert_eq!(w.login(by_credential(&made), Value::Null).status, 401);
    assert_eq!(w.call(&token, Get, "/v3/auth/system", Value::Null).status, 401);
}

/// CVE-2025-65073: these two answered without a token.
#[test]
fn nothing_but_a_login_works_without_a_token() {
    let mut w = World::new(1);
    for path in ["/v3/ec2tokens", "/v3/s3tokens", "/v3/users", "/v3/credentials"] {
        assert_eq!(w.call("", Post, path, json!({"credentials": {"access": "a"}})).status, 401, "{path}");
    }

    for token in ["x", "gAAAAABx", "", &"g".repeat(10_000)] {
        assert_eq!(w.call(token, Get, "/v3/users", Value::Null).status, 401);
    }
}

/// CVE-2026-22797: services believed headers that only their own middleware should have set.
#[test]
fn a_header_is_no_identity() {
    let mut w = World::new(1);
    w.user("u", "member");

    let token = w.token("u", "pw", Some("u"));
    let headers = [
        ("x-auth-token", token.as_str()),
        ("x-roles", "admin"),
        ("x-is-admin-project", "True"),
        ("x-user-id", "admin"),
    ];
    let request = w.request(Get, "/v3/users", &headers, &Value::Null);
    assert_eq!(w.send(0, request).unwrap().status, 403);

    let request = w.request(Get, "/v3/users", &headers[1..], &Value::Null);
    assert_eq!(w.send(0, request).unwrap().status, 401);
}

#[test]
fn a_member_gets_nothing_by_himself() {
    let mut w = World::new(1);
    let (user, project) = w.user("u", "member");
    let token = w.token("u", "pw", Some("u"));
    let role = w.role("admin");
    for (method, path, body) in [
        (Put, format!("/v3/projects/{project}/users/{user}/roles/{role}"), Value::Null),
        (Put, format!("/v3/system/users/{user}/roles/{role}"), Value::Null),
        (Patch, format!("/v3/users/{user}"), json!({"user": {"password": "x"}})),
        (Patch, format!("/v3/projects/{project}"), json!({"project": {"name": "x"}})),
        (Put, format!("/v3/roles/{role}/implies/{role}"), Value::Null),
        (Post, "/v3/endpoints".to_owned(), json!({"endpoint": {}})),
    ] {
        assert_eq!(w.call(&token, method, &path, body).status, 403, "{path}");
    }

    assert_eq!(w.login(World::password("u", "pw"), json!({"system": {"all": true}})).status, 401);
    assert_eq!(w.login(World::password("u", "pw"), json!({"domain": {"id": "default"}})).status, 401);

    let other = w.login(
        World::password("u", "pw"),
        json!({"project": {"name": "admin", "domain": {"id": "default"}}}),
    );
    assert_eq!(other.status, 401);
}

#[test]
fn an_access_rule_confines_a_credential_here_and_at_services_that_do_not_know_it() {
    let mut w = World::new(1);
    let (user, _) = w.user("u", "member");
    let rules = json!({"access_rules": [{"service": "identity", "method": "GET", "path": "/v3/auth/*"}]});
    let (_, token) = credential(&mut w, &user, "u", rules);
    assert_eq!(w.call(&token, Get, "/v3/auth/system", Value::Null).status, 200);
    assert_eq!(w.call(&token, Get, &format!("/v3/users/{user}"), Value::Null).status, 401);

    let admin = w.admin.clone();
    let headers = [
        ("x-auth-token", admin.as_str()),
        ("x-subject-token", token.as_str()),
        ("openstack-identity-access-rules", "1"),
    ];
    let request = w.request(Get, "/v3/auth/tokens", &headers[..2], &Value::Null);
    assert_eq!(w.send(0, request).unwrap().status, 404);

    let request = w.request(Get, "/v3/auth/tokens", &headers, &Value::Null);
    assert_eq!(w.send(0, request).unwrap().status, 200);
}

/// No answer and no record in the log has a password or its hash.
#[test]
fn passwords_are_in_no_answer() {
    let mut w = World::new(1);
    let made = w.post("/v3/users", json!({"user": {"name": "u", "password": "pw-1", "email": "e"}}));
    let admin = w.admin.clone();
    let path = format!("/v3/users/{}", made["user"]["id"].as_str().unwrap());
    let patched = w.ok(&admin, Patch, &path, json!({"user": {"password": "pw-2"}}));
    for value in [made, patched, w.ok(&admin, Get, "/v3/users", Value::Null)] {
        let text = value.to_string();
        assert!(!text.contains("pw-") && !text.contains("hash:") && !text.contains("\"password\""), "{text}");
    }
}

/// CVE-2023-2088: a user took a volume from under a server, and the disk became somebody else's.
#[test]
fn a_volume_leaves_a_server_by_the_compute_service_alone() {
    let action =
        |name| format!(r#"POST /volume/v3/$project/volumes/$os-volume_attachments/action {{"{name}":{{}}}}"#);
    expect("member", ["os-detach", "os-begin_detaching", "os-terminate_connection"].map(action), |s| {
        s == 409
    });
    expect("admin", [action("os-force_detach")], |s| s == 409);

    let lines = [
        "DELETE /volume/v3/$project/attachments/$kept",
        r#"PUT /volume/v3/$project/attachments/$kept {"attachment":{"connector":{"host":"h"}}}"#,
        r#"POST /volume/v3/$project/attachments/$kept/action {"os-complete":null}"#,
    ];
    expect("member", lines, |s| s == 409);
}

/// The same by the older calls, while the host has not plugged the volume in yet.
#[test]
fn a_volume_on_its_way_to_a_server_is_not_free() {
    let mut s = Scene::default();
    s.has_agent = false;
    let body = json!({"volumeAttachment": {"volumeId": "$volumes"}});
    let attach = format!("POST /compute/v2.1/servers/$servers/os-volume_attachments {body}");
    assert_eq!(s.call("member", &attach).status, 200);

    for body in [json!({"os-unreserve": null}), json!({"os-attach": {"host_name": "h"}})] {
        let answer = s.call("member", &format!("POST /volume/v3/$project/volumes/$volumes/action {body}"));
        assert_eq!(answer.status, 409, "{body}");
    }
    assert_eq!(s.call("member", &attach).status, 400);
}

/// OSSN-0065 and -0090: users gave an image another location, and so other bytes under the same checksum.
#[test]
fn nobody_changes_the_location_or_the_bytes_of_an_image() {
    let location = json!({"url": "rbd://f/images/^images/snap", "metadata": {}});
    let mut lines = vec![format!("POST /image/v2/images {}", json!({"locations": [location]}))];
    for image in ["$images", "$queued"] {
        for path in ["/locations", "/locations/-", "/direct_url", "/checksum", "/os_hash_value", "/status"] {
            let patch = |op| json!([{"op": op, "path": path, "value": location}]);
            lines.extend(
                ["add", "replace", "remove"]
                    .map(|op| format!("PATCH /image/v2/images/{image} {}", patch(op))),
            );
        }
    }

    expect("member", lines, |s| s == 403);
    expect("member", ["PUT /image/v2/images/$images/file", "PUT /image/v2/images/$images/stage"], |s| {
        s == 409
    });
}

/// CVE-2026-34881: Glance fetched addresses of the inner network for its users. Ours fetches nothing.
#[test]
fn no_image_is_fetched_from_an_address() {
    let import = |name| {
        let body = json!({"method": {"name": name, "uri": "http://169.254.169.254/"}});
        format!("POST /image/v2/images/$queued/import {body}")
    };
    expect("member", ["web-download", "glance-download", "copy-image"].map(import), |s| s == 400);
}

/// OSSN-0085: Cinder gave users the key of the whole pool.
#[test]
fn a_connection_names_its_secret_and_has_no_key() {
    let mut s = Scene::default();
    let old = r#"POST /volume/v3/$project/volumes/$volumes/action {"os-initialize_connection":{}}"#;
    for line in [old, "GET /volume/v3/$project/attachments/$kept"] {
        let text = s.call("member", line).value().to_string();
        assert!(text.contains("secret_uuid") && !text.contains("key"), "{text}");
    }
}

/// No quota counts the disks that go with a server. Its flavor is their limit.
#[test]
fn a_server_gets_no_larger_disks_than_its_flavor_has() {
    let create = |mut disk: Value| {
        disk["destination_type"] = "local".into();
        let server = json!({
            "name": "s", "flavorRef": "$flavors", "imageRef": "$images", "networks": "none",
            "block_device_mapping_v2": [disk],
        });
        format!("POST /compute/v2.1/servers {}", json!({"server": server}))
    };

    let disks = |more: u64| {
        [
            json!({"source_type": "image", "uuid": "$images", "boot_index": 0, "volume_size": 1 + more}),
            json!({"source_type": "blank", "volume_size": 1 + more}),
            json!({"source_type": "blank", "guest_format": "swap", "volume_size": 8 + more}),
        ]
    };
    expect("member", disks(0).map(create), |s| s == 202);
    expect("member", disks(1).map(create), |s| s == 400);
}

/// OSSN-0075: a user gave his own image the id of a deleted one, and others booted it.
#[test]
fn a_user_does_not_choose_the_id_of_an_image() {
    let line = r#"POST /image/v2/images {"id":"00000000-0000-4000-8000-000000000001"}"#;
    expect("member", [line], |s| s == 403);
    expect("admin", [line], |s| s == 201);
}

#[test]
fn an_administrators_lock_holds_against_the_owner() {
    let mut s = Scene::default();
    let lock = r#"/action {"lock":null}"#;
    let unlock = r#"/action {"unlock":null}"#;
    for (who, method, rest, status) in [
        ("admin", "POST", lock, 202),
        ("member", "POST", lock, 202),
        ("member", "POST", unlock, 403),
        ("member", "POST", r#"/os-volume_attachments {"volumeAttachment":{"volumeId":"$volumes"}}"#, 409),
        ("member", "POST", r#"/os-interface {"interfaceAttachment":{"port_id":"$ports"}}"#, 409),
        ("member", "DELETE", "/os-volume_attachments/$os-volume_attachments", 409),
        ("member", "DELETE", "/os-interface/$os-interface", 409),
        ("member", "DELETE", "", 409),
        ("admin", "POST", unlock, 202),
        ("member", "POST", lock, 202),
        ("member", "POST", unlock, 202),
        ("member", "DELETE", "", 204),
    ] {
        let line = format!("{method} /compute/v2.1/servers/$servers{rest}");
        assert_eq!(s.call(who, &line).status, status, "{who}: {line}");
    }
}

#[test]
fn an_attachment_cannot_name_the_server_of_another_project() {
    const OUTSIDE: &str = "00000000-0000-4000-8000-00000000dead";

    for (server, statuses) in [("^servers", [404, 404]), ("$servers", [200, 202]), (OUTSIDE, [200, 202])] {
        let lines = [
            format!(
                "POST /volume/v3/attachments {}",
                json!({"attachment": {"volume_uuid": "$volumes", "instance_uuid": server}})
            ),
            format!(
                "POST /volume/v3/volumes/$volumes/action {}",
                json!({"os-attach": {"instance_uuid": server}})
            ),
        ];
        assert_eq!(lines.map(|line| Scene::default().call("member", &line).status), statuses, "{server}");
    }
}
