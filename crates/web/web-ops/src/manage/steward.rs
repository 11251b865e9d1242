//! [`Steward`]: its settings and state as a page reads them, and the ways to change and to ask it.

use super::manager::Manager;
use http_core::Fault;
use levels::{Level, StorageLevel};
use runtime::System;
use schedule::timestamp;
use serde_json::json;
use std::collections::BTreeMap;
use std::time::Duration;
use steward_core::requests::{REPLY_PREFIX, REQUEST_PREFIX, Reply, Request, Task};
use steward_core::{Described, Entry, Job, Lease, NO_STEWARD, Outcome, Settings, State, check_name, keys};
use tokio::time::{Instant, sleep};
use web::{Block, Cell, Page, Tone};

pub const STORES_URL: &str = "/dashboard/manage/stores";
pub const SCHEDULES_URL: &str = "/dashboard/manage/schedules";

/// For the field of a secret in the form of an entry that has one.
pub const KEPT_HINT: &str = "Leave it empty to keep the present one.";

pub const PAUSED: &str = "This cluster is a restored copy, so its schedules and alerts are paused. If the \
                          original cluster is gone for good, run \"loligo steward resume\".";

/// The monitors raise `STEWARD_DOWN` when the lease is so many seconds old.
const LEASE_AGE_MAX: i64 = 120;
/// Enough for a round of the steward and its own time limits, and less than the server gives a request.
const REPLY_TIMEOUT: Duration = Duration::from_secs(45);
const REPLY_POLL: Duration = Duration::from_millis(250);

pub fn now() -> i64 {
    System::now().sec.into()
}

pub fn time_cell(seconds: i64) -> Cell {
    Cell::time(&timestamp(seconds).to_string())
}

/// How a run has ended, and when it was due.
pub fn outcome_cell(job: Job, (at, outcome): &(i64, Outcome)) -> Cell {
    let badge = match outcome.is_ok {
        true if outcome.is_empty(job) => Cell::badge("Nothing saved", Tone::Warn),
        true => Cell::badge("OK", Tone::Ok),
        false => Cell::badge("Failed", Tone::Bad),
    };
    Cell::list([badge, time_cell(*at), Cell::text(&outcome.summary)])
}

pub struct Steward<'a> {
    pub manager: &'a Manager<'a>,
    /// With the schedules that verify stores by default.
    pub settings: Settings,
    pub state: State,
    stored: BTreeMap<String, String>,
}

impl<'a> Steward<'a> {
    pub async fn read(manager: &'a Manager<'a>) -> Result<Steward<'a>, Fault> {
        let stored = manager.keys(keys::PREFIX).await?;
        let state = stored.get(keys::STATE).and_then(|text| serde_json::from_str(text).ok());
        let settings = Settings::read(&stored).with_default_verification();
        Ok(Steward { manager, settings, state: state.unwrap_or_default(), stored })
    }

    pub fn has_key(&self, key: &str) -> bool {
        self.stored.contains_key(key)
    }

    /// Why nobody would do what these pages set.
    fn absence(&self) -> Option<String> {
        match self.stored.get(keys::LEASE).and_then(|text| serde_json::from_str::<Lease>(text).ok()) {
            None => Some(NO_STEWARD.to_owned()),
            Some(lease) if now() - lease.time > LEASE_AGE_MAX => {
                Some(format!("no steward has run since {}", timestamp(lease.time)))
            }
            Some(_) => None,
        }
    }

    /// The page of a list, with warnings about the steward and about the entries that it cannot use.
    pub fn list_page<T: Entry>(&self, title: &str) -> Page {
        let absence = self.absence().map(|why| format!("These settings have no effect, since {why}."));
        let pause = self.settings.pause_check().map(|_| PAUSED.to_owned());
        let refused = self.settings.refused.iter().filter_map(|(key, why)| {
            Some(format!("The entry {} is ignored: {why}.", key.strip_prefix(&T::key(""))?))
        });

        let warnings =
            absence.into_iter().chain(pause).chain(refused).map(|text| Block::Notice(Tone::Warn, text));
        warnings.fold(Page::new(title), Page::with)
    }

    /// Adds a warning to the page of an entry that `cluster.toml` has set.
    pub fn with_file_warning<T: Entry>(&self, page: Page, name: &str) -> Page {
        if !Described::has_set(&self.stored, &T::key(name)) {
            return page;
        }

        let text = "This entry comes from cluster.toml. Make the same change there, or the next \"loligo \
                    deploy apply\" undoes it.";
        page.with(Block::Notice(Tone::Warn, text.into()))
    }

    /// Refuses a name that a new entry cannot have.
    pub fn check_new_name<T: Entry>(&self, name: &str) -> Result<(), Fault> {
        check_name(name).map_err(Fault::bad_request)?;
        if self.has_key(&T::key(name)) { Err(Fault::conflict("This name is taken.")) } else { Ok(()) }
    }

    /// Checks an entry, and stores it in place of one with its name.
    pub async fn set<T: Entry>(&self, name: &str, entry: &T) -> Result<(), Fault> {
        entry.check().map_err(Fault::bad_request)?;
        if entry.field_of_level_4().is_some() {
            self.require_level_4().await?;
        }
        if entry.field_of_level_5().is_some() && self.level().await? < StorageLevel::V5.number() {
            return Err(Fault::conflict("This needs format level 5. Finalize the upgrade first."));
        }
        if entry.field_of_level_6().is_some() && self.level().await? < StorageLevel::V6.number() {
            return Err(Fault::conflict("This needs format level 6. Finalize the upgrade first."));
        }
        self.manager.set_key(&T::key(name), entry).await
    }

    async fn level(&self) -> Result<u16, Fault> {
        let status: levels::Status = self.manager.query(json!({"prefix": "format-level status"})).await?;
        Ok(status.in_use)
    }

    /// False until an upgrade to format level 4 is finalized.
    pub async fn has_level_4(&self) -> Result<bool, Fault> {
        Ok(self.level().await? >= StorageLevel::V4.number())
    }

    /// Refuses something that the previous release would not read.
    pub async fn require_level_4(&self) -> Result<(), Fault> {
        let refusal = "This needs format level 4. Finalize the upgrade first.";
        if self.has_level_4().await? { Ok(()) } else { Err(Fault::conflict(refusal)) }
    }

    /// Leaves a task for the leading steward, and gives the request's id.
    pub async fn submit(&self, task: Task) -> Result<String, Fault> {
        self.require_level_4().await?;
        let id = format!("{:016x}", System::random_u64());
        self.manager.set_key(&format!("{REQUEST_PREFIX}{id}"), &Request { time: now(), task }).await?;
        Ok(id)
    }

    /// Has the leading steward do a task, and waits for its end.
    pub async fn ask(&self, task: Task) -> Result<(), Fault> {
        if let Some(why) = self.absence() {
            return Err(Fault::new(502, format!("The steward must do this, but {why}.")));
        }

        let id = self.submit(task).await?;
        let key = format!("{REPLY_PREFIX}{id}");
        let deadline = Instant::now() + REPLY_TIMEOUT;
        while Instant::now() < deadline {
            sleep(REPLY_POLL).await;
            let Some(text) = self.manager.keys(&key).await?.remove(&key) else { continue };

            self.manager.remove_key(&key).await?;
            let reply: Reply = serde_json::from_str(&text)
                .map_err(|e| Fault::new(502, format!("The steward's reply: {e}")))?;
            return reply.error.map_or(Ok(()), |error| Err(Fault::new(502, error)));
        }

        self.manager.remove_key(&format!("{REQUEST_PREFIX}{id}")).await?;
        Err(Fault::new(504, format!("The steward has not answered within {REPLY_TIMEOUT:?}.")))
    }
}
