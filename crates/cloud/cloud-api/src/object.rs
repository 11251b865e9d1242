//! JSON objects, field by field: the code behind [`request!`](crate::request) and
//! [`response!`](crate::response!).

use crate::wire::{Invalid, Minor, Parse, shortened};
use serde_json::{Value as Json, json};

pub use crate::wire::Property;

/// A JSON object.
pub type Object = serde_json::Map<String, Json>;

/// What becomes of fields that a type does not declare, or not in this microversion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Extent {
    /// They are ignored.
    Open,
    /// They are refused, so a client that misspells one learns it.
    Closed,
}

/// Reads the field `name` of an object.
pub fn field<T: Parse>(object: &Object, name: &str, minor: Minor) -> Result<T::Value, Invalid> {
    let value = match object.get(name) {
        None => T::absent(minor),
        Some(Json::Null) => T::null(minor),
        Some(json) => Some(T::parse(json, minor).map_err(|invalid| invalid.within(name))?),
    };
    value.ok_or_else(|| Invalid::new(&object.clone().into(), format!("'{name}' is a required property")))
}

/// Refuses an object that has other fields than these.
pub fn check_known(object: &Object, known: &[&str]) -> Result<(), Invalid> {
    let Some(name) = object.keys().find(|name| !known.contains(&name.as_str())) else { return Ok(()) };
    let reason = format!("Additional properties are not allowed ('{}' was unexpected)", shortened(name));
    Err(Invalid::new(&object.clone().into(), reason))
}

/// Reads an object, and remembers which fields were asked for.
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
    /// A field. One that this microversion does not offer counts as left out.
    pub fn field<T: Parse>(&mut self, name: &'static str, is_offered: bool) -> Result<T::Value, Invalid> {
        if !is_offered {
            return field::<T>(&Object::new(), name, self.minor);
        }
        self.known.push(name);
        field::<T>(self.object, name, self.minor)
    }
    /// Deals with the other fields.
    pub fn finish(&mut self, extent: Extent) -> Result<(), Invalid> {
        match extent {
            Extent::Open => Ok(()),
            Extent::Closed => check_known(self.object, &self.known),
        }
    }
}

/// A field of a request, for its schema.
pub fn property<T: Parse>(name: &str, minor: Minor) -> Property {
    Property { name: name.to_owned(), schema: T::schema(minor), is_required: T::absent(minor).is_none() }
}

/// The schema of an object.
pub fn schema(properties: impl IntoIterator<Item = Property>, extent: Extent) -> Json {
    let (mut schemas, mut required) = (Object::new(), Vec::new());
    for Property { name, schema, is_required } in properties {
        if is_required && !required.contains(&name) {
            required.push(name.clone());
        }
        schemas.insert(name, schema);
    }
    json!({
        "type": "object", "properties": schemas, "required": required,
        "additionalProperties": extent == Extent::Open,
    })
}

/// The schema of one of these words.
pub fn enum_schema(words: &[&str]) -> Json {
    json!({"type": "string", "enum": words})
}
