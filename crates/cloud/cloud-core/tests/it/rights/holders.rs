//! A right ends with its holder, and a share with its grant, in every door.

use super::callers::log_in;
use cloud_core::fuzz::Scene;
use serde_json::{Value, json};

/// The ways in which the first project's member stops being one.
const DEPARTURES: [&str; 4] = [
    "DELETE /identity/v3/projects/$project/users/$user/roles/$role-member",
    r#"PATCH /identity/v3/users/$user {"user":{"enabled":false}}"#,
    "DELETE /identity/v3/users/$user",
    r#"PATCH /identity/v3/projects/$project {"project":{"enabled":false}}"#,
];

/// A scene whose administrator does not depend on the first project.
fn scene() -> Scene {
    let mut scene = Scene::default();
    scene.login("admin", "admin");
    scene
}

#[track_caller]
fn ok(scene: &mut Scene, user: &str, request: &str) -> Value {
    let answer = scene.call(user, request);
    assert!(answer.status < 300, "{request}: {}", String::from_utf8_lossy(&answer.body));
    answer.value()
}

/// Checks that a door is open, and that each departure shuts it.
#[track_caller]
fn check_ends(scene: &Scene, is_open: impl Fn(&mut Scene) -> bool) {
    let mut unchanged = scene.fork();
    unchanged.tick();
    assert!(is_open(&mut unchanged), "it is shut from the start");

    for departure in DEPARTURES {
        let mut scene = scene.fork();
        ok(&mut scene, "admin", departure);
        scene.tick();
        assert!(!is_open(&mut scene), "it is open after {departure}");
    }
}

/// The token of a login, if it succeeds.
fn token(scene: &mut Scene, login: &Value) -> Option<String> {
    let answer = scene.call("nobody", &format!("POST /identity/v3/auth/tokens {login}"));
    answer.header("x-subject-token").map(str::to_owned)
}

fn reads_server(scene: &mut Scene, token: &str) -> bool {
    scene.names.insert("bearer".into(), token.to_owned());
    scene.call("bearer", "GET /compute/v2.1/servers/$servers").status == 200
}

/// Makes an application credential of the member, and returns its login.
fn application_credential(scene: &mut Scene) -> Value {
    let request =
        r#"POST /identity/v3/users/$user/application_credentials {"application_credential":{"name":"k"}}"#;
    let made = ok(scene, "member", request)["application_credential"].take();
    scene.names.insert("$credential".into(), made["id"].as_str().unwrap().to_owned());

    let secret = json!({"id": made["id"], "secret": made["secret"]});
    json!({"auth": {"identity": {"methods": ["application_credential"], "application_credential": secret}}})
}

/// The web page validates its session's token for each page.
#[test]
fn a_token_and_a_session_end() {
    check_ends(&scene(), |scene| scene.call("member", "GET /compute/v2.1/servers/$servers").status == 200);
    check_ends(&scene(), |scene| scene.call("member", "GET /identity/v3/auth/tokens").status == 200);
}

#[test]
fn an_application_credential_and_its_tokens_end() {
    let mut scene = scene();
    let login = application_credential(&mut scene);
    let earlier = token(&mut scene, &login).unwrap();

    check_ends(&scene, |scene| token(scene, &login).is_some());
    check_ends(&scene, |scene| reads_server(scene, &earlier));
}

/// Whoever had broken into the account may have made it.
#[test]
fn an_application_credential_stays_void_when_its_user_is_enabled_again() {
    let mut scene = scene();
    let login = application_credential(&mut scene);
    ok(&mut scene, "admin", r#"PATCH /identity/v3/users/$user {"user":{"description":"d","enabled":true}}"#);
    assert!(token(&mut scene, &login).is_some());

    ok(&mut scene, "admin", DEPARTURES[1]);
    ok(&mut scene, "admin", r#"PATCH /identity/v3/users/$user {"user":{"enabled":true}}"#);
    assert_eq!(token(&mut scene, &login), None);
}

#[test]
fn a_trust_and_its_tokens_end() {
    let mut scene = scene();
    let trust = json!({"trust": {
        "trustor_user_id": "$user", "trustee_user_id": "^user", "project_id": "$project",
        "impersonation": false, "roles": [{"name": "member"}],
    }});
    let trust = ok(&mut scene, "member", &format!("POST /identity/v3/OS-TRUST/trusts {trust}"));
    let identity = json!({"methods": ["token"], "token": {"id": scene.names["stranger"]}});
    let login =
        json!({"auth": {"identity": identity, "scope": {"OS-TRUST:trust": {"id": trust["trust"]["id"]}}}});
    let earlier = token(&mut scene, &login).unwrap();

    check_ends(&scene, |scene| token(scene, &login).is_some());
    check_ends(&scene, |scene| reads_server(scene, &earlier));
}

#[test]
fn an_ec2_key_ends() {
    let mut scene = scene();
    let blob = json!({"access": "a", "secret": "key"}).to_string();
    let key =
        json!({"credential": {"user_id": "$user", "project_id": "$project", "type": "ec2", "blob": blob}});
    ok(&mut scene, "member", &format!("POST /identity/v3/credentials {key}"));

    // The text is `GET`, and the signature its HMAC-SHA1.
    let signed =
        json!({"credentials": {"access": "a", "token": "R0VU", "signature": "OszPbk2WxCbGJl82Q2bl2WY+7fg="}});
    check_ends(&scene, |scene| {
        scene.call("admin", &format!("POST /identity/v3/s3tokens {signed}")).status == 200
    });
}

#[test]
fn a_creator_keeps_no_right_to_a_private_secret() {
    let mut scene = scene();
    ok(&mut scene, "member", r#"PUT /key-manager/v1/secrets/$secrets/acl {"read":{"project-access":false}}"#);

    // The user keeps a role elsewhere.
    ok(&mut scene, "admin", "PUT /identity/v3/projects/^project/users/$user/roles/$role-member");
    log_in(&mut scene, "elsewhere", "member", json!({"project": {"id": "^project"}}));
    check_ends(&scene, |scene| {
        let request = "GET /key-manager/v1/secrets/$secrets/payload";
        ["member", "elsewhere"].iter().any(|user| scene.call(user, request).status == 200)
    });
}

/// A directory gives its next user of that name the same id.
#[test]
fn a_deleted_user_leaves_the_acls() {
    let mut scene = scene();
    for entity in ["secrets/$secrets", "containers/$containers"] {
        let acl = r#"{"read":{"users":["^user","$reader"],"project-access":false}}"#;
        ok(&mut scene, "member", &format!("PUT /key-manager/v1/{entity}/acl {acl}"));
    }

    ok(&mut scene, "admin", "DELETE /identity/v3/users/^user");
    for entity in ["secrets/$secrets", "containers/$containers"] {
        let acl = ok(&mut scene, "member", &format!("GET /key-manager/v1/{entity}/acl"))["read"].take();
        assert_eq!(acl["users"], json!([scene.names["$reader"]]));
        assert_eq!(acl["project-access"], false);
    }
}

fn host_admits_console(scene: &mut Scene, token: &str) -> bool {
    ok(scene, "admin", "GET /compute/agents/node/state").to_string().contains(token)
}

fn console_token(scene: &mut Scene, user: &str) -> String {
    let body = r#"{"remote_console":{"protocol":"serial","type":"serial"}}"#;
    let console = ok(scene, user, &format!("POST /compute/v2.1/servers/$servers/remote-consoles {body}"));
    console["remote_console"]["url"].as_str().unwrap().rsplit('=').next().unwrap().to_owned()
}

#[test]
fn a_consoles_token_ends() {
    let mut scene = scene();
    let of_member = console_token(&mut scene, "member");
    let of_admin = console_token(&mut scene, "admin");

    check_ends(&scene, |scene| {
        assert!(host_admits_console(scene, &of_admin));
        host_admits_console(scene, &of_member)
    });
}

/// Offers a volume, and returns the request that takes it.
fn offer(scene: &mut Scene, user: &str) -> String {
    let request = r#"POST /volume/v3/$project/volume-transfers {"transfer":{"volume_id":"$os-volumes"}}"#;
    let transfer = ok(scene, user, request)["transfer"].take();
    let acceptance = json!({"accept": {"auth_key": transfer["auth_key"]}});
    format!(
        "POST /volume/v3/^project/volume-transfers/{}/accept {acceptance}",
        transfer["id"].as_str().unwrap()
    )
}

/// Otherwise a member could offer every volume, keep the keys, and take the volumes after leaving.
#[test]
fn an_offer_of_a_volume_ends() {
    let mut scene = scene();
    let acceptance = offer(&mut scene, "member");
    check_ends(&scene, |scene| scene.call("stranger", &acceptance).status == 202);
}

#[test]
fn an_offer_ends_when_its_maker_only_reads_and_outlives_a_new_password() {
    let mut scene = scene();
    let acceptance = offer(&mut scene, "member");

    let mut demoted = scene.fork();
    ok(&mut demoted, "admin", "PUT /identity/v3/projects/$project/users/$user/roles/$role-reader");
    ok(&mut demoted, "admin", DEPARTURES[0]);
    assert_eq!(demoted.call("stranger", &acceptance).status, 400);

    ok(&mut scene, "admin", r#"PATCH /identity/v3/users/$user {"user":{"password":"another"}}"#);
    ok(&mut scene, "stranger", &acceptance);
}

#[test]
fn what_an_application_credential_gave_out_ends_with_it() {
    let mut scene = scene();
    let login = application_credential(&mut scene);
    let program = token(&mut scene, &login).unwrap();
    scene.names.insert("program".into(), program);
    let acceptance = offer(&mut scene, "program");
    let console = console_token(&mut scene, "program");

    ok(&mut scene, "member", "DELETE /identity/v3/users/$user/application_credentials/$credential");
    scene.tick();
    assert_eq!(scene.call("stranger", &acceptance).status, 400);
    assert!(!host_admits_console(&mut scene, &console));
}

/// Format level 1 has no record of who made an offer or a console's token.
#[test]
fn offers_and_consoles_work_before_an_upgrade_is_finalized() {
    let mut scene = Scene::at_first_level();
    let acceptance = offer(&mut scene, "member");
    ok(&mut scene, "stranger", &acceptance);

    let body = r#"{"remote_console":{"protocol":"vnc","type":"novnc"}}"#;
    ok(&mut scene, "member", &format!("POST /compute/v2.1/servers/$servers/remote-consoles {body}"));
    scene.tick();
    assert_eq!(scene.state().compute.consoles.len(), 1);
}

#[test]
fn an_image_that_is_no_longer_shared_makes_no_disk() {
    let mut scene = scene();
    ok(&mut scene, "stranger", r#"POST /image/v2/images/^images/members {"member":"$project"}"#);
    ok(
        &mut scene,
        "member",
        r#"POST /compute/v2.1/servers/$servers/action {"rebuild":{"imageRef":"^images"}}"#,
    );

    let uses = [
        "GET /image/v2/images/^images/file",
        r#"POST /volume/v3/$project/volumes {"volume":{"size":1,"imageRef":"^images"}}"#,
        r#"POST /volume/v3/$project/volumes/$volumes/action {"os-reimage":{"image_id":"^images"}}"#,
        r#"POST /compute/v2.1/servers {"server":{"name":"s","flavorRef":"$flavors","imageRef":"^images","networks":"none"}}"#,
        r#"POST /compute/v2.1/servers/$servers/action {"rebuild":{"imageRef":"^images"}}"#,
        // Without an image, a rescue takes the server's.
        r#"POST /compute/v2.1/servers/$servers/action {"rescue":{}}"#,
    ];
    let withdrawals = [
        "DELETE /image/v2/images/^images/members/$project",
        r#"PATCH /image/v2/images/^images [{"op":"replace","path":"/visibility","value":"private"}]"#,
    ];

    for request in uses {
        ok(&mut scene.fork(), "member", request);
        for withdrawal in withdrawals {
            let mut scene = scene.fork();
            ok(&mut scene, "stranger", withdrawal);
            assert!(
                matches!(scene.call("member", request).status, 400 | 404),
                "{request} after {withdrawal}"
            );
        }
    }
}

#[test]
fn a_withdrawn_rbac_policy_opens_nothing() {
    let shares = [
        ("network", "^spare", r#"POST /network/v2.0/ports {"port":{"network_id":"^spare"}}"#),
        (
            "network",
            "^spare",
            r#"POST /compute/v2.1/servers/$servers/os-interface {"interfaceAttachment":{"net_id":"^spare"}}"#,
        ),
        (
            "security_group",
            "^security-groups",
            r#"POST /compute/v2.1/servers/$servers/action {"addSecurityGroup":{"name":"^security-groups"}}"#,
        ),
        (
            "subnetpool",
            "^subnetpools",
            r#"POST /network/v2.0/subnets {"subnet":{"network_id":"$bare","ip_version":4,"subnetpool_id":"^subnetpools"}}"#,
        ),
    ];

    for (kind, object, request) in shares {
        let mut scene = scene();
        let policy = json!({"rbac_policy": {
            "object_type": kind, "object_id": object, "action": "access_as_shared", "target_tenant": "$project",
        }});
        scene.play("stranger", &format!("POST /network/v2.0/rbac-policies {policy} => policy"), "^");
        let withdrawal = "DELETE /network/v2.0/rbac-policies/^policy";

        // While the project uses it, the policy stays. So no use outlives its grant.
        let mut in_use = scene.fork();
        ok(&mut in_use, "member", request);
        assert_eq!(in_use.call("stranger", withdrawal).status, 409, "{request}");

        ok(&mut scene, "stranger", withdrawal);
        assert!(matches!(scene.call("member", request).status, 400 | 404), "{request}");
    }
}
