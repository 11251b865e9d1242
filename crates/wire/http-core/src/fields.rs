//! [`Fields`]: checked reads of one JSON object of a request. A field that does not fit is a [`Fault`] that
//! names the field, in the words that stock's services use.

use crate::{Fault, Request};
use serde_json::{Map, Value};
use std::ops::RangeInclusive;

#[derive(Clone, Copy, Debug)]
pub struct Fields<'a>(pub &'a Map<String, Value>);

/// The body as one JSON object.
fn object(request: &Request) -> Result<Map<String, Value>, Fault> {
    match serde_json::from_slice(&request.body) {
        Ok(Value::Object(o)) => Ok(o),
        _ => Err(Fault::bad_request(
            "Expecting to find valid JSON in request body. The server could not comply with the request \
             since it is either malformed or otherwise incorrect. The client is assumed to be in error.",
        )),
    }
}

/// A value as messages show it: short.
fn shown(value: &Value) -> String {
    const CHARS_MAX: usize = 100;
    let text = match value {
        Value::String(s) => format!("'{s}'"),
        Value::Null => "None".to_owned(),
        Value::Bool(true) => "True".to_owned(),
        Value::Bool(false) => "False".to_owned(),
        other => other.to_string(),
    };

    if text.chars().count() <= CHARS_MAX {
        text
    } else {
        text.chars().take(CHARS_MAX).chain("...".chars()).collect()
    }
}

fn invalid(name: &str, what: impl std::fmt::Display) -> Fault {
    Fault::bad_request(format!("Invalid input for field '{name}': {what}"))
}

impl<'a> Fields<'a> {
    /// The object under `name` in the body, as all of OpenStack's bodies have one. An absent one is empty:
    /// then the fields that are needed are missing, and the answer names them.
    pub fn body(request: &Request, name: &str) -> Result<Map<String, Value>, Fault> {
        match object(request)?.remove(name) {
            None => Ok(Map::new()),
            Some(Value::Object(o)) => Ok(o),
            Some(other) => Err(invalid(name, format!("{} is not of type 'object'", shown(&other)))),
        }
    }

    /// The whole body.
    pub fn whole(request: &Request) -> Result<Map<String, Value>, Fault> {
        object(request)
    }

    /// A field; one that is null is absent.
    pub fn get(self, name: &str) -> Option<&'a Value> {
        self.0.get(name).filter(|v| !v.is_null())
    }

    fn is(self, name: &str, kind: &str, fits: impl Fn(&Value) -> bool) -> Result<Option<&'a Value>, Fault> {
        match self.get(name) {
            Some(v) if !fits(v) => Err(invalid(name, format!("{} is not of type '{kind}'", shown(v)))),
            v => Ok(v),
        }
    }

    /// Text whose length in characters is within these bounds, and which is not blank if it must have any.
    pub fn text(self, name: &str, length: RangeInclusive<usize>) -> Result<Option<&'a str>, Fault> {
        let Some(value) = self.is(name, "string", Value::is_string)? else { return Ok(None) };
        let text = value.as_str().unwrap_or_default();
        let n = text.chars().count();
        if n < *length.start() {
            return Err(invalid(name, format!("{} is too short", shown(value))));
        }

        if n > *length.end() {
            return Err(invalid(name, format!("{} is too long", shown(value))));
        }
        if *length.start() > 0 && text.trim().is_empty() {
            return Err(invalid(name, format!("{} does not match '[\\\\S]+'", shown(value))));
        }

        Ok(Some(text))
    }

    /// As [`Fields::text`], and it must be there.
    pub fn need_text(self, name: &str, length: RangeInclusive<usize>) -> Result<&'a str, Fault> {
        self.text(name, length)?.ok_or_else(|| missing(name))
    }

    /// True or false.
    pub fn flag(self, name: &str) -> Result<Option<bool>, Fault> {
        Ok(self.is(name, "boolean", Value::is_boolean)?.and_then(Value::as_bool))
    }

    pub fn object(self, name: &str) -> Result<Option<Fields<'a>>, Fault> {
        Ok(self.is(name, "object", Value::is_object)?.and_then(Value::as_object).map(Fields))
    }

    /// An object that must be there.
    pub fn need_object(self, name: &str) -> Result<Fields<'a>, Fault> {
        self.object(name)?.ok_or_else(|| missing(name))
    }

    /// A list of at most so many values.
    pub fn list(self, name: &str, max: usize) -> Result<Option<&'a [Value]>, Fault> {
        let list = self.is(name, "array", Value::is_array)?.and_then(Value::as_array);
        match list {
            Some(l) if l.len() > max => Err(invalid(name, format!("more than {max} items"))),
            l => Ok(l.map(Vec::as_slice)),
        }
    }

    /// All fields but these.
    pub fn unknown_fields(self, known: &[&str]) -> Map<String, Value> {
        let unknown = self.0.iter().filter(|(k, _)| !known.contains(&k.as_str()));
        unknown.map(|(k, v)| (k.clone(), v.clone())).collect()
    }
}

fn missing(name: &str) -> Fault {
    Fault::bad_request(format!("'{name}' is a required property"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Method;

    fn body(text: &str) -> Result<Map<String, Value>, Fault> {
        let mut r = Request::new(Method::Post, "/");
        r.body = text.to_owned().into();
        Fields::body(&r, "user")
    }

    #[test]
    fn a_field_that_does_not_fit_is_named() {
        let map = body(r#"{"user": {"name": "", "blank": " ", "enabled": "False", "n": null}}"#).unwrap();
        let f = Fields(&map);
        let render = |r: Result<_, Fault>| r.map(|_: Option<&str>| ()).unwrap_err().message;
        assert_eq!(render(f.text("name", 1..=64)), "Invalid input for field 'name': '' is too short");

        assert!(render(f.text("blank", 1..=64)).ends_with("' ' does not match '[\\\\S]+'"));
        assert_eq!(
            f.flag("enabled").unwrap_err().message,
            "Invalid input for field 'enabled': 'False' is not of type 'boolean'"
        );
        assert_eq!(f.need_text("n", 1..=64).unwrap_err().message, "'n' is a required property");
        assert_eq!(f.unknown_fields(&["name", "blank", "n"]).len(), 1);
    }

    #[test]
    fn a_body_that_is_no_object_is_refused() {
        for no in ["", "{", "[]", "1", "{\"user\": 1}", "\"user\""] {
            assert_eq!(body(no).unwrap_err().status, 400, "{no}");
        }
        assert!(body("{}").unwrap().is_empty());
        let deep = "[".repeat(100_000);
        assert_eq!(body(&deep).unwrap_err().status, 400);
    }
}
