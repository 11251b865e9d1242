//! Volumes, their snapshots and their backups.

use super::images;
use super::item::{Calls, Item, badge, choices, get, name_or_id, tone};
use super::resource::{Listing, Operation, Outcome, Resource, name_field, no_page, submit};
use super::servers::SERVERS;
use super::session::Session;
use crate::{Block, Cell, Column, Field, Form, LocalFuture, Page, Row, Section, Tone, Visit};
use cloud_api::IdOf;
use cloud_api::volume::backups::Backup;
use cloud_api::volume::snapshots::Snapshot;
use cloud_api::volume::types::VolumeType;
use cloud_api::volume::volumes::{self, Volume};
use cloud_client::{Api, Call, VolumeAction, VolumeSource, VolumeSpec};
use http_core::Fault;

const COLUMNS: &[Column] = &[
    Column("Name", "name"),
    Column("Status", "status"),
    Column("Size", "size"),
    Column("Created", "created_at"),
];
const LISTING: Listing = Listing::Api(|text| ("name~", text.to_owned()));
const DELETE: &[Operation] = &[Operation::delete("The data is lost. This cannot be undone.")];

pub static VOLUMES: Resource = Resource {
    title: "Volumes",
    noun: ("volume", "volumes"),
    url: "/dashboard/volumes",
    calls: Calls::of::<Volume>(),
    listing: LISTING,
    columns: &[COLUMNS[0], COLUMNS[1], COLUMNS[2], COLUMNS[3], Column("Attached to", "")],
    create: "Create volume",
    empty: "No volumes yet. Create one, and attach it on a server's page.",
    operations: DELETE,
};

pub static SNAPSHOTS: Resource = Resource {
    title: "Snapshots",
    noun: ("snapshot", "snapshots"),
    url: "/dashboard/snapshots",
    calls: Calls::of::<Snapshot>(),
    listing: LISTING,
    columns: &[COLUMNS[0], COLUMNS[1], Column("Size", "volume_size"), COLUMNS[3]],
    create: "",
    empty: "No snapshots yet. Take one on the page of a volume or a server.",
    operations: DELETE,
};

pub static BACKUPS: Resource = Resource {
    title: "Backups",
    noun: ("Cinder backup", "Cinder backups"),
    url: "/dashboard/backups",
    calls: Calls::of::<Backup>(),
    listing: LISTING,
    columns: COLUMNS,
    create: "",
    empty: "No Cinder backups yet. Make one on a volume's page.",
    operations: DELETE,
};

/// The fields that volumes, snapshots and backups share.
struct Common<'a> {
    resource: &'static Resource,
    item: &'a dyn Item,
    name: &'a str,
    status: &'a str,
    size_gib: u64,
    created_at: &'a str,
    /// Only a volume has these.
    volume: Option<&'a Volume>,
}

macro_rules! items {
    ($($type:ty: $resource:ident, $as_volume:expr;)*) => {$(
        impl<'a> From<&'a $type> for Common<'a> {
            fn from(item: &'a $type) -> Common<'a> {
                Common {
                    resource: &$resource,
                    item,
                    name: item.name.as_deref().unwrap_or_default(),
                    status: &item.status,
                    size_gib: item.size_gib,
                    created_at: &item.created_at,
                    volume: $as_volume(item),
                }
            }
        }

        impl Item for $type {
            fn resource() -> &'static Resource {
                &$resource
            }
            fn key(&self) -> &str {
                &self.id
            }
            fn name(&self) -> String {
                Common::from(self).label()
            }
            fn status(&self) -> Option<Cell> {
                Some(badge(&self.status))
            }
            fn row(&self) -> Row {
                Row::new(self.key(), Common::from(self).cells())
            }
            fn full_row<'a>(&'a self, s: &'a Session) -> LocalFuture<'a, Row> {
                Box::pin(Common::from(self).full_row(s))
            }
        }
    )*};
}

items! { Volume: VOLUMES, Some; Snapshot: SNAPSHOTS, no_volume; Backup: BACKUPS, no_volume; }

fn no_volume<T>(_: &T) -> Option<&Volume> {
    None
}

impl Common<'_> {
    fn size(&self) -> Cell {
        Cell::bytes(self.size_gib << 30)
    }

    fn label(&self) -> String {
        let id = self.item.key();
        let image_name = self.volume.and_then(|volume| volume.image_metadata.as_ref()?.get("image_name"));
        name_or_id(&volumes::label(id, self.name, image_name.map(String::as_str)), id)
    }

    fn cells(&self) -> Vec<Cell> {
        vec![self.resource.link(self.item), badge(self.status), self.size(), Cell::time(self.created_at)]
    }

    async fn full_row(self, s: &Session) -> Row {
        let mut cells = self.cells();
        if let Some(volume) = self.volume {
            cells.push(attached_to(s, volume).await);
        }
        Row::new(self.item.key(), cells)
    }

    async fn page(&self, s: &Session) -> Page {
        let Common { resource, item, .. } = *self;
        let menu = [resource.form_button("Rename", item, "rename"), resource.delete_button(item.key())];
        let page = resource.item_page(item).menu(menu);

        let tone = if tone(self.status) == Tone::Bad { Tone::Bad } else { Tone::Warn };
        match failure(s, item.key()).await {
            reason if reason.is_empty() => page,
            reason => page.with(Block::Notice(tone, reason)),
        }
    }

    fn facts(&self, more: impl IntoIterator<Item = (&'static str, Cell)>) -> Block {
        let last = [("Created", Cell::time(self.created_at)), ("ID", Cell::code(self.item.key()))];
        Block::Facts([("Size", self.size())].into_iter().chain(more).chain(last).collect())
    }
}

/// Why the last work on a volume, snapshot or backup has failed; empty if the service does not say.
pub async fn failure(s: &Session, id: &str) -> String {
    let message = s.api.last_volume_message(id).await.unwrap_or_default();
    message.map(|message| message.user_message).unwrap_or_default()
}

pub async fn route(s: &Session, visit: &Visit, path: &[&str]) -> Outcome {
    match path {
        ["volumes", "new"] => create(s, visit).await,
        ["volumes", rest @ ..] if VOLUMES.has(rest) => VOLUMES.serve(s, visit, rest).await,
        ["volumes", id, form @ ..] => route_volume(s, visit, &get::<Volume>(s, id).await?, form).await,
        ["snapshots", rest @ ..] if SNAPSHOTS.has(rest) => SNAPSHOTS.serve(s, visit, rest).await,
        ["snapshots", id, "revert"] => revert(s, visit, &get::<Snapshot>(s, id).await?).await,
        ["snapshots", id, form @ ..] => {
            let snapshot = get::<Snapshot>(s, id).await?;
            let source = VolumeSource::Snapshot(snapshot.id.clone());
            route_copy(s, visit, &Common::from(&snapshot), source, &snapshot.volume_id, form).await
        }
        ["backups", rest @ ..] if BACKUPS.has(rest) => BACKUPS.serve(s, visit, rest).await,
        ["backups", id, form @ ..] => {
            let backup = get::<Backup>(s, id).await?;
            let source = VolumeSource::Backup(backup.id.clone());
            route_copy(s, visit, &Common::from(&backup), source, &backup.volume_id, form).await
        }
        _ => Err(no_page()),
    }
}

async fn route_volume(s: &Session, visit: &Visit, volume: &Volume, form: &[&str]) -> Outcome {
    match form {
        [] => show_volume(s, volume).await,
        ["rename"] => VOLUMES.rename(s, visit, volume, Common::from(volume).name).await,
        ["extend"] => extend(s, visit, volume).await,
        ["snapshot"] => copy(s, visit, volume, "Take snapshot", Api::create_snapshot).await,
        ["backup"] => copy(s, visit, volume, "Back up", Api::create_backup).await,
        _ => Err(no_page()),
    }
}

/// The pages of a snapshot or a backup.
async fn route_copy(
    s: &Session,
    visit: &Visit,
    copy: &Common<'_>,
    source: VolumeSource,
    volume_id: &IdOf<Volume>,
    form: &[&str],
) -> Outcome {
    match form {
        [] => {
            let restore = copy.resource.form_button("Create volume", copy.item, "restore").primary();
            let mut page = copy.page(s).await.action(restore);
            if matches!(source, VolumeSource::Snapshot(_)) {
                page = page.action(SNAPSHOTS.form_button("Revert volume", copy.item, "revert"));
            }
            let volume = ("Volume", VOLUMES.link_to(s, volume_id).await);
            Ok(page.with(copy.facts([volume])).into())
        }
        ["rename"] => copy.resource.rename(s, visit, copy.item, copy.name).await,
        ["restore"] => restore(s, visit, copy, source).await,
        _ => Err(no_page()),
    }
}

/// The servers or hosts that have a volume, each with the device.
async fn attached_to(s: &Session, volume: &Volume) -> Cell {
    let mut cells = Vec::new();
    for attachment in &volume.attachments {
        cells.push(match &attachment.server_id {
            Some(id) => SERVERS.link_to(s, id).await,
            None => Cell::text(attachment.host_name.as_deref().unwrap_or("A host")),
        });
        cells.extend(attachment.device.as_ref().map(Cell::code));
    }
    Cell::list(cells)
}

async fn show_volume(s: &Session, volume: &Volume) -> Outcome {
    let more = [
        ("Attached to", attached_to(s, volume).await),
        ("Type", Cell::text(volume.volume_type.as_deref().unwrap_or_default())),
        ("Bootable", Cell::text(if volume.bootable == "true" { "Yes" } else { "No" })),
    ];

    let common = Common::from(volume);
    let button = |label, form| VOLUMES.form_button(label, volume, form);
    let mut page = common.page(s).await.action(button("Extend", "extend")).with(common.facts(more));
    if let Some(newest) = newest_snapshot(s, volume).await? {
        page = page.action(SNAPSHOTS.form_button("Revert to snapshot", &newest, "revert"));
    }

    page = page.with(super::backups::section(s, volume.key()).await);
    for (copies, section) in [
        (&SNAPSHOTS, Section::new(SNAPSHOTS.title).action(button("Take snapshot", "snapshot"))),
        (&BACKUPS, super::backups::cinder_section().action(button("Back up", "backup"))),
    ] {
        let items = (copies.calls.list)(s, &[("volume_id", volume.key()), ("limit", "100")]).await?;
        page = page.with(section.with(copies.table(&items)));
    }
    Ok(page.into())
}

async fn newest_snapshot(s: &Session, volume: &Volume) -> Result<Option<Snapshot>, Fault> {
    let query =
        [("volume_id", volume.key()), ("sort_key", "created_at"), ("sort_dir", "desc"), ("limit", "1")];
    Ok(s.api.list::<Snapshot>(&query).await?.pop())
}

/// Gives a snapshot's volume its content again, or says what to do instead.
async fn revert(s: &Session, visit: &Visit, snapshot: &Snapshot) -> Outcome {
    let volume = get::<Volume>(s, &snapshot.volume_id).await?;
    let (page, form) = VOLUMES.item_form(visit, &volume, "Revert volume", []);

    let is_newest = newest_snapshot(s, &volume).await?.is_none_or(|newest| newest.id == snapshot.id);
    let obstacle = if !volume.attachments.is_empty() {
        Some(
            "The volume is attached. Detach it first, or roll its server back to one of the server's snapshots.",
        )
    } else if !is_newest {
        Some("A volume can only be reverted to its newest snapshot. Delete the newer ones first.")
    } else if snapshot.size_gib != volume.size_gib {
        Some("The volume was extended since this snapshot, and cannot be reverted to it.")
    } else {
        None
    };
    if let Some(obstacle) = obstacle {
        let copy = SNAPSHOTS.form_button("Create a volume from the snapshot", snapshot, "restore");
        return Ok(page.action(copy).with(Block::Notice(Tone::Warn, obstacle.to_owned())).into());
    }

    let subject = Cell::list([Cell::text(snapshot.name()), Cell::time(&snapshot.created_at)]);
    let form = form.confirm("The volume loses what was written since this snapshot.", vec![subject]);
    submit(page, form.danger(), async |_| {
        s.api.act_on_volume(&volume.id, VolumeAction::Revert(&snapshot.id)).await?;
        Ok(VOLUMES.url_of(&volume.id))
    })
    .await
}

fn size_field(min: u64) -> Field {
    Field::number("size", "Size in GiB", min.try_into().unwrap_or(1)).value(min).about(&["size", "gigabytes"])
}

/// The value of [`size_field`] in a valid form.
fn size_gib(form: &Form) -> u64 {
    form.number("size").unwrap_or_default().unsigned_abs()
}

async fn create(s: &Session, visit: &Visit) -> Outcome {
    let types = s.api.list::<VolumeType>(&[]).await?;
    let types = types.iter().map(|kind| (kind.id.as_str(), name_or_id(&kind.name, &kind.id)));
    let fields = [
        name_field(),
        size_field(1),
        Field::select("image", "Image", choices(&images::bootable(s).await?))
            .optional()
            .hint("None makes it empty."),
        Field::select("type", "Type", types).optional().hint("None takes the default."),
    ];

    let (page, form) = VOLUMES.create_form(visit, fields);
    submit(page, form, async |f| {
        let volume = VolumeSpec {
            name: f.get("name"),
            size_gib: size_gib(f),
            volume_type: f.given("type"),
            source: f.given("image").map(|image| VolumeSource::Image(image.into())),
            ..VolumeSpec::default()
        };
        let id = s.api.create_volume(&volume).await?;
        Ok(VOLUMES.url_of(&id))
    })
    .await
}

async fn extend(s: &Session, visit: &Visit, volume: &Volume) -> Outcome {
    let field = size_field(volume.size_gib + 1).hint("A volume cannot shrink again.");
    let (page, form) = VOLUMES.item_form(visit, volume, "Extend", [field]);
    submit(page, form, async |f| {
        s.api.act_on_volume(&volume.id, VolumeAction::Extend(f.number("size").unwrap_or_default())).await?;
        Ok(VOLUMES.url_of(&volume.id))
    })
    .await
}

/// A call that takes the volume, and the name of its copy.
type CreateCopy<R> = for<'a> fn(&'a Api, &IdOf<Volume>, &str) -> Call<'a, IdOf<R>>;

/// Makes a snapshot or a backup.
async fn copy<R: 'static>(
    s: &Session,
    visit: &Visit,
    volume: &Volume,
    title: &str,
    create: CreateCopy<R>,
) -> Outcome {
    let is_attached = !volume.attachments.is_empty();
    let hint =
        if is_attached { "The volume is in use. Its copy is like a disk after a power cut." } else { "" };
    let (page, form) = VOLUMES.item_form(visit, volume, title, [name_field().hint(hint)]);
    submit(page, form, async |f| {
        create(&s.api, &volume.id, f.get("name")).await?;
        Ok(VOLUMES.url_of(&volume.id))
    })
    .await
}

/// Makes a new volume of a snapshot or a backup.
async fn restore(s: &Session, visit: &Visit, copy: &Common<'_>, source: VolumeSource) -> Outcome {
    let fields = [name_field(), size_field(copy.size_gib)];
    let (page, form) = copy.resource.item_form(visit, copy.item, VOLUMES.create, fields);
    submit(page, form, async |f| {
        let volume = VolumeSpec {
            name: f.get("name"),
            size_gib: size_gib(f),
            source: Some(source),
            ..VolumeSpec::default()
        };
        let id = s.api.create_volume(&volume).await?;
        Ok(VOLUMES.url_of(&id))
    })
    .await
}
