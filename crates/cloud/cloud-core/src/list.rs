//! Lists as clients ask for them: sorted (`sort=name:asc` or `sort_key`, `sort_dir`), and in pages.

use http_core::{Cut, Fault, Paging, Request};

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
        request.queries().filter(|(k, v)| k == name && !v.is_empty()).map(|(_, v)| v).collect()
    };
    let (keys, directions) = (all("sort_key"), all("sort_dir"));
    let mut order: Vec<(String, String)> = Vec::new();
    match request.query("sort").filter(|s| !s.is_empty()) {
        Some(_) if !keys.is_empty() || !directions.is_empty() => {
            let says = "The 'sort_key' and 'sort_dir' parameters are deprecated and cannot be used with the \
                        'sort' parameter.";
            return Err(Fault::bad_request(says));
        }
        Some(sort) => {
            let pair = |p: &str| {
                let (key, direction) = p.split_once(':').unwrap_or((p, "desc"));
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
        let ascending = match direction.as_str() {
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
pub fn sorted<'a, T: Listed>(request: &Request, mut all: Vec<&'a T>) -> Result<Vec<&'a T>, Fault> {
    let order = order::<T>(request)?;
    // (Of two that are equal, the id decides: pages must not overlap.)
    all.sort_by_cached_key(|t| std::cmp::Reverse(t.id().to_owned()));
    for (name, ascending) in order.iter().rev() {
        match ascending {
            true => all.sort_by_cached_key(|t| t.sort_key(name)),
            false => all.sort_by_cached_key(|t| std::cmp::Reverse(t.sort_key(name))),
        }
    }
    Ok(all)
}

/// Sorts, and cuts the page out that the query wants, of `max` at most. `None`: nothing has the marker's id.
pub fn page<'a, T: Listed>(
    request: &Request,
    all: Vec<&'a T>,
    max: usize,
) -> Result<Option<Cut<&'a T>>, Fault> {
    let (mut all, paging) = (sorted(request, all)?, Paging::of(request, max)?);
    if let Some(offset) = request.query("offset") {
        let Ok(offset) = offset.parse::<usize>() else {
            return Err(Fault::bad_request("offset param must be an integer"));
        };
        all.drain(..offset.min(all.len()));
    }
    Ok(paging.cut(all, |t| t.id()))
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
            let cut = page(&r, things.iter().collect(), 9).map_err(|f| f.status)?;
            Ok(cut.map(|c| c.items.iter().map(|t| t.0).collect::<String>()))
        };
        let some = |s: &str| Ok(Some(s.to_owned()));
        assert_eq!(ids(""), some("bca"));
        assert_eq!(ids("sort_key=name&sort_dir=asc"), some("abc"));
        assert_eq!(ids("sort=created_at:asc,name:desc"), some("cab"));
        assert_eq!(ids("sort_key=name&limit=1&marker=c"), some("b"));
        assert_eq!(ids("sort_key=name&offset=2"), some("a"));
        assert_eq!(ids("marker=x"), Ok(None));
        for no in ["sort=x", "sort=name&sort_key=name", "sort_dir=up", "limit=-1", "offset=x"] {
            assert_eq!(ids(no), Err(400), "{no}");
        }
    }
}
