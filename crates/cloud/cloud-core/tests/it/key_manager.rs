//! The key manager: rights, limits and the life of secrets.

use cloud_core::fuzz::Scene;
use cloud_state::Owned;
use cloud_state::vault::Vault;
use serde_json::{Value, json};
use types::Utime;

fn call(s: &mut Scene, user: &str, method: &str, path: &str, body: Value) -> (u16, Value) {
    let body = if body.is_null() { String::new() } else { body.to_string() };
    let answer = s.call(user, &format!("{method} /key-manager/v1/{path} {body}"));
    (answer.status, answer.value())
}

fn get(s: &mut Scene, user: &str, path: &str) -> (u16, Value) {
    call(s, user, "GET", path, Value::Null)
}

/// Returns its path.
fn create(s: &mut Scene, plural: &str, body: Value) -> String {
    let (status, made) = call(s, "member", "POST", plural, body);
    assert_eq!(status, 201, "{made}");
    let url = made.as_object().unwrap().values().next().unwrap().as_str().unwrap();
    url.split_once("/v1/").unwrap().1.to_owned()
}

pub fn text_secret(text: &str) -> Value {
    json!({"payload": text, "payload_content_type": "text/plain"})
}

#[test]
fn what_was_stored_reads_back() {
    let mut s = Scene::default();
    let fields = json!({
        "name": "Zoë's <i> 100%", "algorithm": "aes", "mode": "xts", "bit_length": 512, "secret_type": "symmetric",
        "expiration": "2099-01-02T03:04:05",
    });
    let path = create(&mut s, "secrets", fields.clone());
    let shown = get(&mut s, "member", &path).1;
    for (name, value) in fields.as_object().unwrap() {
        assert_eq!(&shown[name], value, "{name}");
    }
    assert_eq!(get(&mut s, "member", &format!("{path}/payload")).0, 404);

    // Unlike JSON, a payload may nest to any depth.
    let payload = format!("\"\"{} \n", "[".repeat(100));
    let put = format!("PUT /key-manager/v1/{path} {payload}");
    assert_eq!([s.call("member", &put).status, s.call("member", &put).status], [204, 409]);
    assert_eq!(s.call("member", &format!("GET /key-manager/v1/{path}/payload")).body, payload);

    let secrets = json!([{"name": "certificate", "secret_ref": shown["secret_ref"]}]);
    let container =
        create(&mut s, "containers", json!({"name": "c", "type": "certificate", "secret_refs": secrets}));
    let shown = get(&mut s, "member", &container).1;
    assert_eq!(
        [&shown["name"], &shown["type"], &shown["secret_refs"]],
        [&json!("c"), &json!("certificate"), &secrets]
    );
}

#[test]
fn an_acl_opens_a_secret_to_its_users_and_closes_it_to_its_project() {
    let mut s = Scene::default();
    s.login("admin", "admin");
    let statuses = |s: &mut Scene, path: &str| {
        ["member", "reader", "stranger", "admin"]
            .map(|user| get(s, user, &format!("secrets/$secrets{path}")).0)
    };
    assert_eq!(statuses(&mut s, ""), [200, 200, 403, 403]);
    assert_eq!(statuses(&mut s, "/payload"), [200, 403, 403, 403]);

    let acl = json!({"read": {"users": ["^user"], "project-access": false}});
    assert_eq!(call(&mut s, "member", "PUT", "secrets/$secrets/acl", acl).0, 200);
    assert_eq!(statuses(&mut s, ""), [200, 403, 200, 403]);
    assert_eq!(statuses(&mut s, "/payload"), [200, 403, 200, 403]);
    assert_eq!(statuses(&mut s, "/acl"), [200, 403, 403, 403]);
    assert_eq!(call(&mut s, "stranger", "DELETE", "secrets/$secrets", Value::Null).0, 403);
    assert_eq!(get(&mut s, "stranger", "secrets?acl_only=true").1["total"], 1);
    assert_eq!(get(&mut s, "reader", "secrets?name=k").1["total"], 0);

    // A part that `PATCH` leaves out stays.
    assert_eq!(
        call(&mut s, "member", "PATCH", "secrets/$secrets/acl", json!({"read": {"users": []}})).0,
        200
    );
    assert_eq!(statuses(&mut s, ""), [200, 403, 403, 403]);
    assert_eq!(call(&mut s, "member", "DELETE", "secrets/$secrets/acl", Value::Null).0, 200);
    assert_eq!(statuses(&mut s, ""), [200, 200, 403, 403]);
}

#[test]
fn a_refusal_names_its_cause_and_quotes_no_payload() {
    let binary = |text: &str| json!({"payload": text, "payload_content_type": "application/octet-stream", "payload_content_encoding": "base64"});
    let named = |name: &str| json!([{"name": name, "secret_ref": "$secrets"}]);
    for (path, body, status, cause) in [
        ("secrets", text_secret(&"hush".repeat(8193)), 413, "32768"),
        ("secrets", binary("hush!"), 400, "base64"),
        ("secrets", json!({"payload": ["hush"], "payload_content_type": "text/plain"}), 400, "payload"),
        ("secrets", json!({"payload": "hush"}), 400, "payload_content_type"),
        ("secrets", json!({"expiration": "2020-01-01T00:00:00"}), 400, "expiration"),
        ("secrets", json!({"transport_key_needed": "true"}), 400, "transport_key_needed"),
        ("containers", json!({"type": "rsa", "secret_refs": named("public_key")}), 400, "private_key"),
        ("secrets/$secrets/metadata", json!({"key": "a/b", "value": ""}), 400, "key"),
        ("orders", json!({"type": "key"}), 501, "orders"),
    ] {
        let (is, fault) = call(&mut Scene::default(), "member", "POST", path, body);
        let text = fault["description"].as_str().unwrap();
        assert!(is == status && text.contains(cause) && !text.contains("hush"), "{is} {text}");
    }

    let (status, fault) = call(&mut Scene::at_first_level(), "member", "POST", "secrets", json!({}));
    assert!(status == 409 && fault.to_string().contains("format level 4"), "{fault}");
}

#[test]
fn a_quota_holds() {
    let mut s = Scene::default();
    let quotas = json!({"project_quotas": {"secrets": 3, "containers": 1, "consumers": 2}});
    assert_eq!(call(&mut s, "admin", "PUT", "project-quotas/$project", quotas).0, 204);

    create(&mut s, "secrets", json!({}));
    for (path, body) in [
        ("secrets", json!({})),
        ("containers", json!({"type": "generic"})),
        ("containers/$containers/consumers", json!({"name": "n", "URL": "n"})),
    ] {
        let (status, fault) = call(&mut s, "member", "POST", path, body);
        assert!(status == 403 && fault.to_string().contains("Quota reached"), "{path}: {fault}");
    }
    assert_eq!(get(&mut s, "stranger", "quotas").1["quotas"]["secrets"], 500);
}

#[test]
fn pages_keep_their_filters() {
    let mut s = Scene::default();
    for name in ["b", "c", "a"] {
        create(&mut s, "secrets", json!({"name": name, "mode": "gcm"}));
    }

    let mut names = Vec::new();
    let mut next = Some("secrets?mode=gcm&sort=name:desc&limit=2".to_owned());
    while let Some(path) = next {
        let page = get(&mut s, "member", &path).1;
        assert_eq!(page["total"], 3);
        names.extend(page["secrets"].as_array().unwrap().iter().map(|secret| secret["name"].clone()));
        next = page["next"].as_str().map(|url| url.split_once("/v1/").unwrap().1.to_owned());
    }
    assert_eq!(names, ["c", "b", "a"]);

    let total = |s: &mut Scene, query: &str| get(s, "member", &format!("secrets?{query}")).1["total"].take();
    assert_eq!(total(&mut s, "created=gt:2020-01-01T00:00:00,lt:2099-01-01T00:00:00"), 5);
    assert_eq!(total(&mut s, "created=lt:2020-01-01T00:00:00"), 0);
    assert_eq!(get(&mut s, "member", "secrets?colour=red").0, 400);
}

#[test]
fn a_secret_goes_when_it_expires() {
    let mut s = Scene::default();
    let path = create(&mut s, "secrets", json!({"name": "brief", "expiration": "2099-01-01T00:00:00"}));
    let id = path.rsplit('/').next().unwrap();

    let past = Utime::from_secs(1_700_000_000);
    let mut s = s.with_change(|state| {
        let mut secret = state.key_manager.secrets.get(id).unwrap().for_cloud();
        secret.expiration = Some(past.into());
        state.key_manager.secrets.put(secret);
    });
    assert_eq!(get(&mut s, "member", &path).0, 404);
    assert_eq!(get(&mut s, "member", "secrets?name=brief").1["total"], 0);

    let mut state = s.state().clone();
    let before = state.key_manager.secrets.len();
    cloud_secret::housekeeping(&mut state, past);
    assert!(state.key_manager.secrets.get(id).is_none());
    assert_eq!(state.key_manager.secrets.len(), before - 1);
}

#[test]
fn a_deleted_project_takes_its_containers_and_quota_with_it() {
    let mut s = crate::deletions::without_strangers_data(Scene::default());
    assert_eq!(s.call("admin", "DELETE /identity/v3/projects/^project").status, 204);

    let all = &s.state().key_manager;
    let owners = all.secrets.iter().map(|secret| &secret.project);
    let owners = owners.chain(all.containers.iter().map(|container| &container.project));
    let owners: Vec<_> = owners.chain(all.quotas.iter().map(|quota| &quota.project)).collect();
    assert_eq!(owners, [&s.names["$project"]; 4]);
}

#[test]
fn a_payload_is_sealed_in_the_store_and_never_printed() {
    let mut s = Scene::default();
    let path = create(&mut s, "secrets", text_secret("hushhushhush"));
    let encoded = "aHVzaGh1c2hodXNo";

    let mut state = s.state().clone();
    let secret = state.key_manager.secrets.get(path.rsplit('/').next().unwrap()).unwrap().for_cloud();
    assert!(!format!("{secret:?}").contains(encoded));

    state.key_manager.secrets.put(secret);
    let vault = Vault::new(&[7; 32]);
    let mut batch = replica::Batch::default();
    state.stage(&vault, &mut batch);
    let (key, sealed) = batch.changes.iter().find(|(key, _)| key.starts_with("key_manager/")).unwrap();
    let sealed = sealed.as_ref().unwrap();
    assert!(!String::from_utf8_lossy(sealed).contains(encoded));
    assert!(String::from_utf8_lossy(&vault.open(key, sealed).unwrap()).contains(encoded));
}
