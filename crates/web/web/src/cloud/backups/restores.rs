//! The forms that begin a restore, the page that follows one, and their entries in the strip.

use super::client;
use super::links::{self, HOME};
use crate::cloud::item::name_or_id;
use crate::cloud::resource::{Outcome, no_page, submit};
use crate::cloud::session::Session;
use crate::format::{bytes, escape};
use crate::{Action, Block, Cell, Column, Field, Form, Live, Page, Row, Section, Table, Tone, Visit, Work};
use backup_api::{Backup, Disk, Item, Kind, Mode, NewRestore, Restore, RestoreStatus, Restores};
use cloud_api::compute::servers::{Server, ServerStatus};
use cloud_api::network::networks::Network;
use cloud_api::volume::volumes::Volume;
use http_core::Fault;
use std::time::Duration;

const SECTION_ROWS: usize = 10;
const STRIP_MAX: usize = 4;
/// A failure stays in the strip for so long.
const STRIP_SECONDS: i64 = 3600;
const PROGRESS_PERIOD: Duration = Duration::from_secs(1);

const IN_PLACE: &str = "\
    The disks below get the content that they had at the time of the backup. All that was written to them \
    since is lost. They are replaced together when all data is read, so a restore that fails before that \
    changes nothing.";
const NEW_SERVER: &str = "\
    A new server is made in the project that had it, with the saved hardware, key pair, networks and security \
    groups. Each disk below becomes a new volume, and counts against that project's quotas. The server gets \
    its former addresses and floating IPs if they are free.";
const NEW_VOLUME: &str = "\
    A new volume is made in the project that had it, and counts against its quotas. Nothing that exists is \
    changed.";

/// What a form is about.
struct Subject<'b> {
    backup: &'b Backup,
    /// Without one, the whole server.
    disk: Option<&'b Disk>,
    /// The server or volume that has the disks.
    item: &'b Item,
}

impl<'b> Subject<'b> {
    fn of(backup: &'b Backup, device: &[&str]) -> Option<Subject<'b>> {
        let disk = match device {
            [] => None,
            [device] => Some(backup.disks.iter().find(|disk| disk.device == *device)?),
            _ => return None,
        };
        let item = disk.and_then(|disk| disk.volume.as_ref()).or(backup.server.as_ref())?;
        Some(Subject { backup, disk, item })
    }

    fn disks(&self) -> Vec<Cell> {
        let is_chosen = |disk: &&Disk| self.disk.is_none_or(|chosen| chosen == *disk);
        let describe = |disk: &Disk| {
            Cell::text(format!("{}, {}", links::describe(self.backup, disk), bytes(disk.bytes)))
        };
        self.backup.disks.iter().filter(is_chosen).map(describe).collect()
    }

    fn page(&self, title: &str) -> Page {
        let facts =
            vec![("Backup from", links::time(self.backup.time)), ("Store", Cell::text(&self.backup.store))];
        Page::new(format!("Restore {} {title}", links::name(self.item)))
            .under(format!("Backup of {}", links::subject(self.backup)), links::backup_url(&self.backup.id))
            .with(Block::Facts(facts))
    }

    /// The servers that have the disks now, and must be stopped first.
    async fn running_servers(&self, s: &Session) -> Vec<Server> {
        let ids = match self.item.kind {
            Kind::Server => vec![self.item.id.as_str().into()],
            Kind::Volume => {
                let attachments = s
                    .api
                    .show::<Volume>(&self.item.id.as_str().into())
                    .await
                    .map(|volume| volume.attachments);
                attachments
                    .into_iter()
                    .flatten()
                    .filter_map(|attachment| Some(attachment.server_id.as_deref()?.into()))
                    .collect()
            }
        };

        let mut servers = Vec::new();
        for id in ids {
            servers.extend(s.api.show::<Server>(&id).await);
        }
        servers.retain(|server| {
            !matches!(
                server.status,
                ServerStatus::Shutoff | ServerStatus::Shelved | ServerStatus::ShelvedOffloaded
            )
        });
        servers
    }

    async fn in_place(&self, s: &Session, visit: &Visit) -> (Page, Form) {
        let mut page = self.page("in place");
        for server in self.running_servers(s).await {
            let name = name_or_id(&server.name, &server.id);
            page = page
                .with(Block::Notice(Tone::Warn, format!("The server {name} must be stopped first.")))
                .action(Action::link(
                    format!("Stop {name}"),
                    format!("/dashboard/servers/stop?id={}", escape(&server.id)),
                ));
        }

        (page, Form::new(visit, "Restore in place", []).confirm(IN_PLACE, self.disks()).danger())
    }

    async fn as_new(&self, s: &Session, visit: &Visit) -> Result<(Page, Form), Fault> {
        let hint = "Without one it gets its former name, or that with \"-restored\" if it is taken.";
        let mut fields = vec![Field::text("name", "Name").optional().hint(hint).about(&["a name has"])];
        if self.disk.is_some() {
            let form = Form::new(visit, "Create volume", fields).confirm(NEW_VOLUME, self.disks());
            return Ok((self.page("as a new volume"), form));
        }

        let (power, hint) = match client::exists(s, self.item).await? {
            true => (
                "stopped",
                "The original still exists. A copy that runs does its work too, such as sending mail.",
            ),
            false => ("running", ""),
        };
        let choices = [("stopped", "Leave it stopped"), ("running", "Start it")];
        fields.push(Field::select("power", "When it is restored", choices).value(power).hint(hint));

        let mut networks = s.api.list::<Network>(&[]).await?;
        networks.retain(|network| network.shared || network.standard.project_id == self.item.project_id);
        let choices = networks.iter().map(|network| (network.id.as_str(), network.name.as_str()));
        let network = Field::select("network", "If a saved network is gone", choices);
        fields.push(network.or_else("Make no server").about(&["another network"]));

        let form = Form::new(visit, "Create server", fields).confirm(NEW_SERVER, self.disks());
        Ok((self.page("as a new server"), form))
    }
}

/// `device` is the rest of the path: nothing for a whole server.
pub async fn form(s: &Session, visit: &Visit, backup: &Backup, mode: Mode, device: &[&str]) -> Outcome {
    let subject = Subject::of(backup, device).ok_or_else(no_page)?;
    let (page, form) = match mode {
        Mode::InPlace => subject.in_place(s, visit).await,
        Mode::New => subject.as_new(s, visit).await?,
    };

    submit(page, form.cancel(links::item_url(&subject.item.id)), async |f| {
        let request = NewRestore {
            backup_id: backup.id.clone(),
            mode,
            disk: subject.disk.map(|disk| disk.device.clone()),
            name: f.given("name").map(str::to_owned),
            stopped: f.get("power") == "stopped",
            network: f.given("network").map(str::to_owned),
        };
        Ok(links::restore_url(&client::start_restore(s, &request).await?.id))
    })
    .await
}

fn title(restore: &Restore) -> String {
    match (restore.name.as_str(), restore.mode) {
        ("", _) => format!("Restore of a {}", restore.kind.as_str()),
        (name, Mode::InPlace) => format!("Restore of {name}"),
        (name, Mode::New) => format!("Restore as {name}"),
    }
}

fn link(restore: &Restore) -> Cell {
    Cell::link(title(restore), links::restore_url(&restore.id))
}

fn badge(restore: &Restore) -> Cell {
    match restore.status {
        RestoreStatus::Running => {
            let percent =
                (u128::from(restore.bytes_done) * 100 / u128::from(restore.bytes_total.max(1))).min(99);
            Cell::badge(format!("Restoring {percent} %"), Tone::Busy)
        }
        RestoreStatus::Done if !restore.left_out.is_empty() => Cell::badge("Incomplete", Tone::Warn),
        RestoreStatus::Done => Cell::badge("Done", Tone::Ok),
        RestoreStatus::Failed => Cell::badge("Failed", Tone::Bad),
    }
}

fn how(restore: &Restore) -> Cell {
    Cell::text(match restore.mode {
        Mode::InPlace => "In place".to_owned(),
        Mode::New => format!("As a new {}", restore.kind.as_str()),
    })
}

pub async fn show(s: &Session, id: &str) -> Outcome {
    let restore = client::restore(s, id).await?;
    let mut page = Page::new(title(&restore)).under("Backups", HOME).state(badge(&restore));
    if let Some(item_id) = &restore.item_id {
        let button = Action::link(
            format!("To the {}", restore.kind.as_str()),
            links::resource_url(restore.kind, item_id),
        );
        page = page.action(if restore.status == RestoreStatus::Done { button.primary() } else { button });
    }

    page = match restore.status {
        RestoreStatus::Running => {
            let progress =
                format!("{} of {} are read.", bytes(restore.bytes_done), bytes(restore.bytes_total));
            let text = format!("{progress} The restore goes on if you leave this page or log out.");
            page.live(Live::Every(PROGRESS_PERIOD)).with(Block::Text(text))
        }
        _ => page.live(Live::OnChange),
    };

    let failures = restore.reason.iter().chain(&restore.left_out);
    let failures = failures.map(|text| Block::Notice(Tone::Bad, text.clone()));
    let notes = restore.notes.iter().filter(|note| !restore.left_out.contains(note));
    let notes = Vec::from_iter(notes.map(String::as_str)).join("\n");
    let notes = (!notes.is_empty()).then_some(Block::Log("Other differences from the backup", notes));
    let facts = vec![
        ("How", how(&restore)),
        (
            "Backup",
            Cell::list([
                links::time(restore.backup_time),
                Cell::link(format!("{:.8}", restore.backup_id), links::backup_url(&restore.backup_id)),
            ]),
        ),
        ("By", Cell::text(name_or_id(&restore.user_name, &restore.user_id))),
        ("Begun", links::time(restore.created_at)),
        ("Ended", restore.ended_at.map_or(Cell::text(""), links::time)),
    ];
    let detail = restore.detail.clone().map(|detail| Block::Log("The whole error", detail));

    Ok(failures.chain([Block::Facts(facts)]).chain(notes).chain(detail).fold(page, Page::with).into())
}

async fn list(s: &Session, path: &str) -> Vec<Restore> {
    client::get::<Restores>(s, path).await.map(|listed| listed.restores).unwrap_or_default()
}

/// The newest restores that a path of the API lists, if there are any.
pub async fn section(s: &Session, path: &str) -> Option<Section> {
    let row = |restore: &Restore| {
        let user = Cell::text(name_or_id(&restore.user_name, &restore.user_id));
        Row::new(
            &restore.id,
            [link(restore), badge(restore), how(restore), user, links::time(restore.created_at)],
        )
    };

    let restores = list(s, path).await;
    let columns = ["Restore", "Status", "How", "By", "Begun"].map(|heading| Column(heading, ""));
    let table = Table::new("restores", &columns, restores.iter().take(SECTION_ROWS).map(row));
    (!restores.is_empty()).then(|| Section::new("Restores").with(table))
}

/// The restores that run, and those that have just failed or ended incomplete, and were not repeated.
pub async fn work(s: &Session) -> Vec<Work> {
    let now = i64::from(runtime::System::now().sec);
    let restores = list(s, "/restores").await;

    let is_shown = |(position, restore): &(usize, &Restore)| match restore.status {
        RestoreStatus::Running => true,
        RestoreStatus::Done if restore.left_out.is_empty() => false,
        RestoreStatus::Done | RestoreStatus::Failed => {
            let is_repeated = restores[..*position].iter().any(|newer| newer.backup_id == restore.backup_id);
            !is_repeated && restore.ended_at.is_some_and(|ended| now - ended.as_second() < STRIP_SECONDS)
        }
    };
    let entry = |(_, restore): (usize, &Restore)| Work {
        subject: link(restore),
        state: badge(restore),
        reason: restore.reason.iter().chain(&restore.left_out).next().cloned().unwrap_or_default(),
    };
    restores.iter().enumerate().filter(is_shown).take(STRIP_MAX).map(entry).collect()
}
