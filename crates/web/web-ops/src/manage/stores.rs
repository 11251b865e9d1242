//! The stores that backups go to. Only a steward can open one, and a store is kept only if it has opened.

use super::manager::{LIVE, Manager, Outcome, table};
use super::steward::{SCHEDULES_URL, STORES_URL as URL, Steward, outcome_cell};
use http_core::Fault;
use runtime::System;
use steward_core::requests::Task;
use steward_core::{Entry, Job, LOCAL_STORE, StoreSettings};
use web::cloud::{no_page, submit};
use web::format::escape;
use web::{Action, Block, Cell, Field, Form, Page, Row, Tone, Visit};

#[derive(Clone, Copy)]
enum Kind {
    Folder,
    S3,
}

/// The newest run of all schedules that do a job in a store.
fn last_run(steward: &Steward<'_>, store: &str, job: Job) -> Cell {
    let schedules = steward.settings.schedules.iter();
    let own =
        schedules.filter(|(_, schedule)| schedule.job == job && schedule.store.as_deref() == Some(store));
    let runs = own.filter_map(|(name, _)| steward.state.runs.get(name)?.last.as_ref());
    runs.max_by_key(|(at, _)| *at).map_or(Cell::badge("None yet", Tone::Idle), outcome_cell)
}

fn list(steward: &Steward<'_>) -> Page {
    let row = |(name, store): (&String, &StoreSettings)| {
        let location = if store.url == LOCAL_STORE { "The leading steward's own folder" } else { &store.url };
        let cells = [
            Cell::text(name),
            Cell::text(location),
            last_run(steward, name, Job::Backup),
            last_run(steward, name, Job::Verify),
        ];
        Row::new(name, cells)
            .action(Action::link("Remove", format!("{URL}/{}/remove", escape(name))).danger())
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
            Field::text("access_key", "Access key"),
            Field::password("secret_key", "Secret key"),
            Field::text("region", "Region").optional().hint("By default us-east-1."),
            Field::area("ca", "CA")
                .optional()
                .about(&["certificate"])
                .hint("In PEM, unless the hosts trust it."),
        ],
    }
}

fn location(kind: Kind, form: &Form) -> Result<String, Fault> {
    if let Kind::Folder = kind {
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
    random.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Gives the store's key if it is a new one.
async fn add(steward: &Steward<'_>, kind: Kind, form: &Form) -> Result<Option<String>, Fault> {
    let name = form.get("name");
    steward.check_new_name::<StoreSettings>(name)?;

    let given = |field| form.given(field).map(|text| text.trim().to_owned());
    let mut store = StoreSettings { url: location(kind, form)?, ..StoreSettings::default() };
    store.key = given("repository_key").unwrap_or_else(new_key);
    store.access_key = given("access_key");
    store.secret_key = given("secret_key");
    store.region = given("region");
    store.ca = given("ca");
    store.check().map_err(Fault::bad_request)?;

    let work = async {
        let opened = steward.ask(Task::OpenStore(Box::new(store.clone()))).await;
        opened.map_err(|fault| Fault {
            message: format!("The store is not added: {}", fault.message),
            ..fault
        })?;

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

    let warning = "Copy this key now, and keep it outside the cluster. It is shown only this once. If you lose the \
                   cluster, no backup in this store opens without it.";
    page.with(Block::Notice(Tone::Warn, warning.into())).with(Block::Log("The store's key", key))
}

async fn add_page(steward: &Steward<'_>, visit: &Visit, kind: Kind, title: &str) -> Outcome {
    let key = Field::password("repository_key", "Key of its backups")
        .optional()
        .hint("Only for a location that has backups already. A new store gets a new key.");
    let fields = [Field::text("name", "Name")].into_iter().chain(location_fields(kind)).chain([key]);

    let mut form = Form::new(visit, "Add", fields).cancel(URL);
    if form.is_valid() {
        match add(steward, kind, &form).await {
            Ok(new_key) => return Ok(added_page(form.get("name"), new_key).into()),
            Err(fault) => form = form.refused(&fault),
        }
    }

    Ok(Page::new(title).under("Stores", URL).with(form).into())
}

async fn remove(steward: &Steward<'_>, visit: &Visit, name: &str) -> Outcome {
    let question = "Remove this store? Its backups stay where they are, but the cluster forgets their key. Without \
                    your copy of the key, they never open again.";
    let form = Form::new(visit, "Remove", []).confirm(question, vec![Cell::text(name)]).danger().cancel(URL);
    let page = Page::new(format!("Remove {name}")).under("Stores", URL);

    submit(steward.with_file_warning::<StoreSettings>(page, name), form, async |_| {
        let mut schedules = steward.settings.schedules.iter();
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
        [name, "remove"] if steward.has_key(&StoreSettings::key(name)) => remove(steward, visit, name).await,
        _ => Err(no_page()),
    }
}
