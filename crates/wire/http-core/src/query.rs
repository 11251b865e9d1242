//! Values in queries, as OpenStack's services spell them: booleans, times, comparisons, and lists of tags.

use crate::{Fault, Request, time};
use percent_encoding::percent_decode_str;
use types::Utime;

/// The spellings that `oslo.utils` knows, in any case.
pub fn parse_bool(text: &str) -> Option<bool> {
    match text.trim().to_ascii_lowercase().as_str() {
        "1" | "t" | "true" | "on" | "y" | "yes" => Some(true),
        "0" | "f" | "false" | "off" | "n" | "no" => Some(false),
        _ => None,
    }
}

/// The refusal of a parameter's value, which is not what is `expected`.
pub fn invalid(name: &str, text: &str, expected: &str) -> Fault {
    Fault::bad_request(format!(
        "Invalid value '{text:.100}' for parameter '{name:.100}': expected {expected}."
    ))
}

/// The value of the parameter `name` as a boolean.
pub fn boolean(name: &str, text: &str) -> Result<bool, Fault> {
    parse_bool(text).ok_or_else(|| invalid(name, text, "a boolean"))
}

/// The value of the parameter `name` as a number that is not negative.
pub fn unsigned(name: &str, text: &str) -> Result<u64, Fault> {
    text.trim().parse().map_err(|_| invalid(name, text, "an integer of 0 or more"))
}

/// The value of the parameter `name` as a time.
pub fn timestamp(name: &str, text: &str) -> Result<Utime, Fault> {
    time::parse_bound(text).ok_or_else(|| invalid(name, text, "a time in ISO 8601, with '+' escaped as %2B"))
}

impl Request {
    /// A switch as Keystone reads it (`?effective`, `?enabled=False`): all that is not clearly false is true.
    pub fn flag(&self, name: &str) -> Option<bool> {
        self.query(name).map(|v| parse_bool(&v).unwrap_or(true))
    }

    /// A boolean in the query. Any other value is refused.
    pub fn boolean(&self, name: &str) -> Result<Option<bool>, Fault> {
        self.query(name).map(|v| boolean(name, &v)).transpose()
    }

    /// As [`Request::boolean`], but the key alone (`?all_tenants`) is true, and its absence false.
    pub fn switch(&self, name: &str) -> Result<bool, Fault> {
        self.query(name).map_or(Ok(false), |v| if v.is_empty() { Ok(true) } else { boolean(name, &v) })
    }

    /// Refuses a query whose escapes are not UTF-8: it could only be read as another text.
    pub fn check_query(&self) -> Result<(), Fault> {
        let decoded = percent_decode_str(&self.query).decode_utf8();
        decoded.map(drop).map_err(|_| Fault::bad_request("Query string is not UTF-8 encoded"))
    }
}

/// The operator of a filter such as `created_at=gte:2026-01-02T03:04:05Z`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Comparison {
    Lt,
    Lte,
    Eq,
    Neq,
    Gte,
    Gt,
}

impl Comparison {
    /// Reads an operator and a time. A time alone is compared for equality.
    pub fn with_time(name: &str, text: &str) -> Result<(Comparison, Utime), Fault> {
        let (operator, time) = match text.split_once(':') {
            Some(("lt", time)) => (Comparison::Lt, time),
            Some(("lte", time)) => (Comparison::Lte, time),
            Some(("eq", time)) => (Comparison::Eq, time),
            Some(("neq", time)) => (Comparison::Neq, time),
            Some(("gte", time)) => (Comparison::Gte, time),
            Some(("gt", time)) => (Comparison::Gt, time),
            _ => (Comparison::Eq, text),
        };
        Ok((operator, timestamp(name, time)?))
    }

    /// Whether `value` stands in this relation to `bound`.
    pub fn holds<T: Ord>(self, value: T, bound: T) -> bool {
        match self {
            Comparison::Lt => value < bound,
            Comparison::Lte => value <= bound,
            Comparison::Eq => value == bound,
            Comparison::Neq => value != bound,
            Comparison::Gte => value >= bound,
            Comparison::Gt => value > bound,
        }
    }
}

/// The four filters on tags that identity, compute and network share. Each takes a list with commas.
#[derive(Clone, Debug, Default)]
pub struct TagFilter([Vec<String>; 4]);

impl TagFilter {
    /// Their keys in a query.
    pub const KEYS: [&str; 4] = ["tags", "tags-any", "not-tags", "not-tags-any"];

    /// Those of a request. The lists of a repeated key are joined.
    pub fn of(request: &Request) -> TagFilter {
        let tags =
            |key| request.query_all(key).iter().flat_map(|l| l.split(',')).map(str::to_owned).collect();
        TagFilter(TagFilter::KEYS.map(tags))
    }

    /// Whether a resource passes; `has` says whether it has a tag.
    pub fn matches(&self, has: impl Fn(&str) -> bool) -> bool {
        let [all, any, not_all, not_any] = &self.0;
        all.iter().all(|t| has(t))
            && (any.is_empty() || any.iter().any(|t| has(t)))
            && (not_all.is_empty() || !not_all.iter().all(|t| has(t)))
            && !not_any.iter().any(|t| has(t))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Method;

    #[test]
    fn a_value_that_is_no_boolean_is_refused() {
        let r = Request::new(Method::Get, "/?a=no&a=YES&b=f&c&d=maybe");
        assert_eq!(["a", "b", "x"].map(|k| r.boolean(k)), [Ok(Some(true)), Ok(Some(false)), Ok(None)]);
        assert_eq!(["b", "c", "x"].map(|k| r.switch(k)), [Ok(false), Ok(true), Ok(false)]);
        assert!(r.boolean("c").is_err() && r.boolean("d").is_err() && r.switch("d").is_err());
    }
}
