//! The steward's schedules.

use super::common::{Ceph, LIVE, Outcome, table};
use http_core::Fault;
use schedule::{TimeZone, timestamp};
use serde_json::json;
use steward_core::{MANUAL, Runs, Schedule, Settings, State, keys};
use web::cloud::{no_page, submit};
use web::format::escape;
use web::{Action, Cell, Field, Form, Page, Response, Row, Tone, Visit};

pub const URL: &str = "/dashboard/manage/schedules";

fn last_run(runs: Option<&Runs>) -> Cell {
    match runs.map(|runs| (runs.running, &runs.last)) {
        Some((Some(_), _)) => Cell::badge("Running", Tone::Busy),
        Some((_, Some((at, end)))) => {
            let badge =
                if end.is_ok { Cell::badge("OK", Tone::Ok) } else { Cell::badge("Failed", Tone::Bad) };
            Cell::list([badge, Cell::time(&timestamp(*at).to_string()), Cell::text(&end.summary)])
        }
        _ => Cell::text(""),
    }
}

fn row(name: &str, schedule: &Schedule, runs: Option<&Runs>) -> Row {
    let job = [json!(schedule.job).as_str().unwrap_or_default().to_owned()].into_iter();
    let job = job.chain(schedule.select.iter().map(ToString::to_string)).chain(schedule.store.clone());
    let when = format!("{} {}", schedule.when, schedule.timezone.as_deref().unwrap_or("UTC"));
    let cells = [
        Cell::text(name),
        Cell::list(job.map(Cell::text)),
        Cell::text(when),
        Cell::text(schedule.keep.to_string()),
        last_run(runs),
    ];

    let url = |page: &str| format!("{URL}/{}/{page}", escape(name));
    Row::new("", cells)
        .action(Action::post("Run now", url("run")))
        .action(Action::link("Remove", url("remove")).danger())
}

fn read(form: &Form, settings: &Settings) -> Result<Schedule, String> {
    fn about<E: ToString>(field: &'static str) -> impl Fn(E) -> String {
        move |why| format!("{field}: {}", why.to_string())
    }

    if form.get("name") == MANUAL {
        return Err("This name is taken.".into());
    }

    let timezone = form.given("timezone").filter(|zone| *zone != "UTC");
    let store = form.given("store");
    timezone.map(TimeZone::get).transpose().map_err(|_| "There is no such timezone.")?;
    if store.is_some_and(|store| !settings.stores.contains_key(store)) {
        return Err("There is no such store.".into());
    }

    Ok(Schedule {
        job: serde_json::from_value(form.get("job").into()).map_err(about("job"))?,
        when: form.get("when").parse().map_err(about("when"))?,
        timezone: timezone.map(str::to_owned),
        store: store.map(str::to_owned),
        select: form
            .get("select")
            .split_whitespace()
            .map(str::parse)
            .collect::<Result<_, _>>()
            .map_err(about("select"))?,
        keep: form.given("keep").unwrap_or("all").parse().map_err(about("keep"))?,
    })
}

pub async fn route(ceph: &Ceph, visit: &Visit, path: &[&str]) -> Outcome {
    let all = ceph.keys(keys::PREFIX).await?;
    let settings = Settings::read(&all);
    match path {
        [] => {
            let state: State =
                all.get(keys::STATE).and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default();
            let rows =
                settings.schedules.iter().map(|(name, schedule)| row(name, schedule, state.runs.get(name)));
            let page =
                Page::new("Schedules").action(Action::link("Add a schedule", format!("{URL}/new")).primary());
            Ok(page
                .live(LIVE)
                .with(table("schedules", &["Name", "Job", "When", "Keeps", "Last run"], rows))
                .into())
        }
        ["new"] => {
            let fields = [
                Field::text("name", "Name"),
                Field::select("job", "Job", ["backup", "snapshot", "verify", "prune"].map(|job| (job, job))),
                Field::text("select", "Select")
                    .optional()
                    .hint("Such as cloud, project:ID, tag:TAG or rbd:POOL/IMAGE."),
                Field::select("store", "Store", settings.stores.keys().map(|name| (name, name))).optional(),
                Field::text("when", "When")
                    .value("daily 02:30")
                    .hint("Or hourly, weekly sun 02:30, every 15m."),
                Field::text("timezone", "Time zone")
                    .optional()
                    .hint("Such as Europe/Berlin. By default UTC."),
                Field::text("keep", "Keep").optional().hint("Such as daily=7,weekly=4. By default all."),
            ];

            submit(Page::new("Add a schedule"), Form::new(visit, "Add", fields).cancel(URL), async |form| {
                let schedule = read(form, &settings).map_err(Fault::bad_request)?;
                ceph.add(form.get("name"), &schedule).await.map(|()| URL.to_owned())
            })
            .await
        }
        [name, "run"] if visit.is_post() && settings.schedules.contains_key(*name) => {
            ceph.set(&format!("{}{name}", keys::RUN), &runtime::System::random_u64()).await?;
            Ok(Response::Redirect(URL.to_owned()))
        }
        [name, "remove"] => {
            let question = "Remove this schedule? Its backups and snapshots stay.";
            ceph.remove::<Schedule>(visit, name, question, URL).await
        }
        _ => Err(no_page()),
    }
}
