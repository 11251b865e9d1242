//! [`Wire`]: a form that values have in JSON. [`Parse`] reads it, [`Render`] writes it.

use crate::object::Reader;
use serde_json::{Map, Value as Json};

/// The minor part of a microversion: 37 of 2.37.
pub type Minor = u16;

/// A form that values have in JSON.
pub trait Wire {
    /// What handlers work with.
    type Value;

    /// Its JSON schema.
    fn schema(minor: Minor) -> Json;
}

/// A form in requests.
pub trait Parse: Wire {
    /// Checks and converts a value.
    fn parse(json: &Json, minor: Minor) -> Result<Self::Value, Invalid>;

    /// The value of a field that is left out. `None`: it is required.
    fn absent(_: Minor) -> Option<Self::Value> {
        None
    }

    /// The value of a field that is null. Clients send null for what they mean to leave out.
    fn null(minor: Minor) -> Option<Self::Value> {
        Self::absent(minor)
    }

    /// Takes the value of the field `name` out of an object.
    fn take(reader: &mut Reader<'_>, name: &'static str) -> Result<Self::Value, Invalid>
    where
        Self: Sized,
    {
        reader.named::<Self>(name)
    }

    /// What [`Parse::take`] takes.
    fn accepted(name: &str, minor: Minor) -> Vec<Property> {
        let is_required = Self::absent(minor).is_none();
        vec![Property { name: name.to_owned(), schema: Self::schema(minor), is_required }]
    }
}

/// A form in responses.
pub trait Render: Wire {
    /// Converts a value.
    fn render(value: Self::Value, minor: Minor) -> Json;

    /// Adds a value to an object, as its field `name`.
    fn insert(value: Self::Value, name: &str, minor: Minor, object: &mut Map<String, Json>) {
        object.insert(name.to_owned(), Self::render(value, minor));
    }

    /// What [`Render::insert`] adds.
    fn properties(name: &str, minor: Minor) -> Vec<Property> {
        vec![Property { name: name.to_owned(), schema: Self::schema(minor), is_required: true }]
    }
}

/// A field in an object's schema.
#[derive(Clone, Debug)]
pub struct Property {
    /// Its wire name.
    pub name: String,
    /// The schema of its value.
    pub schema: Json,
    /// It is always there.
    pub is_required: bool,
}

impl Property {
    /// The name that stands for all fields without a property of their own.
    pub(crate) const ADDITIONAL: &str = "*";

    /// Those of an object's schema.
    pub(crate) fn all_of(object: &Json) -> Vec<Property> {
        let property = |(name, schema): (&String, &Json)| Property {
            is_required: object["required"].as_array().is_some_and(|all| all.iter().any(|n| n == name)),
            name: name.clone(),
            schema: schema.clone(),
        };
        object["properties"].as_object().into_iter().flatten().map(property).collect()
    }

    /// All other fields, with this schema.
    pub(crate) fn additional(schema: Json) -> Property {
        Property { name: Property::ADDITIONAL.to_owned(), schema, is_required: false }
    }
}

/// What is wrong with a part of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Cause {
    Value,
    /// It is an object that lacks this field.
    Missing(String),
    /// It is an object that must not have this field.
    Unknown(String),
}

/// A part of a request that does not fit its form. Each service builds its own message from this.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Invalid {
    /// The innermost field around it; none for the body itself.
    pub field: Option<String>,
    /// The value as Python prints it, shortened.
    pub value: String,
    /// In the wording of Python's `jsonschema`, which all of OpenStack uses.
    pub reason: String,
    /// For services that have wording of their own.
    pub cause: Cause,
    /// The part is of the query, not of the body.
    pub is_in_query: bool,
}

impl Invalid {
    /// With a reason that is a sentence of its own.
    pub fn new(json: &Json, reason: impl Into<String>) -> Invalid {
        let value = json.as_str().map_or_else(|| repr(json), str::to_owned);
        let value = shortened(&value);
        let reason = reason.into();
        Invalid { field: None, value, reason, cause: Cause::Value, is_in_query: false }
    }

    /// With a reason that goes on from the value: `is too long`.
    pub fn because(json: &Json, predicate: &str) -> Invalid {
        Invalid::new(json, format!("{} {predicate}", shortened(&repr(json))))
    }

    /// The value has another JSON type.
    pub fn not_of_type(json: &Json, expected: &str) -> Invalid {
        Invalid::because(json, &format!("is not of type '{expected}'"))
    }

    /// The value is none of these strings.
    pub fn not_one_of(json: &Json, values: &[&str]) -> Invalid {
        Invalid::because(json, &format!("is not one of {}", repr(&values.into())))
    }

    /// Names the field, unless an inner one is named already.
    pub fn within(self, field: &str) -> Invalid {
        Invalid { field: self.field.or_else(|| Some(shortened(field))), ..self }
    }
}

/// A message repeats only so much of a request.
pub(crate) fn shortened(text: &str) -> String {
    format!("{text:.200}")
}

fn repr(json: &Json) -> String {
    match json {
        Json::Null => "None".to_owned(),
        Json::Bool(true) => "True".to_owned(),
        Json::Bool(false) => "False".to_owned(),
        Json::Number(number) => number.to_string(),
        Json::String(text) => format!("'{text}'"),
        Json::Array(items) => format!("[{}]", items.iter().map(repr).collect::<Vec<_>>().join(", ")),
        Json::Object(fields) => {
            let fields: Vec<_> =
                fields.iter().map(|(name, json)| format!("'{name}': {}", repr(json))).collect();
            format!("{{{}}}", fields.join(", "))
        }
    }
}
