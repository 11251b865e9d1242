//! JSON objects, field by field: the code behind [`request!`](crate::request) and
//! [`response!`](crate::response!).

use crate::wire::{Cause, Invalid, Minor, Parse, Wire, shortened};
use serde_json::{Value as Json, json};

pub use crate::wire::Property;

pub type Object = serde_json::Map<String, Json>;

/// What becomes of fields that a type does not declare, or not in this microversion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Extent {
    /// They are ignored.
    Open,
    /// They are refused, so a client that misspells one learns it.
    Closed,
}

/// A type that [`request!`](crate::request) has declared.
pub trait Record: Wire<Value = Self> + Sized {
    /// What becomes of other fields.
    const EXTENT: Extent;
    fn take_fields(reader: &mut Reader<'_>) -> Result<Self, Invalid>;
}

/// Reads the field `name` of an object.
pub fn field<T: Parse>(object: &Object, name: &str, minor: Minor) -> Result<T::Value, Invalid> {
    let Some(json) = object.get(name) else {
        return T::absent(minor).ok_or_else(|| Invalid {
            cause: Cause::Missing(name.to_owned()),
            ..Invalid::new(&object.clone().into(), format!("'{name}' is a required property"))
        });
    };

    match json.is_null().then(|| T::null(minor)).flatten() {
        Some(value) => Ok(value),
        None => T::parse(json, minor).map_err(|invalid| invalid.within(name)),
    }
}

/// Refuses an object that has other fields than these.
pub fn check_known(object: &Object, known: &[&str]) -> Result<(), Invalid> {
    let Some(name) = object.keys().find(|name| !known.contains(&name.as_str())) else { return Ok(()) };
    let name = shortened(name);
    let reason = format!("Additional properties are not allowed ('{name}' was unexpected)");
    Err(Invalid { cause: Cause::Unknown(name), ..Invalid::new(&object.clone().into(), reason) })
}

/// Reads an object, and remembers which fields were taken.
pub struct Reader<'a> {
    object: &'a Object,
    minor: Minor,
    known: Vec<&'static str>,
}

impl<'a> Reader<'a> {
    /// Refuses all but an object.
    pub fn new(json: &'a Json, minor: Minor) -> Result<Reader<'a>, Invalid> {
        let object = json.as_object().ok_or_else(|| Invalid::not_of_type(json, "object"))?;
        Ok(Reader { object, minor, known: Vec::new() })
    }

    /// The client's minor version.
    pub fn minor(&self) -> Minor {
        self.minor
    }

    /// Reads all of it.
    pub fn record<T: Record>(mut self) -> Result<T, Invalid> {
        let record = T::take_fields(&mut self)?;
        match T::EXTENT {
            Extent::Open => Ok(record),
            Extent::Closed => check_known(self.object, &self.known).map(|()| record),
        }
    }

    /// A field. One that this microversion does not offer counts as left out.
    pub fn field<T: Parse>(&mut self, name: &'static str, is_offered: bool) -> Result<T::Value, Invalid> {
        match is_offered {
            true => T::take(self, name),
            false => T::take(&mut Reader { object: &Object::new(), known: Vec::new(), ..*self }, name),
        }
    }

    pub(crate) fn named<T: Parse>(&mut self, name: &'static str) -> Result<T::Value, Invalid> {
        self.known.push(name);
        field::<T>(self.object, name, self.minor)
    }

    /// The whole object, for a form that reads its field `name` itself.
    pub(crate) fn claim(&mut self, name: &'static str) -> &'a Object {
        self.known.push(name);
        self.object
    }

    /// The fields that have not been taken yet.
    pub(crate) fn rest(&self) -> Json {
        let rest = self.object.iter().filter(|(name, _)| !self.known.contains(&name.as_str()));
        rest.map(|(name, json)| (name.clone(), json.clone())).collect()
    }
}

/// The schema of an object.
pub fn schema(properties: impl IntoIterator<Item = Property>, extent: Extent) -> Json {
    let mut schemas = Object::new();
    let mut required = Vec::new();
    let mut additional = Json::Bool(extent == Extent::Open);
    for Property { name, schema, is_required } in properties {
        if name == Property::ADDITIONAL {
            additional = schema;
            continue;
        }
        if is_required && !required.contains(&name) {
            required.push(name.clone());
        }
        schemas.insert(name, schema);
    }

    json!({"type": "object", "properties": schemas, "required": required, "additionalProperties": additional})
}

/// The schema of one of these strings.
pub fn enum_schema(values: &[&str]) -> Json {
    json!({"type": "string", "enum": values})
}
