//! Images, and their upload. `image_downloads` has those from a URL.

use super::image_downloads;
use super::item::{Calls, Item, all, badge, get, name_or_id};
use super::resource::{Listing, Operation, Outcome, Resource, name_field, submit};
use super::session::Session;
use crate::format::{escape, humanize};
use crate::{Action, Block, Cell, Column, Field, Row, Tone, Visit};
use bytes::Bytes;
use cloud_api::image::imports::TaskStatus;
use cloud_api::image::{Image, NewImage};
use http::DiscardLimit;
use http_core::{Fault, time};
use std::time::Duration;

/// So far a refused upload may go on, and its sender still learns why it was refused.
pub const REFUSED_UPLOAD: DiscardLimit = DiscardLimit { bytes: 8 << 30, time: Duration::from_secs(300) };

pub const FORMATS: [&str; 7] = ["qcow2", "raw", "iso", "vmdk", "vhd", "vhdx", "vdi"];

pub static IMAGES: Resource = Resource {
    title: "Images",
    noun: ("image", "images"),
    url: "/dashboard/images",
    calls: Calls::of::<Image>(),
    listing: Listing::Visible,
    columns: &[
        Column("Name", "name"),
        Column("Status", "status"),
        Column("Format", "format"),
        Column("Size", "size"),
        Column("Visibility", "visibility"),
        Column("Created", "created"),
    ],
    create: "Upload image",
    empty: "No images yet. Take one from the catalog or from a URL, or upload one.",
    operations: &[Operation::delete(
        "No more servers or volumes can be made of it. The snapshots of volumes that were taken for it are \
         deleted, too. This cannot be undone.",
    )],
};

impl Item for Image {
    fn resource() -> &'static Resource {
        &IMAGES
    }

    fn key(&self) -> &str {
        &self.id
    }

    fn name(&self) -> String {
        name_or_id(self.name.as_deref().unwrap_or_default(), &self.id)
    }

    fn status(&self) -> Option<Cell> {
        Some(status(self))
    }

    fn row(&self) -> Row {
        let cells = [
            IMAGES.link(self),
            status(self),
            Cell::text(self.disk_format.as_deref().unwrap_or_default()),
            size(self.size),
            Cell::text(humanize(&self.visibility)),
            Cell::time(&time::plain(self.created_at)),
        ];
        Row::new(self.key(), cells)
    }

    /// The API shows an administrator the private images of all projects.
    fn is_listed(&self, s: &Session) -> bool {
        self.owner == s.api.project || self.visibility != "private"
    }

    fn failure(&self) -> Option<&str> {
        has_failed(self).then_some("Its page says why.")
    }
}

/// After a failed download it waits for another file, as if it were new.
fn has_failed(image: &Image) -> bool {
    image.status == "queued" && image.os_glance_failed_import.is_some()
}

fn status(image: &Image) -> Cell {
    match image.status.as_str() {
        _ if has_failed(image) => Cell::badge("Download failed", Tone::Bad),
        "importing" => Cell::badge("Downloading", Tone::Busy),
        other => badge(other),
    }
}

fn size(bytes: Option<u64>) -> Cell {
    bytes.map_or(Cell::text(""), Cell::bytes)
}

/// Those that a disk can be made of.
pub async fn bootable(s: &Session) -> Result<Vec<Image>, Fault> {
    let mut images = all::<Image>(s).await?;
    images.retain(|image| image.status == "active");
    Ok(images)
}

pub async fn route(s: &Session, visit: &mut Visit, path: &[&str]) -> Outcome {
    match path {
        ["new"] => upload(s, visit).await,
        ["catalog"] => image_downloads::from_catalog(s, visit).await,
        ["url"] => image_downloads::from_url(s, visit).await,
        [] => {
            let page = IMAGES
                .list_page()
                .action(Action::link("From the catalog", IMAGES.url_of("catalog")))
                .action(Action::link("From a URL", IMAGES.url_of("url")));
            Ok(page.with(IMAGES.list_table(s, visit).await?).into())
        }
        [id] if !IMAGES.has(path) => Ok(show(s, &get::<Image>(s, id).await?).await.into()),
        _ => IMAGES.serve(s, visit, path).await,
    }
}

async fn show(s: &Session, image: &Image) -> crate::Page {
    let mut facts = vec![
        ("Format", Cell::text(image.disk_format.as_deref().unwrap_or_default())),
        ("Size of the file", size(image.size)),
        ("Size of the disk", size(image.virtual_size)),
        ("Visibility", Cell::text(humanize(&image.visibility))),
        ("Created", Cell::time(&time::plain(image.created_at))),
        ("ID", Cell::code(image.key())),
        ("MD5", Cell::code(image.checksum.as_deref().unwrap_or_default())),
    ];

    let create =
        |label, what| Action::link(label, format!("/dashboard/{what}/new?image={}", escape(image.key())));
    let mut page = IMAGES.item_page(image);
    if image.status == "active" {
        page = page
            .action(create("Create server", "servers").primary())
            .action(create("Create volume", "volumes"));
    }

    // Only the image's own project may see where it has come from.
    let task = s.api.image_tasks(&image.id).await.unwrap_or_default().pop();
    if let Some(task) = task.filter(|task| has_failed(image) || task.status != TaskStatus::Failure) {
        let method = &task.input.import_req.method;
        facts.extend(image_downloads::facts(method));
        if has_failed(image) {
            page = page.action(image_downloads::again(image, method).primary());
        }
        if !task.message.is_empty() {
            page = page
                .with(Block::Notice(if has_failed(image) { Tone::Bad } else { Tone::Warn }, task.message));
        }
    }

    let page = page.with(Block::Facts(facts));
    if s.may_change(&image.owner) { page.action(IMAGES.delete_button(image.key())) } else { page }
}

async fn upload(s: &Session, visit: &mut Visit) -> Outcome {
    let formats = FORMATS.map(|format| (format, format));
    let fields = [
        name_field(),
        Field::file("file", "File"),
        Field::select("format", "Format", formats).hint("A file of another format is refused."),
    ];

    let (page, form) = IMAGES.create_form(visit, fields);
    let file = &mut visit.file;
    *file = file.take().map(|body| body.draining(REFUSED_UPLOAD));

    submit(page, form, async |f| {
        let new = NewImage { name: Some(f.get("name").to_owned()), ..NewImage::bare(f.get("format")) };
        let id = s.api.create_image(new).await?.id;

        if let Err(fault) = s.upload(s.api.upload_image(&id, Bytes::new()), file.take()).await {
            // The next attempt makes a new image. If this one stays, the list shows it as queued.
            let _ = s.api.delete(&id).await;
            return Err(fault);
        }
        Ok(IMAGES.url_of(&id))
    })
    .await
}
