//! The identity service's limits bind the image and compute services.

use cloud_core::fuzz::Scene;
use serde_json::{Value, json};

fn service(scene: &mut Scene, kind: &str) -> Value {
    scene.call("admin", &format!("GET /identity/v3/services?type={kind}")).value()["services"][0]["id"].take()
}

fn register(scene: &mut Scene, service: &Value, resource: &str, default: i64) -> u16 {
    let limit = json!({"service_id": service, "resource_name": resource, "default_limit": default});
    scene
        .call(
            "admin",
            &format!("POST /identity/v3/registered_limits {}", json!({"registered_limits": [limit]})),
        )
        .status
}

#[test]
fn each_resource_has_a_default_and_a_projects_own_limit() {
    let server = r#"POST /compute/v2.1/servers {"server":{"name":"s","flavorRef":"$flavors","imageRef":"$public","networks":"none"}}"#;
    for (kind, resource, line, refusal) in [
        ("image", "image_count_total", "POST /image/v2/images {}", 413),
        ("image", "image_count_uploading", "PUT /image/v2/images/$queued/file", 413),
        ("image", "image_size_total", "PUT /image/v2/images/$queued/file", 413),
        ("image", "image_stage_total", "PUT /image/v2/images/$queued/stage", 413),
        ("compute", "servers", server, 403),
        ("compute", "class:VCPU", server, 403),
        ("compute", "class:MEMORY_MB", server, 403),
    ] {
        let mut scene = Scene::default();
        let service = service(&mut scene, kind);
        assert_eq!([1, 2].map(|default| register(&mut scene, &service, resource, default)), [201, 409]);
        assert_eq!(scene.call("member", line).status, refusal, "{resource}");

        let own = json!({"service_id": service, "resource_name": resource, "resource_limit": -1, "project_id": "$project"});
        let create = format!("POST /identity/v3/limits {}", json!({"limits": [own]}));
        assert_eq!(scene.call("member", &create).status, 403);

        let id = scene.call("admin", &create).value()["limits"][0]["id"].take();
        assert!(scene.call("member", line).status < 300, "{resource}");

        let show = format!("GET /identity/v3/limits/{}", id.as_str().unwrap());
        assert_eq!(["member", "stranger"].map(|user| scene.call(user, &show).status), [200, 403]);
        assert_eq!(
            scene.call("stranger", "GET /identity/v3/limits?project_id=$project").value()["limits"],
            json!([])
        );
    }
}

#[test]
fn a_limit_that_nothing_enforces_is_refused_unless_another_service_reads_it() {
    let mut scene = Scene::default();
    let volume = service(&mut scene, "volumev3");
    assert_eq!(register(&mut scene, &volume, "volumes", 1), 400);

    let other = scene.call("admin", r#"POST /identity/v3/services {"service":{"type":"dns"}}"#).value()["service"]["id"].take();
    assert_eq!(register(&mut scene, &other, "zones", 1), 201);
    scene.call("admin", &format!("DELETE /identity/v3/services/{}", other.as_str().unwrap()));
    assert!(scene.state().identity.registered_limits.is_empty());
}
