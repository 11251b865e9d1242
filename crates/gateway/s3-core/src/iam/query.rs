//! AWS's query protocol: [`Parameters`] in a form, and results in XML.

use crate::error::{Code, Error, Result};
use crate::response::Response;
use crate::xml::Xml;
use serde_json::{Value, json};
use std::cell::Cell;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

pub fn invalid(message: impl Into<String>) -> Error {
    Error::new(Code::ValidationError, message)
}

/// It notes which were read, so that the rest can be refused.
pub struct Parameters(BTreeMap<String, (String, Cell<bool>)>);

impl Parameters {
    pub fn new(pairs: impl IntoIterator<Item = (String, String)>) -> Result<Parameters> {
        let mut all = BTreeMap::new();
        for (name, value) in pairs {
            if all.contains_key(&name) {
                return Err(invalid(format!("The parameter {name} is there twice.")));
            }
            // Each of these APIs has one version.
            let is_used = name == "Version";
            all.insert(name, (value, Cell::new(is_used)));
        }
        Ok(Parameters(all))
    }

    pub fn get(&self, name: &str) -> Option<&str> {
        let (value, is_used) = self.0.get(name)?;
        is_used.set(true);
        Some(value)
    }

    pub fn need(&self, name: &str) -> Result<&str> {
        self.get(name).ok_or_else(|| invalid(format!("The parameter {name} is missing.")))
    }

    /// A name as IAM allows it. None of its characters has a meaning in an ARN or a pattern.
    pub fn name(&self, parameter: &str, bytes_max: usize) -> Result<&str> {
        let name = self.need(parameter)?;
        let is_plain = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+=,.@_-".contains(&byte));
        if !is_plain || !(1..=bytes_max).contains(&name.len()) {
            return Err(invalid(format!("{parameter} has 1 to {bytes_max} letters, digits or +=,.@_-.")));
        }
        Ok(name)
    }

    pub fn number(&self, name: &str, range: RangeInclusive<u64>) -> Result<Option<u64>> {
        let Some(text) = self.get(name) else { return Ok(None) };
        match text.parse() {
            Ok(number) if range.contains(&number) => Ok(Some(number)),
            _ => Err(invalid(format!("{name} is a number from {} to {}.", range.start(), range.end()))),
        }
    }

    pub fn choice(&self, name: &str, choices: &[&str]) -> Result<Option<&str>> {
        match self.get(name) {
            Some(other) if !choices.contains(&other) => {
                Err(invalid(format!("{name} is {}.", choices.join(" or "))))
            }
            chosen => Ok(chosen),
        }
    }

    pub fn flag(&self, name: &str) -> Result<bool> {
        Ok(self.choice(name, &["true", "false"])? == Some("true"))
    }

    /// The values of `NAME.member.1SUFFIX` and so on.
    pub fn list(&self, name: &str, suffix: &str) -> Vec<String> {
        // An empty list is sent as its bare name.
        if let Some((value, is_used)) = self.0.get(name) {
            is_used.set(value.is_empty());
        }
        (1..).map_while(|at| self.get(&format!("{name}.member.{at}{suffix}")).map(str::to_owned)).collect()
    }

    /// The page that `Marker` and `MaxItems` select, as the element `name`. Items come in the order of their
    /// keys.
    pub fn page(&self, name: &str, items: impl IntoIterator<Item = (String, Value)>) -> Result<Value> {
        let marker = self.get("Marker").unwrap_or_default();
        let count = self.number("MaxItems", 1..=1000)?.unwrap_or(100) as usize;

        let mut rest = items.into_iter().filter(|(key, _)| key.as_str() >= marker);
        let page: Value = rest.by_ref().take(count).map(|(_, item)| item).collect();
        let next = rest.next().map(|(key, _)| key);
        Ok(json!({name: page, "IsTruncated": next.is_some(), "Marker": next}))
    }

    /// Refuses what no handler has read. It must come before a change is stored.
    pub fn check_all_used(&self) -> Result<()> {
        match self.0.iter().find(|(_, (_, is_used))| !is_used.get()) {
            Some((name, _)) => Err(invalid(format!("The parameter {name} is not supported."))),
            None => Ok(()),
        }
    }
}

fn write<'a>(xml: &'a mut Xml, value: &Value) -> &'a mut Xml {
    match value {
        Value::Object(fields) => {
            let present = fields.iter().filter(|(_, value)| !value.is_null());
            present.fold(xml, |xml, (name, value)| xml.nest(name, |xml| write(xml, value)))
        }
        Value::Array(items) => {
            let is_map = items.first().is_some_and(|item| item.get("key").is_some());
            xml.list(if is_map { "entry" } else { "member" }, items, |xml, item| write(xml, item))
        }
        Value::String(text) => xml.text(text),
        other => xml.text(other),
    }
}

/// A document whose arrays are lists of `member`, and whose nulls are left out. The web page asks for JSON.
pub fn respond(status: u16, root: &str, namespace: &str, content: &Value, as_json: bool) -> Response {
    if as_json {
        return Response::text(status, "application/json", json!({root: content}).to_string());
    }

    let mut xml = Xml::fragment();
    xml.nest(&format!(r#"{root} xmlns="{namespace}""#), |xml| write(xml, content));
    Response::text(status, "text/xml", xml.into_text())
}
