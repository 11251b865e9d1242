//! Forms around other forms: optional fields, lists and maps.

use crate::object::{Reader, Record};
use crate::wire::{Invalid, Minor, Parse, Property, Render, Wire};
use serde_json::{Map, Value as Json, json};
use std::collections::BTreeMap;
use std::marker::PhantomData;

/// In a request it may be left out or null. In a response `None` is null.
impl<T: Wire> Wire for Option<T> {
    type Value = Option<T::Value>;

    fn schema(minor: Minor) -> Json {
        json!({"anyOf": [T::schema(minor), {"type": "null"}]})
    }
}

impl<T: Parse> Parse for Option<T> {
    fn parse(json: &Json, minor: Minor) -> Result<Self::Value, Invalid> {
        T::parse(json, minor).map(Some)
    }

    fn absent(_: Minor) -> Option<Self::Value> {
        Some(None)
    }
}

impl<T: Render> Render for Option<T> {
    fn render(value: Self::Value, minor: Minor) -> Json {
        value.map_or(Json::Null, |value| T::render(value, minor))
    }
}

/// A field of an update that null clears: that is `Some(None)`.
pub struct Nullable<T>(PhantomData<T>);

impl<T: Wire> Wire for Nullable<T> {
    type Value = Option<Option<T::Value>>;

    fn schema(minor: Minor) -> Json {
        Option::<T>::schema(minor)
    }
}

impl<T: Parse> Parse for Nullable<T> {
    fn parse(json: &Json, minor: Minor) -> Result<Self::Value, Invalid> {
        Option::<T>::parse(json, minor).map(Some)
    }

    fn absent(_: Minor) -> Option<Self::Value> {
        Some(None)
    }

    fn null(_: Minor) -> Option<Self::Value> {
        Some(Some(None))
    }
}

/// A field that may be left out, but not be null.
pub struct NonNull<T>(PhantomData<T>);

impl<T: Wire> Wire for NonNull<T> {
    type Value = Option<T::Value>;

    fn schema(minor: Minor) -> Json {
        T::schema(minor)
    }
}

impl<T: Parse> Parse for NonNull<T> {
    fn parse(json: &Json, minor: Minor) -> Result<Self::Value, Invalid> {
        T::parse(json, minor).map(Some)
    }

    fn absent(_: Minor) -> Option<Self::Value> {
        Some(None)
    }

    fn null(_: Minor) -> Option<Self::Value> {
        None
    }
}

/// A field that is empty, zero or false if it is left out.
pub struct Defaulted<T>(PhantomData<T>);

impl<T: Wire> Wire for Defaulted<T> {
    type Value = T::Value;

    fn schema(minor: Minor) -> Json {
        Option::<T>::schema(minor)
    }
}

impl<T: Parse<Value: Default>> Parse for Defaulted<T> {
    fn parse(json: &Json, minor: Minor) -> Result<T::Value, Invalid> {
        T::parse(json, minor)
    }

    fn absent(_: Minor) -> Option<T::Value> {
        Some(T::Value::default())
    }
}

/// A list in a request, of at most `MAX` items.
pub struct List<T, const MAX: usize>(PhantomData<T>);

impl<T: Wire, const MAX: usize> Wire for List<T, MAX> {
    type Value = Vec<T::Value>;

    fn schema(minor: Minor) -> Json {
        json!({"type": "array", "items": T::schema(minor), "maxItems": MAX})
    }
}

impl<T: Parse, const MAX: usize> Parse for List<T, MAX> {
    fn parse(json: &Json, minor: Minor) -> Result<Self::Value, Invalid> {
        let items = json.as_array().ok_or_else(|| Invalid::not_of_type(json, "array"))?;
        if items.len() > MAX {
            return Err(Invalid::because(json, &format!("is too long: the most is {MAX} items")));
        }
        items.iter().map(|item| T::parse(item, minor)).collect()
    }
}

/// A map in a request: at most `MAX` values of the form `V`, under keys of the form `K`.
pub struct MapOf<K, V, const MAX: usize>(PhantomData<(K, V)>);

impl<K: Wire, V: Wire, const MAX: usize> Wire for MapOf<K, V, MAX> {
    type Value = BTreeMap<String, V::Value>;

    fn schema(minor: Minor) -> Json {
        json!({
            "type": "object", "propertyNames": K::schema(minor), "additionalProperties": V::schema(minor),
            "maxProperties": MAX,
        })
    }
}

impl<K: Parse<Value = String>, V: Parse, const MAX: usize> Parse for MapOf<K, V, MAX> {
    fn parse(json: &Json, minor: Minor) -> Result<Self::Value, Invalid> {
        let object = json.as_object().ok_or_else(|| Invalid::not_of_type(json, "object"))?;
        if object.len() > MAX {
            return Err(Invalid::because(json, &format!("has too many properties: the most is {MAX}")));
        }

        let entry = |key: &String| {
            Ok((K::parse(&key.as_str().into(), minor)?, crate::object::field::<V>(object, key, minor)?))
        };
        object.keys().map(entry).collect()
    }
}

/// The fields of an `Open` object that it does not declare, as a map of the form `T`. It comes last.
pub struct Rest<T>(PhantomData<T>);

impl<T: Wire> Wire for Rest<T> {
    type Value = T::Value;

    fn schema(minor: Minor) -> Json {
        T::schema(minor)
    }
}

impl<T: Parse> Parse for Rest<T> {
    fn parse(json: &Json, minor: Minor) -> Result<T::Value, Invalid> {
        T::parse(json, minor)
    }

    fn take(reader: &mut Reader<'_>, _: &'static str) -> Result<T::Value, Invalid> {
        T::parse(&reader.rest(), reader.minor())
    }

    fn accepted(_: &str, minor: Minor) -> Vec<Property> {
        vec![Property::additional(T::schema(minor)["additionalProperties"].take())]
    }
}

impl<T: Wire> Wire for Vec<T> {
    type Value = Vec<T::Value>;

    fn schema(minor: Minor) -> Json {
        json!({"type": "array", "items": T::schema(minor)})
    }
}

impl<T: Render> Render for Vec<T> {
    fn render(items: Self::Value, minor: Minor) -> Json {
        items.into_iter().map(|item| T::render(item, minor)).collect()
    }
}

impl<T: Wire> Wire for BTreeMap<String, T> {
    type Value = BTreeMap<String, T::Value>;

    fn schema(minor: Minor) -> Json {
        json!({"type": "object", "additionalProperties": T::schema(minor)})
    }
}

impl<T: Render> Render for BTreeMap<String, T> {
    fn render(map: Self::Value, minor: Minor) -> Json {
        map.into_iter().map(|(key, value)| (key, T::render(value, minor))).collect()
    }
}

/// A map in a response whose keys keep their order.
pub struct Entries<T>(PhantomData<T>);

impl<T: Wire> Wire for Entries<T> {
    type Value = Vec<(String, T::Value)>;

    fn schema(minor: Minor) -> Json {
        BTreeMap::<String, T>::schema(minor)
    }
}

impl<T: Render> Render for Entries<T> {
    fn render(entries: Self::Value, minor: Minor) -> Json {
        entries.into_iter().map(|(key, value)| (key, T::render(value, minor))).collect()
    }
}

/// A field of a response that is left out if it is `None`.
pub struct Omit<T>(PhantomData<T>);

impl<T: Wire> Wire for Omit<T> {
    type Value = Option<T::Value>;

    fn schema(minor: Minor) -> Json {
        T::schema(minor)
    }
}

impl<T: Render> Render for Omit<T> {
    fn render(value: Self::Value, minor: Minor) -> Json {
        Option::<T>::render(value, minor)
    }

    fn insert(value: Self::Value, name: &str, minor: Minor, object: &mut Map<String, Json>) {
        if let Some(value) = value {
            T::insert(value, name, minor, object);
        }
    }

    fn properties(name: &str, minor: Minor) -> Vec<Property> {
        T::properties(name, minor).into_iter().map(|p| Property { is_required: false, ..p }).collect()
    }
}

/// An object whose fields stand in the object around it. In a response it may also be a map.
pub struct Flatten<T>(PhantomData<T>);

impl<T: Wire> Wire for Flatten<T> {
    type Value = T::Value;

    fn schema(minor: Minor) -> Json {
        T::schema(minor)
    }
}

impl<T: Render> Render for Flatten<T> {
    fn render(value: T::Value, minor: Minor) -> Json {
        T::render(value, minor)
    }

    fn insert(value: T::Value, _: &str, minor: Minor, object: &mut Map<String, Json>) {
        if let Json::Object(fields) = T::render(value, minor) {
            object.extend(fields);
        }
    }

    fn properties(_: &str, minor: Minor) -> Vec<Property> {
        let mut object = T::schema(minor);
        let additional =
            Some(object["additionalProperties"].take()).filter(|additional| *additional != false);
        Property::all_of(&object).into_iter().chain(additional.map(Property::additional)).collect()
    }
}

impl<T: Record + Parse> Parse for Flatten<T> {
    fn parse(json: &Json, minor: Minor) -> Result<T, Invalid> {
        T::parse(json, minor)
    }

    fn take(reader: &mut Reader<'_>, _: &'static str) -> Result<T, Invalid> {
        T::take_fields(reader)
    }

    fn accepted(_: &str, minor: Minor) -> Vec<Property> {
        Property::all_of(&T::schema(minor))
    }
}

/// A rendered `T`, of which the client has selected some fields (`?fields=`).
pub struct Selected<T>(PhantomData<T>);

impl<T: Wire> Wire for Selected<T> {
    type Value = Json;

    fn schema(minor: Minor) -> Json {
        let mut schema = T::schema(minor);
        schema["required"] = json!([]);
        schema
    }
}

impl<T: Wire> Render for Selected<T> {
    fn render(value: Json, _: Minor) -> Json {
        value
    }
}
