//! [`Paging`]: long lists in pieces, by `limit` and by `marker`, the last id that the client has.

use crate::{Fault, Request};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Paging {
    /// So many items at most.
    pub limit: usize,
    /// Those behind the one with this id.
    pub marker: Option<String>,
}

/// One page.
#[derive(Debug, PartialEq, Eq)]
pub struct Cut<T> {
    pub items: Vec<T>,
    /// There are more behind them.
    pub more: bool,
}

impl Paging {
    /// As the query says; no page is longer than `max`.
    pub fn of(request: &Request, max: usize) -> Result<Paging, Fault> {
        let limit = match request.query("limit").filter(|l| !l.is_empty()) {
            None => max,
            Some(text) => match text.parse::<i64>() {
                Ok(n @ 0..) => usize::try_from(n).unwrap_or(max),
                Ok(_) => return Err(Fault::bad_request("limit param must be positive")),
                Err(_) => return Err(Fault::bad_request("limit param must be an integer")),
            },
        };
        Ok(Paging { limit: limit.min(max), marker: request.query("marker").filter(|m| !m.is_empty()) })
    }

    /// The page of a whole list. `None`: nothing has the marker's id.
    pub fn cut<T>(&self, all: Vec<T>, id: impl Fn(&T) -> &str) -> Option<Cut<T>> {
        let from = match &self.marker {
            None => 0,
            Some(m) => all.iter().position(|t| id(t) == m)? + 1,
        };
        let more = all.len() - from > self.limit;
        Some(Cut { items: all.into_iter().skip(from).take(self.limit).collect(), more })
    }
}

/// The same request for the page behind `last`: path and query.
pub(crate) fn next(request: &Request, last: &str) -> String {
    let mut query = form_urlencoded::Serializer::new(String::new());
    // An offset counts from the marker, so it would skip items on each further page.
    query.extend_pairs(request.queries().filter(|(k, _)| k != "marker" && k != "offset"));
    query.append_pair("marker", last);
    format!("{}?{}", request.path, query.finish())
}

impl Request {
    /// The path and query that ask for the page behind the item `last`.
    pub fn next_page(&self, last: &str) -> String {
        next(self, last)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Method;

    fn pages(target: &str) -> Option<Cut<String>> {
        let r = Request::new(Method::Get, target);
        let all = ["a", "b", "c", "d"].map(str::to_owned).to_vec();
        Paging::of(&r, 3).unwrap().cut(all, |s| s)
    }

    #[test]
    fn all_pages_together_are_the_list() {
        let mut target = "/x?limit=2&name=%C3%BC".to_owned();
        let mut seen = Vec::new();
        loop {
            let cut = pages(&target).unwrap();
            seen.extend(cut.items);
            if !cut.more {
                break;
            }
            target = Request::new(Method::Get, &target).next_page(seen.last().unwrap());
            assert!(target.starts_with("/x?limit=2&name=%C3%BC&marker="), "{target}");
        }

        assert_eq!(seen, ["a", "b", "c", "d"]);
        assert_eq!(pages("/x?limit=9").unwrap().items.len(), 3, "the service's own bound");
        assert!(!pages("/x?marker=d").unwrap().more);
        assert_eq!(pages("/x?marker=z"), None);
        assert!(Paging::of(&Request::new(Method::Get, "/x?limit=-1"), 3).is_err());
        assert!(Paging::of(&Request::new(Method::Get, "/x?limit=z"), 3).is_err());
    }
}
