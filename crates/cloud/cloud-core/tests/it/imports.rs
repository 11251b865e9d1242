//! The routes below `/import`: their rights, and records that no source should send.

use cloud_api::import::Kind;
use cloud_core::fuzz::Scene;
use serde_json::{Value, json};

const ID: &str = "00000000-0000-4000-8000-000000000001";

fn send(scene: &mut Scene, kind: &str, record: &Value) -> Value {
    let answer =
        scene.ask("admin", &format!("POST /import/records {}", json!({"kind": kind, "records": [record]})));
    assert_eq!(answer.status, 200, "{kind} {record}");
    answer.value()
}

#[test]
fn only_administrators_import() {
    let line = |route: &http_core::Route<_>| {
        format!("{} /import{} {{}}", route.method.name(), route.path.replace(['{', '}'], ""))
    };
    let lines: Vec<String> = cloud_import::SERVICE.routes.iter().map(line).collect();
    crate::routes::expect("nobody", &lines, |status| status == 401);
    crate::routes::expect("member", &lines, |status| status == 403);
}

#[test]
fn a_record_of_any_shape_comes_or_is_refused() {
    let mut scene = Scene::default();
    let keys =
        "name size status fixed_ips cidr network_id project_id user_id flavor vcpus rules attachments scope";
    for kind in Kind::ALL {
        for value in [json!(null), json!(-1), json!("x"), json!([null, {}]), json!({"id": 1})] {
            let mut record: Value = keys.split(' ').map(|key| (key, value.clone())).collect();
            record["id"] = ID.into();
            for record in [&record, &value] {
                assert!(send(&mut scene, kind.as_str(), record)["findings"].is_array());
            }
        }
    }
}

#[test]
fn an_imported_volume_stays_whole_until_the_commit() {
    let mut scene = Scene::default();
    let project = scene.names["$project"].clone();
    let volume = json!({
        "id": ID, "status": "available", "size": 1, "volume_type": "__DEFAULT__", "rbd": {"backend": "ceph"},
        "os-vol-tenant-attr:tenant_id": project,
    });
    assert_eq!(send(&mut scene, "volume", &volume), json!({"new": 1, "findings": []}));
    let path = format!("/volume/v3/$project/volumes/{ID}");
    let action = |body: Value| format!("POST {path}/action {body}");
    for line in [
        format!("DELETE {path}"),
        action(json!({"os-extend": {"new_size": 2}})),
        action(json!({"os-unmanage": {}})),
    ] {
        let answer = scene.ask("admin", &line.replace("/$project", ""));
        assert_eq!(answer.status, 409, "{line}");
        assert!(String::from_utf8_lossy(&answer.body).contains("loligo import commit"));
    }
    assert_eq!(scene.ask("member", &format!(r#"PUT {path} {{"volume":{{"name":"new"}}}}"#)).status, 200);
    assert_eq!(scene.ask("admin", "POST /import/commit {}").status, 200);
    assert_eq!(scene.ask("member", &format!("DELETE {path}")).status, 202);
}
