//! Lists as clients ask for them: sorted (`sort=name:asc` or `sort_key`, `sort_dir`), and in pages.

use http_core::{Cut, Fault, Paging, Request, query};
use std::collections::BTreeSet;

/// A value to sort by.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Key {
    /// There is none.
    Nothing,
    /// A number, or a time.
    Number(u64),
    /// Text.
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
    let (keys, directions) = (all("sort_key"), all("sort_dir"));
    if directions.len() > keys.len().max(1) {
        return Err(Fault::bad_request("There are more sort directions than sort keys."));
    }
    let mut order: Vec<(String, String)> = Vec::new();
    match request.query("sort").filter(|s| !s.is_empty()) {
        Some(_) if !keys.is_empty() || !directions.is_empty() => {
            let says = "The 'sort_key' and 'sort_dir' parameters are deprecated and cannot be used with the \
                        'sort' parameter.";
            return Err(Fault::bad_request(says));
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
                order.push(("created_at".to_owned(), first));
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

/// Sorts as the query says; the newest first when it does not.
fn sort<T: Listed>(request: &Request, all: &mut [&T]) -> Result<(), Fault> {
    let mut order = order::<T>(request)?;
    // Ties are broken by age, and then by id: pages must not overlap.
    let ascending = order.first().is_some_and(|(_, ascending)| *ascending);
    order.push(("created_at".to_owned(), ascending));
    all.sort_by(|a, b| if ascending { a.id().cmp(b.id()) } else { b.id().cmp(a.id()) });
    // A key counts once, so a long query costs no more passes than there are keys.
    let mut seen = BTreeSet::new();
    order.retain(|(name, _)| seen.insert(name.clone()));
    for (name, ascending) in order.iter().rev() {
        match ascending {
            true => all.sort_by_cached_key(|t| t.sort_key(name)),
            false => all.sort_by_cached_key(|t| std::cmp::Reverse(t.sort_key(name))),
        }
    }
    Ok(())
}

/// The query's `offset`: so many items are left out.
pub fn offset(request: &Request) -> Result<usize, Fault> {
    let offset = request.query("offset").map(|text| query::unsigned("offset", &text)).transpose()?;
    Ok(usize::try_from(offset.unwrap_or(0)).unwrap_or(usize::MAX))
}

/// Sorts, and cuts the page out that the query wants, of `max` at most. `None`: nothing has the marker's id.
///
/// `marker` is the record that the query's marker names, if the caller may see it. It need not pass the
/// filters: clients change the items of one page before they ask for the next.
pub fn page<'a, T: Listed>(
    request: &Request,
    mut all: Vec<&'a T>,
    marker: Option<&'a T>,
    max: usize,
) -> Result<Option<Cut<&'a T>>, Fault> {
    all.extend(marker.filter(|m| !all.iter().any(|t| t.id() == m.id())));
    sort(request, &mut all)?;
    let (paging, offset) = (Paging::of(request, max)?, offset(request)?);
    let with_offset = Paging { limit: paging.limit.saturating_add(offset), ..paging };
    Ok(with_offset.cut(all, |t| t.id()).map(|mut cut| {
        cut.items.drain(..offset.min(cut.items.len()));
        cut
    }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use http_core::Method;

    struct Thing(&'static str, u64);
    impl Listed for Thing {
        const SORT_KEYS: &'static [&'static str] = &["created_at", "name"];
        fn id(&self) -> &str {
            self.0
        }
        fn sort_key(&self, name: &str) -> Key {
            if name == "name" { self.0.into() } else { self.1.into() }
        }
    }

    #[test]
    fn a_list_is_sorted_as_the_query_says() {
        let things = [Thing("a", 1), Thing("b", 3), Thing("c", 1)];
        let ids = |query: &str| {
            let r = Request::new(Method::Get, &format!("/x?{query}"));
            let cut = page(&r, things.iter().collect(), None, 9).map_err(|f| f.status)?;
            Ok(cut.map(|c| c.items.iter().map(|t| t.0).collect::<String>()))
        };
        let some = |s: &str| Ok(Some(s.to_owned()));
        assert_eq!(ids(""), some("bca"));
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
