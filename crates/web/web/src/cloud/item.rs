//! [`Item`]: a resource of the cloud as lists and links show it, and the calls that fetch items.

use super::resource::{Listing, Resource};
use super::session::Session;
use crate::format::humanize;
use crate::{Cell, LocalFuture, Row, Tone};
use cloud_api::balancer::Balancer;
use cloud_client::{Call, Query, Resource as _};
use http_core::Fault;

/// The largest page that the API gives.
const API_PAGE: usize = 1000;
/// A list that the API cannot search is read up to here.
const ITEMS_MAX: usize = 10_000;

/// What the pages that all types of resources share need of one.
pub trait Item {
    /// The pages of its type.
    fn resource() -> &'static Resource
    where
        Self: Sized;

    /// Its id, as URLs have it.
    fn key(&self) -> &str;

    /// What people call it.
    fn name(&self) -> String;

    /// The badge of its status, if its type has one.
    fn status(&self) -> Option<Cell>;

    /// Its row in a list.
    fn row(&self) -> Row;

    /// Its row in a list that the API pages. That one may name other items.
    fn full_row<'a>(&'a self, _: &'a Session) -> LocalFuture<'a, Row> {
        Box::pin(async { self.row() })
    }

    /// What its deletion does to other items.
    fn deletion_effects<'a>(&'a self, _: &'a Session) -> LocalFuture<'a, Vec<Cell>> {
        Box::pin(async { Vec::new() })
    }

    /// False for an item that the API shows to the session, but that is not for its project.
    fn is_listed(&self, _: &Session) -> bool {
        true
    }

    /// Why it has failed, if it says so itself.
    fn failure(&self) -> Option<&str> {
        None
    }
}

/// A name, or the id of what has none.
pub fn name_or_id(name: &str, id: &str) -> String {
    if name.trim().is_empty() { id.to_owned() } else { name.to_owned() }
}

/// The color of any service's status.
pub fn tone(status: &str) -> Tone {
    let status = status.to_lowercase();
    match status.as_str() {
        "active" | "available" | "in-use" => Tone::Ok,
        "killed" | "unknown" => Tone::Bad,
        "rescue" | "verify_resize" | "deactivated" | "maintenance" | "awaiting-transfer" => Tone::Warn,
        "shutoff" | "paused" | "suspended" | "down" | "queued" | "reserved" => Tone::Idle,
        _ if status.starts_with("error") => Tone::Bad,
        _ if status.starts_with("shelved") => Tone::Idle,
        _ => Tone::Busy,
    }
}

/// The badge of any service's status.
pub fn badge(status: &str) -> Cell {
    Cell::badge(humanize(status), tone(status))
}

/// Ids and names for a field.
pub fn choices<T: Item>(items: &[T]) -> Vec<(&str, String)> {
    items.iter().map(|item| (item.key(), item.name())).collect()
}

/// One item.
pub async fn get<T: Item + cloud_client::Resource>(s: &Session, id: &str) -> Result<T, Fault> {
    let gone = || Fault::not_found(format!("This {} does not exist, or no longer.", T::resource().noun.0));
    if id.is_empty() {
        return Err(gone());
    }

    // Only the load-balancing service says that another project has it.
    let is_balancer = T::COLLECTION.many == Balancer::COLLECTION.many;
    s.api.show::<T>(&id.into()).await.map_err(|error| match error.status() {
        Some(404) => gone(),
        Some(403) if is_balancer => gone(),
        _ => error.into(),
    })
}

/// The project's items, by name.
pub async fn all<T: Item + cloud_client::Resource>(s: &Session) -> Result<Vec<T>, Fault> {
    let limit = API_PAGE.to_string();
    let is_by_project = matches!(T::resource().listing, Listing::Own);

    let mut all = Vec::<T>::new();
    while all.len() < ITEMS_MAX {
        let mut query = Vec::from_iter(is_by_project.then(|| ("project_id", s.project_id())));
        query.push(("limit", limit.as_str()));
        query.extend(all.last().map(|last| ("marker", last.key())));

        let page = s.api.list::<T>(&query).await?;
        let is_last = page.len() < API_PAGE;
        all.extend(page);
        if is_last {
            break;
        }
    }

    all.retain(|item| item.is_listed(s));
    all.sort_by_cached_key(|item| item.name().to_lowercase());
    Ok(all)
}

pub type Items = Vec<Box<dyn Item>>;
type Fetch<'a, T> = LocalFuture<'a, Result<T, Fault>>;

/// The calls about one type of items. The type is erased, so the shared pages are compiled only once.
pub struct Calls {
    pub get: for<'a> fn(&'a Session, &'a str) -> Fetch<'a, Box<dyn Item>>,
    /// The items of one request.
    pub list: for<'a> fn(&'a Session, Query<'a>) -> Fetch<'a, Items>,
    pub all: for<'a> fn(&'a Session) -> Fetch<'a, Items>,
    /// It takes the id and the new name.
    pub rename: for<'a> fn(&'a Session, &str, &str) -> Call<'a, ()>,
    pub delete: for<'a> fn(&'a Session, &str) -> Call<'a, ()>,
}

fn erase<T: Item + 'static>(item: T) -> Box<dyn Item> {
    Box::new(item)
}

fn erase_all<T: Item + 'static>(items: Vec<T>) -> Items {
    items.into_iter().map(erase).collect()
}

impl Calls {
    pub const fn of<T: Item + cloud_client::Resource>() -> Calls {
        Calls {
            get: |s, id| Box::pin(async move { get::<T>(s, id).await.map(erase) }),
            list: |s, query| {
                Box::pin(async move { s.api.list::<T>(query).await.map(erase_all).map_err(Fault::from) })
            },
            all: |s| Box::pin(async move { all::<T>(s).await.map(erase_all) }),
            rename: |s, id, name| s.api.rename::<T>(&id.into(), Some(name)),
            delete: |s, id| s.api.delete::<T>(&id.into()),
        }
    }
}
