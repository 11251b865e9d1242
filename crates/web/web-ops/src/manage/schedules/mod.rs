//! The steward's schedules: their list, and their form for each job.

mod selection;
mod times;

pub use super::steward::SCHEDULES_URL as URL;

use super::manager::{LIVE, Manager, Outcome, table};
use super::steward::{PAUSED, STORES_URL, Steward, now, outcome_cell, time_cell};
use http_core::Fault;
use schedule::{Retention, TimeZone};
use steward_core::fs_schedules::FsPath;
use steward_core::requests::Task;
use steward_core::verification::{DEFAULT_PREFIX, Unverified};
use steward_core::{Entry, Job, MANUAL, Schedule, Selector, keys};
use web::cloud::{no_page, submit};
use web::format::escape;
use web::{Action, Block, Cell, Field, Form, Page, Response, Row, Tone, Visit};

/// Each job, with the last segment of its form's URL and the form's title.
const JOBS: [(Job, &str, &str); 5] = [
    (Job::Backup, "new", "Schedule a backup"),
    (Job::Snapshot, "new-snapshot", "Schedule snapshots"),
    (Job::Drill, "new-drill", "Schedule a drill"),
    (Job::Verify, "new-verify", "Schedule a verification"),
    (Job::Prune, "new-prune", "Schedule pruning"),
];

fn has_selectors(job: Job) -> bool {
    matches!(job, Job::Backup | Job::Snapshot | Job::Drill)
}

/// True for a job that keeps some of what it makes.
fn makes_copies(job: Job) -> bool {
    matches!(job, Job::Backup | Job::Snapshot)
}

fn describe_job(schedule: &Schedule) -> String {
    let store = schedule.store.as_deref().unwrap_or_default();
    match schedule.job {
        Job::Backup => format!("Backup to {store}"),
        Job::Snapshot => "Snapshots".to_owned(),
        Job::Verify => format!("Verify {store}"),
        Job::Prune => format!("Prune {store}"),
        Job::Drill => format!("Drill from {store}"),
    }
}

fn last_run(steward: &Steward<'_>, name: &str, job: Job) -> Cell {
    let runs = steward.state.runs.get(name);
    if let Some(runs) = runs.filter(|runs| runs.running.is_some()) {
        Cell::list(
            [Cell::badge("Running", Tone::Busy)].into_iter().chain(runs.waiting.iter().map(Cell::text)),
        )
    } else if steward.has_key(&format!("{}{name}", keys::RUN)) {
        Cell::badge("Starting", Tone::Busy)
    } else {
        let last = runs.and_then(|runs| runs.last.as_ref());
        last.map_or(Cell::badge("None yet", Tone::Idle), |run| outcome_cell(job, run))
    }
}

async fn row(steward: &Steward<'_>, name: &str, schedule: &Schedule) -> Row {
    let zone =
        schedule.timezone.as_deref().and_then(|zone| TimeZone::get(zone).ok()).unwrap_or(TimeZone::UTC);
    let selected = selection::describe(steward.manager, &schedule.select).await;
    let job = [describe_job(schedule)].into_iter().chain(selected);
    let kept = makes_copies(schedule.job).then(|| times::describe_retention(schedule.keep));
    let next_run = if steward.settings.is_schedule_paused(name) {
        Cell::badge("Paused", Tone::Warn)
    } else {
        time_cell(schedule.when.next_after(now(), &zone))
    };
    let cells = [
        Cell::text(name),
        Cell::list(job.map(Cell::text)),
        Cell::list([times::describe_calendar(schedule)].into_iter().chain(kept).map(Cell::text)),
        last_run(steward, name, schedule.job),
        next_run,
    ];

    let url = |page: &str| format!("{URL}/{}/{page}", escape(name));
    let row = Row::new(name, cells).action(Action::post("Run now", url("run")));
    if name.starts_with(FsPath::PREFIX) {
        // It belongs to `ceph fs snap-schedule`.
        return row;
    }

    // A store's default verification gives way to a schedule of the operator's.
    let edit = match name.strip_prefix(DEFAULT_PREFIX) {
        Some(store) => Action::link("Replace", format!("{URL}/new-verify?store={}", escape(store))),
        None => Action::link("Edit", url("edit")),
    };
    row.action(edit).action(Action::link("Remove", url("remove")).danger())
}

async fn list(steward: &Steward<'_>) -> Page {
    let mut rows = Vec::new();
    for (name, schedule) in &steward.settings.schedules {
        rows.push(row(steward, name, schedule).await);
    }

    let schedules = table("schedules", &["Name", "Job", "When", "Last run", "Next run"], rows)
        .empty("No schedules yet, so nothing is backed up.");
    let [backup, snapshot, others @ ..] =
        JOBS.map(|(_, page, title)| Action::link(title, format!("{URL}/{page}")));
    let page = steward.list_page::<Schedule>("Schedules").live(LIVE);
    page.action(backup.primary()).action(snapshot).menu(others).with(schedules)
}

/// What the form of a new schedule begins with.
fn proposal(steward: &Steward<'_>, job: Job) -> Schedule {
    let when = if makes_copies(job) { "daily 02:30" } else { "weekly sun 04:00" };
    let selects_cloud = job == Job::Backup && steward.settings.cloud.is_some();
    let keep = Retention { daily: 7, weekly: 4, ..Retention::default() };
    Schedule {
        job,
        when: when.parse().expect("a calendar"),
        timezone: steward.settings.schedules.values().find_map(|other| other.timezone.clone()),
        store: None,
        select: Vec::from_iter(selects_cloud.then_some(Selector::Cloud)),
        keep: if makes_copies(job) { keep } else { Retention::default() },
    }
}

async fn fields(steward: &Steward<'_>, old: &Schedule) -> Result<Vec<Field>, Fault> {
    let mut fields = Vec::new();
    if old.job != Job::Snapshot {
        // The store that each cluster has for its records comes last, so that it is not the default.
        let mut stores = Vec::from_iter(&steward.settings.stores);
        stores.sort_by_key(|(_, store)| store.url == steward_core::LOCAL_STORE);
        let store = Field::select("store", "Store", stores.into_iter().map(|(name, _)| (name, name)));
        fields.push(old.store.iter().fold(store, Field::value));
    }

    if has_selectors(old.job) {
        fields.extend(selection::fields(steward, old).await?);
    }
    fields.extend(times::calendar_fields(old));
    if makes_copies(old.job) {
        fields.extend(times::retention_fields(old.keep));
    }
    Ok(fields)
}

/// The schedule as it was, with what the form has.
fn read(steward: &Steward<'_>, form: &Form, old: &Schedule) -> Result<Schedule, Fault> {
    let mut schedule = old.clone();
    schedule.when = times::read_calendar(form, old.when)?;
    schedule.timezone = times::read_zone(form, old)?;
    schedule.store = form.given("store").map(str::to_owned);
    if schedule.store.as_ref().is_some_and(|store| !steward.settings.stores.contains_key(store)) {
        return Err(Fault::bad_request("There is no such store."));
    }

    if has_selectors(old.job) {
        schedule.select = selection::read(form, &old.select)?;
    }
    if makes_copies(old.job) {
        schedule.keep = times::read_retention(form)?;
    }
    schedule.check().map_err(Fault::bad_request)?;
    Ok(schedule)
}

/// Has the steward remove the snapshots that disks keep for the next backup of a schedule that is gone.
async fn release_disks(steward: &Steward<'_>, name: &str, former: &Schedule) -> Result<(), Fault> {
    let has_disks = former.job == Job::Backup && former.select != [Selector::Records];
    let store = former.store.as_ref().and_then(|store| steward.settings.stores.get(store));
    if let Some(store) = store.filter(|_| has_disks)
        && steward.has_level_4().await?
    {
        let store = Box::new(store.clone());
        steward.submit(Task::ReleaseDisks { name: name.to_owned(), schedule: former.clone(), store }).await?;
    }
    Ok(())
}

async fn add(steward: &Steward<'_>, visit: &Visit, job: Job, title: &str) -> Outcome {
    let page = Page::new(title).under("Schedules", URL);
    if job != Job::Snapshot && steward.settings.stores.is_empty() {
        let text = "Add a store first: a folder or an S3 bucket outside the cluster, where backups go.";
        let page = page.action(Action::link("To the stores", STORES_URL).primary());
        return Ok(page.with(Block::Text(text.into())).into());
    }

    let proposal = proposal(steward, job);
    let fields = [Field::text("name", "Name")].into_iter().chain(fields(steward, &proposal).await?);
    submit(page, Form::new(visit, "Add", fields).cancel(URL), async |form| {
        let name = form.get("name");
        steward.check_new_name::<Schedule>(name)?;
        if name == MANUAL {
            return Err(Fault::conflict("This name is taken by the backups of \"loligo backup create\"."));
        }

        let schedule = read(steward, form, &proposal)?;
        steward.manager.change("add", "schedule", name, steward.set(name, &schedule)).await?;
        Ok(URL.to_owned())
    })
    .await
}

async fn edit(steward: &Steward<'_>, visit: &Visit, name: &str, old: &Schedule) -> Outcome {
    let page = Page::new(format!("Edit {name}")).under("Schedules", URL);
    let form = Form::new(visit, "Save", fields(steward, old).await?).cancel(URL);
    submit(steward.with_file_warning::<Schedule>(page, name), form, async |form| {
        let schedule = read(steward, form, old)?;
        let work = async {
            steward.set(name, &schedule).await?;
            if schedule.store == old.store { Ok(()) } else { release_disks(steward, name, old).await }
        };
        steward.manager.change("change", "schedule", name, work).await?;
        Ok(URL.to_owned())
    })
    .await
}

async fn remove(steward: &Steward<'_>, visit: &Visit, name: &str) -> Outcome {
    let old = steward.settings.schedules.get(name);
    let mut question = "Remove this schedule? The backups and snapshots that it has made stay.".to_owned();
    if old.is_some_and(|old| old.job == Job::Backup) && !steward.has_level_4().await? {
        question += " Until the upgrade is finalized, its disks also keep their snapshots loligo-backup.*, \
                     which \"loligo schedule remove\" would delete.";
    }

    let form = Form::new(visit, "Remove", []).confirm(question, vec![Cell::text(name)]).danger().cancel(URL);
    let page = Page::new(format!("Remove {name}")).under("Schedules", URL);
    submit(steward.with_file_warning::<Schedule>(page, name), form, async |_| {
        let work = async {
            steward.manager.remove_key(&Schedule::key(name)).await?;
            match old {
                Some(old) => release_disks(steward, name, old).await,
                None => Ok(()),
            }
        };
        steward.manager.change("remove", "schedule", name, work).await?;
        Ok(URL.to_owned())
    })
    .await
}

async fn end_default_verification(steward: &Steward<'_>, visit: &Visit, name: &str, store: &str) -> Outcome {
    let url = steward.settings.stores.get(store).ok_or_else(no_page)?.url.clone();
    let question = "Stop verifying this store? Damage in it may then show only when you need a backup.";
    let form = Form::new(visit, "Remove", []).confirm(question, vec![Cell::text(store)]).danger().cancel(URL);

    submit(Page::new(format!("Remove {name}")).under("Schedules", URL), form, async |_| {
        steward.manager.change("remove", "schedule", name, steward.set(store, &Unverified { url })).await?;
        Ok(URL.to_owned())
    })
    .await
}

pub async fn route(manager: &Manager<'_>, visit: &Visit, path: &[&str]) -> Outcome {
    let steward = &Steward::read(manager).await?;
    let is_entry = |name: &str| steward.has_key(&Schedule::key(name));
    match path {
        [] => Ok(list(steward).await.into()),
        [page] => {
            let (job, _, title) = JOBS.into_iter().find(|(_, own, _)| own == page).ok_or_else(no_page)?;
            add(steward, visit, job, title).await
        }
        [name, "edit"] if is_entry(name) => {
            edit(steward, visit, name, steward.settings.schedules.get(*name).ok_or_else(no_page)?).await
        }
        [name, "run"] if visit.is_post() && steward.settings.schedules.contains_key(*name) => {
            if steward.settings.is_schedule_paused(name) {
                return Err(Fault::conflict(PAUSED));
            }

            let key = format!("{}{name}", keys::RUN);
            let request = runtime::System::random_u64();
            manager.change("run", "schedule", name, manager.set_key(&key, &request)).await?;
            Ok(Response::Redirect(URL.to_owned()))
        }
        [name, "remove"] if is_entry(name) => remove(steward, visit, name).await,
        [name, "remove"] => {
            let store = name.strip_prefix(DEFAULT_PREFIX).ok_or_else(no_page)?;
            end_default_verification(steward, visit, name, store).await
        }
        _ => Err(no_page()),
    }
}
