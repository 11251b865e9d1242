//! The stores that backups go to. Only a steward can open one, and a store is kept only if it has opened.

use super::manager::{LIVE, Manager, Outcome, table};
use super::steward::{KEPT_HINT, SCHEDULES_URL, STORES_URL as URL, Steward, outcome_cell, time_cell};
use data_encoding::HEXLOWER;
use http_core::Fault;
use runtime::System;
use std::num::NonZeroU16;
use steward_core::requests::Task;
use steward_core::verification::DEFAULT_PREFIX;
use steward_core::{Entry, Job, LOCAL_STORE, Rate, StoreSettings};
use web::cloud::{no_page, submit};
use web::format::escape;
use web::{Action, Block, Cell, Field, Form, Page, Row, Tone, Visit};

/// The bytes in a second at one Mbit/s, the form's unit of bandwidth.
const MBIT: u64 = 125_000;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Folder,
    S3,
}

/// The newest run of all schedules that do a job in a store.
fn last_run<'a>(steward: &'a Steward<'_>, store: &str, job: Job) -> Option<&'a (i64, steward_core::Outcome)> {
    let schedules = steward.settings.schedules.iter();
    let own =
        schedules.filter(|(_, schedule)| schedule.job == job && schedule.store.as_deref() == Some(store));
    own.filter_map(|(name, _)| steward.state.runs.get(name)?.last.as_ref()).max_by_key(|(at, _)| *at)
}

fn run_cell(steward: &Steward<'_>, store: &str, job: Job) -> Cell {
    last_run(steward, store, job).map_or(Cell::badge("None yet", Tone::Idle), |run| outcome_cell(job, run))
}

/// The last one that has read all of a store, also by a command, unless a schedule has failed to since.
fn verification_cell(steward: &Steward<'_>, store: &str) -> Cell {
    let attempt = last_run(steward, store, Job::Verify).map(|(at, _)| *at);
    match steward.settings.last_verification(store).filter(|last| attempt <= Some(last.time)) {
        Some(last) if last.is_whole => Cell::list([Cell::badge("OK", Tone::Ok), time_cell(last.time)]),
        Some(last) => Cell::list([Cell::badge("Damaged", Tone::Bad), time_cell(last.time)]),
        None => run_cell(steward, store, Job::Verify),
    }
}

fn list(steward: &Steward<'_>) -> Page {
    let row = |(name, store): (&String, &StoreSettings)| {
        let location = if store.url == LOCAL_STORE { "The leading steward's own folder" } else { &store.url };
        let cells = [
            Cell::text(name),
            Cell::text(location),
            run_cell(steward, name, Job::Backup),
            verification_cell(steward, name),
        ];

        let url = |page: &str| format!("{URL}/{}/{page}", escape(name));
        Row::new(name, cells)
            .action(Action::link("Edit", url("edit")))
            .action(Action::link("Remove", url("remove")).danger())
    };

    let columns = ["Name", "Location", "Last backup", "Last verification"];
    let stores = table("stores", &columns, steward.settings.stores.iter().map(row))
        .empty("No stores yet. A store is a folder or an S3 bucket outside the cluster, where backups go.");
    steward
        .list_page::<StoreSettings>("Stores")
        .live(LIVE)
        .action(Action::link("Add a folder", format!("{URL}/new-folder")).primary())
        .action(Action::link("Add an S3 bucket", format!("{URL}/new-s3")))
        .with(stores)
}

fn location_fields(kind: Kind) -> Vec<Field> {
    match kind {
        Kind::Folder => vec![
            Field::text("folder", "Folder")
                .hint("Such as /mnt/nas/backups. Each monitor's host must have it, as a mount of NFS does."),
        ],
        Kind::S3 => vec![
            Field::text("server", "Server").hint("Such as https://s3.eu-central-1.amazonaws.com"),
            Field::text("bucket", "Bucket").hint("It must exist already."),
            Field::text("prefix", "Folder in the bucket").optional(),
        ],
    }
}

fn s3_fields(old: &StoreSettings) -> [Field; 5] {
    let text = |value: &Option<String>| value.clone().unwrap_or_default();
    let secret = Field::password("secret_key", "Secret key");
    let styles = [("path", "By path: SERVER/BUCKET"), ("host", "By virtual host: BUCKET.SERVER")];
    [
        Field::text("access_key", "Access key").value(text(&old.access_key)),
        if old.secret_key.is_some() { secret.optional().hint(KEPT_HINT) } else { secret },
        Field::text("region", "Region").optional().value(text(&old.region)).hint("By default us-east-1."),
        Field::select("addressing", "Addressing", styles).value(if old.virtual_host {
            "host"
        } else {
            "path"
        }),
        Field::area("ca", "CA")
            .optional()
            .value(text(&old.ca))
            .about(&["certificate"])
            .hint("In PEM, unless the hosts trust it."),
    ]
}

fn in_mbit(rate: Rate) -> u64 {
    rate.bytes_per_second().get().div_ceil(MBIT)
}

/// The fields of all that can change of a store.
fn setting_fields(kind: Kind, old: &StoreSettings) -> Vec<Field> {
    let number = |name, label, value: Option<u64>| {
        value.into_iter().fold(Field::number(name, label, 1).optional(), Field::value)
    };
    let limits = [
        number("upload", "Upload limit (Mbit/s)", old.upload_limit.map(in_mbit))
            .hint("For each job that runs."),
        number("download", "Download limit (Mbit/s)", old.download_limit.map(in_mbit)),
        number("connections", "Connections", old.connections.map(|count| count.get().into()))
            .hint("The chunks that a job moves at a time. By default 16."),
    ];
    (kind == Kind::S3).then(|| s3_fields(old)).into_iter().flatten().chain(limits).collect()
}

/// A limit that the form has only rounded stays as it was.
fn read_limit(form: &Form, name: &str, old: Option<Rate>) -> Result<Option<Rate>, Fault> {
    let Some(mbit) = form.number(name).map(i64::unsigned_abs) else { return Ok(None) };
    if old.map(in_mbit) == Some(mbit) {
        return Ok(old);
    }
    format!("{mbit}Mbit/s")
        .parse()
        .map(Some)
        .map_err(|_| Fault::bad_request(format!("The {name} limit is too large.")))
}

/// The store as it was, with what [`setting_fields`] have.
fn read_settings(form: &Form, old: &StoreSettings) -> Result<StoreSettings, Fault> {
    let given = |field| form.given(field).map(|text| text.trim().to_owned());
    let connections = form.number("connections").map(|count| u16::try_from(count).unwrap_or(u16::MAX));

    let mut store = old.clone();
    store.access_key = given("access_key");
    store.secret_key = given("secret_key").or(store.secret_key);
    store.region = given("region");
    store.virtual_host = form.get("addressing") == "host";
    store.ca = given("ca");
    store.upload_limit = read_limit(form, "upload", old.upload_limit)?;
    store.download_limit = read_limit(form, "download", old.download_limit)?;
    store.connections = connections.and_then(NonZeroU16::new);

    store.check().map_err(Fault::bad_request)?;
    Ok(store)
}

/// Has the steward open a store. `failure` begins the message if it does not open.
async fn open(steward: &Steward<'_>, store: &StoreSettings, failure: &str) -> Result<(), Fault> {
    let opened = steward.ask(Task::OpenStore(Box::new(store.clone()))).await;
    opened.map_err(|fault| Fault { message: format!("{failure}: {}", fault.message), ..fault })
}

fn location(kind: Kind, form: &Form) -> Result<String, Fault> {
    if kind == Kind::Folder {
        let folder = Some(form.get("folder")).filter(|folder| folder.starts_with('/'));
        return folder
            .map(str::to_owned)
            .ok_or_else(|| Fault::bad_request("The folder must begin with a slash."));
    }

    let server = form.get("server").trim_end_matches('/');
    let (scheme, host) = server.split_once("://").unwrap_or(("https", server));
    if !["https", "http"].contains(&scheme) || host.is_empty() || host.contains(['/', '@', '?', '#', ' ']) {
        return Err(Fault::bad_request("Write the server as https://HOST or https://HOST:PORT."));
    }

    let url = format!("s3:{scheme}://{host}/{}/{}", form.get("bucket"), form.get("prefix").trim_matches('/'));
    Ok(url.trim_end_matches('/').to_owned())
}

/// 256 random bits, as `loligo backup store add` makes them.
fn new_key() -> String {
    let mut random = [0; 32];
    System::random(&mut random);
    HEXLOWER.encode(&random)
}

/// Gives the store's key if it is a new one.
async fn add(steward: &Steward<'_>, kind: Kind, form: &Form) -> Result<Option<String>, Fault> {
    let name = form.get("name");
    steward.check_new_name::<StoreSettings>(name)?;

    let key = form.given("repository_key").map_or_else(new_key, |key| key.trim().to_owned());
    let store =
        read_settings(form, &StoreSettings { url: location(kind, form)?, key, ..Default::default() })?;

    let work = async {
        open(steward, &store, "The store is not added").await?;

        // That took a while. Another store of this name would lose its key.
        Steward::read(steward.manager).await?.check_new_name::<StoreSettings>(name)?;
        steward.set(name, &store).await
    };
    steward.manager.change("add", "store", name, work).await?;
    Ok(form.given("repository_key").is_none().then_some(store.key))
}

fn added_page(name: &str, new_key: Option<String>) -> Page {
    let schedule = Action::link("Schedule a backup", format!("{SCHEDULES_URL}/new?store={}", escape(name)));
    let page =
        Page::new(name).under("Stores", URL).state(Cell::badge("Added", Tone::Ok)).action(schedule.primary());
    let Some(key) = new_key else {
        return page.with(Block::Text("The steward has opened the store with your key.".into()));
    };

    let warning = "Copy this key now, and keep it outside the cluster. It is shown only this once. If you \
                   lose the cluster, no backup in this store opens without it.";
    page.with(Block::Notice(Tone::Warn, warning.into())).with(Block::Log("The store's key", key))
}

async fn add_page(steward: &Steward<'_>, visit: &Visit, kind: Kind, title: &str) -> Outcome {
    let key = Field::password("repository_key", "Key of its backups")
        .optional()
        .hint("Only for a location that has backups already. A new store gets a new key.");
    let mut fields = vec![Field::text("name", "Name")];
    fields.extend(location_fields(kind));
    fields.extend(setting_fields(kind, &StoreSettings::default()));
    fields.push(key);

    let mut form = Form::new(visit, "Add", fields).cancel(URL);
    if form.is_valid() {
        match add(steward, kind, &form).await {
            Ok(new_key) => return Ok(added_page(form.get("name"), new_key).into()),
            Err(fault) => form = form.refused(&fault),
        }
    }

    Ok(Page::new(title).under("Stores", URL).with(form).into())
}

async fn edit(steward: &Steward<'_>, visit: &Visit, name: &str, old: &StoreSettings) -> Outcome {
    let kind = if old.url.starts_with("s3:") { Kind::S3 } else { Kind::Folder };
    let page = Page::new(format!("Edit {name}")).under("Stores", URL);
    let form = Form::new(visit, "Save", setting_fields(kind, old)).cancel(URL);

    submit(steward.with_file_warning::<StoreSettings>(page, name), form, async |form| {
        let store = read_settings(form, old)?;
        let work = async {
            // Limits can be set while a store is out of reach. New credentials must prove themselves.
            let StoreSettings { connections, upload_limit, download_limit, .. } = store;
            if store != (StoreSettings { connections, upload_limit, download_limit, ..old.clone() }) {
                open(steward, &store, "The store is not changed").await?;
            }
            steward.set(name, &store).await
        };
        steward.manager.change("change", "store", name, work).await?;
        Ok(URL.to_owned())
    })
    .await
}

async fn remove(steward: &Steward<'_>, visit: &Visit, name: &str) -> Outcome {
    let question = "Remove this store? Its backups stay where they are, but the cluster forgets their key. \
                    Without your copy of the key, they never open again.";
    let form = Form::new(visit, "Remove", []).confirm(question, vec![Cell::text(name)]).danger().cancel(URL);
    let page = Page::new(format!("Remove {name}")).under("Stores", URL);

    submit(steward.with_file_warning::<StoreSettings>(page, name), form, async |_| {
        // Its default verification goes with it.
        let mut schedules =
            steward.settings.schedules.iter().filter(|(own, _)| !own.starts_with(DEFAULT_PREFIX));
        if let Some((user, _)) = schedules.find(|(_, schedule)| schedule.store.as_deref() == Some(name)) {
            return Err(Fault::conflict(format!(
                "The schedule {user} uses this store. Remove or edit it first."
            )));
        }

        let key = StoreSettings::key(name);
        steward.manager.change("remove", "store", name, steward.manager.remove_key(&key)).await?;
        Ok(URL.to_owned())
    })
    .await
}

pub async fn route(manager: &Manager<'_>, visit: &Visit, path: &[&str]) -> Outcome {
    let steward = &Steward::read(manager).await?;
    match path {
        [] => Ok(list(steward).into()),
        ["new-folder"] => add_page(steward, visit, Kind::Folder, "Add a folder").await,
        ["new-s3"] => add_page(steward, visit, Kind::S3, "Add an S3 bucket").await,
        [name, "edit"] => {
            edit(steward, visit, name, steward.settings.stores.get(*name).ok_or_else(no_page)?).await
        }
        [name, "remove"] if steward.has_key(&StoreSettings::key(name)) => remove(steward, visit, name).await,
        _ => Err(no_page()),
    }
}
