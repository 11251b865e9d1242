//! Reads of fields that Nova's clients write in several ways: numbers as text, switches as words, ids as
//! numbers.

use http_core::{Fault, Fields, Request};
use serde_json::{Map, Value};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

/// A field that is wrong, in Nova's words.
pub fn invalid(name: &str, value: &Value, why: &str) -> Fault {
    const CHARS_MAX: usize = 200;
    let mut text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    if let Some((end, _)) = text.char_indices().nth(CHARS_MAX) {
        text.truncate(end);
    }
    Fault::bad_request(format!("Invalid input for field/attribute {name}. Value: {text}. {why}"))
}

/// The object under `name`, which must be there; other names beside it are wrong.
pub fn body(request: &Request, name: &str) -> Result<Map<String, Value>, Fault> {
    let whole = Fields::whole(request)?;
    match whole.get(name) {
        None => Err(Fault::bad_request(format!("'{name}' is a required property"))),
        Some(Value::Object(o)) => Ok(o.clone()),
        Some(other) => Err(invalid(name, other, "It is not of type 'object'")),
    }
}

/// Fields that are not among these are refused: a client that misspells one learns it.
pub fn only(f: Fields<'_>, known: &[&str]) -> Result<(), Fault> {
    match f.0.keys().find(|k| !known.contains(&k.as_str())) {
        None => Ok(()),
        Some(k) => {
            Err(Fault::bad_request(format!("Additional properties are not allowed ('{k}' was unexpected)")))
        }
    }
}

/// A whole number, or text with one.
pub fn number(f: Fields<'_>, name: &str, range: RangeInclusive<i64>) -> Result<Option<i64>, Fault> {
    let Some(value) = f.get(name) else { return Ok(None) };
    let number = match value {
        Value::Number(n) => n.as_i64(),
        Value::String(s) if s.len() <= 20 => s.parse().ok(),
        _ => None,
    };
    let Some(number) = number else { return Err(invalid(name, value, "It is not of type 'integer'")) };
    if range.contains(&number) {
        return Ok(Some(number));
    }
    let why = format!("It is not from {} to {}", range.start(), range.end());
    Err(invalid(name, value, &why))
}
/// As [`number`], for what cannot be negative.
pub fn count(f: Fields<'_>, name: &str, least: i64) -> Result<Option<u64>, Fault> {
    Ok(number(f, name, least..=i64::from(i32::MAX))?.map(i64::unsigned_abs))
}

/// True or false, as JSON or as a word.
pub fn flag(f: Fields<'_>, name: &str) -> Result<Option<bool>, Fault> {
    let Some(value) = f.get(name) else { return Ok(None) };
    let word = match value {
        Value::Bool(b) => return Ok(Some(*b)),
        Value::String(s) => s.to_lowercase(),
        Value::Number(n) => n.to_string(),
        _ => String::new(),
    };
    match word.as_str() {
        "true" | "1" | "on" | "yes" | "y" | "t" => Ok(Some(true)),
        "false" | "0" | "off" | "no" | "n" | "f" => Ok(Some(false)),
        _ => Err(invalid(name, value, "It is not of type 'boolean'")),
    }
}

/// An id: text, or a number.
pub fn id(f: Fields<'_>, name: &str) -> Result<Option<String>, Fault> {
    match f.get(name) {
        None => Ok(None),
        Some(Value::String(s)) if s.chars().count() <= 255 => Ok(Some(s.clone())),
        Some(Value::Number(n)) => Ok(Some(n.to_string())),
        Some(other) => Err(invalid(name, other, "It is no id")),
    }
}

/// True for a UUID with dashes, or without.
pub fn is_uuid(text: &str) -> bool {
    let digits = text.replace('-', "");
    digits.len() == 32 && digits.bytes().all(|b| b.is_ascii_hexdigit())
}

/// Keys of metadata and specs.
pub fn is_key(text: &str, more: &str) -> bool {
    let fits = |c: char| c.is_ascii_alphanumeric() || "-_:. ".contains(c) || more.contains(c);
    (1..=255).contains(&text.chars().count()) && text.chars().all(fits)
}

/// A map of texts, such as metadata.
pub fn texts(name: &str, value: &Value) -> Result<BTreeMap<String, String>, Fault> {
    let Value::Object(map) = value else { return Err(invalid(name, value, "It is not of type 'object'")) };
    let mut all = BTreeMap::new();
    for (k, v) in map {
        if !is_key(k, "") {
            let why = format!("'{k}' does not match any of the regexes: '^[a-zA-Z0-9-_:. ]{{1,255}}$'");
            return Err(invalid(name, value, &why));
        }
        match v {
            Value::String(text) if text.chars().count() <= 255 => drop(all.insert(k.clone(), text.clone())),
            Value::String(_) => return Err(invalid(k, v, "It is too long")),
            _ => return Err(invalid(k, v, "It is not of type 'string'")),
        }
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn numbers_and_switches_come_in_several_forms() {
        let all = json!({"a": "12", "b": 3, "c": "True", "d": "no", "e": [], "f": -1, "g": "x"});
        let f = Fields(all.as_object().unwrap());
        assert_eq!(
            (count(f, "a", 0), count(f, "b", 1), count(f, "none", 1)),
            (Ok(Some(12)), Ok(Some(3)), Ok(None))
        );
        assert_eq!((flag(f, "c"), flag(f, "d")), (Ok(Some(true)), Ok(Some(false))));
        for wrong in ["e", "f", "g", "c"] {
            assert_eq!(count(f, wrong, 0).unwrap_err().status, 400, "{wrong}");
        }
        assert!(flag(f, "e").is_err() && flag(f, "a").is_err());
        assert_eq!(id(f, "b"), Ok(Some("3".into())));
        assert!(
            texts("metadata", &json!({"": "x"})).is_err() && texts("metadata", &json!({"a": 1})).is_err()
        );
        assert!(is_uuid("00000000-0000-4000-8000-000000000001") && !is_uuid("wk-s1"));
    }
}
