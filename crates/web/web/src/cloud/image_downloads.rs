//! Images that the cloud downloads: from a URL, or from the operator's catalog.

use super::images::{FORMATS, IMAGES};
use super::item::Item;
use super::resource::{Outcome, name_field, submit};
use super::session::Session;
use crate::format::escape;
use crate::{Action, Block, Cell, Field, Form, Page, Tone, Visit};
use cloud_api::image::imports::TaskMethod;
use cloud_api::image::{Image, NewImage};
use http_core::Fault;
use percent_encoding::percent_decode_str;

const BY_ENDING: &str = "auto";
/// The cloud unpacks none of these.
const PACKED: [&str; 7] = ["gz", "xz", "bz2", "zst", "zip", "7z", "tar"];

/// The last segment of a URL's path.
fn file_name(url: &str) -> String {
    let path = url.split(['?', '#']).next().unwrap_or_default();
    percent_decode_str(path.rsplit('/').next().unwrap_or_default()).decode_utf8_lossy().into_owned()
}

/// Distributions name their qcow2 files `.img`.
fn format_by_ending(url: &str) -> Result<&'static str, Fault> {
    let ending = file_name(url).rsplit('.').next().unwrap_or_default().to_lowercase();
    match ending.as_str() {
        "ova" => Err(Fault::bad_request("This URL names a whole VM. Save the file, and choose Import a VM.")),
        _ if PACKED.contains(&ending.as_str()) => Err(Fault::bad_request(format!(
            "This URL names a .{ending} file, which the cloud does not unpack. Unpack it, and upload it."
        ))),
        _ => Ok(FORMATS.into_iter().find(|format| *format == ending).unwrap_or("qcow2")),
    }
}

/// Makes the image, and begins its download. Returns the URL of its page.
async fn begin(
    s: &Session,
    name: &str,
    format: &str,
    url: &str,
    checksum: Option<&str>,
) -> Result<String, Fault> {
    let named = s.api.list::<Image>(&[("owner", s.project_id()), ("name", name)]).await?;
    if named.iter().any(|image| image.status == "importing") {
        return Err(Fault::conflict("An image of this name is being downloaded already."));
    }

    let id = s.api.create_image(NewImage { name: Some(name.to_owned()), ..NewImage::bare(format) }).await?.id;
    if let Err(error) = s.api.download_image(&id, url, checksum).await {
        // The next attempt makes a new image. If this one stays, the list shows it as queued.
        let _ = s.api.delete(&id).await;
        return Err(error.into());
    }

    // The failed attempts have no file, and would only be mistaken for this one.
    for failed in named.iter().filter(|image| image.failure().is_some()) {
        let _ = s.api.delete(&failed.id).await;
    }
    Ok(IMAGES.url_of(&id))
}

fn unavailable(page: Page, why: &str) -> Outcome {
    Ok(page
        .action(Action::link("Upload image", IMAGES.url_of("new")))
        .with(Block::Notice(Tone::Warn, why.into()))
        .into())
}

pub async fn from_url(s: &Session, visit: &Visit) -> Outcome {
    let page = Page::new("Image from a URL").under(IMAGES.title, IMAGES.url);
    if !s.api.image_catalog().await?.allows_downloads {
        return unavailable(page, "The operator of this cloud allows no downloads.");
    }

    let formats =
        [(BY_ENDING, "By the file's ending")].into_iter().chain(FORMATS.map(|format| (format, format)));
    let fields = [
        Field::text("url", "URL").hint("The cloud fetches the file itself.").about(&["url", "uri"]),
        Field::text("checksum", "Checksum")
            .optional()
            .hint("The file's SHA-256 or SHA-512, or the URL of a list such as SHA256SUMS."),
        name_field().optional().hint("By default that of the file."),
        Field::select("format", "Format", formats)
            .hint("An unknown ending counts as qcow2, and so does .img."),
    ];

    let form = Form::new(visit, "Download", fields).cancel(IMAGES.url);
    submit(page, form, async |f| {
        let url = f.get("url");
        let format = match f.get("format") {
            BY_ENDING => format_by_ending(url)?,
            chosen => chosen,
        };

        let name = f.given("name").map_or_else(|| file_name(url), str::to_owned);
        if name.is_empty() {
            return Err(Fault::bad_request(
                "The URL ends without a file. Correct it, or give the image a name.",
            ));
        }
        begin(s, &name, format, url, f.given("checksum")).await
    })
    .await
}

pub async fn from_catalog(s: &Session, visit: &Visit) -> Outcome {
    let page = Page::new("Image from the catalog").under(IMAGES.title, IMAGES.url);
    let catalog = s.api.image_catalog().await?.images;
    if catalog.is_empty() {
        return unavailable(page, "The operator of this cloud offers no catalog.");
    }

    let choices = catalog.iter().map(|image| (image.id.as_str(), image.name.as_str()));
    let fields = [
        Field::select("image", "Image", choices)
            .hint("The cloud fetches it, and compares it with its published checksum.")
            .about(&["catalog"]),
        name_field().optional().hint("By default that in the catalog."),
    ];

    let form = Form::new(visit, "Download", fields).cancel(IMAGES.url);
    submit(page, form, async |f| {
        let chosen = catalog.iter().find(|image| image.id == f.get("image"));
        let chosen = chosen.ok_or_else(|| Fault::bad_request("The catalog has no such image."))?;
        let name = f.given("name").unwrap_or(&chosen.name);
        begin(s, name, format_by_ending(&chosen.uri)?, &chosen.uri, Some(&chosen.checksum)).await
    })
    .await
}

/// What an image's page says of its download.
pub fn facts(method: &TaskMethod) -> Vec<(&'static str, Cell)> {
    let Some(uri) = &method.uri else { return Vec::new() };
    let checksum = method.checksum.as_ref().map_or(Cell::text("None was given"), Cell::code);
    vec![("Source", Cell::code(uri)), ("Expected checksum", checksum)]
}

/// Leads to the form, with the values of a download that has failed.
pub fn again(image: &Image, method: &TaskMethod) -> Action {
    let values = [&method.uri, &method.checksum, &image.name, &image.disk_format];
    let [url, checksum, name, format] = values.map(|value| escape(value.as_deref().unwrap_or_default()));
    let query = format!("url={url}&checksum={checksum}&name={name}&format={format}");
    Action::link("Try again", format!("{}?{query}", IMAGES.url_of("url")))
}
