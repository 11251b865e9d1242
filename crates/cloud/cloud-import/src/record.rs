//! [`Record`]: an object as stock's API shows it. A field that is null counts as absent.

use cloud_api::is_uuid;
use cloud_state::network::Meta;
use cloud_state::table::{Row, Table};
use cloud_state::{Ctx, State, When};
use http_core::Fault;
use serde_json::{Map, Value};
use std::collections::BTreeMap;
use std::str::FromStr;

/// What the function of a kind works with.
pub struct Import<'a> {
    pub ctx: &'a Ctx<'a>,
    pub state: &'a mut State,
    pub notes: Vec<String>,
}

impl Import<'_> {
    /// Tells the operator of a difference.
    pub fn note(&mut self, text: impl Into<String>) {
        self.notes.push(text.into());
    }
}

/// Why a record cannot come.
pub fn refuse<T>(why: impl Into<String>) -> Result<T, Fault> {
    Err(Fault::conflict(why))
}

/// The record that another refers to.
pub fn need<'t, R: Row>(table: &'t Table<R>, what: &str, id: &str) -> Result<&'t R, Fault> {
    table.get(id).ok_or_else(|| Fault::conflict(format!("Its {what} {id:.64} has not come.")))
}

/// Refuses an id that this cloud has given to something of its own.
pub fn check_new<R: Row>(table: &Table<R>, id: &str) -> Result<(), Fault> {
    table.get(id).map_or(Ok(()), |_| refuse("This cloud has one with its id already."))
}

#[derive(Clone, Copy)]
pub struct Record<'a>(pub &'a Value);

impl<'a> Record<'a> {
    pub fn at(self, key: &str) -> Record<'a> {
        Record(&self.0[key])
    }
    pub fn present(self) -> Option<Record<'a>> {
        Some(self).filter(|record| !record.0.is_null())
    }
    fn wrong(self, key: &str) -> Fault {
        Fault::bad_request(format!("Its field {key} cannot be read: {:.100}.", self.0[key].to_string()))
    }
    /// Empty if it is absent.
    pub fn str(self, key: &str) -> &'a str {
        self.0[key].as_str().unwrap_or_default()
    }
    pub fn text(self, key: &str) -> String {
        self.str(key).to_owned()
    }
    pub fn nullable(self, key: &str) -> Option<String> {
        self.0[key].as_str().map(str::to_owned)
    }
    pub fn nonempty(self, key: &str) -> Option<String> {
        self.nullable(key).filter(|text| !text.is_empty())
    }
    /// Ids become parts of keys, of paths, and of the names of devices.
    pub fn id(self, key: &str) -> Result<String, Fault> {
        let is_plain = |id: &String| {
            id.len() <= 64 && id.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_".contains(&b))
        };
        self.nonempty(key).filter(is_plain).ok_or_else(|| self.wrong(key))
    }
    pub fn uuid(self, key: &str) -> Result<String, Fault> {
        self.nullable(key).filter(|id| is_uuid(id)).ok_or_else(|| self.wrong(key))
    }
    /// Cinder and Nova spell some flags as text.
    pub fn flag(self, key: &str, default: bool) -> bool {
        self.0[key].as_bool().or_else(|| http_core::query::parse_bool(self.str(key))).unwrap_or(default)
    }
    /// A number, an address or a network, whether JSON has it as text or not.
    pub fn optional<T: FromStr>(self, key: &str) -> Result<Option<T>, Fault> {
        let text = match &self.0[key] {
            Value::Null => return Ok(None),
            Value::String(text) if text.is_empty() => return Ok(None),
            Value::String(text) => text.clone(),
            other => other.to_string(),
        };
        text.parse().map(Some).map_err(|_| self.wrong(key))
    }
    pub fn parse<T: FromStr>(self, key: &str) -> Result<T, Fault> {
        self.optional(key)?.ok_or_else(|| self.wrong(key))
    }
    pub fn or_zero<T: FromStr + Default>(self, key: &str) -> Result<T, Fault> {
        Ok(self.optional(key)?.unwrap_or_default())
    }
    pub fn word<T>(self, key: &str, parse: impl Fn(&str) -> Option<T>) -> Result<T, Fault> {
        parse(self.str(key)).ok_or_else(|| self.wrong(key))
    }
    pub fn time(self, key: &str) -> Result<Option<When>, Fault> {
        let parse = |_| self.word(key, http_core::time::parse).map(When::from);
        self.nonempty(key).map(parse).transpose()
    }
    pub fn created(self) -> Result<When, Fault> {
        Ok(self.time("created_at")?.unwrap_or_default())
    }
    pub fn list(self, key: &str) -> impl Iterator<Item = Record<'a>> + use<'a> {
        self.0[key].as_array().into_iter().flatten().map(Record)
    }
    pub fn each<T>(self, key: &str, read: impl Fn(Record<'a>) -> Result<T, Fault>) -> Result<Vec<T>, Fault> {
        self.list(key).map(read).collect()
    }
    pub fn texts(self, key: &str) -> Vec<String> {
        self.list(key).filter_map(|item| item.0.as_str().map(str::to_owned)).collect()
    }
    pub fn parsed<T: FromStr>(self, key: &str) -> Result<Vec<T>, Fault> {
        self.texts(key).iter().map(|text| text.parse().map_err(|_| self.wrong(key))).collect()
    }
    pub fn object(self, key: &str) -> Map<String, Value> {
        self.0[key].as_object().cloned().unwrap_or_default()
    }
    pub fn pairs(self, key: &str) -> BTreeMap<String, String> {
        let text = |value: Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        self.object(key).into_iter().filter(|(_, v)| !v.is_null()).map(|(k, v)| (k, text(v))).collect()
    }
    pub fn limits(self) -> BTreeMap<String, i64> {
        self.object("limits").into_iter().filter_map(|(name, n)| Some((name, n.as_i64()?))).collect()
    }
    /// The fields with these names, which spaces separate.
    pub fn only(self, names: &str) -> Map<String, Value> {
        let field = |name: &str| Some((name.to_owned(), self.at(name).present()?.0.clone()));
        names.split_whitespace().filter_map(field).collect()
    }
    /// All others.
    pub fn without(self, names: &str) -> Map<String, Value> {
        let fields = self.0.as_object().into_iter().flatten();
        let others = fields.filter(|(key, _)| names.split_whitespace().all(|name| name != *key));
        others.map(|(key, value)| (key.clone(), value.clone())).collect()
    }
    /// Neutron's standard attributes.
    pub fn meta(self) -> Result<Meta, Fault> {
        let created = self.created()?;
        Ok(Meta {
            description: self.text("description"),
            tags: self.texts("tags"),
            created: created.utime().sec,
            updated: self.time("updated_at")?.unwrap_or(created).utime().sec,
            revision: self.or_zero("revision_number")?,
        })
    }
}
