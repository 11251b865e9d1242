//! [`Decode`]: how our own clients read responses.
//!
//! Unlike [`Parse`], it ignores unknown fields and checks no bounds, because the cloud may run another
//! release than its client. For the same reason, a field that a decoded response gains must be optional.

use crate::object::Object;
use crate::wire::{Cause, Invalid, Minor, Parse, Wire};
use crate::{Flatten, NaiveTimestamp, Omit, SecondsTimestamp, Selected, Timestamp};
use serde_json::Value as Json;
use std::collections::BTreeMap;

/// A form in responses that a client reads.
pub trait Decode: Wire {
    /// Converts a value.
    fn decode(json: &Json, minor: Minor) -> Result<Self::Value, Invalid>;

    /// The value of a field that is left out. `None` if the field is required.
    fn missing() -> Option<Self::Value> {
        None
    }

    /// Reads the field `name` of an object.
    fn field(object: &Json, name: &str, minor: Minor) -> Result<Self::Value, Invalid> {
        match object.get(name) {
            Some(json) => Self::decode(json, minor).map_err(|invalid| invalid.within(name)),
            None => Self::missing().ok_or_else(|| missing_field(name)),
        }
    }
}

/// The error names only the field: the object around it may hold secrets.
fn missing_field(name: &str) -> Invalid {
    let reason = format!("'{name}' is a required property");
    Invalid { cause: Cause::Missing(name.to_owned()), ..Invalid::new(&Json::Null, reason) }
}

macro_rules! scalars {
    ($($type:ty = $name:literal by $convert:expr;)*) => {$(
        impl Decode for $type {
            fn decode(json: &Json, _: Minor) -> Result<$type, Invalid> {
                $convert(json).ok_or_else(|| Invalid::not_of_type(json, $name))
            }
        }
    )*};
}

fn text(json: &Json) -> Option<String> {
    json.as_str().map(str::to_owned)
}

fn narrow<T: TryFrom<u64>>(json: &Json) -> Option<T> {
    json.as_u64()?.try_into().ok()
}

scalars! {
    bool = "boolean" by Json::as_bool;
    f64 = "number" by Json::as_f64;
    i64 = "integer" by Json::as_i64;
    u8 = "integer" by narrow::<u8>;
    u16 = "integer" by narrow::<u16>;
    u32 = "integer" by narrow::<u32>;
    u64 = "integer" by Json::as_u64;
    String = "string" by text;
}

/// A field that is always null in this release. A later one may fill it.
impl Decode for () {
    fn decode(_: &Json, _: Minor) -> Result<(), Invalid> {
        Ok(())
    }

    fn missing() -> Option<()> {
        Some(())
    }
}

impl Decode for Json {
    fn decode(json: &Json, _: Minor) -> Result<Json, Invalid> {
        Ok(json.clone())
    }
}

impl Decode for Object {
    fn decode(json: &Json, minor: Minor) -> Result<Object, Invalid> {
        Object::parse(json, minor)
    }
}

impl Decode for SecondsTimestamp {
    fn decode(json: &Json, minor: Minor) -> Result<Self::Value, Invalid> {
        Timestamp::parse(json, minor)
    }
}

impl Decode for NaiveTimestamp {
    fn decode(json: &Json, minor: Minor) -> Result<Self::Value, Invalid> {
        Timestamp::parse(json, minor)
    }
}

impl Decode for Timestamp {
    fn decode(json: &Json, minor: Minor) -> Result<Self::Value, Invalid> {
        Timestamp::parse(json, minor)
    }
}

impl<T: Decode> Decode for Option<T> {
    fn decode(json: &Json, minor: Minor) -> Result<Self::Value, Invalid> {
        if json.is_null() { Ok(None) } else { T::decode(json, minor).map(Some) }
    }

    fn missing() -> Option<Self::Value> {
        Some(None)
    }
}

impl<T: Decode> Decode for Vec<T> {
    fn decode(json: &Json, minor: Minor) -> Result<Self::Value, Invalid> {
        let items = json.as_array().ok_or_else(|| Invalid::not_of_type(json, "array"))?;

        let mut decoded = Vec::with_capacity(items.len());
        for item in items {
            decoded.push(T::decode(item, minor)?);
        }
        Ok(decoded)
    }
}

impl<T: Decode> Decode for BTreeMap<String, T> {
    fn decode(json: &Json, minor: Minor) -> Result<Self::Value, Invalid> {
        let object = json.as_object().ok_or_else(|| Invalid::not_of_type(json, "object"))?;

        let mut decoded = BTreeMap::new();
        for key in object.keys() {
            decoded.insert(key.clone(), T::field(json, key, minor)?);
        }
        Ok(decoded)
    }
}

impl<T: Decode> Decode for Omit<T> {
    fn decode(json: &Json, minor: Minor) -> Result<Self::Value, Invalid> {
        T::decode(json, minor).map(Some)
    }

    /// A flattened `T` has no key of its own, so it counts as left out if its fields are.
    fn field(object: &Json, name: &str, minor: Minor) -> Result<Self::Value, Invalid> {
        match T::field(object, name, minor) {
            Err(Invalid { cause: Cause::Missing(_), field: None, .. }) => Ok(None),
            decoded => decoded.map(Some),
        }
    }
}

impl<T: Decode> Decode for Flatten<T> {
    fn decode(json: &Json, minor: Minor) -> Result<T::Value, Invalid> {
        T::decode(json, minor)
    }

    fn field(object: &Json, _: &str, minor: Minor) -> Result<T::Value, Invalid> {
        T::decode(object, minor)
    }
}

impl<T: Wire> Decode for Selected<T> {
    fn decode(json: &Json, _: Minor) -> Result<Json, Invalid> {
        Ok(json.clone())
    }
}
