//! What the declarations promise: lenient values, bounds, microversions, and the difference of null.

use super::actions::{Console, ConsoleProtocol, Rebuild};
use super::create::{BlockDevice, NewServer};
use super::servers::ServerUpdate;
use crate::{Parse, Render, Wire};
use serde_json::{Value, json};

fn server(more: Value) -> Value {
    let mut server = json!({"name": "web", "flavorRef": 1, "networks": []});
    server.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    server
}

#[test]
fn values_come_in_several_forms() {
    let id = "00000000-0000-4000-8000-000000000001";
    let body = server(json!({
        "imageRef": format!("http://cloud/images/{id}"), "min_count": "2", "max_count": 3, "config_drive": "True",
        "return_reservation_id": 0, "accessIPv6": "2001:DB8:0::1", "user_data": "eHl6\r\neA==\n", "key_name": null,
        "tags": ["b", "a", "b"],
    }));

    let s = NewServer::parse(&body, 52).unwrap();
    assert_eq!((s.flavor.as_str(), s.image.as_deref()), ("1", Some(id)));
    assert_eq!(
        (s.min_count, s.max_count, s.config_drive, s.return_reservation_id),
        (Some(2), Some(3), true, false)
    );

    assert_eq!(
        (s.access_v6.as_str(), s.user_data.as_deref(), s.key_name),
        ("2001:db8::1", Some("eHl6eA=="), None)
    );
    assert_eq!(s.tags, ["b", "a"]);
}

#[test]
fn a_refusal_names_the_innermost_field() {
    for (more, field, reason) in [
        (json!({"name": ""}), "name", "'' is too short"),
        (json!({"name": 12345}), "name", "12345 is not of type 'string'"),
        (json!({"name": " "}), "name", "' ' is blank"),
        (json!({"networks": "none"}), "networks", "'none' is not of type 'array'"),
        (json!({"networks": [{"port": "p"}]}), "port", "'p' is not a 'uuid'"),
        (json!({"min_count": 0}), "min_count", "0 is less than the minimum of 1"),
        (
            json!({"max_count": 1u64 << 31}),
            "max_count",
            "2147483648 is greater than the maximum of 2147483647",
        ),
        (json!({"config_drive": []}), "config_drive", "[] is not of type 'boolean'"),
        (json!({"accessIPv6": "192.0.2.1"}), "accessIPv6", "'192.0.2.1' is not a 'ipv6'"),
        (json!({"metadata": {"a": true}}), "a", "True is not of type 'string'"),
        (json!({"OS-DCF:diskConfig": "x"}), "OS-DCF:diskConfig", "'x' is not one of ['AUTO', 'MANUAL']"),
    ] {
        let invalid = NewServer::parse(&server(more), 1).err().unwrap();
        assert_eq!((invalid.field.as_deref(), invalid.reason.as_str()), (Some(field), reason));
    }
}

#[test]
fn a_refusal_repeats_little_of_the_request() {
    let long = "é".repeat(100_000);
    for more in [json!({"name": long}), json!({&long: 1}), json!({"metadata": {&long: ""}})] {
        let invalid = NewServer::parse(&server(more), 1).err().unwrap();
        assert!(format!("{invalid:?}").len() < 2000);
    }
}

#[test]
fn parser_and_schema_have_a_field_in_the_same_microversions() {
    for minor in 1..=96 {
        let is_offered = minor == 32 || minor >= 42;
        assert_eq!(BlockDevice::parse(&json!({"tag": "t"}), minor).is_ok(), is_offered, "{minor}");
        assert_eq!(BlockDevice::schema(minor)["properties"].get("tag").is_some(), is_offered, "{minor}");

        let is_required =
            NewServer::schema(minor)["required"].as_array().unwrap().contains(&json!("networks"));
        assert_eq!(
            NewServer::parse(&server(json!({"networks": null})), minor).is_err(),
            is_required,
            "{minor}"
        );
        assert_eq!(is_required, minor >= 37);
    }
}

#[test]
fn an_open_object_ignores_a_field_of_a_later_microversion() {
    let key = |minor| Rebuild::parse(&json!({"imageRef": "i", "key_name": "k"}), minor).unwrap().key_name;
    assert_eq!((key(53), key(54)), (None, Some(Some("k".to_owned()))));
}

#[test]
fn null_clears_a_field_and_its_absence_keeps_it() {
    let description = |body| ServerUpdate::parse(&body, 19).unwrap().description;
    assert_eq!((description(json!({})), description(json!({"description": null}))), (None, Some(None)));
}

#[test]
fn a_response_has_the_fields_of_its_microversion() {
    let console = || Console { protocol: ConsoleProtocol::Vnc, kind: "novnc".into(), url: "u".into() };
    assert_eq!(Console::render(console(), 5), json!({"type": "novnc", "url": "u"}));
    assert_eq!(Console::render(console(), 6), json!({"protocol": "vnc", "type": "novnc", "url": "u"}));
    assert_eq!(Console::schema(5)["required"], json!(["type", "url"]));
}
