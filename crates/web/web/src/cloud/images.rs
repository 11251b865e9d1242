//! Images, and their upload.

use super::json::Json;
use super::resource::{Listing, Operation, Outcome, Resource, name_field, status, submit};
use super::session::Session;
use crate::format::{escape, words};
use crate::{Action, Block, Cell, Column, Field, Row, Visit};
use http::DiscardLimit;
use http_core::{Fault, Method};
use serde_json::{Value, json};
use std::time::Duration;

/// So far a refused upload may go on, and its sender still learns why it was refused.
const REFUSED_UPLOAD: DiscardLimit = DiscardLimit { bytes: 8 << 30, time: Duration::from_secs(300) };

pub static IMAGES: Resource = Resource {
    title: "Images",
    noun: ("image", "images"),
    url: "/dashboard/images",
    api: "/image/v2/images",
    keys: ("image", "images"),
    // The API shows an administrator the private images of all projects.
    listing: Listing::Here("", |s, image| {
        image.text("owner") == s.project_id || image["visibility"] != "private"
    }),
    columns: &[
        Column("Name", "name"),
        Column("Status", "status"),
        Column("Format", "format"),
        Column("Size", "size"),
        Column("Visibility", "visibility"),
        Column("Created", "created"),
    ],
    row: |image| {
        let cells = [
            IMAGES.link(image),
            status(image),
            Cell::text(image.text("disk_format")),
            size(image, "size"),
            Cell::text(words(image.text("visibility"))),
            Cell::time(image.text("created_at")),
        ];
        Row::new(image.id(), cells)
    },
    create: "Upload image",
    empty: "No images yet. Upload one, such as your distribution's cloud image in qcow2.",
    operations: &[Operation::delete("No more servers or volumes can be made of it. This cannot be undone.")],
};

fn size(image: &Value, key: &str) -> Cell {
    image[key].as_u64().map_or(Cell::text(""), Cell::bytes)
}

/// Those that a disk can be made of.
pub async fn bootable(s: &Session) -> Result<Vec<Value>, Fault> {
    Ok(IMAGES.all(s).await?.into_iter().filter(|image| image["status"] == "active").collect())
}

pub async fn route(s: &Session, visit: &mut Visit, path: &[&str]) -> Outcome {
    match path {
        ["new"] => upload(s, visit).await,
        [id] if !IMAGES.has(path) => Ok(show(s, &IMAGES.get(s, id).await?).into()),
        _ => IMAGES.serve(s, visit, path).await,
    }
}

fn show(s: &Session, image: &Value) -> crate::Page {
    let facts = vec![
        ("Format", Cell::text(image.text("disk_format"))),
        ("Size of the file", size(image, "size")),
        ("Size of the disk", size(image, "virtual_size")),
        ("Visibility", Cell::text(words(image.text("visibility")))),
        ("Created", Cell::time(image.text("created_at"))),
        ("ID", Cell::code(image.id())),
        ("MD5", Cell::code(image.text("checksum"))),
    ];
    let create =
        |label, what| Action::link(label, format!("/dashboard/{what}/new?image={}", escape(image.id())));
    let page = IMAGES
        .item_page(image)
        .action(create("Create server", "servers").primary())
        .action(create("Create volume", "volumes"))
        .with(Block::Facts(facts));
    if s.may_change(image.text("owner")) { page.action(IMAGES.delete_button(image.id())) } else { page }
}

async fn upload(s: &Session, visit: &mut Visit) -> Outcome {
    let formats = ["qcow2", "raw", "iso", "vmdk", "vhd", "vhdx", "vdi"].map(|format| (format, format));
    let fields = [
        name_field(),
        Field::file("file", "File"),
        Field::select("format", "Format", formats).hint("A file of another format is refused."),
    ];
    let (page, form) = IMAGES.create_form(visit, fields);
    let file = &mut visit.file;
    *file = file.take().map(|body| body.draining(REFUSED_UPLOAD));
    submit(page, form, async |f| {
        let fields =
            json!({"name": f.get("name"), "disk_format": f.get("format"), "container_format": "bare"});
        let image = s.send(Method::Post, IMAGES.api, fields).await?;
        let path = IMAGES.api_of(image.id());
        if let Err(fault) = s.call(Method::Put, &format!("{path}/file"), &Value::Null, file.take()).await {
            // The next attempt makes a new image. If this one stays, the list shows it as queued.
            let _ = s.send(Method::Delete, &path, Value::Null).await;
            return Err(fault);
        }
        Ok(IMAGES.url_of(image.id()))
    })
    .await
}
