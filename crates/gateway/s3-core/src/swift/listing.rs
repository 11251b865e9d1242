//! The parameters and the three formats of a listing.

use super::wire::{JSON, PLAIN};
use crate::clock;
use crate::error::{Code, Error, Result};
use crate::request::Head;
use crate::response::Response;
use quick_xml::escape::escape;
use s3_store::Query;
use serde_json::{Value, json};

pub const PAGE_MAX: usize = 10_000;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Format {
    Plain,
    Json,
    Xml,
}

impl Format {
    pub fn requested(head: &Head) -> Result<Format> {
        let accept = head.header("accept").unwrap_or_default();
        let accepts = |types: &[&str]| types.iter().any(|media_type| accept.contains(media_type));

        match head.given("format").map(str::to_ascii_lowercase).as_deref() {
            Some("json") => Ok(Format::Json),
            Some("xml") => Ok(Format::Xml),
            Some(_) => Ok(Format::Plain),
            None if accepts(&["application/json"]) => Ok(Format::Json),
            None if accept.is_empty() || accepts(&["text/plain", "text/*", "*/*"]) => Ok(Format::Plain),
            None if accepts(&["application/xml", "text/xml"]) => Ok(Format::Xml),
            None => Err(Error::new(Code::NotAcceptable, "A listing is JSON, XML or plain text.")),
        }
    }
}

pub struct Entry {
    pub name: String,
    /// None for a common prefix.
    pub fields: Vec<(&'static str, Value)>,
}

impl Entry {
    fn into_json(self) -> Value {
        if self.fields.is_empty() {
            return json!({"subdir": self.name});
        }
        [("name", self.name.into())].into_iter().chain(self.fields).collect()
    }

    fn to_xml(&self, element: &str) -> String {
        let name = escape(&self.name);
        if self.fields.is_empty() {
            return format!(r#"<subdir name="{name}"><name>{name}</name></subdir>"#);
        }

        let field = |(field, value): &(&str, Value)| match value {
            Value::String(text) => format!("<{field}>{}</{field}>", escape(text)),
            number => format!("<{field}>{number}</{field}>"),
        };
        format!(
            "<{element}><name>{name}</name>{}</{element}>",
            String::from_iter(self.fields.iter().map(field))
        )
    }
}

pub fn query(head: &Head) -> Result<Query<'_>> {
    let text = |name| head.parameter(name).unwrap_or_default();
    Ok(Query {
        prefix: text("prefix"),
        delimiter: text("delimiter"),
        marker: (text("marker"), None),
        max: head.number("limit")?.unwrap_or(PAGE_MAX).min(PAGE_MAX),
    })
}

pub fn time(time: u64) -> Value {
    clock::iso(time).replace('Z', "000").into()
}

/// In XML, the element `root` has the `name`, and an `element` for each entry.
pub fn respond(head: &Head, root: &str, name: &str, element: &str, entries: Vec<Entry>) -> Result<Response> {
    Ok(match Format::requested(head)? {
        Format::Plain => {
            let status = if entries.is_empty() { 204 } else { 200 };
            Response::text(status, PLAIN, entries.into_iter().map(|entry| entry.name + "\n").collect())
        }
        Format::Json => {
            Response::text(200, JSON, Value::from_iter(entries.into_iter().map(Entry::into_json)).to_string())
        }
        Format::Xml => {
            let name = escape(name);
            let inside: String = entries.iter().map(|entry| entry.to_xml(element)).collect();
            let xml =
                format!(r#"<?xml version="1.0" encoding="UTF-8"?><{root} name="{name}">{inside}</{root}>"#);
            Response::text(200, "application/xml; charset=utf-8", xml)
        }
    })
}
