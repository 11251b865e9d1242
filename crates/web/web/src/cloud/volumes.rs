//! Volumes, their snapshots and their backups.

use super::images;
use super::json::Json;
use super::resource::{
    Listing, Operation, Outcome, Resource, choices, name_field, no_page, status, submit, tone,
};
use super::servers::SERVERS;
use super::session::Session;
use crate::format::escape;
use crate::{Block, Cell, Column, Field, Page, Row, Section, Tone, Visit};
use serde_json::{Value, json};

const COLUMNS: &[Column] = &[
    Column("Name", "name"),
    Column("Status", "status"),
    Column("Size", "size"),
    Column("Created", "created_at"),
];
const LISTING: Listing = Listing::Api(|text| format!("name~={}", escape(text)));
const DELETE: &[Operation] = &[Operation::delete("The data is lost. This cannot be undone.")];

pub static VOLUMES: Resource = Resource {
    title: "Volumes",
    noun: ("volume", "volumes"),
    url: "/dashboard/volumes",
    api: "/volume/v3/{project}/volumes",
    keys: ("volume", "volumes"),
    listing: LISTING,
    columns: COLUMNS,
    row: |volume| row(&VOLUMES, volume),
    create: "Create volume",
    empty: "No volumes yet. Create one, and attach it on a server's page.",
    operations: DELETE,
};

pub static SNAPSHOTS: Resource = Resource {
    title: "Snapshots",
    noun: ("snapshot", "snapshots"),
    url: "/dashboard/snapshots",
    api: "/volume/v3/{project}/snapshots",
    keys: ("snapshot", "snapshots"),
    listing: LISTING,
    columns: &[COLUMNS[0], COLUMNS[1], Column("Size", "volume_size"), COLUMNS[3]],
    row: |snapshot| row(&SNAPSHOTS, snapshot),
    create: "",
    empty: "No snapshots yet. Take one on a volume's page.",
    operations: DELETE,
};

pub static BACKUPS: Resource = Resource {
    title: "Backups",
    noun: ("backup", "backups"),
    url: "/dashboard/backups",
    api: "/volume/v3/{project}/backups",
    keys: ("backup", "backups"),
    listing: LISTING,
    columns: COLUMNS,
    row: |backup| row(&BACKUPS, backup),
    create: "",
    empty: "No backups yet. Make one on a volume's page.",
    operations: DELETE,
};

fn size(item: &Value) -> Cell {
    Cell::bytes(item.number("size") << 30)
}

fn row(resource: &Resource, item: &Value) -> Row {
    Row::new(item.id(), [resource.link(item), status(item), size(item), Cell::time(item.text("created_at"))])
}

/// Why the last work on a volume, snapshot or backup has failed; empty if the service does not say.
pub async fn failure(s: &Session, id: &str) -> String {
    let path = format!("/volume/v3/{{project}}/messages?limit=1&resource_uuid={}", escape(id));
    let messages = s.list(&path, "messages").await.unwrap_or_default();
    messages.first().map_or("", |message| message.text("user_message")).to_owned()
}

pub async fn route(s: &Session, visit: &Visit, path: &[&str]) -> Outcome {
    let (resource, rest) = match path {
        ["volumes", "new"] => return create(s, visit).await,
        ["volumes", rest @ ..] => (&VOLUMES, rest),
        ["snapshots", rest @ ..] => (&SNAPSHOTS, rest),
        ["backups", rest @ ..] => (&BACKUPS, rest),
        _ => return Err(no_page()),
    };
    let Some((id, form)) = rest.split_first().filter(|_| !resource.has(rest)) else {
        return resource.serve(s, visit, rest).await;
    };
    let item = &resource.get(s, id).await?;
    match (path[0], form) {
        ("volumes", []) => show_volume(s, item).await,
        (_, []) => {
            let page = page(s, resource, item).await;
            let page = page.action(resource.form_button("Create volume", item, "restore").primary());
            let volume = ("Volume", VOLUMES.link_to(s, item.text("volume_id")).await);
            Ok(page.with(facts(item, [volume])).into())
        }
        (_, ["rename"]) => resource.rename(s, visit, item).await,
        ("volumes", ["extend"]) => extend(s, visit, item).await,
        ("volumes", ["snapshot"]) => copy(s, visit, item, &SNAPSHOTS, "Take snapshot").await,
        ("volumes", ["backup"]) => copy(s, visit, item, &BACKUPS, "Back up").await,
        ("snapshots" | "backups", ["restore"]) => restore(s, visit, resource, item).await,
        _ => Err(no_page()),
    }
}

async fn page(s: &Session, resource: &Resource, item: &Value) -> Page {
    let page = resource.item_page(item);
    let page = page.menu([resource.form_button("Rename", item, "rename"), resource.delete_button(item.id())]);
    let tone = if tone(item.text("status")) == Tone::Bad { Tone::Bad } else { Tone::Warn };
    match failure(s, item.id()).await {
        reason if reason.is_empty() => page,
        reason => page.with(Block::Notice(tone, reason)),
    }
}

fn facts(item: &Value, more: impl IntoIterator<Item = (&'static str, Cell)>) -> Block {
    let last = [("Created", Cell::time(item.text("created_at"))), ("ID", Cell::code(item.id()))];
    Block::Facts([("Size", size(item))].into_iter().chain(more).chain(last).collect())
}

async fn show_volume(s: &Session, volume: &Value) -> Outcome {
    let mut servers = Vec::new();
    for attachment in volume.items("attachments") {
        servers.push(SERVERS.link_to(s, attachment.text("server_id")).await);
    }
    let more = [
        ("Attached to", Cell::list(servers)),
        ("Type", Cell::text(volume.text("volume_type"))),
        ("Bootable", Cell::text(if volume["bootable"] == "true" { "Yes" } else { "No" })),
    ];
    let button = |label, form| VOLUMES.form_button(label, volume, form);
    let mut page =
        page(s, &VOLUMES, volume).await.action(button("Extend", "extend")).with(facts(volume, more));
    for (copies, action) in
        [(&SNAPSHOTS, button("Take snapshot", "snapshot")), (&BACKUPS, button("Back up", "backup"))]
    {
        let items = copies.query(s, &format!("volume_id={}&limit=100", escape(volume.id()))).await?;
        page = page.with(Section::new(copies.title).action(action).with(copies.table(&items)));
    }
    Ok(page.into())
}

fn size_field(min: u64) -> Field {
    Field::number("size", "Size in GiB", min.try_into().unwrap_or(1)).value(min).about(&["size", "gigabytes"])
}

async fn create(s: &Session, visit: &Visit) -> Outcome {
    let types = s.list("/volume/v3/{project}/types", "volume_types").await?;
    let fields = [
        name_field(),
        size_field(1),
        Field::select("image", "Image", choices(&images::bootable(s).await?))
            .optional()
            .hint("None makes it empty."),
        Field::select("type", "Type", choices(&types)).optional().hint("None takes the default."),
    ];
    let (page, form) = VOLUMES.create_form(visit, fields);
    submit(page, form, async |f| {
        let volume = json!({
            "name": f.get("name"), "size": f.number("size"),
            "imageRef": f.given("image"), "volume_type": f.given("type"),
        });
        Ok(VOLUMES.url_of(VOLUMES.post(s, volume).await?.id()))
    })
    .await
}

async fn extend(s: &Session, visit: &Visit, volume: &Value) -> Outcome {
    let field = size_field(volume.number("size") + 1).hint("A volume cannot shrink again.");
    let (page, form) = VOLUMES.item_form(visit, volume, "Extend", [field]);
    submit(page, form, async |f| {
        VOLUMES.act(s, volume.id(), json!({"os-extend": {"new_size": f.number("size")}})).await
    })
    .await
}

/// Makes a snapshot or a backup.
async fn copy(s: &Session, visit: &Visit, volume: &Value, copies: &Resource, title: &str) -> Outcome {
    let is_attached = !volume.items("attachments").is_empty();
    let hint =
        if is_attached { "The volume is in use. Its copy is like a disk after a power cut." } else { "" };
    let (page, form) = VOLUMES.item_form(visit, volume, title, [name_field().hint(hint)]);
    submit(page, form, async |f| {
        copies.post(s, json!({"name": f.get("name"), "volume_id": volume.id(), "force": true})).await?;
        Ok(VOLUMES.url_of(volume.id()))
    })
    .await
}

/// Makes a new volume of a snapshot or a backup.
async fn restore(s: &Session, visit: &Visit, copies: &Resource, item: &Value) -> Outcome {
    let (page, form) =
        copies.item_form(visit, item, VOLUMES.create, [name_field(), size_field(item.number("size"))]);
    submit(page, form, async |f| {
        let source = format!("{}_id", copies.keys.0);
        let volume = json!({"name": f.get("name"), "size": f.number("size"), source: item.id()});
        Ok(VOLUMES.url_of(VOLUMES.post(s, volume).await?.id()))
    })
    .await
}
