//! [`Record`]: an object as stock's API shows it. A field that is null counts as absent.
//!
//! A record hands out its fields, and remembers which ones were taken. `leftovers` reports the others, so a
//! field that this code has never heard of cannot get lost unseen. A field of an unexpected type is not
//! taken.

use cloud_api::is_uuid;
use cloud_state::network::Meta;
use cloud_state::table::{Row, Table};
use cloud_state::{Ctx, State, Timestamp};
use http_core::Fault;
use serde_json::{Map, Value};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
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

    /// Takes a field that cannot come. If it has a value, a note names that and the consequence.
    pub fn note_lost(&mut self, r: Record<'_>, key: &str, consequence: &str) {
        if let Some(value) = r.nonempty(key) {
            self.note(format!("It comes without its {key} {value:.64}. {consequence}"));
        }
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

/// The values of one record that were taken, each with all that it contains. They are known by their
/// addresses, which are only compared.
#[derive(Default)]
pub struct Taken(RefCell<BTreeSet<*const Value>>);

impl Taken {
    pub fn contains(&self, value: &Value) -> bool {
        self.0.borrow().contains(&std::ptr::from_ref(value))
    }
}

#[derive(Clone, Copy)]
pub struct Record<'a> {
    value: &'a Value,
    taken: &'a Taken,
}

impl<'a> Record<'a> {
    pub fn new(value: &'a Value, taken: &'a Taken) -> Record<'a> {
        Record { value, taken }
    }

    /// Takes all of it.
    pub fn take(self) -> &'a Value {
        self.taken.0.borrow_mut().insert(std::ptr::from_ref(self.value));
        self.value
    }

    /// Takes a field if `read` understands it.
    fn read<T>(self, key: &str, read: impl FnOnce(&'a Value) -> Option<T>) -> Option<T> {
        let field = self.at(key);
        let found = read(field.value)?;
        field.take();
        Some(found)
    }

    /// An inner object. Its fields must be taken one by one.
    pub fn at(self, key: &str) -> Record<'a> {
        Record { value: &self.value[key], ..self }
    }

    pub fn present(self) -> Option<Record<'a>> {
        Some(self).filter(|record| !record.value.is_null())
    }

    fn wrong(self, key: &str) -> Fault {
        Fault::bad_request(format!("Its field {key} cannot be read: {:.100}.", self.value[key].to_string()))
    }

    /// Empty if it is absent.
    pub fn str(self, key: &str) -> &'a str {
        self.read(key, Value::as_str).unwrap_or_default()
    }

    pub fn text(self, key: &str) -> String {
        self.str(key).to_owned()
    }

    pub fn nullable(self, key: &str) -> Option<String> {
        self.read(key, Value::as_str).map(str::to_owned)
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
        let parse = |value: &Value| value.as_bool().or_else(|| http_core::query::parse_bool(value.as_str()?));
        self.read(key, parse).unwrap_or(default)
    }

    /// A number, an address or a network, whether JSON has it as text or not.
    pub fn optional<T: FromStr>(self, key: &str) -> Result<Option<T>, Fault> {
        let text = match self.at(key).take() {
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

    pub fn choice<T>(self, key: &str, parse: impl Fn(&str) -> Option<T>) -> Result<T, Fault> {
        parse(self.str(key)).ok_or_else(|| self.wrong(key))
    }

    pub fn time(self, key: &str) -> Result<Option<Timestamp>, Fault> {
        let parse = |_| self.choice(key, http_core::time::parse).map(Timestamp::from);
        self.nonempty(key).map(parse).transpose()
    }

    pub fn created(self) -> Result<Timestamp, Fault> {
        Ok(self.time("created_at")?.unwrap_or_default())
    }

    /// The items of a list. Their fields must be taken one by one.
    pub fn list(self, key: &str) -> impl Iterator<Item = Record<'a>> + use<'a> {
        let items = self.at(key).value.as_array().into_iter().flatten();
        items.map(move |value| Record { value, ..self })
    }

    pub fn each<T>(self, key: &str, read: impl Fn(Record<'a>) -> Result<T, Fault>) -> Result<Vec<T>, Fault> {
        self.list(key).map(read).collect()
    }

    pub fn texts(self, key: &str) -> Vec<String> {
        let texts = self.list(key).filter(|item| item.value.is_string());
        texts.filter_map(|item| item.take().as_str().map(str::to_owned)).collect()
    }

    pub fn parsed<T: FromStr>(self, key: &str) -> Result<Vec<T>, Fault> {
        self.texts(key).iter().map(|text| text.parse().map_err(|_| self.wrong(key))).collect()
    }

    pub fn pairs(self, key: &str) -> BTreeMap<String, String> {
        let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        let fields = self.read(key, Value::as_object).into_iter().flatten();
        fields.filter(|(_, value)| !value.is_null()).map(|(key, value)| (key.clone(), text(value))).collect()
    }

    /// All limits of a quota. Those that this cloud does not count are taken only if they limit nothing.
    pub fn limits(self, is_counted: impl Fn(&str) -> bool) -> BTreeMap<String, i64> {
        let limits = self.at("limits");
        let mut all = BTreeMap::new();
        for (name, limit) in limits.without("") {
            let Some(limit) = limit.as_i64() else { continue };
            if limit == -1 || is_counted(&name) {
                limits.at(&name).take();
            }
            all.insert(name, limit);
        }

        all
    }

    /// Takes the fields with these names, which spaces separate.
    pub fn only(self, names: &str) -> Map<String, Value> {
        let field = |name: &str| Some((name.to_owned(), self.at(name).present()?.take().clone()));
        names.split_whitespace().filter_map(field).collect()
    }

    /// A copy of all other fields. It takes none of them, since storing a field does not give it an effect.
    pub fn without(self, names: &str) -> Map<String, Value> {
        let fields = self.value.as_object().into_iter().flatten();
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
