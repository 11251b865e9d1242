//! Lists as clients ask for them: sorted (`sort=name:asc` or `sort_key`, `sort_dir`), and in pages.

use crate::table::{Rows, Selection};
use http_core::{Cut, Fault, Paging, Request, query};
use std::cmp::Ordering;
use std::collections::BTreeSet;

/// The sort key of the default order.
const CREATED: &str = "created_at";

/// A value to sort by.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Key {
    /// There is none.
    Nothing,
    /// A number, or a time.
    Number(u64),
    Text(String),
}

impl From<u64> for Key {
    fn from(n: u64) -> Key {
        Key::Number(n)
    }
}

impl From<&str> for Key {
    fn from(text: &str) -> Key {
        Key::Text(text.to_owned())
    }
}

impl From<&Option<String>> for Key {
    fn from(text: &Option<String>) -> Key {
        text.as_deref().map_or(Key::Nothing, Key::from)
    }
}

impl From<&serde_json::Value> for Key {
    fn from(value: &serde_json::Value) -> Key {
        match (value.as_u64().or(value.as_bool().map(u64::from)), value.as_str()) {
            (Some(number), _) => Key::Number(number),
            (_, Some(text)) => text.into(),
            _ if value.is_null() => Key::Nothing,
            _ => Key::Text(value.to_string()),
        }
    }
}

/// A record that lists have.
pub trait Listed {
    /// Names that a list can be sorted by.
    const SORT_KEYS: &'static [&'static str];

    /// Its id, which is the marker of a page.
    fn id(&self) -> &str;

    /// Its value under one of the names.
    fn sort_key(&self, name: &str) -> Key;
}

/// Names to sort by, each with its direction: true for ascending.
fn order<T: Listed>(request: &Request) -> Result<Vec<(String, bool)>, Fault> {
    let all = |name: &str| -> Vec<String> {
        request.query_all(name).iter().map(|v| v.trim().to_owned()).filter(|v| !v.is_empty()).collect()
    };
    let keys = all("sort_key");
    let directions = all("sort_dir");
    if directions.len() > keys.len().max(1) {
        return Err(Fault::bad_request("There are more sort directions than sort keys."));
    }

    let mut order: Vec<(String, String)> = Vec::new();
    match request.query("sort").filter(|s| !s.is_empty()) {
        Some(_) if !keys.is_empty() || !directions.is_empty() => {
            let message = "The 'sort_key' and 'sort_dir' parameters are deprecated and cannot be used with the \
                        'sort' parameter.";
            return Err(Fault::bad_request(message));
        }
        Some(sort) => {
            let pair = |p: &str| {
                let (key, direction) = p.split_once(':').unwrap_or((p, ""));
                let direction = if direction.is_empty() { "desc" } else { direction };
                (key.trim().to_owned(), direction.trim().to_owned())
            };
            order.extend(sort.split(',').map(pair));
        }
        None => {
            let first = directions.first().cloned().unwrap_or_else(|| "desc".to_owned());
            let direction = |i: usize| directions.get(i).unwrap_or(&first).clone();
            order.extend(keys.into_iter().enumerate().map(|(i, k)| (k, direction(i))));
            if order.is_empty() {
                order.push((CREATED.to_owned(), first));
            }
        }
    }

    let checked = order.into_iter().map(|(key, direction)| {
        let ascending = match direction.to_ascii_lowercase().as_str() {
            "asc" => true,
            "desc" => false,
            _ => return Err(Fault::bad_request("Unknown sort direction, must be 'desc' or 'asc'.")),
        };
        if !T::SORT_KEYS.contains(&key.as_str()) {
            return Err(Fault::bad_request("Invalid input received: Invalid sort key"));
        }
        Ok((key, ascending))
    });
    checked.collect()
}

/// The first `count` records behind the marker, as `order` says. Only those are sorted.
///
/// Ties are broken by age, and then by id: pages must not overlap.
fn first<'a, T: Listed>(
    mut order: Vec<(String, bool)>,
    rows: impl Iterator<Item = &'a T>,
    marker: Option<&'a T>,
    count: usize,
) -> Vec<&'a T> {
    let ascending = order.first().is_some_and(|(_, ascending)| *ascending);
    order.push((CREATED.to_owned(), ascending));

    // A key counts once, so a long query costs no more than there are keys.
    let mut seen = BTreeSet::new();
    order.retain(|(name, _)| seen.insert(name.clone()));

    let keys = |row: &&T| order.iter().map(|(name, _)| row.sort_key(name)).chain([row.id().into()]).collect();
    let directions: Vec<bool> = order.iter().map(|(_, up)| *up).chain([ascending]).collect();
    first_by(keys, &directions, rows, marker.as_ref(), count)
}

/// The first `count` items behind the marker. Only those are sorted. `keys` must tell all items apart, and
/// `ascending` has the direction of each key.
pub fn first_by<T>(
    keys: impl Fn(&T) -> Vec<Key>,
    ascending: &[bool],
    items: impl Iterator<Item = T>,
    marker: Option<&T>,
    count: usize,
) -> Vec<T> {
    let compare = |a: &[Key], b: &[Key]| {
        let mut by_keys =
            a.iter().zip(b).zip(ascending).map(|((a, b), up)| if *up { a.cmp(b) } else { b.cmp(a) });
        by_keys.find(|ordering| ordering.is_ne()).unwrap_or(Ordering::Equal)
    };

    let marker = marker.map(&keys);
    let keyed = items.map(|item| (keys(&item), item));
    let mut all: Vec<_> =
        keyed.filter(|(at, _)| marker.as_ref().is_none_or(|m| compare(m, at).is_lt())).collect();
    if count < all.len() {
        all.select_nth_unstable_by(count, |a, b| compare(&a.0, &b.0));
        all.truncate(count);
    }

    all.sort_unstable_by(|a, b| compare(&a.0, &b.0));
    all.into_iter().map(|(_, item)| item).collect()
}

/// The query's `offset`: so many items are left out.
pub fn offset(request: &Request) -> Result<usize, Fault> {
    let offset = request.query("offset").map(|text| query::unsigned("offset", &text)).transpose()?;
    Ok(usize::try_from(offset.unwrap_or(0)).unwrap_or(usize::MAX))
}

/// The records that a list may have.
#[derive(Debug)]
pub enum Candidates<'a, T> {
    /// From indexes whose rank is the time of creation, in microseconds.
    Ranked(Selection<'a, T>),
    /// A few, in any order.
    Unordered(Vec<&'a T>),
}

fn rank<T: Listed>(row: &T) -> u64 {
    if let Key::Number(micros) = row.sort_key(CREATED) { micros } else { 0 }
}

impl<'a, T: Listed> Candidates<'a, T> {
    pub fn iter(&self) -> Rows<'a, T> {
        match self {
            Candidates::Ranked(rows) => rows.seek(None, true),
            Candidates::Unordered(rows) => Box::new(rows.clone().into_iter()),
        }
    }

    /// The one with this id.
    pub fn get(&self, id: &str) -> Option<&'a T> {
        match self {
            Candidates::Ranked(rows) => rows.table().get(id).filter(|row| rows.contains(rank(*row), id)),
            Candidates::Unordered(rows) => rows.iter().copied().find(|row| row.id() == id),
        }
    }
}

/// The first `limit` items, and whether there are more. It takes one more item than that.
pub fn cut<T>(mut items: impl Iterator<Item = T>, limit: usize) -> Cut<T> {
    Cut { items: items.by_ref().take(limit).collect(), more: items.next().is_some() }
}

/// The page that the query wants of the candidates that match, of `max` at most. `None`: nothing has the
/// marker's id.
///
/// `marker` is the record that the query's marker names, if the caller may see it. It need not match: clients
/// change the items of one page before they ask for the next.
///
/// In the order of creation, which is the default, only the page and the rejected records within it are read.
/// Any other order reads all candidates.
pub fn page<'a, T: Listed>(
    request: &Request,
    candidates: &Candidates<'a, T>,
    matches: impl Fn(&T) -> bool,
    marker: Option<&'a T>,
    max: usize,
) -> Result<Option<Cut<&'a T>>, Fault> {
    let order = order::<T>(request)?;
    let paging = Paging::of(request, max)?;
    let offset = offset(request)?;
    if paging.marker.is_some() && marker.is_none() {
        return Ok(None);
    }

    if let (Candidates::Ranked(rows), [(key, ascending)]) = (candidates, &order[..])
        && key == CREATED
    {
        let rest = rows.seek(marker.map(|m| (rank(m), m.id())), *ascending).filter(|row| matches(row));
        return Ok(Some(cut(rest.skip(offset), paging.limit)));
    }

    let count = offset.saturating_add(paging.limit).saturating_add(1);
    let sorted = first(order, candidates.iter().filter(|row| matches(row)), marker, count);
    Ok(Some(cut(sorted.into_iter().skip(offset), paging.limit)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::index::{Entries, IndexKey};
    use crate::table::{Row, Table};
    use http_core::Method;

    #[derive(serde::Serialize, serde::Deserialize, Clone)]
    struct Widget(String, u64);
    impl IndexKey<Widget> for () {}

    impl Row for Widget {
        const PREFIX: &'static str = "test/thing/";

        fn key(&self) -> String {
            self.0.clone()
        }

        fn index(&self, entries: &mut Entries<Widget>) {
            entries.add(()).rank(self.1);
        }
    }

    impl Listed for Widget {
        const SORT_KEYS: &'static [&'static str] = &["created_at", "name"];

        fn id(&self) -> &str {
            &self.0
        }

        fn sort_key(&self, name: &str) -> Key {
            if name == "name" { self.0.as_str().into() } else { self.1.into() }
        }
    }

    #[test]
    fn a_list_is_sorted_as_the_query_says() {
        let mut widgets = Table::default();
        [("a", 1), ("b", 3), ("c", 1)].into_iter().for_each(|(id, at)| widgets.put(Widget(id.into(), at)));

        let ids = |query: &str| {
            let r = Request::new(Method::Get, &format!("/x?{query}"));
            let both =
                [Candidates::Ranked(widgets.select([()])), Candidates::Unordered(widgets.iter().collect())];
            let [sought, sorted] = both.map(|all| {
                let marker = r.query("marker").and_then(|id| all.get(&id));
                let cut = page(&r, &all, |_| true, marker, 9).map_err(|f| f.status)?;
                Ok(cut.map(|c| c.items.iter().map(|t| t.id()).collect::<String>()))
            });
            assert_eq!(sought, sorted, "{query}");
            sought
        };

        let some = |s: &str| Ok(Some(s.to_owned()));
        assert_eq!(ids(""), some("bca"));
        assert_eq!(ids("marker=b&limit=1"), some("c"));

        assert_eq!(ids("sort_dir=asc&marker=a&offset=1"), some("b"));
        assert_eq!(ids("sort_key=name&sort_dir=asc"), some("abc"));
        assert_eq!(ids("sort=created_at:asc,name:desc"), some("cab"));
        assert_eq!(ids("sort_key=name&limit=1&marker=c"), some("b"));
        assert_eq!(ids("sort_key=name&offset=2"), some("a"));
        assert_eq!(ids("sort=name:&marker=c&offset=1"), some("a"));
        assert_eq!(ids("marker=x"), Ok(None));

        for no in [
            "sort=x",
            "sort=name&sort_key=name",
            "sort_dir=up",
            "sort_dir=asc&sort_dir=asc",
            "limit=-1",
            "offset=x",
        ] {
            assert_eq!(ids(no), Err(400), "{no}");
        }
    }
}
