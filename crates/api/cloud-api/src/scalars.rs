//! Texts, numbers and booleans. Clients write the last two as text, too.

use crate::object::Object;
use crate::wire::{Invalid, Minor, Parse, Render, Wire};
use http_core::query::parse_bool;
use serde_json::{Value as Json, json};
use std::ops::RangeInclusive;

/// Text of so many characters. If it must have any, it is not blank.
pub struct Text<const MIN: usize, const MAX: usize>;

impl<const MIN: usize, const MAX: usize> Wire for Text<MIN, MAX> {
    type Value = String;

    fn schema(_: Minor) -> Json {
        json!({"type": "string", "minLength": MIN, "maxLength": MAX})
    }
}

impl<const MIN: usize, const MAX: usize> Parse for Text<MIN, MAX> {
    fn parse(json: &Json, _: Minor) -> Result<String, Invalid> {
        let text = json.as_str().ok_or_else(|| Invalid::not_of_type(json, "string"))?;
        match text.chars().count() {
            length if length < MIN => Err(Invalid::because(json, "is too short")),
            length if length > MAX => Err(Invalid::because(json, "is too long")),
            _ if MIN > 0 && text.trim().is_empty() => Err(Invalid::because(json, "is blank")),
            _ => Ok(text.to_owned()),
        }
    }
}

/// An integer in this range, as a number or as text.
pub fn parse_integer(json: &Json, range: RangeInclusive<i64>) -> Result<i64, Invalid> {
    let number = json.as_i64().or_else(|| json.as_str()?.parse().ok());
    match (number, range.into_inner()) {
        (None, _) => Err(Invalid::not_of_type(json, "integer")),
        (Some(n), (min, _)) if n < min => {
            Err(Invalid::because(json, &format!("is less than the minimum of {min}")))
        }
        (Some(n), (_, max)) if n > max => {
            Err(Invalid::because(json, &format!("is greater than the maximum of {max}")))
        }
        (Some(n), _) => Ok(n),
    }
}

/// An integer from `MIN` to `MAX`.
pub struct Between<const MIN: i64, const MAX: i64>;

fn integer_schema(min: i64, max: i64) -> Json {
    json!({"type": ["integer", "string"], "pattern": "^[-+]?[0-9]+$", "minimum": min, "maximum": max})
}

impl<const MIN: i64, const MAX: i64> Wire for Between<MIN, MAX> {
    type Value = i64;

    fn schema(_: Minor) -> Json {
        integer_schema(MIN, MAX)
    }
}

impl<const MIN: i64, const MAX: i64> Parse for Between<MIN, MAX> {
    fn parse(json: &Json, _: Minor) -> Result<i64, Invalid> {
        parse_integer(json, MIN..=MAX)
    }
}

/// An integer from `MIN` to the most that stock's databases hold.
pub struct Integer<const MIN: i32>;

impl<const MIN: i32> Wire for Integer<MIN> {
    type Value = i64;

    fn schema(_: Minor) -> Json {
        integer_schema(MIN.into(), i32::MAX.into())
    }
}

impl<const MIN: i32> Parse for Integer<MIN> {
    fn parse(json: &Json, _: Minor) -> Result<i64, Invalid> {
        parse_integer(json, MIN.into()..=i32::MAX.into())
    }
}

/// An [`Integer`] that is not negative.
pub struct Count<const MIN: i32>;

impl<const MIN: i32> Wire for Count<MIN> {
    type Value = u64;

    fn schema(minor: Minor) -> Json {
        Integer::<MIN>::schema(minor)
    }
}

impl<const MIN: i32> Parse for Count<MIN> {
    fn parse(json: &Json, minor: Minor) -> Result<u64, Invalid> {
        const { assert!(MIN >= 0) };
        Integer::<MIN>::parse(json, minor).map(i64::unsigned_abs)
    }
}

/// A boolean, also as 0 or 1, or as a word that `oslo.utils` knows.
pub struct Flag;

impl Wire for Flag {
    type Value = bool;

    fn schema(_: Minor) -> Json {
        json!({"type": ["boolean", "string", "integer"]})
    }
}

impl Parse for Flag {
    fn parse(json: &Json, _: Minor) -> Result<bool, Invalid> {
        let flag = match json {
            Json::Bool(flag) => Some(*flag),
            Json::String(text) => parse_bool(text),
            Json::Number(number) => parse_bool(&number.to_string()),
            _ => None,
        };
        flag.ok_or_else(|| Invalid::not_of_type(json, "boolean"))
    }
}

/// A [`Flag`] that comes back as it was written, such as `True`.
pub struct SpelledFlag;

impl Wire for SpelledFlag {
    type Value = (bool, String);

    fn schema(minor: Minor) -> Json {
        Flag::schema(minor)
    }
}

impl Parse for SpelledFlag {
    fn parse(json: &Json, minor: Minor) -> Result<(bool, String), Invalid> {
        let flag = Flag::parse(json, minor)?;
        Ok((flag, json.as_str().map_or_else(|| flag.to_string(), str::to_owned)))
    }
}

/// A [`Flag`] in a query. Its key alone (`?all_tenants`) is true, and its absence false.
pub struct Switch;

impl Wire for Switch {
    type Value = bool;

    fn schema(minor: Minor) -> Json {
        Flag::schema(minor)
    }
}

impl Parse for Switch {
    fn parse(json: &Json, minor: Minor) -> Result<bool, Invalid> {
        if json == "" { Ok(true) } else { Flag::parse(json, minor) }
    }

    fn absent(_: Minor) -> Option<bool> {
        Some(false)
    }
}

/// An id that a user may have chosen: text, or a number.
pub struct Id;

impl Wire for Id {
    type Value = String;

    fn schema(_: Minor) -> Json {
        json!({"type": ["string", "number"], "maxLength": 255})
    }
}

impl Parse for Id {
    fn parse(json: &Json, minor: Minor) -> Result<String, Invalid> {
        json.as_number().map_or_else(|| Text::<0, 255>::parse(json, minor), |number| Ok(number.to_string()))
    }
}

/// True for a UUID with dashes, or without.
pub fn is_uuid(text: &str) -> bool {
    let digits = text.replace('-', "");
    digits.len() == 32 && digits.bytes().all(|b| b.is_ascii_hexdigit())
}

pub struct Uuid;

impl Wire for Uuid {
    type Value = String;

    fn schema(_: Minor) -> Json {
        json!({"type": "string", "format": "uuid"})
    }
}

impl Parse for Uuid {
    fn parse(json: &Json, minor: Minor) -> Result<String, Invalid> {
        let text = Text::<0, 255>::parse(json, minor)?;
        if is_uuid(&text) { Ok(text) } else { Err(Invalid::because(json, "is not a 'uuid'")) }
    }
}

/// A field that may hold anything, and has no effect.
pub struct Ignored;

impl Wire for Ignored {
    type Value = ();

    fn schema(_: Minor) -> Json {
        json!({})
    }
}

impl Parse for Ignored {
    fn parse(_: &Json, _: Minor) -> Result<(), Invalid> {
        Ok(())
    }

    fn absent(_: Minor) -> Option<()> {
        Some(())
    }
}

/// Types that responses hold as they are.
macro_rules! plain {
    ($($type:ty = $name:literal),*) => {$(
        impl Wire for $type {
            type Value = $type;
            fn schema(_: Minor) -> Json {
                json!({"type": $name})
            }
        }
        impl Render for $type {
            fn render(value: $type, _: Minor) -> Json {
                value.into()
            }
        }
    )*};
}

plain!(() = "null", bool = "boolean", f64 = "number", String = "string");
plain!(u8 = "integer", u16 = "integer", u32 = "integer", u64 = "integer", i64 = "integer");

/// Unlike a [`Flag`], only `true` and `false`.
impl Parse for bool {
    fn parse(json: &Json, _: Minor) -> Result<bool, Invalid> {
        json.as_bool().ok_or_else(|| Invalid::not_of_type(json, "boolean"))
    }
}

/// Free-form data.
impl Wire for Json {
    type Value = Json;

    fn schema(_: Minor) -> Json {
        json!({})
    }
}

impl Parse for Json {
    fn parse(json: &Json, _: Minor) -> Result<Json, Invalid> {
        Ok(json.clone())
    }
}

impl Render for Json {
    fn render(value: Json, _: Minor) -> Json {
        value
    }
}

/// A free-form object.
impl Wire for Object {
    type Value = Object;

    fn schema(_: Minor) -> Json {
        json!({"type": "object", "additionalProperties": true})
    }
}

impl Parse for Object {
    fn parse(json: &Json, _: Minor) -> Result<Object, Invalid> {
        json.as_object().cloned().ok_or_else(|| Invalid::not_of_type(json, "object"))
    }
}

impl Render for Object {
    fn render(value: Object, _: Minor) -> Json {
        value.into()
    }
}
