//! Descriptions of the JSON of images. Clients ask for them to learn which keys there are, and that others
//! are allowed.

use cloud_api::image::imports::{Task, Tasks};
use cloud_api::image::metadefs::{
    AssociationRequest, NamespaceRequest, ObjectRequest, PropertyRequest, TagRequest,
};
use cloud_api::{Success, Wire};
use cloud_state::{Ctx, Halt, State};
use http_core::Fault;
use serde_json::{Map, Value, json};

const UUID: &str = "^([0-9a-fA-F]){8}-([0-9a-fA-F]){4}-([0-9a-fA-F]){4}-([0-9a-fA-F]){4}-([0-9a-fA-F]){12}$";

/// Keys of an image: type, description, and what else there is to say.
fn image_properties() -> Map<String, Value> {
    let maybe = json!(["null", "string"]);
    let text = json!("string");
    let number = json!(["null", "integer"]);
    let yes = json!({"readOnly": true});
    let read = |max: u32| json!({"readOnly": true, "maxLength": max});
    let known = |pattern: bool| match pattern {
        true => json!({"pattern": UUID, "is_base": false}),
        false => json!({"is_base": false}),
    };

    let statuses = [
        "queued",
        "saving",
        "active",
        "killed",
        "deleted",
        "uploading",
        "importing",
        "pending_delete",
        "deactivated",
    ];

    let disks =
        json!([null, "ami", "ari", "aki", "vhd", "vhdx", "vmdk", "raw", "qcow2", "vdi", "iso", "ploop"]);
    let containers = json!([null, "ami", "ari", "aki", "bare", "ovf", "ova", "docker", "compressed"]);
    let validation = json!({
        "description": "Checksums of the file there.", "type": "object", "writeOnly": true,
        "additionalProperties": false, "required": ["os_hash_algo", "os_hash_value"],
        "properties": {
            "checksum": {"type": "string", "minLength": 32, "maxLength": 32},
            "os_hash_algo": {"type": "string", "maxLength": 64},
            "os_hash_value": {"type": "string", "maxLength": 128},
        },
    });

    let location = json!({
        "type": "object", "required": ["url", "metadata"],
        "properties": {
            "url": {"type": "string", "maxLength": 255}, "metadata": {"type": "object"},
            "validation_data": validation,
        },
    });

    let all = [
        ("id", &text, "The image's id.", json!({"pattern": UUID})),
        ("name", &maybe, "A name for people.", json!({"maxLength": 255})),
        ("status", &text, "How far the image is.", json!({"readOnly": true, "enum": statuses})),
        ("visibility", &text, "Who sees it.", json!({"enum": ["community", "public", "private", "shared"]})),
        ("protected", &json!("boolean"), "It cannot be deleted.", json!({})),
        ("os_hidden", &json!("boolean"), "Lists leave it out.", json!({})),
        ("checksum", &maybe, "MD5 of the file.", read(32)),
        ("os_hash_algo", &maybe, "Algorithm of os_hash_value.", read(64)),
        ("os_hash_value", &maybe, "Checksum of the file, in hex.", read(128)),
        ("owner", &maybe, "The project that it belongs to.", json!({"maxLength": 255})),
        ("size", &number, "Bytes of the file.", yes.clone()),
        ("virtual_size", &number, "Bytes of the disk in the file.", yes.clone()),
        ("container_format", &maybe, "What is round the disk.", json!({"enum": containers})),
        ("disk_format", &maybe, "Format of the disk.", json!({"enum": disks})),
        ("created_at", &text, "When it was made.", yes.clone()),
        ("updated_at", &text, "When it was changed.", yes.clone()),
        ("tags", &json!("array"), "Words for it.", json!({"items": {"type": "string", "maxLength": 255}})),
        ("direct_url", &text, "Where the file lies.", yes.clone()),
        ("min_ram", &json!("integer"), "MiB of memory that a server needs for it.", json!({})),
        ("min_disk", &json!("integer"), "GiB of disk that a server needs for it.", json!({})),
        ("self", &text, "Its own path.", yes.clone()),
        ("file", &text, "The path of its file.", yes.clone()),
        ("stores", &text, "Stores that have the file, where there are several.", yes.clone()),
        ("schema", &text, "The path of this description.", yes),
        ("locations", &json!("array"), "Where the file lies, if that is shown.", json!({"items": location})),
        ("kernel_id", &maybe, "The image of the kernel that it starts with.", known(true)),
        ("ramdisk_id", &maybe, "The image of the RAM disk that it starts with.", known(true)),
        ("instance_uuid", &text, "The server that it was made of.", known(false)),
        ("architecture", &text, "The processor that it is for.", known(false)),
        ("os_distro", &text, "The distribution in it.", known(false)),
        ("os_version", &text, "The distribution's version.", known(false)),
        ("description", &text, "Words for people.", known(false)),
        ("cinder_encryption_key_id", &text, "The key that it is encrypted with.", known(false)),
        (
            "cinder_encryption_key_deletion_policy",
            &text,
            "Whether the key goes with it.",
            json!({"enum": ["on_image_deletion", "do_not_delete"], "is_base": false}),
        ),
    ];

    let property = |(name, kind, description, more): (&str, &Value, &str, Value)| {
        let mut p = Map::new();
        p.insert("type".into(), kind.clone());
        p.insert("description".into(), description.into());
        p.extend(more.as_object().cloned().unwrap_or_default());
        (name.to_owned(), Value::Object(p))
    };
    all.into_iter().map(property).collect()
}

fn image() -> Value {
    json!({
        "name": "image", "properties": image_properties(), "additionalProperties": {"type": "string"},
        "links": [
            {"rel": "self", "href": "{self}"}, {"rel": "enclosure", "href": "{file}"},
            {"rel": "describedby", "href": "{schema}"},
        ],
    })
}

fn member() -> Value {
    let text = |description: &str| json!({"type": "string", "description": description});
    json!({"name": "member", "properties": {
        "member_id": text("The project."), "image_id": {"type": "string", "description": "The image.", "pattern": UUID},
        "created_at": text("When it was shared."), "updated_at": text("When that was changed."),
        "status": {
            "type": "string", "description": "What the project says to it.",
            "enum": ["pending", "accepted", "rejected"],
        },
        "schema": {"readOnly": true, "type": "string"},
    }})
}

/// `GET /v2/schemas/{name}`.
pub fn show(ctx: &Ctx<'_>, _: &State) -> Result<Success<Value>, Halt> {
    let text = json!({"type": "string"});
    let body = match ctx.param("name") {
        "image" => image(),
        "member" => member(),
        "task" => named("task", Task::schema(0)),
        "tasks" => named("tasks", Tasks::schema(0)),
        "images" => json!({
            "name": "images",
            "properties": {"images": {"type": "array", "items": image()}, "first": text, "next": text, "schema": text},
            "links": [
                {"rel": "first", "href": "{first}"}, {"rel": "next", "href": "{next}"},
                {"rel": "describedby", "href": "{schema}"},
            ],
        }),
        "members" => json!({
            "name": "members", "properties": {"members": {"type": "array", "items": member()}, "schema": text},
            "links": [{"rel": "describedby", "href": "{schema}"}],
        }),
        _ => return Err(Fault::not_found("The resource could not be found.").into()),
    };
    Ok(Success::new(body))
}

fn named(name: &str, mut schema: Value) -> Value {
    schema["name"] = name.into();
    schema
}

/// `GET /v2/schemas/metadefs/{name}`. Clients check their requests and our responses by the same schema, so
/// it is that of the request, which allows further fields.
pub fn of_metadefs(ctx: &Ctx<'_>, _: &State) -> Result<Success<Value>, Halt> {
    let list = |name: &str, items: Value| json!({"name": name, "properties": {name: {"type": "array", "items": items}}});
    Ok(Success::new(match ctx.param("name") {
        "namespace" => named("namespace", NamespaceRequest::schema(0)),
        "namespaces" => list("namespaces", NamespaceRequest::schema(0)),
        "resource_type" => named("resource_type_association", AssociationRequest::schema(0)),
        "resource_types" => list("resource_type_associations", AssociationRequest::schema(0)),
        "object" => named("object", ObjectRequest::schema(0)),
        "objects" => list("objects", ObjectRequest::schema(0)),
        "tag" => named("tag", TagRequest::schema(0)),
        "tags" => list("tags", TagRequest::schema(0)),
        "property" => named("property", PropertyRequest::schema(0)),
        "properties" => json!({
            "name": "properties",
            "properties": {"properties": {"type": "object", "additionalProperties": PropertyRequest::schema(0)}},
        }),
        _ => return Err(Fault::not_found("The resource could not be found.").into()),
    }))
}
